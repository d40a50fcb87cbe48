// The digest that replicas compare: SHA-256 over envelopes and batches in entry order, independent
// of block boundaries. The envelope's high watermark can differ between replicas, so it is zeroed.
//
// Input is buffered, because a native call costs more than hashing a small batch.

import { createHash, type Hash } from 'node:crypto'
import { EMPTY } from '../../base/bytes.ts'
import { allocBytes } from '../../base/slab.ts'
import type { SegmentContents } from '../../model/segment/ends.ts'
import {
  ENVELOPE_BYTES,
  type Entry,
  putEnvelope,
  type SegmentRef,
} from '../../model/segment/entry.ts'
import { copyInto } from '../copy-into.ts'
import type { Throttle } from '../types.ts'
import { digestInput } from './digest-input.ts'

const GATHER_BYTES = 64 * 1024
/** A larger batch is hashed where it is. */
const GATHERED_BATCH_BYTES_MAX = 4096
/** A request needs several turns, and would wait for a whole block's hash in each. */
export const STEP_BYTES: number = 128 * 1024

export class EntryDigest {
  private readonly ref: SegmentRef
  private readonly gatherBytes: number
  /** These two are made on first use, because every open segment has a digest. */
  private hash: Hash | undefined
  private gathered: Uint8Array = EMPTY
  private length = 0

  /** `bytes` is the size of the entries with their envelopes, if it is known. */
  constructor(ref: SegmentRef, bytes: number = GATHER_BYTES) {
    this.gatherBytes = Math.max(ENVELOPE_BYTES, Math.min(GATHER_BYTES, bytes))
    this.ref = ref
  }

  /** Returns the size of the entry with its envelope. */
  add(entry: Entry): number {
    const { batch } = entry
    if (this.gathered === EMPTY) this.gathered = allocBytes(this.gatherBytes)
    if (this.length + ENVELOPE_BYTES + batch.length > this.gathered.length) this.flush()
    putEnvelope(this.gathered, this.length, this.ref, { ...entry, highWatermark: 0 })
    this.length += ENVELOPE_BYTES
    const room = Math.min(GATHERED_BATCH_BYTES_MAX, this.gathered.length - this.length)
    if (batch.length > room) this.flush().update(batch)
    else {
      copyInto(this.gathered, this.length, batch)
      this.length += batch.length
    }
    return ENVELOPE_BYTES + batch.length
  }

  /** Adds the entries [from, end) of a block's valid body, in steps. */
  async addStored(body: Uint8Array, from: number, end: number, throttle: Throttle): Promise<void> {
    let bytes = 0
    for (const part of digestInput(body, from, end)) {
      if (bytes + part.length > STEP_BYTES) {
        await throttle(bytes)
        bytes = 0
      }
      this.addInput(part)
      bytes += part.length
    }
    await throttle(bytes)
  }

  /** Adds the entries in steps. */
  async addAll(entries: readonly Entry[], throttle: Throttle): Promise<void> {
    let bytes = 0
    for (const entry of entries) {
      if (bytes >= STEP_BYTES) {
        await throttle(bytes)
        bytes = 0
      }
      bytes += this.add(entry)
    }
    await throttle(bytes)
  }

  /** Adds the next bytes of the digest's input, which may begin or end within an entry. */
  addInput(bytes: Uint8Array): void {
    this.flush().update(bytes)
  }

  /** Call it before a long pause. */
  releaseBuffer(): void {
    this.flush()
    this.gathered = EMPTY
  }

  private flush(): Hash {
    this.hash ??= createHash('sha256')
    if (this.length > 0) this.hash.update(this.gathered.subarray(0, this.length))
    this.length = 0
    return this.hash
  }

  /** Finalises the digest. Call only once. */
  hex(): string {
    return this.flush().digest('hex')
  }
}

/** Computed without yielding, so only for a small segment. */
export function contentsOf(ref: SegmentRef, entries: readonly Entry[]): SegmentContents {
  const bytes = entries.reduce((sum, { batch }) => sum + ENVELOPE_BYTES + batch.length, 0)
  const digest = new EntryDigest(ref, bytes)
  for (const entry of entries) digest.add(entry)
  return { digest: digest.hex(), bytes }
}
