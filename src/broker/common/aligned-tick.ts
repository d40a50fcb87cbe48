// What a broker does now and then it does at the same moments: every 100 ms at the whole hundreds of its own clock, every 50 ms
// there and between them. One wake-up serves all that is due, and what is said to one peer leaves in one write, which wakes the
// peer once. Timers that each count from their own last time spread evenly over time instead.

import type { Clock } from '../../ports/clock.ts'

/** From now to the next moment, for a timer; never less than half of `everyMs`, so that after a late one nothing is done twice at once. */
export function msUntilAlignedTick(clock: Clock, everyMs: number): number {
  const left = everyMs - (clock.monotonic() % everyMs)
  return left < everyMs / 2 ? left + everyMs : left
}
