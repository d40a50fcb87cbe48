// Bounds on the balancer's work.

/** Ranges that a broker examines at a time. */
export const EXAMINED_MAX = 256
/** Minimum time between two moves of one range. */
export const COOLDOWN_MS = 20_000
/** How long a large gap must last before a range moves, while the brokers have not changed. */
export const LASTING_MS = 30_000

/** A round moves this fraction of all ranges, within the bounds below. */
const MOVED_FRACTION = 0.05
const MOVES_MIN = 2
const MOVES_MAX = 32

export function movesPerRound(ranges: number): number {
  return Math.min(MOVES_MAX, Math.max(MOVES_MIN, Math.ceil(ranges * MOVED_FRACTION)))
}
