// Open-loop load: sends at a fixed rate regardless of responses. Latency counts from the intended
// send time, which avoids coordinated omission.

import { build, type Histogram } from 'hdr-histogram-js'
import { pause } from '../test/support/time.ts'

export interface OpenLoopResult {
  readonly latency: Histogram
  readonly sent: number
  readonly errors: number
  /** The longest time without an acknowledgement, including at the start and end of the run. */
  readonly longestGapMs: number
}

/** In microseconds, up to a minute. */
export function latencyHistogram(): Histogram {
  return build({
    lowestDiscernibleValue: 1,
    highestTrackableValue: 60_000_000,
    numberOfSignificantValueDigits: 3,
  })
}

export function recordSince(histogram: Histogram, sinceMs: number): void {
  histogram.recordValue(Math.max(1, Math.round((performance.now() - sinceMs) * 1000)))
}

/** Sends until `until` settles, then waits for all sends. `n` counts from 0. */
export async function openLoop(
  perSecond: number,
  until: Promise<unknown>,
  send: (n: number, intendedMs: number) => Promise<unknown>,
): Promise<OpenLoopResult> {
  const latency = latencyHistogram()
  let settled = 0
  const began = performance.now()
  let errors = 0
  let lastMs = began
  let longestGapMs = 0
  let over = false
  const end = (): void => {
    over = true
  }
  until.then(end, end)
  const answered = (): void => {
    const now = performance.now()
    longestGapMs = Math.max(longestGapMs, now - lastMs)
    lastMs = now
  }
  const one = async (n: number): Promise<void> => {
    const intendedMs = began + (n * 1000) / perSecond
    try {
      await send(n, intendedMs)
      recordSince(latency, intendedMs)
      answered()
    } catch {
      errors++
    }
    settled++
  }
  let sent = 0
  while (!over) {
    const due = 1 + Math.floor(((performance.now() - began) * perSecond) / 1000)
    for (; sent < due; sent++) void one(sent)
    await pause(1)
  }
  const isDone = (): boolean => settled === sent
  while (!isDone()) await pause(1)
  answered()
  return { latency, sent, errors, longestGapMs }
}
