// Parses a JSON document into a record: one that `consume --json` printed, or a bare value.

import { isUtf8 } from 'node:buffer'
import { fromUtf8 } from '../../base/bytes.ts'
import { compacted, membersOf } from '../../base/json-source.ts'
import type { Data } from '../../client/api.ts'
import { UsageError } from '../failure.ts'
import { didYouMean, type FieldRole, sameName } from './field-name.ts'
import { idFault } from './record-id.ts'
import type { Header, InputOptions, InputRecord } from './types.ts'

type Fields = Readonly<Record<string, unknown>>

const HEADER_FIELDS = ['key', 'value', 'value_base64']
const FIELDS = [
  ...HEADER_FIELDS,
  'key_base64',
  'headers',
  'timestamp_ms',
  'partition',
  'partition_count',
  'topic',
  'offset',
]
/** `consume --schema-registry` adds these. They are ignored, because the bytes are there too. */
const DECODED_FIELD = /^(key|value)_(schema_id|decoded|decode_error)$/
const AS_VALUES = 'to store each one whole as a value, add --values'

/** The value is the document itself, and the key is its member `keyField`. */
export function parseJsonValue(text: string, keyField: string | undefined): InputRecord {
  const json: unknown = JSON.parse(text)
  if (keyField === undefined) return { key: null, value: compact(text) }
  const fields = isObject(json) ? json : {}
  return {
    key: textOrSource(fields, fieldName('key', keyField, fields), text),
    value: compact(text),
  }
}

/** The member `idField` of a record's value. A number keeps the digits with which it is written. */
export function idOfValue(
  { value }: InputRecord,
  idField: string,
  options: InputOptions,
  role: FieldRole = 'id',
): string {
  const text = typeof value === 'string' ? value : value && isUtf8(value) ? fromUtf8(value) : ''
  const fields = objectIn(text)
  if (fields === undefined)
    throw new UsageError(
      `the value is not a JSON object, so it has no field '${idField}' for the id`,
    )
  const name = fieldName(role, idField, fields)
  if (typeof fields[name] !== 'string' && typeof fields[name] !== 'number')
    throw new UsageError(`the id in '${name}' must be a string or a number`)
  const id = textOrSource(fields, name, text) ?? ''
  const fault = idFault(id, options)
  if (fault !== undefined) throw new UsageError(fault)
  return id
}

function objectIn(text: string): Fields | undefined {
  try {
    const json: unknown = JSON.parse(text)
    return isObject(json) ? json : undefined
  } catch {
    return undefined
  }
}

function fieldName(role: FieldRole, typed: string, fields: Fields): string {
  const name = Object.hasOwn(fields, typed) ? typed : sameName(role, typed, Object.keys(fields))
  if (name !== undefined) return name
  throw new UsageError(
    `there is no field '${typed}' for the ${role}${didYouMean(typed, Object.keys(fields))}`,
  )
}

export function parseJsonRecord(text: string): InputRecord {
  const fields = fieldsOf(JSON.parse(text), 'a record', FIELDS, `; ${AS_VALUES}`)
  // A forgotten value must not become a tombstone.
  if (!('value' in fields || 'value_base64' in fields)) {
    throw new UsageError('value is missing; write "value": null for a null value')
  }
  return {
    key: dataOf(fields, 'key', text),
    value: dataOf(fields, 'value', text),
    headers: headersOf(fields['headers'] ?? [], text),
    timestamp: integerOf(fields, 'timestamp_ms'),
    partition: integerOf(fields, 'partition'),
    partitionCount: integerOf(fields, 'partition_count'),
    isExported: 'offset' in fields,
  }
}

/** Removes the white space outside strings, so that a value is one line. */
function compact(json: string): string {
  return compacted(json, { start: 0, end: json.length })
}

/** The compact text of a member of a JSON object. Of repeated names, the last one counts. */
function memberSource(object: string, name: string): string | undefined {
  const member = membersOf(object, 0).findLast(([each]) => each === name)
  return member && compacted(object, member[1])
}

function isObject(json: unknown): json is Fields {
  return typeof json === 'object' && json !== null && !Array.isArray(json)
}

function fieldsOf(json: unknown, what: string, known: readonly string[], hint = ''): Fields {
  if (!isObject(json))
    throw new UsageError(`${what} must be an object such as {"key": "k", "value": "v"}${hint}`)
  const unknown = Object.keys(json).find(
    (name) => !known.includes(name) && !(known === FIELDS && DECODED_FIELD.test(name)),
  )
  if (unknown === undefined) return json
  throw new UsageError(
    `${what} has no field '${unknown.slice(0, 100)}'${didYouMean(unknown, known)}, only ${known.join(', ')}${hint}`,
  )
}

/** A string as its content, and other JSON as it is written in `source`, the text of `fields`. */
function textOrSource(fields: Fields, name: string, source: string): string | null {
  const value = fields[name] ?? null
  if (value === null || typeof value === 'string') return textOf(fields, name)
  return memberSource(source, name) ?? null
}

/** Without `source`, only strings are accepted. */
function dataOf(fields: Fields, name: string, source?: string): Data | null {
  const text = source === undefined ? textOf(fields, name) : textOrSource(fields, name, source)
  const base64 = textOf(fields, `${name}_base64`)
  if (base64 === null) return text
  if (text !== null) throw new UsageError(`give ${name} or ${name}_base64, not both`)
  // Buffer ignores invalid characters, so compare with the encoded result.
  const bytes = Buffer.from(base64, 'base64')
  if (bytes.toString('base64').replace(/={1,2}$/, '') === base64.replace(/={1,2}$/, ''))
    return bytes
  throw new UsageError(`${name}_base64 is not valid base64`)
}

function textOf(fields: Fields, name: string): string | null {
  const value = fields[name] ?? null
  if (value === null) return null
  if (typeof value !== 'string') {
    throw new UsageError(`${name} must be a string or null`)
  }
  if (!value.isWellFormed()) throw new UsageError(`${name} has an unpaired surrogate`)
  return value
}

function integerOf(fields: Fields, name: string): number | undefined {
  const value = fields[name] ?? -1
  // Kafka clients write -1 for no timestamp or partition.
  if (value === -1) return undefined
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
  throw new UsageError(`${name} must be a whole number from 0, without quotes`)
}

function headersOf(json: unknown, record: string): Header[] {
  if (isObject(json)) {
    const source = memberSource(record, 'headers') ?? ''
    return Object.keys(json).map((key) => ({
      key: textOf({ key }, 'key') ?? '',
      value: textOrSource(json, key, source),
    }))
  }
  if (!Array.isArray(json)) throw new UsageError('headers must be a list or an object')
  return json.map((item: unknown) => {
    const fields = fieldsOf(item, 'a header', HEADER_FIELDS)
    const key = textOf(fields, 'key')
    if (key === null) throw new UsageError('a header needs a key')
    return { key, value: dataOf(fields, 'value') }
  })
}
