// Judges the pauses in a client's progress from the times of its own results.

import { gapsIn, lengthOf } from '../netns/load.ts'

/** Clients write ten records a second, and a busy machine can delay one by a good part of this. */
const PAUSE_MS_MIN = 1000

export interface Progress {
  readonly name: string
  readonly timesMs: readonly number[]
}

export interface Period {
  readonly fromMs: number
  readonly toMs: number
  readonly pauseMsMax: number
  /** Default: 1. */
  readonly pausesMax?: number
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`
}

/** Prints every pause, and returns the violations. */
export function judgePauses(what: string, all: readonly Progress[], period: Period): string[] {
  const { fromMs, toMs, pauseMsMax, pausesMax = 1 } = period
  const violations: string[] = []
  const lines: string[] = []
  let longestMs = 0
  for (const { name, timesMs } of all) {
    const gaps = gapsIn(timesMs, fromMs, toMs)
    const ownLongestMs = Math.max(...gaps.map(lengthOf))
    longestMs = Math.max(longestMs, ownLongestMs)
    const pauses = gaps.filter((gap) => lengthOf(gap) >= PAUSE_MS_MIN)
    if (pauses.length === 0) continue
    const listed = pauses.map(
      (gap) => `${seconds(lengthOf(gap))} at ${seconds(gap.fromMs - fromMs)}`,
    )
    lines.push(`  ${name}: ${listed.join(', ')}`)
    if (pauses.length > pausesMax) violations.push(`${what}: ${name} paused ${pauses.length} times`)
    if (ownLongestMs > pauseMsMax)
      violations.push(
        `${what}: ${name} paused for ${seconds(ownLongestMs)}, over ${seconds(pauseMsMax)}`,
      )
  }
  const summary = `${what}: ${lines.length} of ${all.length} paused; the longest pause was ${seconds(longestMs)}`
  console.log([summary, ...lines].join('\n'))
  return violations
}
