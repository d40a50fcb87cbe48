// Reads the partitions of a search one after another, and notes what it could not read.

import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { sleep } from '../../base/timing.ts'
import type { OffsetQuery } from '../../broker/api.ts'
import { ROUTED_READ_TIMEOUT_MS } from '../../broker/api.ts'
import type { ApiLostOffsets, ApiRecord, ApiSearchGaps } from '../../model/http-api.ts'
import type { OffsetSpan } from '../../model/last-records.ts'
import type { Selector } from '../../model/search/filter.ts'
import type { Spans } from '../../model/search/match-index.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { ReadTopic } from './fetch-entries.ts'
import { startOfLast } from './last-records.ts'
import { RecordPager } from './record-pager.ts'
import { queriedPartitions, type RecordQuery, readTopicOf } from './record-query.ts'
import { errorBody } from './responses.ts'
import type { Call } from './route.ts'
import { SEARCH_RETRY_MS } from './timings.ts'

const PAGE_RECORDS = 10_000

type Gaps = { -readonly [Name in keyof ApiSearchGaps]: ApiSearchGaps[Name] }

export class SearchScan {
  /** The records examined, and the offsets passed, in the first round. */
  scanned = 0
  private passed = 0
  private readonly call: Call
  private readonly topic: ReadTopic
  private readonly query: RecordQuery
  private readonly selects: Selector
  private readonly spans = new Map<number, OffsetSpan>()
  private readonly failures = new Map<number, EastGuardError>()
  private readonly lost: ApiLostOffsets[] = []
  /** The partitions that the current read has not begun. */
  private unread = new Set<number>()
  private readonly noted: Gaps = {}
  /** Shared by all partitions, so that a broker that is down does not cost this for each of its own. */
  private stalledMs = 0

  constructor(call: Call, topic: TopicView, query: RecordQuery, selects: Selector) {
    this.call = call
    this.topic = readTopicOf(topic, query)
    this.query = query
    this.selects = selects
  }

  /** Fixes the offsets to read. No earlier record has a timestamp of `startMs` or more. */
  async open(view: TopicView, startMs: number | undefined): Promise<void> {
    const { call, topic, query } = this
    const { offset = 0, last } = query
    const ends = await this.offsetsAt(queriedPartitions(view, query), 'latest', topic.isolation)
    const openTransactions = [...ends].flatMap(([partition, { offset, highWatermark }]) =>
      topic.isolation === 'committed' && highWatermark ? { partition, offset, highWatermark } : [],
    )
    if (openTransactions.length > 0) this.noted.openTransactions = openTransactions
    const byTime =
      startMs === undefined
        ? undefined
        : await this.offsetsAt([...ends.keys()], startMs, 'uncommitted')
    const recordEnds = new Map(
      Array.from(ends, ([partition, end]) => [partition, end.recordsEnd ?? end.offset]),
    )
    const byCount =
      last === undefined
        ? undefined
        : await startOfLast(call, topic, view.logStartOffsets, recordEnds, last)
    for (const [partition, to] of recordEnds) {
      const from = Math.max(
        offset,
        view.logStartOffsets[partition] ?? 0,
        byTime?.get(partition)?.offset ?? 0,
        byCount?.get(partition) ?? 0,
      )
      if (from < to) this.spans.set(partition, { from, to })
    }
  }

  /** The part of the first round that is done, from 0 to 1. */
  progress(): number {
    let total = 0
    for (const { from, to } of this.spans.values()) total += to - from
    return total === 0 ? 1 : Math.floor((100 * this.passed) / total) / 100
  }

  gaps(): ApiSearchGaps {
    const { failures, lost, noted } = this
    const unsearched = Array.from(failures, ([partition, error]) => ({
      partition,
      error: errorBody(error),
    })).sort((a, b) => a.partition - b.partition)
    return { ...noted, ...(lost.length > 0 && { lost }), ...(failures.size > 0 && { unsearched }) }
  }

