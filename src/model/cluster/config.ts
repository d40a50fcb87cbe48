// The configuration keys that can change while brokers run. A value that is stored in the cluster's
// metadata overrides each broker's own.

import { EastGuardError } from '../../base/errors.ts'
import { nearestName } from '../../base/nearest-name.ts'
import { parseDuration, parseInteger, parseSize } from '../../base/units.ts'

type DynamicKeySpec =
  | {
      readonly kind: 'size' | 'integer' | 'duration'
      readonly least: number
      readonly most: number
    }
  | {
      readonly kind: 'choice'
      readonly choices: readonly string[]
      readonly aliases: Readonly<Record<string, string>>
    }

export type DynamicKey =
  | 'log_level'
  | 'auto_balance'
  | `${'repair' | 'scrub' | 'compaction'}_bytes_per_second`
  | 'catch_up_min_bytes_per_second'
  | `object_store_${'upload' | 'scrub' | 'restore'}_bytes_per_second`
  | `default_quota_${'produce' | 'consume'}_bytes_per_second`
  | 'default_quota_connections'
  | 'undo_window_ms'
export type DynamicValue = number | string

export const RATE_MAX: number = 2 ** 40
export const CATCH_UP_MIN_DEFAULT: number = 4 * 2 ** 20
const rate = (least: number): DynamicKeySpec => ({ kind: 'size', least, most: RATE_MAX })

/** A test compares these limits with those of the configuration file. */
export const DYNAMIC_KEYS: Readonly<Record<DynamicKey, DynamicKeySpec>> = {
  log_level: {
    kind: 'choice',
    choices: ['debug', 'info', 'warn', 'error'],
    aliases: { trace: 'debug', warning: 'warn', fatal: 'error', critical: 'error' },
  },
  auto_balance: { kind: 'choice', choices: ['on', 'off'], aliases: { true: 'on', false: 'off' } },
  repair_bytes_per_second: rate(1_048_576),
  scrub_bytes_per_second: rate(1024),
  compaction_bytes_per_second: rate(1024),
  catch_up_min_bytes_per_second: rate(1_048_576),
  object_store_upload_bytes_per_second: rate(1024),
  object_store_scrub_bytes_per_second: rate(0),
  object_store_restore_bytes_per_second: rate(1024),
  default_quota_produce_bytes_per_second: rate(0),
  default_quota_consume_bytes_per_second: rate(0),
  default_quota_connections: { kind: 'integer', least: 0, most: 1_000_000 },
  undo_window_ms: { kind: 'duration', least: 0, most: 2_592_000_000 },
}
export const DYNAMIC_KEY_NAMES = Object.keys(DYNAMIC_KEYS) as readonly DynamicKey[]
/** Limits a request and the stored list. */
export const CONFIG_ENTRIES_MAX = 100

/** Sent by index: only append. All but the first are sources of a broker's own value. */
export const CONFIG_SOURCES = [
  'cluster',
  'caller',
  'flag',
  'environment',
  'file',
  'default',
] as const
export type ConfigSource = (typeof CONFIG_SOURCES)[number]

/** Without a value, the key returns to each broker's own. */
export interface ConfigChange {
  readonly key: string
  readonly value: string | undefined
}

/** A value that is stored in the metadata. */
export interface ClusterConfigEntry {
  readonly key: string
  readonly value: string
  /** Empty without a login. */
  readonly changedBy: string
  readonly changedAtMs: number
}

/** A value that is in effect on some brokers. Sizes are in bytes. */
export interface ConfigEntry {
  readonly key: string
  readonly value: DynamicValue
  readonly source: ConfigSource
  /** Their node numbers. */
  readonly brokers: readonly number[]
  /** Set if the source is `cluster`. The user is empty if the change needed no login. */
  readonly changed: { readonly user: string; readonly atMs: number } | undefined
}

export interface ClusterConfig {
  /** Several for a key on which the brokers differ. */
  readonly entries: readonly ConfigEntry[]
  /** The numbers of the brokers that are down or did not respond. */
  readonly unknownBrokers: readonly number[]
}

export function isDynamicKey(key: string): key is DynamicKey {
  return Object.hasOwn(DYNAMIC_KEYS, key)
}

const NUMBERS = {
  size: {
    what: 'a size such as 64MiB',
    parse: (text: string) => parseSize(text.replace(/\s*\/s$/, '')),
  },
  duration: { what: 'a duration such as 1d', parse: parseDuration },
  integer: { what: 'a whole number', parse: parseInteger },
}

/** Undefined if the text is not a valid value of the key. */
export function parseDynamicValue(key: DynamicKey, text: string): DynamicValue | undefined {
  const spec = DYNAMIC_KEYS[key]
  const trimmed = text.trim()
  if (spec.kind === 'choice') {
    const word = trimmed.toLowerCase()
    if (spec.choices.includes(word)) return word
    return Object.hasOwn(spec.aliases, word) ? spec.aliases[word] : undefined
  }
  const value = NUMBERS[spec.kind].parse(trimmed)
  return value !== undefined && value >= spec.least && value <= spec.most ? value : undefined
}

/** Returns the changes with their values as they are stored. Throws INVALID_CONFIG. */
export function checkConfigChanges(changes: readonly ConfigChange[]): ConfigChange[] {
  const seen = new Set<DynamicKey>()
  return changes.map(({ key, value }) => {
    if (!isDynamicKey(key)) throw unknownKey(key)
    if (seen.has(key)) throw invalid(`${key} is given twice`)
    seen.add(key)
    if (value === undefined) return { key, value }
    const parsed = parseDynamicValue(key, value)
    if (parsed !== undefined) return { key, value: String(parsed) }
    throw invalid(`${key} is ${JSON.stringify(value.slice(0, 100))}: expected ${expected(key)}`)
  })
}

function expected(key: DynamicKey): string {
  const spec = DYNAMIC_KEYS[key]
  if (spec.kind === 'choice') return `one of ${spec.choices.join(', ')}`
  return `${NUMBERS[spec.kind].what}, ${spec.least} to ${spec.most}`
}

/** The value is left out, because it may be a secret. */
function unknownKey(key: string): EastGuardError {
  const name = key.slice(0, 100)
  const near = nearestName(name, DYNAMIC_KEY_NAMES)
  return invalid(
    `${name} is not a key that can change while brokers run${near === undefined ? '' : `; did you mean ${near}?`}`,
  )
}

function invalid(message: string): EastGuardError {
  return new EastGuardError('INVALID_CONFIG', message, {
    hint: "nothing was changed; 'eg-cli describe-config' lists the keys. Others need a restart",
  })
}
