// The rule for lag and held-back records, shared by the SDK, the HTTP API and the metrics.

import { isProducerGroup } from './name.ts'
import type { PartitionProgressSummary } from './summary.ts'

/** The end of a partition for readers of committed records. */
export interface PartitionEnd {
  /** The last stable offset. */
  readonly offset: number
  /** If transaction markers precede `offset`: the first of them. */
  readonly recordsEnd?: number | undefined
  /** Only needed if an open transaction keeps `offset` below it. */
  readonly highWatermark?: number | undefined
}

export interface Backlog {
  /** The offsets that the reader can read now. Null without a committed offset. */
  readonly lag: number | null
  /** The offsets that it can read only after an open transaction has ended. */
  readonly heldBack: number
}

/** The offsets of a named producer's group are generations, not positions. */
export function hasBacklog(group: string): boolean {
  return !isProducerGroup(group)
}

/** Counts what is known. */
export function totalBacklog(
  parts: readonly { readonly lag: number | null; readonly heldBack: number | null }[],
): { lag: number; heldBack: number } {
  return {
    lag: parts.reduce((sum, { lag }) => sum + (lag ?? 0), 0),
    heldBack: parts.reduce((sum, { heldBack }) => sum + (heldBack ?? 0), 0),
  }
}

/** Both figures count offsets, as in Kafka, so they include markers and aborted or removed records. */
export function backlogOf(end: PartitionEnd, committed: number | null = null): Backlog {
  const { offset, recordsEnd = offset, highWatermark = offset } = end
  return {
    lag: committed === null ? null : Math.max(0, Math.min(offset, recordsEnd) - committed),
    heldBack: Math.max(0, highWatermark - Math.max(offset, committed ?? 0)),
  }
}

interface PartitionLag {
  readonly topic: string
  readonly partition: number
  readonly committed: number | null
  readonly lag: number | null
}

/** The known lag without the records that `run` has finished out of order. Null if those are unknown. */
export function countUnfinished(
  lags: readonly PartitionLag[],
  progress: readonly PartitionProgressSummary[],
): number | null {
  const byName = new Map(progress.map((each) => [`${each.topic}/${each.partition}`, each]))
  let sum = 0
  for (const { topic, partition, committed, lag } of lags) {
    if (committed === null || lag === null) continue
    const { position = committed, unfinishedBefore = 0 } = byName.get(`${topic}/${partition}`) ?? {}
    if (unfinishedBefore === null) return null
    sum += unfinishedIn(committed, lag, position, unfinishedBefore)
  }
  return sum
}

/** For a partition whose progress has `before` unfinished records before `position`. */
export function unfinishedIn(
  committed: number,
  lag: number,
  position: number,
  before: number,
): number {
  return Math.min(lag, before + Math.max(0, committed + lag - position))
}