  async *read(spans: Spans | undefined): AsyncIterable<readonly ApiRecord[]> {
    this.unread = new Set((spans ?? this.spans).keys())
    for (const [partition, span] of spans ?? this.spans) {
      this.unread.delete(partition)
      if (!this.failures.has(partition))
        yield* this.readPartition(partition, span, spans === undefined)
      else if (spans === undefined) this.passed += span.to - span.from
    }
  }

  private async *readPartition(
    partition: number,
    { from, to }: OffsetSpan,
    isFirstRound: boolean,
  ): AsyncIterable<readonly ApiRecord[]> {
    const { call, query } = this
    const positions = new Map([[partition, from]])
    const pager = new RecordPager(
      call,
      this.topic,
      { positions, ends: new Map(), isWholeTopic: false },
      { ...query, limit: PAGE_RECORDS, selects: (each) => each.offset < to && this.selects(each) },
    )
    for (let at = from; at < to; ) {
      const beganMs = call.ports.clock.monotonic()
      const page = await pager.next(SEARCH_RETRY_MS).catch(asPartitionError)
      if (page instanceof EastGuardError) {
        positions.set(partition, await this.resumeAfter(page, partition, at, beganMs))
      } else if (positions.get(partition) === at) {
        const behind = new EastGuardError('TIMEOUT', `no replica has returned offset ${at}`)
        positions.set(partition, await this.resumeAfter(behind, partition, at, beganMs))
      } else if (isFirstRound) {
        this.scanned += page.scanned
        this.lost.push(...(page.lost ?? []))
        if (page.undecoded !== undefined) {
          const count = page.undecoded.count + (this.noted.undecoded?.count ?? 0)
          this.noted.undecoded = { ...page.undecoded, count }
        }
      }
      const next = Math.min(to, positions.get(partition) ?? to)
      if (isFirstRound) this.passed += next - at
      at = next
      yield page instanceof EastGuardError ? [] : page.records
      call.responseCharge.release()
    }
  }

  /** The offset at which to try again, or Infinity to give the partition up. */
  private async resumeAfter(
    error: EastGuardError,
    partition: number,
    offset: number,
    beganMs: number,
  ): Promise<number> {
    const { ports, signal } = this.call
    if (hasCode(error, 'OFFSET_OUT_OF_RANGE')) {
      const start = (await this.offsetsAt([partition], 'earliest', 'committed')).get(partition)
      if (start !== undefined && start.offset > offset) return start.offset
    }
    if (!error.retriable || this.stalledMs >= ROUTED_READ_TIMEOUT_MS) {
      this.failures.set(partition, error)
      // One lookup finds the others that are down, where a read would wait for each in turn.
      const others = [...this.unread].filter((each) => !this.failures.has(each))
      if (error.retriable) await this.offsetsAt(others, 'latest', this.topic.isolation)
      return Infinity
    }
    await sleep(ports.clock, SEARCH_RETRY_MS, signal)
    this.stalledMs += ports.clock.monotonic() - beganMs
    return offset
  }

  /** Leaves out the partitions whose lookup fails, and notes them. */
  private async offsetsAt(
    partitions: readonly number[],
    at: OffsetQuery['at'],
    isolation: OffsetQuery['isolation'],
  ): Promise<Map<number, { offset: number; recordsEnd?: number; highWatermark?: number }>> {
    const { api, context } = this.call
    const { topicId } = this.topic
    const queries = partitions.map((partition) => ({ topicId, partition, at, isolation }))
    const results = queries.length === 0 ? [] : await api.records.findOffsets(context, queries)
    return new Map(
      partitions.flatMap((partition, i) => {
        const result = results[i] as (typeof results)[number]
        if (!(result instanceof EastGuardError)) return [[partition, result] as const]
        this.failures.set(partition, asPartitionError(result))
        return []
      }),
    )
  }
}

/** Throws the errors that end the whole search. */
function asPartitionError(error: unknown): EastGuardError {
  const endsAll = hasCode(error, 'UNKNOWN_TOPIC', 'NOT_AUTHORIZED', 'BROKER_STOPPED')
  if (error instanceof EastGuardError && !endsAll) return error
  throw error
}
