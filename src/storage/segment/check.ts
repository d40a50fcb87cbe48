// Decodes and validates entries read from a file: envelope checksum, segment identity, contiguous
// offsets and entry numbers, and the batch's length and checksum.
//
// A checksum call costs more than summing a small batch. A piece is therefore summed in one call, and
// compared with the sum that follows from its entries' stored checksums. One wrong checksum always
// changes that sum, and several cancel out as rarely as a CRC misses damage.

import { crc32cOf } from '../../base/checksum.ts'
import { BATCH_HEADER_BYTES, batchCrcMatches, batchSize } from '../../model/batch/header.ts'
import {
  baseOffsetAt,
  batchBytesAt,
  declaredCrc,
  ENVELOPE_BYTES,
  type Entry,
  entryNumberAt,
  getEntry,
  getEnvelope,
  getSegmentRef,
  partitionAt,
  recordCountAt,
  type SegmentRef,
  sameSegmentRef,
  sameSegmentRefAt,
} from '../../model/segment/entry.ts'
import type { BlockHeader } from './format.ts'

const TURN_BYTES = 256 * 1024

/** The partition and first offset that a piece must have. */
export interface Expected {
  readonly partition: number
  readonly firstOffset: number
}

/** A validation failure. `at` is relative to the input buffer. */
export interface BadEntry {
  readonly at: number
  readonly reason: string
}

/**
 * Appends the entries of the piece at [from, end) to `into`, as views of `bytes`. If it has a fault,
 * appends none and returns the first.
 */
export function readPiece(
  ref: SegmentRef,
  expected: Expected,
  bytes: Uint8Array,
  from: number,
  end: number,
  into: Entry[],
): BadEntry | undefined {
  const bad = pieceFault(ref, expected, bytes, from, end)
  if (bad !== undefined) return bad
  const { buffer, byteOffset } = bytes
  for (let at = from; at < end; ) {
    const batch = new Uint8Array(buffer, byteOffset + at + ENVELOPE_BYTES, batchBytesAt(bytes, at))
    into.push(getEntry(bytes, at, batch))
    at += ENVELOPE_BYTES + batch.length
  }
  return undefined
}

/** The first fault of the piece at [from, end), if any. */
export function pieceFault(
  ref: SegmentRef,
  expected: Expected,
  bytes: Uint8Array,
  from: number,
  end: number,
): BadEntry | undefined {
  const isValid =
    isIntact(expected, bytes, from, end) && sameSegmentRef(getSegmentRef(bytes, from), ref)
  return isValid ? undefined : findFault(ref, expected, bytes, from, end)
}

/** Whether the entries are valid and of one segment. */
function isIntact(
  { partition, firstOffset }: Expected,
  bytes: Uint8Array,
  from: number,
  end: number,
): boolean {
  if (end > bytes.length) return false
  // This comes first, because it brings the bytes into the CPU's cache in order.
  const actual = crc32cOf(bytes, from, end)
  let offset = firstOffset
  let crc = 0
  let at = from
  while (at + ENVELOPE_BYTES + BATCH_HEADER_BYTES <= end) {
    const length = batchBytesAt(bytes, at)
    if (length < BATCH_HEADER_BYTES || batchSize(bytes, at + ENVELOPE_BYTES) !== length)
      return false
    if (partitionAt(bytes, at) !== partition || baseOffsetAt(bytes, at) !== offset) return false
    if (!sameSegmentRefAt(bytes, from, at)) return false
    crc = declaredCrc(bytes, at, crc)
    offset += recordCountAt(bytes, at)
    at += ENVELOPE_BYTES + length
  }
  return at === end && crc === actual
}

function findFault(
  ref: SegmentRef,
  expected: Expected,
  bytes: Uint8Array,
  from: number,
  end: number,
): BadEntry | undefined {
  let offset = expected.firstOffset
  let at = from
  while (at < end) {
    const decoded = getEnvelope(bytes, at)
    if (decoded === undefined) return { at, reason: 'the envelope does not match its checksum' }
    const { entry } = decoded
    const next = at + ENVELOPE_BYTES + entry.batch.length
    if (next > end) return { at, reason: 'the entry is longer than its piece' }
    if (!sameSegmentRef(decoded.ref, ref)) return { at, reason: 'an entry of another segment' }
    if (entry.partition !== expected.partition || entry.baseOffset !== offset) {
      return {
        at,
        reason: `partition ${entry.partition} offset ${entry.baseOffset} instead of ${expected.partition} and ${offset}`,
      }
    }
    if (entry.batch.length < BATCH_HEADER_BYTES || batchSize(entry.batch) !== entry.batch.length) {
      return { at, reason: 'the batch does not match its declared length' }
    }
    if (!batchCrcMatches(entry.batch)) {
      return { at, reason: 'the batch does not match its checksum' }
    }
    offset = entry.baseOffset + entry.recordCount
    at = next
  }
  return undefined
}

