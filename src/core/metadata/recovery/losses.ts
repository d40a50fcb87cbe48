// The offsets that recoveries have given up.

import type { LostOffsets } from '../../../model/cluster/recovery.ts'
import { isLost, LOST_OPEN, OFFSET_GAP } from '../../../model/segment/lost.ts'
import { endOffsetsOf, rangeByNumber } from '../lookup.ts'
import type { Range, Topic } from '../types.ts'

/** Ranges are immutable, so each version is scanned once. */
const scanned = new WeakMap<Range, readonly LostOffsets[]>()

function lossesOfRange(topic: Topic, range: Range): readonly LostOffsets[] {
  const losses =
    scanned.get(range) ??
    range.segments.flatMap((segment, index) => {
      if (!isLost(segment)) return []
      const ends = endOffsetsOf(topic, range, index) ?? []
      const isStateLost = segment.digest === LOST_OPEN
      return segment.firstOffsets.map((offset, i) => {
        const nextOffset = ends[i] ?? offset
        const isExact = !isStateLost && nextOffset - offset < OFFSET_GAP
        const partition = range.firstPartition + i
        return { topic: topic.name, partition, offset, nextOffset, isExact, isStateLost }
      })
    })
  scanned.set(range, losses)
  return losses
}

/** By partition and offset. Adjacent ones are joined, but not known records with a gap, which may be empty. */
export function lossesOf(topic: Topic): readonly LostOffsets[] {
  const all = topic.ranges
    .flatMap((range) => lossesOfRange(topic, range))
    .filter(({ offset, nextOffset }) => offset < nextOffset)
    .sort((a, b) => a.partition - b.partition || a.offset - b.offset)
  const joined: LostOffsets[] = []
  for (const loss of all) {
    const last = joined.at(-1)
    const isAdjacent = last?.partition === loss.partition && last.nextOffset === loss.offset
    if (!isAdjacent || last.isExact !== loss.isExact) joined.push(loss)
    else
      joined[joined.length - 1] = {
        ...loss,
        offset: last.offset,
        isStateLost: last.isStateLost || loss.isStateLost,
      }
  }
  return joined
}

/** The offset below which the index of aborted transactions was lost with the range state, or 0. */
export function outcomesKnownFrom(topic: Topic, partition: number): number {
  let offset = 0
  for (const range of topic.ranges) {
    if (partition < range.firstPartition || partition >= range.endPartition) continue
    for (const loss of lossesOfRange(topic, range)) {
      if (loss.partition === partition && loss.isStateLost) offset = loss.nextOffset
    }
  }
  return offset
}

/** Every commit of a transaction asks for each of its partitions, and there are nearly always none. */
const withLosses = new WeakMap<Topic, readonly Range[]>()

function rangesWithLosses(topic: Topic): readonly Range[] {
  const ranges =
    withLosses.get(topic) ?? topic.ranges.filter((range) => lossesOfRange(topic, range).length > 0)
  withLosses.set(topic, ranges)
  return ranges
}

/** Whether a segment of the partition is lost that was still open at this wall time or later. */
export function hasLossSince(topic: Topic, partition: number, wallMs: number): boolean {
  return rangesWithLosses(topic).some((range) => {
    if (
      !lossesOfRange(topic, range).some(
        (loss) => loss.partition === partition && loss.offset < loss.nextOffset,
      )
    )
      return false
    const { segments, children } = range
    const next =
      segments[segments.findLastIndex(isLost) + 1] ??
      rangeByNumber(topic, children[0] ?? -1)?.segments[0]
    return next !== undefined && next.openedAtMs >= wallMs
  })
}
