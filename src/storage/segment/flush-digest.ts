// The digest of a segment, computed from its blocks before they are written, so that settling needs
// no read. It is kept only in memory. A copy that was recovered, truncated below the hashed entries
// or filled from another replica has none until its file has been read once.

import type { Entry } from '../../model/segment/entry.ts'
import type { Throttle } from '../types.ts'
import type { BuiltBlock } from './block.ts'
import type { SegmentState } from './context.ts'
import { EntryDigest, STEP_BYTES } from './digest.ts'

export class FlushDigest {
  private readonly segment: SegmentState
  /** Entries below it are hashed. */
  private end = 0
  /** A string once it is final. Undefined if the digest cannot be known without a read. */
  private state: EntryDigest | string | undefined

  constructor(segment: SegmentState) {
    this.segment = segment
  }

  /** The segment has got its first entry from a leader. */
  begin(): void {
    this.end = 0
    this.state = new EntryDigest(this.segment.ref)
  }

  /** Entries at or above `end` are being dropped. */
  onTruncated(end: number): void {
    if (end < this.end) this.state = undefined
  }

  /** The broker is stopping, so nothing will ask for the digest. */
  abandon(): void {
    this.state = undefined
  }

  /** The whole sealed segment was read. */
  onRead(hex: string): void {
    this.end = this.segment.end
    this.state = hex
  }

  /** Skips the entries that are hashed already, as after a failed write. */
  async addBlock({ header, entry }: BuiltBlock, throttle: Throttle): Promise<void> {
    const { firstEntry, entryCount } = header
    await this.add(
      firstEntry + entryCount,
      (n) => (n < firstEntry ? undefined : entry(n)),
      throttle,
    )
  }

  /** For a complete, sealed segment. Takes the entries that no flush has hashed from the cache. */
  async hex(throttle: Throttle): Promise<string | undefined> {
    const { segment } = this
    const cached = (n: number): Entry | undefined =>
      n < segment.tail.start ? undefined : segment.tail.entries.get(n)
    await this.add(segment.end, cached, throttle)
    const { state } = this
    return typeof state === 'string' && this.end === segment.endEntry ? state : undefined
  }

  /** Frees the hash once it covers the sealed segment. */
  finishIfComplete(): void {
    const { state } = this
    if (state instanceof EntryDigest && this.end === this.segment.endEntry) this.state = state.hex()
  }

  /** Both callers may be in here at once. Each step continues where the other's has ended. */
  private async add(
    end: number,
    entryAt: (n: number) => Entry | undefined,
    throttle: Throttle,
  ): Promise<void> {
    for (let bytes = this.step(end, entryAt); bytes > 0; bytes = this.step(end, entryAt))
      await throttle(bytes)
    this.finishIfComplete()
    if (this.state instanceof EntryDigest) this.state.releaseBuffer()
  }

  /** Returns the bytes that it has hashed. */
  private step(end: number, entryAt: (n: number) => Entry | undefined): number {
    const { segment, state } = this
    if (!(state instanceof EntryDigest)) return 0
    let bytes = 0
    while (this.end < Math.min(end, segment.end) && bytes < STEP_BYTES) {
      const entry = entryAt(this.end)
      if (entry === undefined) {
        this.state = undefined
        break
      }
      bytes += state.add(entry)
      this.end++
    }
    return bytes
  }
}
