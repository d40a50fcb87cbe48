// Decodes and validates entries read from a file: envelope checksum, segment identity, contiguous
// offsets and entry numbers, and the batch's length and checksum.

import { BATCH_HEADER_BYTES, batchCrcMatches, batchSize } from '../../model/batch/header.ts'
import {
  ENVELOPE_BYTES,
  type Entry,
  getEnvelope,
  type SegmentRef,
  sameSegmentRef,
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
 * Appends the entries of the piece at [from, end) to `into`, as views of `bytes`. Returns the first
 * fault, if any.
 */
export function readPiece(
  ref: SegmentRef,
  expected: Expected,
  bytes: Uint8Array,
  from: number,
  end: number,
  into: Entry[],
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
    into.push(entry)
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
  entries.sort((a, b) => a.entryNumber - b.entryNumber)
  const dense = entries.every((entry, i) => entry.entryNumber === block.firstEntry + i)
  if (!dense || entries.length !== block.entryCount) {
    return { at: 0, reason: 'the entries do not match the block header' }
  }
  return entries
}

export function isBad(read: readonly Entry[] | BadEntry): read is BadEntry {
  return !Array.isArray(read)
}
