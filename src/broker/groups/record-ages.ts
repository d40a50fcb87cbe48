// Finds how long ago a group's oldest unfinished record in a partition was appended.
//
// That is the first record from the committed offset on. Its time comes from the log, because the
// owner may be stopped or may not have read it. The log has no wall time of an append: log time
// falls behind at each restart, and a producer can set any timestamp. So this takes the latest time
// that is known to precede the append. Times are cached by offset, so this reads at most one batch
// for each commit.

import { LruMap } from '../../base/collections/lru-map.ts'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn, remainingMs, within } from '../../base/timing.ts'
import { segmentAt } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { positionKey } from '../../core/offsets/rules.ts'
import { baseTimestamp, maxTimestamp, recordCount } from '../../model/batch/header.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ReadPosition, RecordsApi } from '../api/records.ts'
import { type RequestContext, requestContext } from '../api/request-context.ts'
import { endOf } from '../read/committed.ts'
import type { PartitionReader } from '../read/partition-reader.ts'
import { RECORD_AGE_READS_MS } from './timings.ts'

const CACHED_TIMES_MAX = 50_000
const CONCURRENT_READS = 8
/** A time that lies further in the future says nothing about an append. */
const CLOCK_SKEW_MS = 5000
/** Transaction markers, aborted batches and compacted ones have no records. */
const EMPTY_READS_MAX = 64

export interface UnfinishedPosition extends ReadPosition {
  /** From the progress. It is used if the log cannot be read in time. */
  readonly oldestTimestamp: number
}

export class RecordAges {
  private readonly clock: Clock
  private readonly records: Pick<RecordsApi, 'openReader'>
  private readonly context: RequestContext = { ...requestContext(), routing: 'remote-reads' }
  private readonly times = new LruMap<string, number>(CACHED_TIMES_MAX)
  /** By position: when the partition was last seen to end there. */
  private readonly endTimes = new LruMap<string, number>(CACHED_TIMES_MAX)

  constructor(clock: Clock, records: Pick<RecordsApi, 'openReader'>) {
    this.clock = clock
    this.records = records
  }

  onEndSeen(end: ReadPosition, wallMs: number): void {
    this.endTimes.set(`${positionKey(end)}/${end.offset}`, wallMs)
  }

  /** In milliseconds, for each position: 0 if no record follows it, and undefined if unknown. */
  async of(
    positions: readonly UnfinishedPosition[],
    topics: ReadonlyMap<TopicId, Topic>,
  ): Promise<(number | undefined)[]> {
    const deadline = deadlineIn(this.clock, RECORD_AGE_READS_MS)
    const ages = positions.map((): number | undefined => undefined)
    await forEachConcurrently(positions, CONCURRENT_READS, async (position, i) => {
      const topic = topics.get(position.topicId)
      const timeMs =
        (topic && (await this.timeAt(topic, position, deadline))) ?? position.oldestTimestamp
      if (timeMs >= 0) ages[i] = Math.max(0, Math.floor(this.clock.wall() - timeMs))
    })
    return ages
  }

  private async timeAt(
    topic: Topic,
    { partition, offset }: ReadPosition,
    deadline: Deadline,
  ): Promise<number | undefined> {
    const { topicId, logStartOffsets, compaction } = topic
    const position = {
      topicId,
      partition,
      offset: Math.max(offset, logStartOffsets[partition] ?? 0),
    }
    // Each compaction may remove the record.
    const cleanOffset = compaction?.checkpoints[partition]?.cleanOffset ?? 0
    const key = `${positionKey(position)}/${position.offset}/${cleanOffset}`
    const cached = this.times.get(key)
    if (cached !== undefined || remainingMs(this.clock, deadline) === 0) return cached
    const reader = this.records.openReader(this.context, position)
    if (reader instanceof EastGuardError) return undefined
    // A slow read, as from the object store, still fills the cache for the next call.
    const read = firstEntry(reader).then((entry) => {
      if (typeof entry !== 'object') return entry
      const timeMs =
        entry.logTimeMs === 0
          ? compactedTime(entry, reader.offset)
          : this.appendTime(topic, partition, entry)
      this.times.set(key, timeMs)
      return timeMs
    })
    try {
      return await within(this.clock, deadline, 'a read', read)
    } catch (error) {
      reader.cancelRead()
      if (error instanceof EastGuardError) return undefined
      throw error
    }
  }

  private appendTime(
    topic: Topic,
    partition: number,
    { baseOffset, logTimeMs, batch }: Entry,
  ): number {
    const latestMs = this.clock.wall() + CLOCK_SKEW_MS
    const earlier = [
      maxTimestamp(batch),
      segmentAt(topic, partition, baseOffset)?.segment.openedAtMs ?? 0,
      this.endTimes.get(`${positionKey({ topicId: topic.topicId, partition })}/${baseOffset}`) ?? 0,
    ]
    return Math.max(logTimeMs, ...earlier.filter((timeMs) => timeMs <= latestMs))
  }
}

/** Infinity if no record follows, and undefined if the search gives up. */
async function firstEntry(reader: PartitionReader): Promise<Entry | number | undefined> {
  await reader.highWatermark()
  for (let reads = 0; reads < EMPTY_READS_MAX; reads++) {
    const entries = await reader.next(1)
    if (entries.length === 0) return Infinity
    const first = entries.find(({ batch }) => recordCount(batch) > 0)
    if (first !== undefined) return first
    reader.seek(endOf(entries))
  }
  return undefined
}

/** Compaction merges batches and drops their append times. Inside a batch, the age may be too low. */
function compactedTime({ baseOffset, batch }: Entry, offset: number): number {
  return Math.min(maxTimestamp(batch), offset > baseOffset ? Infinity : baseTimestamp(batch))
}
