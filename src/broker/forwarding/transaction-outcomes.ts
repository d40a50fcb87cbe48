// Finds out how transactions have ended: from the range state, which any replica of the open segment
// has, and from the pages of aborts that it names, which are in the log.

import { LruMap } from '../../base/collections/lru-map.ts'
import { EastGuardError } from '../../base/errors.ts'
import type * as s from '../../base/schema.ts'
import { segmentAt } from '../../core/metadata/lookup.ts'
import { outcomesKnownFrom } from '../../core/metadata/recovery/losses.ts'
import { overlapping } from '../../core/producers/partition-transactions.ts'
import type { RangeState } from '../../core/producers/range-state.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { type Abort, decodeMarker, isMarker } from '../../model/transaction/marker.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import type { OutcomeSource, Outcomes } from '../read/committed.ts'
import { isStale } from '../read/staleness.ts'
import { openReplicas, type PartitionRef, partitionName, readersOf } from './locations.ts'
import { ABORT_INDEX, READ, STABLE_OFFSETS } from './record-methods.ts'
import type { RoutedCall, Router } from './router.ts'
import { StableOffsets } from './stable-offsets.ts'
import { OUTCOME_LOOKUP_TIMEOUT_MS } from './timings.ts'

/** About 16 MiB of full pages. */
const CACHED_PAGES_MAX = 1000

type Index = s.ValueOf<typeof ABORT_INDEX.response>

export class TransactionOutcomes implements OutcomeSource {
  readonly stable: StableOffsets
  private readonly router: Router
  private readonly runtimes: TopicRuntimes
  /** Least recently used first. */
  private readonly pages = new LruMap<string, readonly Abort[]>(CACHED_PAGES_MAX)

  constructor(router: Router, runtimes: TopicRuntimes) {
    this.stable = new StableOffsets(router)
    this.router = router
    this.runtimes = runtimes
    router.calls.register(ABORT_INDEX, async ({ topicId, partition, from, to }) =>
      indexOf(await this.currentState(topicId, partition), partition, from, to),
    )
    router.calls.register(STABLE_OFFSETS, async ({ topicId, partition }) => {
      const state = await this.currentState(topicId, partition)
      const { firstPartition } = state
      const offsets = state.committedOffsets().map((_, i) => state.stableOffset(firstPartition + i))
      return { firstPartition, offsets }
    })
  }

  find(ref: PartitionRef, from: number, to: number): Outcomes | Promise<Outcomes> {
    const { runtime, partition } = ref
    const knownFrom = outcomesKnownFrom(runtime.topic, partition)
    if (from < Math.min(to, knownFrom)) return Promise.reject(abortsLost(ref, knownFrom))
    const replica = runtime.replicaOf(partition)
    if (replica?.status === 'live' && replica.state !== undefined) {
      const index = indexOf(replica.state, partition, from, to)
      if (index.pages.length === 0) return { aborts: index.recent, ...index }
      return this.withPages(ref, index, from, to)
    }
    const request = { topicId: runtime.topic.topicId, partition, from, to }
    return this.ask(ref, (node, timeoutMs, giveUp) =>
      this.router.calls.call(node, ABORT_INDEX, request, timeoutMs, giveUp),
    ).then((index) => this.withPages(ref, index, from, to))
  }

  /** By partition, for at least the range that holds `ref`. */
  async stableOffsets(ref: PartitionRef): Promise<ReadonlyMap<number, number>> {
    const request = { topicId: ref.runtime.topic.topicId, partition: ref.partition }
    const { firstPartition, offsets } = await this.ask(ref, (node, timeoutMs, giveUp) =>
      this.router.calls.call(node, STABLE_OFFSETS, request, timeoutMs, giveUp),
    )
    return new Map(offsets.map((offset, i) => [firstPartition + i, offset]))
  }

  private ask<T>(ref: PartitionRef, attempt: RoutedCall<T>['attempt']): Promise<T> {
    const what = `looking up the transactions of ${partitionName(ref)}`
    const candidates = (): readonly NodeId[] => openReplicas(ref)
    return this.router.run({ what, ref, timeoutMs: OUTCOME_LOOKUP_TIMEOUT_MS, candidates, attempt })
  }

  private async currentState(topicId: TopicId, partition: number): Promise<RangeState> {
    const replica = this.runtimes.get(topicId)?.replicaOf(partition)
    await replica?.ensureLoaded()?.catch(() => {})
    if (replica?.status === 'live' && replica.state !== undefined && !isStale(replica))
      return replica.state
    throw new EastGuardError(
      'NOT_REPLICA',
      'this broker has no current replica of the open segment',
    )
  }

  private async withPages(
    ref: PartitionRef,
    index: Index,
    from: number,
    to: number,
  ): Promise<Outcomes> {
    const aborts = [...index.recent]
    for (const offset of index.pages)
      aborts.push(...overlapping(await this.page(ref, offset), from, to))
    return { aborts, ...index }
  }

  private async page(ref: PartitionRef, offset: number): Promise<readonly Abort[]> {
    const key = `${ref.runtime.topic.topicId}/${ref.partition}/${offset}`
    return this.pages.set(key, this.pages.get(key) ?? (await this.readPage(ref, offset)))
  }

  private async readPage(ref: PartitionRef, offset: number): Promise<readonly Abort[]> {
    const { runtime, partition } = ref
    const { topicId } = runtime.topic
    const request = { topicId, partition, offset, maxBytes: 1, isolation: 'uncommitted' as const }
    const where = `offset ${offset} of ${partitionName(ref)}`
    try {
      const { batch } = await this.router.run({
        what: `reading the aborted transactions at ${where}`,
        timeoutMs: OUTCOME_LOOKUP_TIMEOUT_MS,
        ref,
        candidates: () => readersOf(ref, segmentAt(runtime.topic, partition, offset)?.segment),
        attempt: async (node, timeoutMs, giveUp) => {
          const [entry] = (await this.router.calls.call(node, READ, request, timeoutMs, giveUp))
            .entries
          if (entry !== undefined) return entry
          throw new EastGuardError(
            'NOT_REPLICA',
            `the replica on ${this.router.calls.nameOf(node)} is behind`,
          )
        },
      })
      const page = isMarker(batch) ? decodeMarker(batch).index?.page : undefined
      if (page !== undefined) return page
    } catch (thrown) {
      const { code } = toEastGuardError(thrown)
      if (code === 'RECORDS_LOST') throw abortsLost(ref, offset)
      if (code !== 'OFFSET_OUT_OF_RANGE') throw thrown
    }
    throw new EastGuardError('NOT_REPLICA', `${where} was compacted or deleted during the read`)
  }
}

function indexOf(state: RangeState, partition: number, from: number, to: number): Index {
  const {
    floor = 0,
    recent = [],
    pages = [],
  } = state.transactionsOf(partition)?.abortsIn(from, to) ?? {}
  const highWatermark = state.committedOffset(partition)
  return { stableOffset: state.stableOffset(partition), highWatermark, floor, recent, pages }
}

function abortsLost(ref: PartitionRef, offset: number): EastGuardError {
  const message = `the list of aborted transactions at offset ${offset} of ${partitionName(ref)} is lost`
  return new EastGuardError('DAMAGED', message, {
    hint: `copy the earlier records that you need with a read_uncommitted Kafka consumer, then run delete-records up to offset ${offset}`,
  })
}
