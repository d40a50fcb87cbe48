// Codec for entries in a frame, in their on-disk layout: envelope (model/segment/entry.ts), then batch. The
// envelope and batch checksums together cover every byte.
//
// Small batches are copied, which is cheaper than another buffer in the write; large ones are sent
// by reference. One encoding is shared by all followers of a segment.

import { getU32 } from '../../base/bytes.ts'
import { Truncated } from '../../base/cursor.ts'
import { allocTransient } from '../../base/slab.ts'
import { BATCH_HEADER_BYTES, batchCrcMatches, batchSize } from '../../model/batch/header.ts'
import {
  EncodedEntry,
  inlineBytes,
  putEntry,
  SMALL_BATCH_BYTES,
} from '../../model/segment/encoded-entry.ts'
import {
  ENVELOPE_BYTES,
  type Entry,
  getCheckedEntry,
  getSegmentRef,
  type SegmentRef,
  sameSegmentRefAt,
} from '../../model/segment/entry.ts'
import type { Entries } from './messages.ts'

const BATCH_LENGTH_AT = 80

export interface EncodedEntries {
  readonly count: number
  readonly bytes: number
  readonly pieces: readonly Uint8Array[]
}

export const NO_ENTRIES: EncodedEntries = { count: 0, bytes: 0, pieces: [] }

/** Encoded size of an entry. */
export function entryBytes({ batch }: Entry): number {
  return ENVELOPE_BYTES + batch.length
}

export function entriesBytes(entries: readonly Entry[]): number {
  let bytes = 0
  for (const entry of entries) bytes += entryBytes(entry)
  return bytes
}

/** The result references the batches, so they must not be modified afterwards. */
export function encodeEntries(place: SegmentRef, entries: readonly Entry[]): EncodedEntries {
  const first = entries[0]
  if (entries.length === 1 && first instanceof EncodedEntry) {
    return { count: 1, bytes: first.bytes.length, pieces: [first.bytes] }
  }
  let own = 0
  let bytes = 0
  for (const { batch } of entries) {
    bytes += ENVELOPE_BYTES + batch.length
    own += inlineBytes(batch.length)
  }
  const copy = allocTransient(own)
  const pieces: Uint8Array[] = []
  let from = 0
  let at = 0
  for (const entry of entries) {
    const large = putEntry(copy, at, place, entry)
    at += inlineBytes(entry.batch.length)
    if (large === undefined) continue
    pieces.push(copy.subarray(from, at), large)
    from = at
  }
  if (at > from) pieces.push(copy.subarray(from, at))
  return { count: entries.length, bytes, pieces }
}

/**
 * Decodes entries from `from` to the end of the frame, without copying. Throws Truncated. With
 * `keepEncoding`, the caller must store them in the segment that the result names.
 */
export function decodeEntries(
  frame: Uint8Array,
  from: number,
  count: number,
  keepEncoding: boolean = false,
): Entries {
  // Check the count against the frame size before allocating.
  if (count * ENVELOPE_BYTES > frame.length - from) {
    throw new Truncated(`${count} entries announced, ${frame.length - from} bytes left`)
  }
  const entries: Entry[] = []
  let at = from
  for (let i = 0; i < count; i++) {
    const entry = getCheckedEntry(frame, at)
    if (entry === undefined) throw new Truncated(`entry ${i} of ${count} is cut short or damaged`)
    checkBatch(entry, frame, at)
    if (i > 0 && !sameSegmentRefAt(frame, from, at)) {
      throw new Truncated(
        `entry ${entry.entryNumber} belongs to a different segment than the previous entries`,
      )
    }
    const end = at + entryBytes(entry)
    const keeps = keepEncoding && entry.batch.length < SMALL_BATCH_BYTES
    entries.push(keeps ? new EncodedEntry(entry, frame.subarray(at, end)) : entry)
    at = end
  }
  if (at !== frame.length) throw new Truncated(`${frame.length - at} bytes after the last entry`)
  return { place: count === 0 ? undefined : getSegmentRef(frame, from), entries }
}

function checkBatch({ batch, entryNumber }: Entry, frame: Uint8Array, at: number): void {
  if (
    batch.length < BATCH_HEADER_BYTES ||
    batchSize(batch) !== getU32(frame, at + BATCH_LENGTH_AT)
  ) {
    throw new Truncated(`the batch of entry ${entryNumber} does not match its length field`)
  }
  if (!batchCrcMatches(batch)) {
    throw new Truncated(`the checksum of the batch of entry ${entryNumber} does not match`)
  }
}
