// Parses one line of `consume --json` output back into a record.

import { messageOf } from '../../base/errors.ts'
import type { Data } from '../../client/api.ts'
import { UsageError } from '../failure.ts'

export interface Header {
  readonly key: string
  readonly value: Data | null
}

export interface InputRecord {
  readonly key: Data | null
  readonly value: Data | null
  readonly headers?: readonly Header[]
  readonly timestamp?: number | undefined
  readonly partition?: number | undefined
}

type Fields = Readonly<Record<string, unknown>>

const HEADER_FIELDS = ['key', 'value', 'value_base64']
const FIELDS = [
  ...HEADER_FIELDS,
  'key_base64',
  'headers',
  'timestamp_ms',
  'partition',
  'topic',
  'offset',
]
/** Also drops a byte order mark. */
const UTF8 = new TextDecoder('utf-8', { fatal: true })

/** Undefined for a blank line. Throws a UsageError that names the line. */
export function parseJsonRecord(line: Uint8Array, number: number): InputRecord | undefined {
  try {
    const text = UTF8.decode(line)
    return text.trim() === '' ? undefined : recordOf(JSON.parse(text))
  } catch (error) {
    const hint = error instanceof SyntaxError ? '; write one complete JSON object per line' : ''
    throw new UsageError(`line ${number}: ${messageOf(error)}${hint}`)
  }
}

function recordOf(json: unknown): InputRecord {
  const fields = fieldsOf(json, 'a record', FIELDS)
  // A forgotten value must not become a tombstone.
  if (!('value' in fields || 'value_base64' in fields)) {
    throw new UsageError('value is missing; write "value": null for a null value')
  }
  return {
    key: dataOf(fields, 'key'),
    value: dataOf(fields, 'value'),
    headers: headersOf(fields['headers'] ?? []),
    timestamp: integerOf(fields, 'timestamp_ms'),
    partition: integerOf(fields, 'partition'),
  }
}

function fieldsOf(json: unknown, what: string, known: readonly string[]): Fields {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) {
    throw new UsageError(`${what} must be an object such as {"key": "k", "value": "v"}`)
  }
  const unknown = Object.keys(json).find((name) => !known.includes(name))
  if (unknown === undefined) return { ...json }
  throw new UsageError(
    `${what} has no field '${unknown.slice(0, 100)}', only ${known.join(', ')}; to store whole lines as values, omit --jsonl`,
  )
}

function dataOf(fields: Fields, name: string): Data | null {
  const text = textOf(fields, name)
  const base64 = textOf(fields, `${name}_base64`)
  if (base64 === null) return text
  if (text !== null) throw new UsageError(`give ${name} or ${name}_base64, not both`)
  // Buffer ignores invalid characters, so compare with the encoded result.
  const bytes = Buffer.from(base64, 'base64')
  if (bytes.toString('base64').replace(/={1,2}$/, '') === base64.replace(/={1,2}$/, ''))
    return bytes
  throw new UsageError(`${name}_base64 is not valid base64`)
}

/** Other JSON types are refused, because encoding them again would round large numbers. */
function textOf(fields: Fields, name: string): string | null {
  const value = fields[name] ?? null
  if (value === null) return null
  if (typeof value !== 'string') {
    throw new UsageError(`${name} must be a string or null; encode other JSON as a string`)
  }
  if (/\p{Surrogate}/u.test(value)) throw new UsageError(`${name} has an unpaired surrogate`)
  return value
}

function integerOf(fields: Fields, name: string): number | undefined {
  const value = fields[name] ?? -1
  // Kafka clients write -1 for no timestamp or partition.
  if (value === -1) return undefined
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
  throw new UsageError(`${name} must be a whole number from 0, without quotes`)
}

function headersOf(json: unknown): Header[] {
  if (typeof json !== 'object' || json === null) {
    throw new UsageError('headers must be a list or an object')
  }
  const list: unknown[] = Array.isArray(json)
    ? json
    : Object.entries(json as Fields).map(([key, value]) => ({ key, value }))
  return list.map((item) => {
    const fields = fieldsOf(item, 'a header', HEADER_FIELDS)
    const key = textOf(fields, 'key')
    if (key === null) throw new UsageError('a header needs a key')
    return { key, value: dataOf(fields, 'value') }
  })
}
