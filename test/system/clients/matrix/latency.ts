// Judges whether a producer's sends stay slow after a move.
//
// A new leader may hold a producer's first batch for a partition for half a second, so each move of
// a partition excuses one slow round. A busy machine slows every producer, so each is compared with
// its own rounds before the move and with a control, whose topic does not move.

import type { Finding } from './history.ts'

/** Less than that half second, and more than the usual jitter. */
const SLOW_BY_MS = 300

/** How long each round took, in milliseconds. */
export interface Durations {
  readonly before: readonly number[]
  readonly after: readonly number[]
}

function upperQuartile(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[Math.floor(0.75 * values.length)] ?? 0
}

export function measureLatency(own: Durations, control: Durations, partitionMoves: number) {
  const slowdown = Math.max(1, upperQuartile(control.after) / upperQuartile(control.before))
  const limitMs = ({ before }: Durations): number => slowdown * upperQuartile(before) + SLOW_BY_MS
  const countSlow = (each: Durations): number =>
    each.after.filter((ms) => ms > limitMs(each)).length
  const slow = countSlow(own)
  // Twice, because a stall of the machine hits the rounds of some producers and misses others.
  const allowed = partitionMoves + 2 * countSlow(control)
  const detail = `${slow} of ${own.after.length} rounds took over ${Math.round(limitMs(own))} ms, and ${allowed} may`
  const findings: Finding[] = slow > allowed ? [{ harm: 'slow', detail }] : []
  return { detail, findings }
}
