// A log entry: one record batch preceded by an envelope that gives its position. The broker sets
// the batch's baseOffset and partitionLeaderEpoch, which the batch CRC does not cover. The envelope
// CRC includes the batch's first 21 bytes, so the two CRCs together cover every byte.
//
//   0  u32  CRC32C over bytes 4..88 and the first 21 bytes of the batch
//   4  16B  topic id
//  20  u32  range
//  24  u64  segment number
//  32  u64  entry number
//  40  u32  partition
//  44  u64  base offset
//  52  u32  record count
//  56  u64  log time, ms (the leader's monotonic log clock, docs/internals/replication.md)
//  64  u64  high watermark known when written
//  72  u32  least key hash        (xxh32; 0 and 0xffffffff when unknown: full span)
//  76  u32  greatest key hash
//  80  u32  batch length
//  84  u32  flags                 (1: strict deduplication ids)
//  88

import { equalBytes, getI64, getU32, putI64, putU32 } from '../../base/bytes.ts'
import { crc32cJoined, crc32cOf } from '../../base/checksum.ts'

export const ENVELOPE_BYTES = 88
/** The part of a batch that its own CRC leaves out. */
export const BATCH_UNCOVERED_BYTES = 21
const STRICT_IDS = 1

/** A numbered entry. `batch` is a whole v2 batch with its base offset and epoch set. */
export interface Entry {
  readonly entryNumber: number
  readonly partition: number
  readonly baseOffset: number
  /** The number of offsets covered. A compacted batch has fewer records. */
  readonly recordCount: number
  readonly logTimeMs: number
  readonly highWatermark: number
  readonly leastKeyHash: number
  readonly greatestKeyHash: number
  /**
   * The batch's attributes have no room for this: bit 6 is Kafka's delete horizon, and some clients
   * take bit 7 for a batch without timestamps.
   */
  readonly hasStrictIds?: true
  readonly batch: Uint8Array
}

/** The segment identifier stored in every envelope. */
export interface SegmentRef {
  readonly topicIdBytes: Uint8Array
  readonly range: number
  readonly segment: number
}

export function sameSegmentRef(a: SegmentRef, b: SegmentRef): boolean {
  return (
    a.segment === b.segment && a.range === b.range && equalBytes(a.topicIdBytes, b.topicIdBytes)
  )
}

/** Writes the envelope, checksum included, at `at` in `into`. */
export function putEnvelope(into: Uint8Array, at: number, ref: SegmentRef, entry: Entry): void {
  const { topicIdBytes } = ref
  // For 16 bytes, a loop costs a third as much as `set`.
  for (let i = 0; i < 16; i++) into[at + 4 + i] = topicIdBytes[i] as number
  putU32(into, at + 20, ref.range)
  putI64(into, at + 24, ref.segment)
  putI64(into, at + 32, entry.entryNumber)
  putU32(into, at + 40, entry.partition)
  putI64(into, at + 44, entry.baseOffset)
  putU32(into, at + 52, entry.recordCount)
  putI64(into, at + 56, entry.logTimeMs)
  putI64(into, at + 64, entry.highWatermark)
  putU32(into, at + 72, entry.leastKeyHash)
  putU32(into, at + 76, entry.greatestKeyHash)
  putU32(into, at + 80, entry.batch.length)
  putU32(into, at + 84, entry.hasStrictIds ? STRICT_IDS : 0)
  const crc = crc32cOf(into, at + 4, at + ENVELOPE_BYTES)
  putU32(into, at, crc32cOf(entry.batch, 0, BATCH_UNCOVERED_BYTES, crc))
}

export interface DecodedEnvelope {
  readonly ref: SegmentRef
  readonly entry: Entry
}

/**
 * Reads the envelope at `at` and the batch after it. Returns undefined if the bytes are truncated
 * or the envelope CRC is wrong. The caller checks the batch CRC.
 */
export function getEnvelope(bytes: Uint8Array, at: number): DecodedEnvelope | undefined {
  const entry = getCheckedEntry(bytes, at)
  return entry && { ref: getSegmentRef(bytes, at), entry }
}

/** Like `getEnvelope`, without the place. */
export function getCheckedEntry(bytes: Uint8Array, at: number): Entry | undefined {
  const start = at + ENVELOPE_BYTES
  if (start + BATCH_UNCOVERED_BYTES > bytes.length) return undefined
  const length = getU32(bytes, at + 80)
  if (length < BATCH_UNCOVERED_BYTES || start + length > bytes.length) return undefined
  const crc = crc32cOf(bytes, at + 4, start + BATCH_UNCOVERED_BYTES)
  if (crc !== getU32(bytes, at)) return undefined
  return getEntry(bytes, at, bytes.subarray(start, start + length))
}

/** Reads an envelope that is known to be intact. */
export function getEntry(bytes: Uint8Array, at: number, batch: Uint8Array): Entry {
  const entry: Entry = {
    entryNumber: getI64(bytes, at + 32),
    partition: getU32(bytes, at + 40),
    baseOffset: getI64(bytes, at + 44),
    recordCount: getU32(bytes, at + 52),
    logTimeMs: getI64(bytes, at + 56),
    highWatermark: getI64(bytes, at + 64),
    leastKeyHash: getU32(bytes, at + 72),
    greatestKeyHash: getU32(bytes, at + 76),
    batch,
  }
  return (getU32(bytes, at + 84) & STRICT_IDS) === 0 ? entry : withStrictIds(entry)
}

// Single fields of the envelope at `at`.

export function entryNumberAt(bytes: Uint8Array, at: number): number {
  return getI64(bytes, at + 32)
}
export function partitionAt(bytes: Uint8Array, at: number): number {
  return getU32(bytes, at + 40)
}
export function baseOffsetAt(bytes: Uint8Array, at: number): number {
  return getI64(bytes, at + 44)
}
export function recordCountAt(bytes: Uint8Array, at: number): number {
  return getU32(bytes, at + 52)
}
export function batchBytesAt(bytes: Uint8Array, at: number): number {
  return getU32(bytes, at + 80)
}

/** The CRC32C of the entry at `at`, if its two stored checksums are right. */
export function declaredCrc(bytes: Uint8Array, at: number, seed: number): number {
  const headBytes = ENVELOPE_BYTES + BATCH_UNCOVERED_BYTES
  const ofHead = crc32cJoined(crc32cOf(bytes, at, at + 4, seed), getU32(bytes, at), headBytes - 4)
  const restBytes = batchBytesAt(bytes, at) - BATCH_UNCOVERED_BYTES
  return crc32cJoined(ofHead, getU32(bytes, at + headBytes - 4), restBytes)
}

export function withStrictIds(entry: Entry): Entry {
  return { hasStrictIds: true, ...entry }
}

export function getSegmentRef(bytes: Uint8Array, at: number): SegmentRef {
  return {
    topicIdBytes: bytes.subarray(at + 4, at + 20),
    range: getU32(bytes, at + 20),
    segment: getI64(bytes, at + 24),
  }
}

/** True if the envelopes at `a` and `b` name the same segment. */
export function sameSegmentRefAt(bytes: Uint8Array, a: number, b: number): boolean {
  for (let i = 4; i < 32; i++) if (bytes[a + i] !== bytes[b + i]) return false
  return true
}
