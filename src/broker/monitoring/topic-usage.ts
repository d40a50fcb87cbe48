// Measures the size, record count and write rate of topics, on request only.
//
// The rate is the growth of the end offsets between two measurements, so splits, fail-overs,
// retention and compaction do not affect it.

import { openOf } from '../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import type { TopicId } from '../../model/ids.ts'
import { storageNumber } from '../../model/segment/key.ts'
import type { TopicUsage } from '../../model/topic/usage.ts'
import type { Clock } from '../../ports/clock.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { SegmentReport, SegmentReports, WantedSegment } from './segment-reports.ts'

/** A request for more topics accepts older figures, which bounds the work per second. */
const AGE_MS_PER_TOPIC = 1
const RATE_WINDOW_MS_MIN = 1000
const RATE_WINDOW_MS_MAX = 60_000

const UNKNOWN: TopicUsage = {
  bytes: null,
  records: null,
  recordsIsUpperBound: false,
  recordsPerSecond: null,
}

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
      for (const id of changed) if (!metadata.state.topics.has(id)) this.measured.delete(id)
    })
  }

  async usage(topicIds: readonly TopicId[]): Promise<TopicUsage[]> {
    const { topics } = this.metadata.state
    const atMs = this.clock.monotonic()
    const outdated = topicIds
      .flatMap((id) => topics.get(id) ?? [])
      .filter(({ topicId, version }) => {
        const last = this.measured.get(topicId)
        return last?.version !== version || atMs - last.atMs >= AGE_MS_PER_TOPIC * topicIds.length
      })
    const reports = await this.reports.collect(outdated.flatMap(unrecordedSegments), 'sum')
    for (const topic of outdated) {
      const last = this.measured.get(topic.topicId)
      if (topics.has(topic.topicId) && atMs >= (last?.atMs ?? atMs))
        this.measured.set(topic.topicId, measure(topic, reports, atMs, last?.progress))
    }
    return topicIds.map((id) => this.measured.get(id)?.usage ?? UNKNOWN)
  }

  async endOffsets(topic: Topic): Promise<(number | null)[]> {
    const open = unrecordedSegments(topic).filter(({ segment }) => segment.state === 'open')
    const reports = await this.reports.collect(open, 'each')
    return topic.active.flatMap((range): readonly (number | null)[] => {
      const segment = openOf(range) as Segment
      return reports.get(segment)?.ends ?? segment.firstOffsets.map(() => null)
    })
  }
}

function recordedBytes({ bytes, endEntry }: Segment): number | undefined {
  return endEntry === 0 ? 0 : bytes
}

function unrecordedSegments({ topicId, ranges }: Topic): WantedSegment[] {
  return ranges.flatMap(({ range, segments }) =>
    segments
      .filter((segment) => recordedBytes(segment) === undefined)
      .map((segment) => ({ key: { topicId, range, segment: storageNumber(segment) }, segment })),
  )
}

function measure(
  { version, ranges, active, logStartOffsets, compaction }: Topic,
  reports: ReadonlyMap<Segment, SegmentReport>,
  atMs: number,
  last: Progress | undefined,
): Measurement {
  const segments = ranges.flatMap((range) => range.segments)
  const bytes = sumOf(segments.map((each) => recordedBytes(each) ?? reports.get(each)?.bytes))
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
