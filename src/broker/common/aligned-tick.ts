// Timer coalescing: periodic work runs at multiples of its interval on the monotonic clock. One
// wake-up then serves all due tasks, and their messages to a peer share one write.

import type { Clock } from '../../ports/clock.ts'

/**
 * The delay until the next tick. At least half of `everyMs`, so that a late tick is not followed
 * immediately by another.
 */
export function msUntilAlignedTick(clock: Clock, everyMs: number): number {
  const left = everyMs - (clock.monotonic() % everyMs)
  return left < everyMs / 2 ? left + everyMs : left
}
