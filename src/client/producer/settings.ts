// A producer's options with their defaults filled in and their bounds checked, and a caller's record as bytes.

import * as z from 'zod'
import { utf8 } from '../../base/bytes.ts'
import { CODECS, type Codec } from '../../base/codec.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type RecordHeaderBytes, recordBytesMost, TIMESTAMP_MAX } from '../../model/batch/encode.ts'
import { BATCH_HEADER_BYTES } from '../../model/batch/header.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { ACKS, type Acks, MIB } from '../../model/policy.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Data, ProducerOptions, ProducerRecord } from '../api.ts'
import { unknownName } from '../names.ts'
import { checkOptions, checkWhole, flag, milliseconds, oneOf, whole } from '../options.ts'
import type { RecordBytes } from './outgoing.ts'

export interface ProducerSettings {
  /** Undefined: as each topic says. */
  readonly acks?: Acks | undefined
  readonly codec: Codec
  readonly maxBatchBytes: number
  readonly maxBatchRecords: number
  readonly lingerMs: number
  /** Undefined: wherever acks is 'all'. */
  readonly idempotent?: boolean | undefined
  readonly bufferBytes: number
  readonly deliveryTimeoutMs: number
}

/** What a batch has besides its records. */
export const BATCH_OVERHEAD_BYTES: number = BATCH_HEADER_BYTES

const OPTIONS = z.object({
  acks: z
    .preprocess(
      (given) => (typeof given === 'number' ? String(given) : given),
      z.enum(ACKS, "0, 1 or 'all' is allowed").optional(),
    )
    .optional(),
  codec: oneOf(CODECS).default('none'),
  maxBatchBytes: whole(BATCH_OVERHEAD_BYTES + 1, BATCH_BYTES_MAX).default(MIB),
  maxBatchRecords: whole(1, 1_000_000).default(20_000),
  lingerMs: milliseconds(0).default(2),
  idempotent: flag().optional(),
  bufferBytes: whole(1, Number.MAX_SAFE_INTEGER).default(32 * MIB),
  deliveryTimeoutMs: milliseconds(1).default(120_000),
})

/** Throws INVALID_ARGUMENT. */
export function producerSettings(options: ProducerOptions): ProducerSettings {
  const settings = checkOptions('a producer', OPTIONS, options)
  if (settings.idempotent === true && settings.acks !== undefined && settings.acks !== 'all') {
    throw invalid(`idempotent needs acks 'all', not '${settings.acks}'`)
  }
  return settings
}

/** The record as it will be stored. Throws INVALID_ARGUMENT. */
export function encodeRecord(record: ProducerRecord, clock: Clock): RecordBytes {
  checkFields(record)
  const { topic, timestamp, partition, headers } = record
  if (typeof topic !== 'string' || topic.length === 0) throw invalid('a record names no topic')
  if (partition !== undefined && !(Number.isSafeInteger(partition) && partition >= 0)) {
    throw invalid(`partition is ${String(partition)}; a whole number from 0 is allowed`)
  }
  if (timestamp !== undefined) checkWhole('timestamp', timestamp, 0, TIMESTAMP_MAX)
  return {
    topic,
    key: dataBytes('key', record.key ?? null),
    value: dataBytes('value', record.value),
    headers: headers === undefined ? NO_HEADERS : headerBytes(headers),
    timestamp: timestamp ?? clock.wall(),
    partition,
  }
}

const FIELDS: readonly (keyof ProducerRecord)[] = [
  'topic',
  'key',
  'value',
  'headers',
  'timestamp',
  'partition',
]

/** For every record, so without a list of its names. One that was read has an `offset`, and may be sent on as it is. */
function checkFields(record: ProducerRecord): void {
  for (const name in record) {
    if (name === 'topic' || name === 'value' || name === 'key' || name === 'partition') continue
    if (name === 'headers' || name === 'timestamp' || name === 'offset') continue
    if (Object.hasOwn(record, name)) throw unknownName('a record', name, FIELDS)
  }
}

const NO_HEADERS: readonly RecordHeaderBytes[] = []

/** The most that it takes in a batch: what the buffer counts and what the limits are held against. */
export function recordSize(record: RecordBytes): number {
  return recordBytesMost(record.key, record.value, record.headers)
}

function headerBytes(headers: NonNullable<ProducerRecord['headers']>): RecordHeaderBytes[] {
  const list = isList(headers)
    ? headers
    : Object.entries(headers).map(([key, value]) => ({ key, value }))
  return list.map(({ key, value }) => ({
    key: utf8(key),
    value: dataBytes(`header '${key}'`, value),
  }))
}

/** Array.isArray does not tell a readonly list from an object. */
function isList(headers: object): headers is readonly { key: string; value: Data | null }[] {
  return Array.isArray(headers)
}

function dataBytes(name: string, data: Data | null): Uint8Array | null {
  if (typeof data === 'string') return Buffer.from(data)
  if (data === null || data instanceof Uint8Array) return data
  throw invalid(`${name} is of type ${typeof data}; text, bytes or null are allowed`)
}

function invalid(message: string): EastGuardError {
  return new EastGuardError('INVALID_ARGUMENT', message)
}
