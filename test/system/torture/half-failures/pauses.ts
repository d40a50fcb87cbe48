// Judges the pauses in a client's progress from the times of its own results.

import type { Waits } from '../metadata/cpu-starvation.ts'
import { type Gap, gapsIn, lengthOf } from '../netns/load.ts'

/** Ten times the interval between a client's records. */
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
  /** The time in which brokers or clients waited for a processor is printed, and is not held against them. */
  readonly waits: Waits
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`
}

/** Prints every pause, and returns the violations. */
export function judgePauses(what: string, all: readonly Progress[], period: Period): string[] {
  const { fromMs, toMs, pauseMsMax, pausesMax = 1, waits } = period
  const starvedMs = (gap: Gap): number => waits.between(gap.fromMs, gap.toMs)
  const show = (gap: Gap): string =>
    `${seconds(lengthOf(gap))} at ${seconds(gap.fromMs - fromMs)}` +
    (starvedMs(gap) < PAUSE_MS_MIN / 2 ? '' : ` (${seconds(starvedMs(gap))} for a processor)`)
  const violations: string[] = []
  const lines: string[] = []
  let longestMs = 0
  for (const { name, timesMs } of all) {
    const gaps = gapsIn(timesMs, fromMs, toMs)
    longestMs = Math.max(longestMs, ...gaps.map(lengthOf))
    const seen = gaps.filter((gap) => lengthOf(gap) >= PAUSE_MS_MIN)
    if (seen.length > 0) lines.push(`  ${name}: ${seen.map(show).join(', ')}`)
    // The waits of all processes add up and could excuse any gap, so they excuse at most half.
    const ownMs = seen.map((gap) => Math.max(lengthOf(gap) / 2, lengthOf(gap) - starvedMs(gap)))
    const pauses = ownMs.filter((ms) => ms >= PAUSE_MS_MIN).length
    if (pauses > pausesMax) violations.push(`${what}: ${name} paused ${pauses} times`)
    if (ownMs.some((ms) => ms > pauseMsMax))
      violations.push(`${what}: ${name} paused for more than ${seconds(pauseMsMax)}`)
  }
  const summary = `${what}: ${lines.length} of ${all.length} paused; the longest pause was ${seconds(longestMs)}`
  console.log([summary, ...lines].join('\n'))
  return violations
}
