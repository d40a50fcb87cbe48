// An entry that carries its stored form, the envelope followed by the batch. The leader encodes it
// once; the WALs, the replication stream, the caches and the segment files copy those bytes.

import { allocTransient } from '../../base/slab.ts'
import { ENVELOPE_BYTES, type Entry, putEnvelope, type SegmentRef } from './entry.ts'

/** Larger batches are passed by reference, because copying costs more than a new envelope. */
export const SMALL_BATCH_BYTES = 4096

/** Valid only in the segment that its envelope names. */
export class EncodedEntry implements Entry {
  readonly entryNumber: number
  readonly partition: number
  readonly baseOffset: number
  readonly recordCount: number
  readonly logTimeMs: number
  readonly highWatermark: number
  readonly leastKeyHash: number
  readonly greatestKeyHash: number
  declare readonly hasStrictIds?: true
  readonly batch: Uint8Array
  /** A private field, so that a modified copy (`{ ...entry, batch }`) does not inherit it. */
  readonly #bytes: Uint8Array

  constructor(entry: Entry, bytes: Uint8Array) {
    this.entryNumber = entry.entryNumber
    this.partition = entry.partition
    this.baseOffset = entry.baseOffset
    this.recordCount = entry.recordCount
    this.logTimeMs = entry.logTimeMs
    this.highWatermark = entry.highWatermark
    this.leastKeyHash = entry.leastKeyHash
    this.greatestKeyHash = entry.greatestKeyHash
    this.batch = entry.batch
    this.#bytes = bytes
    if (entry.hasStrictIds) this.hasStrictIds = true
  }

  get bytes(): Uint8Array {
    return this.#bytes
  }
}

/** Attaches the stored form to an entry with a small batch. */
export function withEncoding(ref: SegmentRef, entry: Entry): Entry {
  if (entry instanceof EncodedEntry || entry.batch.length >= SMALL_BATCH_BYTES) return entry
  const bytes = allocTransient(ENVELOPE_BYTES + entry.batch.length)
  putEntry(bytes, 0, ref, entry)
  return new EncodedEntry(entry, bytes)
}

/** The number of bytes that `putEntry` writes. */
export function inlineBytes(batchBytes: number): number {
  return ENVELOPE_BYTES + (batchBytes < SMALL_BATCH_BYTES ? batchBytes : 0)
}

/** Writes the envelope, and the batch if it is small. Otherwise returns the batch. */
export function putEntry(
  into: Uint8Array,
  at: number,
  ref: SegmentRef,
  entry: Entry,
): Uint8Array | undefined {
  if (entry instanceof EncodedEntry) into.set(entry.bytes, at)
  else {
    putEnvelope(into, at, ref, entry)
    if (entry.batch.length >= SMALL_BATCH_BYTES) return entry.batch
    into.set(entry.batch, at + ENVELOPE_BYTES)
  }
  return undefined
}
