// This broker's disk usage, for load reports.

import type { Clock } from '../../../ports/clock.ts'
import type { LogStore } from '../../../storage/types.ts'
import type { DiskUsage } from '../../../wire/peer/segments.ts'

/** Summing visits every segment, so a broker with more segments does it less often. */
const RECOUNT_MS_PER_SEGMENT = 5

export function diskUsageOf(store: LogStore, clock: Clock): () => DiskUsage {
  let storedBytes = 0
  let recountAtMs = Number.NEGATIVE_INFINITY
  return () => {
    if (clock.monotonic() >= recountAtMs) {
      const keys = store.keys()
      storedBytes = keys.reduce((sum, key) => sum + (store.find(key)?.bytes ?? 0), 0)
      recountAtMs = clock.monotonic() + keys.length * RECOUNT_MS_PER_SEGMENT
    }
    const freeBytes = Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.floor(store.freeBytes)))
    return { freeBytes, storedBytes }
  }
}
