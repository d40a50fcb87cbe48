// The ranges whose consumers are behind the tail cache. Their new blocks will be read back, so they
// are written through the page cache. All other blocks bypass it.

import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Access } from '../../ports/disk.ts'

/** A range counts as lagging for this long after a consumer's last read from a file. */
const LAGGING_MS = 10_000
const RANGES_MAX = 1024

export class LaggingReads {
  private readonly clock: Clock
  /** The time of each range's last read, oldest first. */
  private readonly readAtMs = new Map<string, number>()

  constructor(clock: Clock) {
    this.clock = clock
  }

  onFileRead(key: SegmentKey): void {
    const { readAtMs } = this
    const range = rangeText(key)
    readAtMs.delete(range)
    readAtMs.set(range, this.clock.monotonic())
    if (readAtMs.size > RANGES_MAX) readAtMs.delete(readAtMs.keys().next().value as string)
  }

  writeAccess(key: SegmentKey): Access {
    const readAtMs = this.readAtMs.get(rangeText(key)) ?? Number.NEGATIVE_INFINITY
    return this.clock.monotonic() - readAtMs < LAGGING_MS ? 'cached' : 'uncached'
  }
}

function rangeText(key: SegmentKey): string {
  return keyText({ ...key, segment: 0 })
}
