// The store's part in the budget for background work. A flush waits for it between its steps,
// unless it is urgent.

import type { StoreBudget, Throttle } from './types.ts'

/** A busy event loop takes in more per turn than a small step flushes. */
const URGENT_TURN_BYTES = 1024 * 1024

export function flushThrottle(
  budget: StoreBudget | undefined,
  isUrgent: () => boolean,
  turn: () => Promise<void>,
): Throttle {
  let sinceTurn = 0
  return async (bytes) => {
    const urgent = isUrgent()
    const wait = budget?.afterFlushStep(bytes, urgent)
    sinceTurn += bytes
    if (urgent && bytes > 0 && sinceTurn < URGENT_TURN_BYTES) return
    sinceTurn = 0
    await (wait ?? turn())
  }
}

/** Tells the budget about each WAL sync too. */
export function observeSyncs(
  observe: (ms: number) => void,
  budget: StoreBudget | undefined,
): (ms: number) => void {
  return (ms) => {
    observe(ms)
    budget?.onWalSync(ms)
  }
}
