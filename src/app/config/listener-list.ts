// Parses the value of `listeners`: a list of maps, or that list as one line of JSON or YAML.

import { utf8 } from '../../base/bytes.ts'
import { nearestName } from '../../base/nearest-name.ts'
import { LOGIN_METHODS } from '../../model/access/types.ts'
import { HOST_BYTES_MAX } from '../../model/cluster/swim.ts'
import { DEFAULT_LISTENER, LISTENERS_MAX } from '../../model/limits.ts'
import { parseYaml, shownKey } from './file.ts'
import type { ListenerEntry } from './key.ts'
import { TLS_KEYS } from './keys/tls.ts'
import { expandPath, isFileContent, isSecretFile, type PathInputs } from './paths.ts'
import { parseValue, shownValue, type ValueSpec } from './values.ts'

type Field = keyof ListenerEntry

const FIELDS: Readonly<Record<Field, ValueSpec>> = {
  name: { kind: 'text' },
  protocol: { kind: 'choice', choices: ['native', 'kafka'] },
  port: { kind: 'port' },
  host: { kind: 'text' },
  advertise_host: { kind: 'text' },
  advertise_port: { kind: 'port' },
  tls: TLS_KEYS.http_tls,
  tls_cert_file: { kind: 'text' },
  tls_key_file: { kind: 'text' },
  tls_ca_file: { kind: 'text' },
  tls_client_auth: TLS_KEYS.tls_client_auth,
  login: { kind: 'list' },
}
const FIELD_NAMES = Object.keys(FIELDS)
const REQUIRED: readonly Field[] = ['name', 'protocol', 'port']
const NAME = /^[a-z\d][\w.-]{0,63}$/i
/** A name, an IPv4 address, or an IPv6 address with or without brackets. */
const HOST = /^(\*|[\w.-]+|\[?[\da-f]*:[\da-f]*:[\da-f:.]*(%[\w.-]+)?\]?)$/i
const FORM = 'a list of maps, such as [{name: external, protocol: kafka, port: 9094}]'

/** Appends errors to `faults`. `label` names the key and its source. */
export function parseListeners(
  raw: unknown,
  label: string,
  inputs: PathInputs,
  faults: string[],
): readonly ListenerEntry[] {
  let list = raw
  // Docker's --env-file keeps the quotes around a value, which makes it a YAML string.
  for (let depth = 0; depth < 2 && typeof list === 'string'; depth++) {
    const parsed = parseYaml(list)
    if (parsed.problem !== undefined) {
      faults.push(`${label} is not valid JSON or YAML: ${parsed.problem}; expected ${FORM}`)
      return []
    }
    list = parsed.value
  }
  list ??= []
  if (!Array.isArray(list) || !list.every(isMap)) {
    faults.push(`${label}: expected ${FORM}`)
    return []
  }
  if (list.length > LISTENERS_MAX)
    faults.push(`${label} has ${list.length} entries: at most ${LISTENERS_MAX} are allowed`)
  return list.map((map, index) => {
    const { name } = map
    const which = typeof name === 'string' && NAME.test(name) ? name : `number ${index + 1}`
    return parseEntry(map, inputs, (fault) => faults.push(`${label}, listener ${which}: ${fault}`))
  })
}

function isMap(item: unknown): item is Readonly<Record<string, unknown>> {
  return typeof item === 'object' && item !== null && !Array.isArray(item)
}

function parseEntry(
  map: Readonly<Record<string, unknown>>,
  inputs: PathInputs,
  onFault: (fault: string) => void,
): ListenerEntry {
  const entry: Record<string, unknown> = {}
  for (const [field, raw] of Object.entries(map)) {
    if (raw === undefined) continue
    if (!Object.hasOwn(FIELDS, field)) {
      onFault(unknownField(field))
      continue
    }
    const { value, expected } = parseField(field as Field, raw, inputs)
    if (expected === undefined) entry[field] = value
    else
      onFault(
        `${field} is ${isPrivate(field, raw) ? 'not shown' : shownValue(raw)}: expected ${expected}`,
      )
  }
  for (const field of REQUIRED) if (map[field] === undefined) onFault(`${field} is missing`)
  return entry as ListenerEntry
}

function isPrivate(field: string, raw: unknown): boolean {
  return isSecretFile(field) || isFileContent(field, raw)
}

function unknownField(field: string): string {
  const name = shownKey(field)
  const near = nearestName(name, FIELD_NAMES)
  const hint = name.includes(':')
    ? 'put a space after the colon'
    : near === undefined
      ? `the keys are ${FIELD_NAMES.join(', ')}`
      : `did you mean ${near}?`
  return `there is no key ${name}; ${hint}`
}

interface ParsedField {
  readonly value?: unknown
  readonly expected?: string
}

function parseField(field: Field, raw: unknown, inputs: PathInputs): ParsedField {
  if (isFileContent(field, raw)) return { expected: 'the path of a file, not its content' }
  const parsed = parseValue(FIELDS[field], raw)
  if (!parsed.ok) return parsed
  const { value } = parsed
  if (field === 'login') return parseLogin(value as readonly string[])
  if (typeof value !== 'string') return parsed
  if (field === 'name') return parseName(value.trim())
  if (field.endsWith('host')) return parseHost(value.trim())
  if (!field.endsWith('_file')) return parsed
  const found = expandPath(value, inputs)
  if (found.path !== undefined) return { value: found.path }
  return isSecretFile(field) ? { expected: 'a path whose variables are all set' } : found
}

function parseName(name: string): ParsedField {
  if (name.toLowerCase() === DEFAULT_LISTENER)
    return { expected: 'another name; this one stands for client_port and kafka_port' }
  if (NAME.test(name)) return { value: name }
  return { expected: "a letter or digit, followed by up to 63 letters, digits, '.', '_' or '-'" }
}

function parseHost(host: string): ParsedField {
  if (HOST.test(host) && utf8(host).length <= HOST_BYTES_MAX) return { value: host }
  return { expected: 'a host name or IP address, without a scheme or port' }
}

function parseLogin(names: readonly string[]): ParsedField {
  const methods = names.map((name) =>
    LOGIN_METHODS.find((method) => method.toLowerCase() === name.trim().toLowerCase()),
  )
  if (methods.length > 0 && !methods.includes(undefined)) return { value: [...new Set(methods)] }
  return { expected: `one or more of ${LOGIN_METHODS.join(', ')}` }
}
