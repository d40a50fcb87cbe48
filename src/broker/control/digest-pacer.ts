// Limits a digest to a share of the broker's time. All replicas digest a segment as soon as it is
// sealed, which is when its producers are catching up after the roll.

import { nextTurn, sleep } from '../../base/timing.ts'
import type { Clock } from '../../ports/clock.ts'

/** Timers are too coarse to pause after less work than this. */
const WORK_MS_MIN = 2
/** A pause is this many times as long as the work before it. */
const PAUSE_FACTOR = 3
const PAUSE_MS_MAX = 50

/** Returns the function to await between steps. It does not pause while `isUrgent`. */
export function digestPacer(clock: Clock, isUrgent: () => boolean): () => Promise<void> {
  let resumedMs = clock.monotonic()
  return async () => {
    const workedMs = clock.monotonic() - resumedMs
    if (workedMs < WORK_MS_MIN || isUrgent()) return await nextTurn(clock)
    await sleep(clock, Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * workedMs))
    resumedMs = clock.monotonic()
  }
}
