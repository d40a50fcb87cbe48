// Routes produce and read requests to local replicas, or redirects them to another broker.

import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import { deletionFault } from '../../core/metadata/pending-removals.ts'
import type { ProducerStatus } from '../../core/producers/types.ts'
import type { TopicId } from '../../model/ids.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import { redirectError, redirectIn } from '../../model/topic/redirect.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import { brokerStopping, toEastGuardError } from '../common/errors.ts'
import type { ProduceRequest } from '../common/sinks.ts'
import type { MemoryBudget } from '../memory/budget.ts'
import { refused } from '../metadata/refused.ts'
import { ifPresent, missingTopic } from '../metadata/topic-lookup.ts'
import { reachable } from '../monitoring/describe-cluster.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'
import type { OutcomeSource } from '../read/committed.ts'
import { Cursor, type CursorDeps } from '../read/cursor.ts'
import { FileReads, newReadAccount, type ReadAccount } from '../read/file-reads.ts'
import { IsolatedCursor } from '../read/isolated-cursor.ts'
import { earliestOffset, latestOffset, offsetByTime } from '../read/offsets.ts'
import { type FoundOffset, TimeSearch } from '../read/time-search.ts'
import type { Uses } from '../rpc/service-parts.ts'
import type { Schedules } from '../schedules/schedules.ts'
import type { BatchVerifier } from '../transactions/batch-verifier.ts'
import { Admission } from './admission.ts'

interface Dependencies extends Uses<'options' | 'ports' | 'metadata' | 'runtimes'> {
  readonly context: CursorDeps
  readonly reads: FileReads
  readonly memory: MemoryBudget
  readonly outcomes: OutcomeSource
  readonly verifier: Pick<BatchVerifier, 'verify'>
  readonly schedules: Pick<Schedules, 'admit'>
  readonly scope: Scope
}

export class LocalPartitions {
  private readonly deps: Dependencies
  private readonly admission: Admission
  /**
   * Seeks by time have their own read budget, because a seek holds its batch while it waits to
   * decompress it, which would delay other reads.
   */
  readonly seeks: FileReads

  constructor(deps: Dependencies) {
    this.deps = deps
    this.seeks = new FileReads(deps.memory.limits.fileReadBytes / 2)
    this.admission = new Admission({
      ports: deps.ports,
      decompression: deps.memory.decompression,
      verifier: deps.verifier,
      schedules: deps.schedules,
      leaderOf: (runtime, partition) => {
        const isServed = !(runtime.deleted || deps.scope.stopped)
        return (
          (isServed ? runtime.leaderOf(partition) : undefined) ??
          this.routingError(runtime, partition)
        )
      },
      commit: () => {
        if (!deps.scope.stopped) deps.context.store.commit()
      },
    })
  }

  /** See RecordsApi.produce. */
  produce(request: ProduceRequest): void {
    const { topicIdBytes, topicIdAt, partition, sink, slot } = request
    const runtime = this.deps.runtimes.find(topicIdBytes, topicIdAt)
    if (runtime === undefined || runtime.isDeletedForClients) {
      const topicId = toHex(topicIdBytes.subarray(topicIdAt, topicIdAt + 16)) as TopicId
      const { code, message } = this.unknownTopic(topicId)
      sink.refused(slot, code, message)
      return
    }
    if (isSystemTopic(runtime.topic.name)) {
      const message = `the topic ${runtime.topic.name} is written by the cluster itself`
      sink.refused(slot, 'TOPIC_PROTECTED', message)
      return
    }
    const leader = runtime.leaderOf(partition)
    if (leader === undefined) {
      const error = this.routingError(runtime, partition)
      sink.refused(slot, error.code, error.message, redirectIn(error))
      return
    }
    this.admission.admit(runtime, leader, request)
  }

  /** See RecordsApi.producers. */
  async producers(topicId: TopicId, partition: number): Promise<readonly ProducerStatus[]> {
    const runtime = this.deps.runtimes.get(topicId)
    if (runtime === undefined || runtime.isDeletedForClients) throw this.unknownTopic(topicId)
    if (runtime.leaderOf(partition) === undefined) throw this.routingError(runtime, partition)
    // Only a leader that knows the end knows every producer.
    await this.findOffset(topicId, partition, 'latest')
    const state = runtime.leaderOf(partition)?.replica.state
    if (state === undefined) throw this.routingError(runtime, partition)
    return state.producersOf(partition)
  }

  /** Opens a reader whose file reads are charged to `client`. */
  cursor(
    topicId: TopicId,
    partition: number,
    offset: number,
    client: ReadAccount = newReadAccount(),
    isolation: Isolation = 'uncommitted',
    reads: FileReads = this.deps.reads,
  ): Cursor | EastGuardError {
    if (this.deps.scope.stopped) return brokerStopping()
    const runtime = this.deps.runtimes.get(topicId)
    if (runtime === undefined || runtime.isDeletedForClients) {
      return this.unknownTopic(topicId)
    }
    if (runtime.openSegment(partition) === undefined) return this.routingError(runtime, partition)
    const { context, outcomes } = this.deps
    return isolation === 'uncommitted'
      ? new Cursor(context, reads, runtime, partition, offset, client)
      : new IsolatedCursor(isolation, outcomes, context, reads, runtime, partition, offset, client)
  }

  /** Share one among the lookups of a request, so that they have one decompression limit. */
  timeSearch(): TimeSearch {
    return new TimeSearch(this.deps.ports, this.deps.memory.decompression)
  }

  /**
   * See OffsetQuery in api/records.ts. `client` must be an account of the `seeks` budget. Rejects
   * with an EastGuardError.
   */
  async findOffset(
    topicId: TopicId,
    partition: number,
    at: 'earliest' | 'latest' | number,
    client: ReadAccount = newReadAccount(),
    fromSegment: number = 0,
    search: TimeSearch = this.timeSearch(),
    isolation: Isolation = 'committed',
  ): Promise<FoundOffset> {
    const { metadata } = this.deps
    if (metadata.watch({ topicId }) === 'unknown') await metadata.load({ topicId })
    // The log start needs no last stable offset, which only another broker may know.
    const needed = at === 'earliest' ? 'uncommitted' : isolation
    const cursor = this.cursor(topicId, partition, 0, client, needed, this.seeks)
    if (cursor instanceof EastGuardError) throw cursor
    try {
      if (at === 'earliest') return await earliestOffset(cursor)
      if (at === 'latest') return await latestOffset(cursor)
      return await offsetByTime(search, cursor, at, fromSegment)
    } catch (error) {
      throw toEastGuardError(error)
    }
  }

  private routingError(runtime: TopicRuntime, partition: number): EastGuardError {
    const { name, policy } = runtime.topic
    const open = runtime.openSegment(partition)
    if (open === undefined) {
      const message = `the topic ${name} has ${policy.partitions} partitions and no partition ${partition}`
      return new EastGuardError('UNKNOWN_PARTITION', message)
    }
    const [leader] = open.replicas
    const message = `partition ${partition} of topic ${name} is led by node ${leader ?? 'none'}`
    const brokers = leader === undefined ? [] : reachable(this.deps.options, [leader])
    return redirectError('NOT_LEADER', message, { segment: open.segment, brokers })
  }

  private unknownTopic(topicId: TopicId): EastGuardError {
    const found = this.deps.metadata.watch({ topicId })
    const deleted = deletionFault(ifPresent(found))
    if (deleted !== undefined) return refused(deleted)
    return missingTopic({ topicId }, found === 'absent' ? found : 'unknown')
  }
}
