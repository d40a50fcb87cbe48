// Counts what a reset does to the records of one partition.

import { droppedBefore } from '../group/dropped-records.ts'
import { decodeProgress } from '../group/progress-codec.ts'
import type { DescribedProgress } from '../group/progress-messages.ts'
import type { FoundPosition } from './positions.ts'
import type { OffsetReset } from './types.ts'

type Effect = Pick<OffsetReset, 'skipped' | 'repeated' | 'restarted' | 'dropped'>

export const NO_EFFECT: Effect = { skipped: 0, repeated: 0, restarted: 0 }

/** A partition without a commit counts from its start, and records that are gone do not count. */
export function effectOf(
  { start, recordsEnd, offset }: FoundPosition,
  previous: number | null,
  described: DescribedProgress[number] | undefined,
): Effect {
  const inLog = (each: number): number => Math.max(start, Math.min(each, recordsEnd))
  const [from, to] = [inLog(previous ?? 0), inLog(offset)]
  const progress = described && decodeProgress(described.progress)?.progress
  const { position = 0, keys = [], records = [] } = progress ?? {}
  const dropped = described && droppedBefore(described, to)
  const kept = Math.max(from, to)
  const unfinished = keys
    .filter(({ lastOffset }) => lastOffset >= kept)
    // At most `kept - key.offset` of a key's records lie before `kept`, and its last one does not.
    .reduce((sum, key) => sum + Math.max(1, (key.count ?? 0) - Math.max(0, kept - key.offset)), 0)
  return {
    skipped: Math.min(kept - from, dropped?.records ?? Infinity),
    repeated: Math.max(0, inLog(Math.max(from, position)) - to - unfinished),
    restarted: records.filter(({ lastOffset }) => lastOffset >= kept).length,
    ...(dropped && { dropped }),
  }
}

/** A reset also discards a worker's progress, so it can have an effect without moving the offset. */
export function hasEffect(reset: Effect & Pick<OffsetReset, 'previous' | 'offset'>): boolean {
  return (reset.previous ?? -1) !== reset.offset || reset.repeated + reset.restarted > 0
}

export function totalsOf(
  resets: readonly (Effect & Pick<OffsetReset, 'heldBack'>)[],
): Record<'skipped' | 'repeated' | 'restarted' | 'heldBack', number> {
  const sum = (key: 'skipped' | 'repeated' | 'restarted' | 'heldBack'): number =>
    resets.reduce((total, each) => total + (each[key] ?? 0), 0)
  return {
    skipped: sum('skipped'),
    repeated: sum('repeated'),
    restarted: sum('restarted'),
    heldBack: sum('heldBack'),
  }
}
