// The digest of a segment, computed from its blocks before they are written, so that settling needs
// no read. It is kept only in memory. A copy that was recovered, truncated below the hashed entries
// or filled with copied entries has none until its file has been read once.
//
// A hash cannot move between threads, so a segment's first block decides where all of it is hashed:
// in the digest thread if that block is large, and otherwise on the event loop.

import { allocBytes } from '../../base/slab.ts'
import { ENVELOPE_BYTES, type Entry, putEnvelope } from '../../model/segment/entry.ts'
import type { Throttle } from '../types.ts'
import type { BuiltBlock } from './block.ts'
import type { SegmentState } from './context.ts'
import { EntryDigest, STEP_BYTES } from './digest.ts'
import type { ThreadDigest } from './digest-thread.ts'
import type { HoldSlab } from './slab-pool.ts'

/** A first block of this share of the block size shows that the segment is busy. */
const BUSY_BLOCK_SHARE = 1 / 4

export class FlushDigest {
  private readonly segment: SegmentState
  /** Entries below it are hashed. */
  private end = 0
  /** The running hash. Neither it nor `final` is set if the digest is unknown without a read. */
  private hash: EntryDigest | ThreadDigest | undefined
  private final: string | Promise<string | undefined> | undefined

  constructor(segment: SegmentState) {
    this.segment = segment
  }

  /** The segment has got its first entry from a leader. */
  begin(): void {
    this.abandon()
    this.end = 0
    this.hash = new EntryDigest(this.segment.ref)
  }

  /** Entries at or above `end` are being dropped. */
  onTruncated(end: number): void {
    if (end < this.end) this.abandon()
  }

  /** Makes the digest unknown, and frees its hash. */
  abandon(): void {
    if (!(this.hash instanceof EntryDigest)) void this.hash?.finish()
    this.hash = undefined
    this.final = undefined
  }

  /** The whole sealed segment was read or received. */
  onRead(hex: string): void {
    this.abandon()
    this.end = this.segment.end
    this.final = hex
  }

  /** Skips the entries that are hashed already, as after a failed write. */
  async addBlock(
    { header, buffers, entry }: BuiltBlock,
    hold: HoldSlab,
    throttle: Throttle,
  ): Promise<void> {
    const { firstEntry, entryCount, bodyBytes } = header
    if (this.end < firstEntry) this.abandon()
    if (this.end === 0) this.chooseThread(bodyBytes)
    const { hash, end: from } = this
    const end = Math.min(firstEntry + entryCount, this.segment.end)
    // Such a block is one batch. Passed whole, it would enlarge the thread's buffer for good.
    const isOversized = bodyBytes > this.segment.context.env.options.blockBytes
    if (hash === undefined || hash instanceof EntryDigest || from >= end || isOversized)
      return await this.add(end, entry, throttle)
    this.end = end
    const body = buffers.map((bytes, i) => (i === 0 ? bytes.subarray(header.headerBytes) : bytes))
    await hash.add(body, from, end, hold)
    this.finishIfComplete()
    // These steps also spread out the writes.
    for (let left = bodyBytes; left > 0; left -= STEP_BYTES)
      await throttle(Math.min(left, STEP_BYTES))
  }

  private chooseThread(blockBytes: number): void {
    const { context, ref, sealed } = this.segment
    const isBusy = !sealed && blockBytes >= BUSY_BLOCK_SHARE * context.env.options.blockBytes
    if (isBusy && this.hash instanceof EntryDigest)
      this.hash = context.digestThreads.open(ref) ?? this.hash
  }

  /** For a complete, sealed segment. Takes the entries that no flush has hashed from the cache. */
  async hex(throttle: Throttle): Promise<string | undefined> {
    const { segment } = this
    const cached = (n: number): Entry | undefined =>
      n < segment.tail.start ? undefined : segment.tail.entries.get(n)
    await this.add(segment.end, cached, throttle)
    const { final } = this
    const hex = await final
    return this.final === final && this.end === segment.endEntry ? hex : undefined
  }

  /** Frees the hash once it covers the sealed segment. */
  finishIfComplete(): void {
    const { hash } = this
    if (hash === undefined || this.end !== this.segment.endEntry) return
    this.final = hash instanceof EntryDigest ? hash.hex() : hash.finish()
    this.hash = undefined
  }

  /** Both callers may be in here at once. Each step continues where the other's has ended. */
  private async add(
    end: number,
    entryAt: (n: number) => Entry | undefined,
    throttle: Throttle,
  ): Promise<void> {
    while (this.hash !== undefined && this.end < Math.min(end, this.segment.end)) {
      const { hash } = this
      const { entries, bytes } = this.nextStep(end, entryAt)
      if (entries.length === 0) return this.abandon()
      this.end += entries.length
      if (hash instanceof EntryDigest) for (const entry of entries) hash.add(entry)
      else await hash.addInput(this.inputOf(entries))
      await throttle(bytes)
    }
    this.finishIfComplete()
    if (this.hash instanceof EntryDigest) this.hash.releaseBuffer()
  }

  /** Has no entries if the next one is missing. */
  private nextStep(
    end: number,
    entryAt: (n: number) => Entry | undefined,
  ): { entries: Entry[]; bytes: number } {
    const entries: Entry[] = []
    let bytes = 0
    for (let n = this.end; n < Math.min(end, this.segment.end) && bytes < STEP_BYTES; n++) {
      const entry = entryAt(n)
      if (entry === undefined) break
      entries.push(entry)
      bytes += ENVELOPE_BYTES + entry.batch.length
    }
    return { entries, bytes }
  }

  private inputOf(entries: readonly Entry[]): Uint8Array[] {
    return entries.flatMap((entry) => {
      const envelope = allocBytes(ENVELOPE_BYTES)
      putEnvelope(envelope, 0, this.segment.ref, { ...entry, highWatermark: 0 })
      return [envelope, entry.batch]
    })
  }
}
