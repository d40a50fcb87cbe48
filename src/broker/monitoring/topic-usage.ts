// Measures the size, record count and write rate of topics, on request only.
//
// The rate is the growth of the end offsets between two measurements, so splits, fail-overs,
// retention and compaction do not affect it.

import { nextTurn } from '../../base/timing.ts'
import { openOf } from '../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import type { PartitionEnd } from '../../model/group/lag.ts'
import type { TopicId } from '../../model/ids.ts'
import { ENVELOPE_BYTES } from '../../model/segment/entry.ts'
import { storageNumber } from '../../model/segment/key.ts'
import { type TopicUsage, UNKNOWN_USAGE } from '../../model/topic/usage.ts'
import type { Clock } from '../../ports/clock.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { EndsWanted, SegmentReport, SegmentReports, WantedSegment } from './segment-reports.ts'

/** A request for more topics accepts older figures, which bounds the work per second. */
const AGE_MS_PER_TOPIC = 1
const TOPICS_PER_TURN = 500
const RATE_WINDOW_MS_MIN = 1000
const RATE_WINDOW_MS_MAX = 60_000

/** The sum of a topic's end offsets at one time, and the rate up to then. */
interface Progress {
  readonly atMs: number
  readonly written: number
  readonly perSecond: number | null
}

interface Measurement {
  readonly version: number
  readonly atMs: number
  readonly usage: TopicUsage
  readonly progress: Progress | undefined
}

export class TopicUsageMeter {
  private readonly metadata: MetadataLog
  private readonly clock: Clock
  private readonly reports: SegmentReports
  private readonly measured = new Map<TopicId, Measurement>()

  constructor(metadata: MetadataLog, clock: Clock, reports: SegmentReports) {
    this.metadata = metadata
    this.clock = clock
    this.reports = reports
    metadata.onChange((changed) => {
      for (const id of changed) if (!metadata.localTopics().has(id)) this.measured.delete(id)
    })
  }

  /** Measures only local topics. They are part of a request for `total` topics. */
  async usage(topicIds: readonly TopicId[], total: number): Promise<TopicUsage[]> {
    const topics = this.metadata.localTopics()
    const atMs = this.clock.monotonic()
    const outdated: Topic[] = []
    const wanted: WantedSegment[] = []
    await this.inSlices(topicIds, (id) => {
      const topic = topics.get(id)
      const last = this.measured.get(id)
      const isRecent = last !== undefined && atMs - last.atMs < AGE_MS_PER_TOPIC * total
      if (topic === undefined || (isRecent && last.version === topic.version)) return
      outdated.push(topic)
      for (const segment of unrecordedSegments(topic)) wanted.push(segment)
    })
    const reports = await this.reports.collect(wanted, 'sum')
    await this.inSlices(outdated, (topic) => {
      const last = this.measured.get(topic.topicId)
      if (topics.has(topic.topicId) && atMs >= (last?.atMs ?? atMs))
        this.measured.set(topic.topicId, measure(topic, reports, atMs, last?.progress))
    })
    return topicIds.map((id) => this.measured.get(id)?.usage ?? UNKNOWN_USAGE)
  }

  /** One copy of each list of segments. One that no broker reports counts as empty. */
  async bytesOf(lists: readonly (readonly WantedSegment[])[]): Promise<number[]> {
    const unrecorded = lists.flat().filter(({ segment }) => recordedBytes(segment) === undefined)
    const reports = await this.reports.collect(unrecorded, 'sum')
    const add = (sum: number, { segment }: WantedSegment): number =>
      sum + (recordedBytes(segment) ?? reports.get(segment)?.bytes ?? 0)
    return lists.map((segments) => segments.reduce(add, 0))
  }

