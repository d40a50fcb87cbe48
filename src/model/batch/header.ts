// Header accessors and validation for Kafka's record batch v2. Source: "Record Batch" in the Apache
// Kafka protocol documentation.
//
//   0 i64 base offset          * set by the broker, not covered by the CRC
//   8 i32 batch length         bytes after this field
//  12 i32 partition leader epoch * set by the broker
//  16 i8  magic = 2
//  17 u32 CRC32C               over byte 21 to the end
//  21 i16 attributes           0-2 codec, 3 timestamp type, 4 transactional, 5 control, 6 delete horizon,
//                              8-15 unused by Kafka; deduplication.ts uses these
//  23 i32 last offset delta
//  27 i64 base timestamp
//  35 i64 max timestamp
//  43 i64 producer id          -1: not idempotent
//  51 i16 producer epoch
//  53 i32 base sequence
//  57 i32 record count
//  61     records

import {
  getI16,
  getI32,
  getI64,
  getU16,
  getU32,
  putI64,
  putU32,
  toSafeInteger,
} from '../../base/bytes.ts'
import { crc32cJoined, crc32cOf } from '../../base/checksum.ts'
import { CODECS, type Codec } from '../../base/compression/codecs.ts'
import type { ErrorCode } from '../../base/errors.ts'

export const BATCH_HEADER_BYTES = 61
/** Size of baseOffset and batchLength, which batchLength does not count. */
export const BATCH_PREFIX_BYTES = 12
/**
 * Length, attributes, time delta, offset delta, key length, value length, number of headers: a byte
 * each.
 */
const RECORD_BYTES_MIN = 7
const CRC_AT = 17
const CRC_FROM = 21
const CODEC_MASK = 0x07
export const TRANSACTIONAL = 0x10
export const CONTROL = 0x20
/** A Kafka producer may set the codec, the timestamp type and TRANSACTIONAL. */
export const KAFKA_ATTRIBUTES = 0x1f
/** Other producers may also set the deduplication byte. */
const ATTRIBUTES_ALLOWED = 0xff00 | KAFKA_ATTRIBUTES

export const NO_PRODUCER = -1

export function batchSize(b: Uint8Array, at: number = 0): number {
  return BATCH_PREFIX_BYTES + getI32(b, at + 8)
}
export function baseOffset(b: Uint8Array): number {
  return getI64(b, 0)
}
export function leaderEpoch(b: Uint8Array): number {
  return leaderEpochAt(b, 0)
}
export function leaderEpochAt(b: Uint8Array, at: number): number {
  return getI32(b, at + 12)
}
export function setLeaderEpoch(b: Uint8Array, at: number, epoch: number): void {
  putU32(b, at + 12, epoch)
}
export function attributes(b: Uint8Array): number {
  return getU16(b, 21)
}
/** Undefined when the attribute bits name a codec that does not exist. */
export function batchCodec(b: Uint8Array): Codec | undefined {
  return CODECS[attributes(b) & CODEC_MASK]
}
/** True for the batches of a transaction, and for the marker that ends it. */
export function isTransactional(b: Uint8Array): boolean {
  return (attributes(b) & TRANSACTIONAL) !== 0
}
export function recordCount(b: Uint8Array): number {
  return getI32(b, 57)
}
export function baseTimestamp(b: Uint8Array): number {
  return getI64(b, 27)
}
/** Clamped, because indexes and metadata hold it, and Kafka allows any value, such as nanoseconds. */
export function maxTimestamp(b: Uint8Array): number {
  return toSafeInteger(getI64(b, 35))
}
export function producerId(b: Uint8Array): number {
  return getI64(b, 43)
}
export function producerEpoch(b: Uint8Array): number {
  return getI16(b, 51)
}
export function baseSequence(b: Uint8Array): number {
  return getI32(b, 53)
}

/** Sets the base offset and leader epoch (the segment number). The CRC covers neither. */
export function placeBatch(b: Uint8Array, offset: number, segment: number): void {
  putI64(b, 0, offset)
  putU32(b, 12, segment)
}

