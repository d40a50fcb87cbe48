// The schema of the key table (keys.ts), and the types and names derived from it.

import type { LoginMethod } from '../../model/access/types.ts'
import { KEYS } from './keys.ts'

type KeyKind =
  | 'text'
  | 'integer'
  | 'port'
  | 'size'
  | 'duration'
  | 'list'
  | 'choice'
  | 'listeners'
  | 'issuers'

export interface KeySpec {
  readonly kind: KeyKind
  readonly default: string
  /** Describes a default that is computed at load time. */
  readonly derived?: string
  /** In bytes for sizes, milliseconds for durations. */
  readonly least?: number
  readonly most?: number
  /** For a duration: a typical value for someone who sets it, by which a bare number is judged. Default: `default`. */
  readonly usual?: string
  /** -1, "no limit", is allowed too. */
  readonly unlimited?: true
  /** `auto` is allowed too. The loader replaces it with a number. */
  readonly auto?: true
  /** For a port: `off`, which resolves to -1, disables the listener. */
  readonly optional?: true
  readonly choices?: readonly string[]
  /** Other spellings of the choices, in lower case. */
  readonly aliases?: Readonly<Record<string, string>>
  /** Never printed and never logged, not even when it is wrong. */
  readonly secret?: true
  /** A URL whose user and password are never printed. */
  readonly mayHoldLogin?: true
  readonly section: string
  readonly what: string
  readonly raising?: string
  readonly lowering?: string
}

export type ConfigKey = keyof typeof KEYS

export const CONFIG_KEYS: readonly ConfigKey[] = Object.keys(KEYS) as ConfigKey[]

/** A listener as it was written. listeners.ts fills in the defaults. */
export type ListenerEntry = {
  readonly name: string
  readonly protocol: 'native' | 'kafka'
  readonly port: number
  readonly host?: string
  readonly advertise_host?: string
  readonly advertise_port?: number
  readonly tls?: 'on' | 'off'
  readonly tls_cert_file?: string
  readonly tls_key_file?: string
  readonly tls_ca_file?: string
  readonly tls_client_auth?: 'optional' | 'required'
  readonly login?: readonly LoginMethod[]
}

/** An entry of `oidc_issuers`. Each field but `name` means the same as the key `oidc_FIELD`. */
export type IssuerEntry = {
  readonly name: string
  readonly issuer: string
  readonly audience: readonly string[]
  readonly audience_claim?: string
  readonly user_claim?: string
  readonly roles_claim?: string
  readonly jwks_url?: string
  readonly jwks_file?: string
  readonly ca_file?: string
  readonly token_file?: string
}

/** A key's definition, widened from its literal type. */
export function keySpec(key: ConfigKey): KeySpec {
  return KEYS[key]
}

type Camel<S extends string> = S extends `${infer Head}_${infer Tail}`
  ? `${Head}${Capitalize<Camel<Tail>>}`
  : S

type ValueOf<S extends KeySpec> = S extends { readonly choices: readonly (infer C)[] }
  ? C
  : S['kind'] extends 'integer' | 'port' | 'size' | 'duration'
    ? number
    : S['kind'] extends 'list'
      ? readonly string[]
      : S['kind'] extends 'listeners'
        ? readonly ListenerEntry[]
        : S['kind'] extends 'issuers'
          ? readonly IssuerEntry[]
          : string

/** All values by camelCase key. Sizes are bytes, durations are milliseconds, -1 is no limit. */
export type ResolvedConfig = {
  readonly [K in ConfigKey as Camel<K>]: ValueOf<(typeof KEYS)[K]>
} & {
  /** Whether `auth` was given, even as `off`. */
  readonly isAuthChosen: boolean
}

export type ConfigValue =
  | number
  | string
  | readonly string[]
  | readonly ListenerEntry[]
  | readonly IssuerEntry[]

export function camelKey(key: string): string {
  return key.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase())
}
export function flagOf(key: string): string {
  return `--${key.replaceAll('_', '-')}`
}
export function variableOf(key: string): string {
  return `EASTGUARD_${key.toUpperCase()}`
}