export interface FoundEntry {
  readonly at: number
  readonly entry: Entry
}

/** Decodes consecutive entries until one is invalid or from another segment. Ignores order. */
export function entriesIn(
  ref: SegmentRef,
  bytes: Uint8Array,
  from: number = 0,
  end: number = bytes.length,
): readonly FoundEntry[] {
  const found: FoundEntry[] = []
  for (let at = from; at < end; ) {
    const decoded = getEnvelope(bytes, at)
    if (decoded === undefined || !sameSegmentRef(decoded.ref, ref)) break
    const { entry } = decoded
    const next = at + ENVELOPE_BYTES + entry.batch.length
    if (next > end || batchFault(entry.batch)) break
    found.push({ at, entry })
    at = next
  }
  return found
}

function batchFault(batch: Uint8Array): boolean {
  if (batch.length < BATCH_HEADER_BYTES || batchSize(batch) !== batch.length) return true
  return !batchCrcMatches(batch)
}

/** A block's entries in entry order, or its first fault. `bytes` starts at the block header. */
export function readBlock(
  ref: SegmentRef,
  block: BlockHeader,
  bytes: Uint8Array,
): readonly Entry[] | BadEntry {
  const entries: Entry[] = []
  for (const piece of block.pieces) {
    const bad = readPiece(ref, piece, bytes, piece.at, piece.at + piece.bytes, entries)
    if (bad !== undefined) return bad
  }
  return inEntryOrder(block, entries)
}

/** Like `readBlock`, but calls `turn` between steps. */
export async function readBlockYielding(
  ref: SegmentRef,
  block: BlockHeader,
  bytes: Uint8Array,
  turn: () => Promise<void>,
): Promise<readonly Entry[] | BadEntry> {
  const entries: Entry[] = []
  let sinceTurn = 0
  for (const piece of block.pieces) {
    if (sinceTurn >= TURN_BYTES) {
      sinceTurn = 0
      await turn()
    }
    const bad = readPiece(ref, piece, bytes, piece.at, piece.at + piece.bytes, entries)
    if (bad !== undefined) return bad
    sinceTurn += piece.bytes
  }
  return inEntryOrder(block, entries)
}

function inEntryOrder(block: BlockHeader, entries: Entry[]): readonly Entry[] | BadEntry {
  const mismatch = { at: 0, reason: 'the entries do not match the block header' }
  if (entries.length !== block.entryCount) return mismatch
  const ordered = entries.slice()
  const isTaken = new Uint8Array(entries.length)
  for (const entry of entries) {
    const i = entry.entryNumber - block.firstEntry
    if (isTaken[i] !== 0) return mismatch
    isTaken[i] = 1
    ordered[i] = entry
  }
  return ordered
}

/** Validates a block like `readBlockYielding`, without decoding its entries. */
export async function blockFault(
  ref: SegmentRef,
  block: BlockHeader,
  bytes: Uint8Array,
  turn: () => Promise<void>,
): Promise<BadEntry | undefined> {
  const mismatch = { at: 0, reason: 'the entries do not match the block header' }
  const isSeen = new Uint8Array(block.entryCount)
  let turnAt = 0
  for (const piece of block.pieces) {
    if (piece.at - turnAt >= TURN_BYTES) {
      turnAt = piece.at
      await turn()
    }
    const end = piece.at + piece.bytes
    const bad = pieceFault(ref, piece, bytes, piece.at, end)
    if (bad !== undefined) return bad
    for (let at = piece.at; at < end; at += ENVELOPE_BYTES + batchBytesAt(bytes, at)) {
      const i = entryNumberAt(bytes, at) - block.firstEntry
      if (isSeen[i] !== 0) return mismatch
      isSeen[i] = 1
    }
  }
  return isSeen.includes(0) ? mismatch : undefined
}

export function isBad(read: readonly Entry[] | BadEntry): read is BadEntry {
  return !Array.isArray(read)
}
