// The digest that replicas compare: SHA-256 over envelopes and batches in entry order, independent
// of block boundaries. The envelope's high watermark can differ between replicas, so it is zeroed.
//
// Input is buffered, because a native call costs more than hashing a small batch.

import { createHash } from 'node:crypto'
import { allocBytes } from '../../base/slab.ts'
import type { SegmentContents } from '../../model/segment/ends.ts'
import {
  ENVELOPE_BYTES,
  type Entry,
  putEnvelope,
  type SegmentRef,
} from '../../model/segment/entry.ts'

const GATHER_BYTES = 64 * 1024
/** A request needs several turns, and would wait for a whole block's hash in each. */
const TURN_BYTES = 128 * 1024

export class EntryDigest {
  private readonly ref: SegmentRef
  private readonly hash = createHash('sha256')
  private readonly gathered: Uint8Array
  private length = 0

  /** `bytes` is the size of the entries with their envelopes, if it is known. */
  constructor(ref: SegmentRef, bytes: number = GATHER_BYTES) {
    this.gathered = allocBytes(Math.max(ENVELOPE_BYTES, Math.min(GATHER_BYTES, bytes)))
    this.ref = ref
  }

  add(entry: Entry): void {
    const { batch } = entry
    if (this.length + ENVELOPE_BYTES + batch.length > this.gathered.length) this.flush()
    putEnvelope(this.gathered, this.length, this.ref, { ...entry, highWatermark: 0 })
    this.length += ENVELOPE_BYTES
    if (this.length + batch.length > this.gathered.length) {
      this.flush()
      this.hash.update(batch)
      return
    }
    this.gathered.set(batch, this.length)
    this.length += batch.length
  }

  /** Adds the entries numbered `from` or higher, yielding to the event loop between steps. */
  async addFrom(from: number, entries: readonly Entry[], turn: () => Promise<void>): Promise<void> {
    let bytes = 0
    for (const entry of entries) {
      if (entry.entryNumber < from) continue
      this.add(entry)
      bytes += entry.batch.length
      if (bytes < TURN_BYTES) continue
      bytes = 0
      await turn()
    }
  }

  private flush(): void {
    this.hash.update(this.gathered.subarray(0, this.length))
    this.length = 0
  }

  /** Finalises the digest. Call only once. */
  hex(): string {
    this.flush()
    return this.hash.digest('hex')
  }
}

/** Computed without yielding, so only for a small segment. */
export function contentsOf(ref: SegmentRef, entries: readonly Entry[]): SegmentContents {
  const bytes = entries.reduce((sum, { batch }) => sum + ENVELOPE_BYTES + batch.length, 0)
  const digest = new EntryDigest(ref, bytes)
  for (const entry of entries) digest.add(entry)
  return { digest: digest.hex(), bytes }
}
