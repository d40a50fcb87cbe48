// Checks a caller's record and turns it into bytes.

import { types } from 'node:util'
import { utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { RECORD_HEADERS_MAX } from '../../model/batch/decode.ts'
import { withId } from '../../model/batch/deduplication.ts'
import { type RecordHeaderBytes, recordBytesMax, TIMESTAMP_MAX } from '../../model/batch/encode.ts'
import { isActionKey, misplacedHeader } from '../../model/schedule/headers.ts'
import { isScheduleLog } from '../../model/topic/name.ts'
import type { ProducerRecord } from '../api.ts'
import {
  type Fields,
  hasFields,
  invalidType,
  isIterable,
  isOmitted,
  timeArgument,
  topicArgument,
  wholeArgument,
} from '../validation/arguments.ts'
import { unknownName } from '../validation/names.ts'
import type { RecordBytes } from './pending-send.ts'

const FIELDS: readonly (keyof ProducerRecord)[] = [
  'topic',
  'key',
  'value',
  'headers',
  'timestamp',
  'partition',
  'deduplicationId',
]
const NO_HEADERS: readonly RecordHeaderBytes[] = []

/** The result may share memory with the caller: see `capture`. Throws INVALID_ARGUMENT. */
export function encodeRecord(record: unknown, nowMs: number): RecordBytes {
  if (!hasFields(record)) throw invalidType('a record', record, '{ topic, value } is needed')
  checkFields(record)
  const { topic = '', key = null, value, timestamp = null, partition = null, headers } = record
  if (topic === '') throw new EastGuardError('INVALID_ARGUMENT', 'a record names no topic')
  const id = idBytes(record['deduplicationId'])
  const name = topicArgument(topic)
  const given = isOmitted(headers) ? NO_HEADERS : headersFor(name, headers)
  return {
    topic: name,
    key: dataBytes('key', key),
    value: dataBytes('value', value),
    headers: withinLimit(id === null ? given : withId(given, id)),
    timestamp: timestamp === null ? nowMs : timeArgument('timestamp', timestamp, TIMESTAMP_MAX),
    partition:
      partition === null
        ? undefined
        : wholeArgument('partition', partition, Number.MAX_SAFE_INTEGER),
    hasId: id !== null,
    shared:
      id !== null ||
      typeof value !== 'string' ||
      (key !== null && typeof key !== 'string') ||
      !isOmitted(headers),
  }
}

/** A broker does not look into compressed batches, and would deliver such a record at once. */
function headersFor(topic: string, headers: unknown): readonly RecordHeaderBytes[] {
  const list = headerList(headers, utf8)
  for (const { key } of list)
    if (isActionKey(key, 0, key.length) && !isScheduleLog(topic)) throw misplacedHeader(key, topic)
  return list
}

function idBytes(id: unknown): Uint8Array | null {
  // UTF-8 has one replacement for all unpaired surrogates, so different ids would become equal.
  if (typeof id === 'string' && !id.isWellFormed())
    throw new EastGuardError('INVALID_ARGUMENT', 'the deduplicationId has an unpaired surrogate')
  return dataBytes('deduplicationId', id ?? null)
}

/** Copies the caller's bytes. Needed for every record that is not in a batch when `send` returns. */
export function capture(record: RecordBytes): RecordBytes {
  if (!record.shared) return record
  return {
    ...record,
    key: copy(record.key),
    value: copy(record.value),
    headers: record.headers.map(({ key, value }) => ({ key, value: copy(value) })),
    shared: false,
  }
}

/** Upper bound of the record's size in a batch; the buffer and the limits count this. */
export function recordSize(record: RecordBytes): number {
  return recordBytesMax(record.key, record.value, record.headers)
}

/** Generators are refused: one that refills a buffer would overwrite its earlier records. */
export function recordsArgument(records: unknown): readonly unknown[] {
  if (Array.isArray(records)) return records
  if (types.isSet(records)) return [...records]
  throw invalidType('records', records, 'sendBatch needs an array of { topic, value }')
}

function copy(bytes: Uint8Array | null): Uint8Array | null {
  return bytes === null ? null : Buffer.from(bytes)
}

/** Runs per record, so it allocates nothing. `offset` passes so that consumed records can be sent. */
function checkFields(record: Fields): void {
  for (const name in record) {
    if (name === 'topic' || name === 'value' || name === 'key' || name === 'partition') continue
    if (name === 'headers' || name === 'timestamp' || name === 'offset') continue
    if (name === 'deduplicationId') continue
    if (Object.hasOwn(record, name)) throw unknownName('a record', name, FIELDS)
  }
}

function withinLimit(headers: readonly RecordHeaderBytes[]): readonly RecordHeaderBytes[] {
  if (headers.length <= RECORD_HEADERS_MAX) return headers
  const message = `the record has ${headers.length} headers, and the limit is ${RECORD_HEADERS_MAX}`
  throw new EastGuardError('RECORD_TOO_LARGE', message, { hint: 'put the data into the value' })
}

interface Header<Key> {
  readonly key: Key
  readonly value: Uint8Array | null
}

/** Throws INVALID_ARGUMENT. */
export function headerList<Key>(headers: unknown, keyOf: (name: string) => Key): Header<Key>[] {
  const convert = (entry: unknown): Header<Key> => {
    if (Array.isArray(entry) && entry.length === 2) return header(entry[0], entry[1], keyOf)
    if (hasFields(entry)) return header(entry['key'], entry['value'], keyOf)
    throw invalidType('a header', entry, '{ key, value } or [key, value] is needed')
  }
  if (isIterable(headers)) return Array.from(headers, convert)
  if (hasFields(headers)) return Object.entries(headers).map(convert)
  throw invalidType('headers', headers, 'an object, a Map or a list of { key, value } is needed')
}

function header<Key>(input: unknown, value: unknown, keyOf: (name: string) => Key): Header<Key> {
  const key = Buffer.isBuffer(input) ? input.toString() : input
  if (typeof key !== 'string') throw invalidType('a header key', key, 'a string is needed')
  return { key: keyOf(key), value: dataBytes(`header '${key}'`, value) }
}

export function dataBytes(name: string, data: unknown): Uint8Array | null {
  if (typeof data === 'string') return Buffer.from(data)
  // `instanceof` would miss the arrays of another realm, such as a Jest test.
  if (data === null || types.isUint8Array(data)) return data
  if (types.isAnyArrayBuffer(data)) return new Uint8Array(data)
  if (types.isDataView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
  throw invalidType(name, data, `text, bytes or null are allowed${conversionFor(name, data)}`)
}

function conversionFor(name: string, data: unknown): string {
  if (data === undefined) return name === 'value' ? '. For a tombstone, give null' : ''
  if (types.isPromise(data)) return '. Await it first'
  if (Array.isArray(data) && name.startsWith('header'))
    return '. To repeat a header, give a list of { key, value }'
  if (typeof data !== 'object') return '. Convert it with String()'
  const hasSerializer = name === 'key' || name === 'value'
  return `. Use JSON.stringify()${hasSerializer ? `, or the option ${name}Serializer: jsonSerde()` : ''}`
}