/** From this size, reading a batch again costs more than remembering that it was verified. */
const REMEMBERED_FROM_BYTES = 8192
const verifiedBatches = new WeakSet<Uint8Array>()

/** True when the CRC32C over byte 21 to the end matches. The length must have been checked. */
export function batchCrcMatches(b: Uint8Array): boolean {
  if (crc32cOf(b, CRC_FROM, b.length) !== getU32(b, CRC_AT)) return false
  if (b.length >= REMEMBERED_FROM_BYTES) verifiedBatches.add(b)
  return true
}

/**
 * The CRC32C of all of `b`. For a large batch that was verified, it follows from the batch's own. It then
 * covers the bytes as they were verified, so a later change in memory makes the enclosing frame invalid.
 */
export function crc32cOfBatch(b: Uint8Array, seed: number): number {
  if (!verifiedBatches.has(b)) return crc32cOf(b, 0, b.length, seed)
  return crc32cJoined(crc32cOf(b, 0, CRC_FROM, seed), getU32(b, CRC_AT), b.length - CRC_FROM)
}

export function setBatchCrc(b: Uint8Array): void {
  putU32(b, CRC_AT, crc32cOf(b, CRC_FROM, b.length))
}

export interface BatchFault {
  readonly code: ErrorCode
  readonly message: string
}

/**
 * Validates the header and CRC of exactly one batch (docs/internals/storage.md). Undefined if
 * valid. A large batch is summed only at the first of its checks, as `crc32cOfBatch` explains.
 */
export function batchFault(
  b: Uint8Array,
  maxBytes: number,
  allowedAttributes: number = ATTRIBUTES_ALLOWED,
): BatchFault | undefined {
  if (b.length > maxBytes) {
    return fault(
      'BATCH_TOO_LARGE',
      `a batch of ${b.length} bytes exceeds the limit of ${maxBytes} bytes`,
    )
  }
  if (b.length < BATCH_HEADER_BYTES)
    return fault('CORRUPT_BATCH', `a batch of ${b.length} bytes is shorter than its header`)
  if (b[16] !== 2)
    return fault('UNSUPPORTED_BATCH', `magic ${b[16]} is not supported; use record batch v2`)
  if (batchSize(b) !== b.length) {
    return fault('CORRUPT_BATCH', `the batch declares ${batchSize(b)} bytes but has ${b.length}`)
  }
  if (!verifiedBatches.has(b) && !batchCrcMatches(b))
    return fault('CORRUPT_BATCH', 'the checksum does not match')
  if ((attributes(b) & ~allowedAttributes) !== 0) {
    return fault(
      'UNSUPPORTED_BATCH',
      `unsupported batch attributes 0x${attributes(b).toString(16)}`,
    )
  }
  if (batchCodec(b) === undefined) {
    return fault('UNSUPPORTED_BATCH', `codec ${attributes(b) & CODEC_MASK} does not exist`)
  }
  // The range state stores the id, and no broker hands out a larger one.
  if (producerId(b) > Number.MAX_SAFE_INTEGER)
    return fault('CORRUPT_BATCH', 'the producer id exceeds 2^53 - 1, so no broker has assigned it')
  const count = recordCount(b)
  if (count < 1 || count !== getI32(b, 23) + 1) {
    return fault('CORRUPT_BATCH', `${count} records with a last offset delta of ${getI32(b, 23)}`)
  }
  // An uncompressed batch must be large enough for its record count. Otherwise it would take
  // offsets that have no records and block the partition's consumers.
  const recordsBytes = b.length - BATCH_HEADER_BYTES
  if (batchCodec(b) === 'none' && count * RECORD_BYTES_MIN > recordsBytes) {
    return fault('CORRUPT_BATCH', `${count} records cannot fit in ${recordsBytes} bytes`)
  }
  return undefined
}

function fault(code: ErrorCode, message: string): BatchFault {
  return { code, message }
}
