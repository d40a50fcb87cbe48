// Turns the position of a reset or a trim into an offset for each partition.

import { backlogOf } from '../group/lag.ts'
import type { TopicView } from '../topic/metadata.ts'
import type { LogPosition, PlanSource } from './source.ts'

export interface LogBounds {
  readonly partition: number
  readonly start: number
  /** The last stable offset. */
  readonly stable: number
  /** The high watermark. */
  readonly end: number
  /** `end`, before any transaction markers that precede it. */
  readonly recordsEnd: number
}

export interface FoundPosition extends LogBounds {
  readonly offset: number
  /** If an open transaction keeps `offset` before the position: the records in between. */
  readonly heldBack?: number
}

export async function boundsOf(
  source: PlanSource,
  topic: TopicView,
  partitions: readonly number[],
): Promise<LogBounds[]> {
  const [starts, ends] = await Promise.all([
    source.offsets(topic, partitions, 'earliest', 'committed'),
    source.offsets(topic, partitions, 'latest', 'uncommitted'),
  ])
  // Looked up last, so that records which arrive meanwhile do not count as held back.
  const stable = await source.offsets(topic, partitions, 'latest', 'committed')
  return partitions.map((partition, i) => {
    const { offset: end = 0, recordsEnd = end } = ends[i] ?? {}
    const { offset: start = 0 } = starts[i] ?? {}
    return { partition, start, stable: Math.min(stable[i]?.offset ?? 0, end), end, recordsEnd }
  })
}

/** No result lies beyond the start of an open transaction. */
export async function findPositions(
  source: PlanSource,
  topic: TopicView,
  partitions: readonly number[],
  at: LogPosition,
): Promise<FoundPosition[]> {
  const bounds = await boundsOf(source, topic, partitions)
  const found =
    typeof at === 'number' ? await source.offsets(topic, partitions, at, 'uncommitted') : []
  return bounds.map((each, i) => {
    const wanted = at === 'earliest' ? each.start : Math.min(found[i]?.offset ?? each.end, each.end)
    const offset = Math.max(each.start, Math.min(wanted, each.stable))
    const { heldBack } = backlogOf({ offset, highWatermark: wanted })
    return { offset, ...each, ...(heldBack > 0 && { heldBack }) }
  })
}
