// Finds configuration keys among environment variables. Other software writes to the environment
// too, so an unknown variable is an error only if it is evidently a misspelled key.

import { CONFIG_KEYS, type ConfigKey, variableOf } from './key.ts'

export type Environment = Readonly<Record<string, string | undefined>>

const PREFIX = 'EASTGUARD_'
/** Variables with our prefix that belong to eg-cli. */
const CLIENT_VARIABLES: ReadonlySet<string> = new Set([
  'EASTGUARD_SEEDS',
  'EASTGUARD_HISTORY',
  'EASTGUARD_PROFILE',
  'EASTGUARD_PROFILES_FILE',
  'EASTGUARD_USER',
  'EASTGUARD_PASSWORD',
  'EASTGUARD_PASSWORD_FILE',
  'EASTGUARD_TOKEN',
  'EASTGUARD_TOKEN_FILE',
])
/** Variables that are read only with the prefix, because other programs use the bare name. */
const NEVER_BARE: ReadonlySet<string> = new Set([
  'HOST',
  'CORES',
  'NODE_NUMBER',
  'WALRUS_HOST',
  'WALRUS_PORT',
  'WALRUS_USER',
  'AUTH',
  'ADMIN_PASSWORD_FILE',
  'ADMIN_PASSWORD_USE',
  'TLS_CERT_FILE',
  'TLS_KEY_FILE',
  'TLS_CA_FILE',
  'TLS_CLIENT_AUTH',
  'HTTP_TLS',
  'LISTENERS',
])

/** Kubernetes sets these in every pod, prefixed with the name of each Service in the namespace. */
const SERVICE_LINK = /_(SERVICE_(HOST|PORT(_\w+)?)|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$/

/** A Service named eastguard-client yields EASTGUARD_CLIENT_PORT=tcp://10.0.0.1:2921. */
function isServiceUrl(name: string, value: string): boolean {
  return name.endsWith('_PORT') && /^(tcp|udp|sctp):\/\//.test(value)
}

function isSet(env: Environment, name: string): boolean {
  // Many tools write an empty value to mean "not set".
  const value = env[name] ?? ''
  // A directory that is named with only a carriage return may hold data.
  if (value === '\r' && !name.endsWith('DATA_DIR')) return false
  return value !== '' && !isServiceUrl(name, value)
}

/** The name of the variable that sets `key`, if any. */
export function findVariable(env: Environment, key: ConfigKey): string | undefined {
  return [variableOf(key), key.toUpperCase()].find(
    (name) => !NEVER_BARE.has(name) && isSet(env, name),
  )
}

/** The words that people leave out of a key, or replace with their own. */
const OPTIONAL_WORDS =
  /^default_|_(ms|millis|seconds|secs|minutes|mins|hours|days|bytes|mb|gb|file|path)$/g
/** A slip turns a shorter key into another word, such as HOST into HOSTS. A swap does not. */
const FUZZY_LENGTH_MIN = 8
/** Stems that are close to a key, but that applications and deployment scripts define for themselves. */
const APPLICATION_STEMS: ReadonlySet<string> = new Set([
  'acks',
  'admin_password',
  'auth',
  'cache',
  'host',
  'https_port',
  'max_message',
  'min_insync_replicas',
  'oidc_ca',
  'oidc_token',
  'partitions',
  'replication_factor',
  'schema_registry_ca',
  'schema_registry_password',
  'tls_ca',
  'transactions',
])

function stemOf(key: string): string {
  return key.replace(OPTIONAL_WORDS, '')
}

/** At most one letter is changed, added, left out or swapped. Two slips turn PORT into HOST or CERT. */
function isOneSlip(written: string, key: string): boolean {
  const a = written.replaceAll('_', '').split('')
  const b = key.replaceAll('_', '').split('')
  while (a.length > 0 && a[0] === b[0]) for (const letters of [a, b]) letters.shift()
  while (a.length > 0 && a.at(-1) === b.at(-1)) for (const letters of [a, b]) letters.pop()
  if (a.length === 2 && a.reverse().join() === b.join()) return true
  return key.length >= FUZZY_LENGTH_MIN && Math.max(a.length, b.length) <= 1
}

/** The keys that `written` evidently means. */
function meantKeys(written: string): readonly ConfigKey[] {
  if (APPLICATION_STEMS.has(stemOf(written)) && !written.startsWith('default_')) return []
  const near = CONFIG_KEYS.find((key) => isOneSlip(written, key))
  return near === undefined ? CONFIG_KEYS.filter((key) => stemOf(key) === stemOf(written)) : [near]
}

/** Appends to `faults` and `warnings`. Values are left out: a misspelled variable may hold a secret. */
export function checkVariables(env: Environment, faults: string[], warnings: string[]): void {
  const known = new Set([...CONFIG_KEYS.map(variableOf), ...CLIENT_VARIABLES])
  const unknown = Object.keys(env)
    .filter((name) => name.startsWith(PREFIX) && !known.has(name))
    .filter((name) => !name.startsWith('EASTGUARD_CLIENT_TLS'))
    .filter((name) => isSet(env, name) && !SERVICE_LINK.test(name))
  for (const name of unknown) {
    const meant = meantKeys(name.slice(PREFIX.length).toLowerCase()).map(variableOf)
    // A script may fill the file of EASTGUARD_X_FILE from a variable EASTGUARD_X of its own.
    if (meant.length === 0 || isSet(env, `${name}_FILE`))
      warnings.push(`ignoring the unknown environment variable ${name}`)
    else
      faults.push(
        `${name} (environment): there is no such key; did you mean ${meant.join(' or ')}?`,
      )
  }
}