  /** By `range/segment`, without the envelopes of sealed entries. Leaves out those that no broker reports. */
  async segmentSizes(topic: Topic): Promise<Map<string, number>> {
    const reports = await this.reports.collect(unrecordedSegments(topic), 'sum')
    const sizes = new Map<string, number>()
    for (const { range, segments } of topic.ranges) {
      for (const segment of segments) {
        const bytes = recordedBytes(segment) ?? reports.get(segment)?.bytes
        if (bytes !== undefined)
          sizes.set(`${range}/${segment.segment}`, bytes - (segment.endEntry ?? 0) * ENVELOPE_BYTES)
      }
    }
    return sizes
  }

  async endOffsets(
    topic: Topic,
    ends: Exclude<EndsWanted, 'sum'>,
  ): Promise<(PartitionEnd | null)[]> {
    const open = unrecordedSegments(topic).filter(({ segment }) => segment.state === 'open')
    const reports = await this.reports.collect(open, ends)
    return topic.active.flatMap((range): readonly (PartitionEnd | null)[] => {
      const segment = openOf(range) as Segment
      const report = reports.get(segment)
      if (report?.ends === undefined) return segment.firstOffsets.map(() => null)
      const unstable = new Map(report.unstable?.map((each) => [each.partition, each]))
      return report.ends.map((end, i) => {
        const found = unstable.get(range.firstPartition + i)
        if (found === undefined) return { offset: end }
        const { partition, stableOffset, highWatermark } = found
        // The start of the transaction may have been deleted.
        const offset = Math.max(stableOffset, topic.logStartOffsets[partition] ?? 0)
        const hasMarkers = ends === 'records' && offset === stableOffset
        return { offset, highWatermark, recordsEnd: hasMarkers ? end : undefined }
      })
    })
  }

  private async inSlices<T>(items: readonly T[], visit: (item: T) => void): Promise<void> {
    for (let at = 0; at < items.length; at += TOPICS_PER_TURN) {
      if (at > 0) await nextTurn(this.clock)
      items.slice(at, at + TOPICS_PER_TURN).forEach(visit)
    }
  }
}

function recordedBytes({ bytes, endEntry }: Segment): number | undefined {
  return endEntry === 0 ? 0 : bytes
}

function unrecordedSegments({ topicId, ranges }: Topic): WantedSegment[] {
  const wanted: WantedSegment[] = []
  for (const { range, segments } of ranges) {
    for (const segment of segments) {
      if (recordedBytes(segment) === undefined)
        wanted.push({ key: { topicId, range, segment: storageNumber(segment) }, segment })
    }
  }
  return wanted
}

function measure(
  { version, ranges, active, logStartOffsets, compaction }: Topic,
  reports: ReadonlyMap<Segment, SegmentReport>,
  atMs: number,
  last: Progress | undefined,
): Measurement {
  const sizeOf = (segment: Segment) => recordedBytes(segment) ?? reports.get(segment)?.bytes
  const bytes = sumOf(ranges.map(({ segments }) => sumOf(segments.map(sizeOf)) ?? undefined))
  const written = sumOf(active.map((range) => reports.get(openOf(range) as Segment)?.ends?.[0]))
  const progress = written === null ? undefined : advance(last, atMs, written)
  const usage = {
    bytes,
    records: written === null ? null : written - (sumOf(logStartOffsets) ?? 0),
    recordsIsUpperBound: compaction !== undefined,
    recordsPerSecond: progress?.perSecond ?? null,
  }
  return { version, atMs, usage, progress: progress ?? last }
}

function advance(last: Progress | undefined, atMs: number, written: number): Progress {
  // The end offsets fall only when an operator forces an end.
  if (last === undefined || atMs - last.atMs > RATE_WINDOW_MS_MAX || written < last.written)
    return { atMs, written, perSecond: null }
  if (atMs - last.atMs < RATE_WINDOW_MS_MIN) return last
  return { atMs, written, perSecond: (1000 * (written - last.written)) / (atMs - last.atMs) }
}

/** Null if a term is unknown. */
function sumOf(terms: readonly (number | undefined)[]): number | null {
  let sum = 0
  for (const term of terms) {
    if (term === undefined) return null
    sum += term
  }
  return sum
}
