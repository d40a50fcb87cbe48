// The ranges whose consumers are behind the tail cache. Their new blocks will be read back, so they
// are written through the page cache. All other blocks bypass it.

import { LruMap } from '../../base/collections/lru-map.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Access } from '../../ports/disk.ts'

/** A range counts as lagging for this long after a consumer's last read from a file. */
const LAGGING_MS = 10_000
const RANGES_MAX = 1024

export class LaggingReads {
  private readonly clock: Clock
  /** The time of each range's last read. */
  private readonly readAtMs = new LruMap<string, number>(RANGES_MAX)

  constructor(clock: Clock) {
    this.clock = clock
  }

  onFileRead(key: SegmentKey): void {
    this.readAtMs.set(rangeText(key), this.clock.monotonic())
  }

  writeAccess(key: SegmentKey): Access {
    const readAtMs = this.readAtMs.get(rangeText(key)) ?? Number.NEGATIVE_INFINITY
    return this.clock.monotonic() - readAtMs < LAGGING_MS ? 'cached' : 'uncached'
  }
}

function rangeText(key: SegmentKey): string {
  return keyText({ ...key, segment: 0 })
}
