// When each segment was opened and sealed, allowing for timestamps from a wrong clock.
//
// A segment is sealed when its successor opens. An opening time is implausible if it lies in the
// future or before that of an earlier segment. The next plausible time then stands in for it, which
// can only make records look younger than they are.

import { rangeByNumber } from '../../core/metadata/lookup.ts'
import { lastSegment } from '../../core/metadata/topic.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import { isPlausibleTime } from '../common/wall-clocks.ts'

interface SegmentTime {
  /** Never decreases along a partition's segments. */
  readonly openedMs: number
  readonly isPlausible: boolean
  /** Undefined while the segment is open, or if no later segment has a plausible time. */
  readonly sealedMs: number | undefined
}

/** For the segment at an index of a range. */
export type SegmentTimes = (range: Range, index: number) => SegmentTime

/** Whether a range's opening times never decrease. Ranges are immutable. */
const isOrdered = new WeakMap<Range, boolean>()

/** `latestMs` comes from WallClocks. Visits all segments only after a clock error. */
export function segmentTimes(topic: Topic, latestMs: number): SegmentTimes {
  if (!topic.ranges.every((range) => needsNoCorrection(topic, range, latestMs)))
    return correctedTimes(topic, latestMs)
  return ({ segments, children }, index) => {
    const next = segments[index + 1]
    const successors = next
      ? [next]
      : relatives(topic, children).flatMap((child) => child.segments[0] ?? [])
    const sealedMs =
      successors.length === 0
        ? undefined
        : Math.min(...successors.map((segment) => segment.openedAtMs))
    const { openedAtMs } = segments[index] as Segment
    return { openedMs: openedAtMs, isPlausible: true, sealedMs }
  }
}

function needsNoCorrection(topic: Topic, range: Range, latestMs: number): boolean {
  const { segments, parents } = range
  if (!isOrdered.has(range)) {
    const follows = (segment: Segment, i: number): boolean =>
      segment.openedAtMs >= (segments[i - 1]?.openedAtMs ?? 0)
    isOrdered.set(range, segments.every(follows))
  }
  const ends = relatives(topic, parents).map((parent) => lastSegment(parent).openedAtMs)
  return (
    isOrdered.get(range) === true &&
    (segments[0] as Segment).openedAtMs >= Math.max(topic.createdAtMs, ...ends) &&
    isPlausibleTime(lastSegment(range).openedAtMs, 0, latestMs)
  )
}

function correctedTimes(topic: Topic, latestMs: number): SegmentTimes {
  const times = new Map<Segment, { -readonly [Key in keyof SegmentTime]: SegmentTime[Key] }>()
  const timeOf = (segment: Segment | undefined): SegmentTime | undefined =>
    segment && times.get(segment)
  const createdMs = isPlausibleTime(topic.createdAtMs, 0, latestMs) ? topic.createdAtMs : 0
  // Parents have lower numbers than their children.
  for (const range of topic.ranges) {
    const ends = relatives(topic, range.parents).map(({ segments }) => timeOf(segments.at(-1)))
    let openedMs = Math.max(createdMs, ...ends.map((end) => end?.openedMs ?? 0))
    for (const segment of range.segments) {
      const isPlausible = isPlausibleTime(segment.openedAtMs, openedMs, latestMs)
      if (isPlausible) openedMs = Math.max(openedMs, segment.openedAtMs)
      times.set(segment, { openedMs, isPlausible, sealedMs: undefined })
    }
  }
  for (const range of topic.ranges.toReversed()) {
    const starts = relatives(topic, range.children).flatMap(
      ({ segments }) => firstPlausibleMs(timeOf(segments[0])) ?? [],
    )
    let nextMs = starts.length === 0 ? undefined : Math.min(...starts)
    for (const segment of range.segments.toReversed()) {
      const time = times.get(segment)
      if (time !== undefined) time.sealedMs = nextMs
      nextMs = firstPlausibleMs(time)
    }
  }
  return ({ segments }, index) => timeOf(segments[index]) as SegmentTime
}

function firstPlausibleMs(time: SegmentTime | undefined): number | undefined {
  return time?.isPlausible === true ? time.openedMs : time?.sealedMs
}

export function relatives(topic: Topic, numbers: readonly number[]): Range[] {
  return numbers.flatMap((number) => rangeByNumber(topic, number) ?? [])
}
