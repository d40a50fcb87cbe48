// The unanswered batches of one connection, or one pool of them, for one partition. They are appended
// here while this broker leads the partition, and forwarded once it has handed it over. Batches are in
// flight to only one broker at a time, and those that a move turns away are sent again ahead of the rest.
//
// A batch without a sequence is sent again only if it is known not to be stored. The connection's
// limits and the requests' time-outs bound the queue.

import { assert } from '../../../base/assert.ts'
import type { EastGuardError, ErrorCode } from '../../../base/errors.ts'
import { backoffMs, nextTurn, waitAtMost } from '../../../base/timing.ts'
import { NO_PRODUCER, producerId } from '../../../model/batch/header.ts'
import { setLogAppendTime } from '../../../model/batch/validate.ts'
import type { NodeId } from '../../../model/ids.ts'
import { PRODUCER_WINDOW } from '../../../model/limits.ts'
import { mayHaveMoved } from '../../../model/topic/metadata.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { type Redirect, redirectIn, SEGMENT_UNKNOWN } from '../../../model/topic/redirect.ts'
import { toEastGuardError } from '../../common/errors.ts'
import { ACKS_NONE, type ProduceRequest, type ProduceSink } from '../../common/sinks.ts'
import { isRecentMove, type LeadershipTerm } from '../../range/leadership-terms.ts'
import { ORDERED_LEASE_WAIT_MS } from '../../range/timings.ts'
import type { Condition } from '../../rpc/peer-calls.ts'
import { idOf, type PartitionRef, partitionName } from '../locations.ts'
import { PRODUCE_EACH, PRODUCE_SEQUENCED, type ProduceOutcome } from '../record-methods.ts'
import {
  FORWARD_ANSWER_MARGIN_MS,
  FORWARD_BACKOFF_MS_MAX,
  FORWARD_BACKOFF_MS_MIN,
  FORWARD_RETRY_FOR_MS,
  NETWORK_DELAY_MS,
  WRITE_CATCH_UP_MS_MAX,
} from '../timings.ts'
import type { DrainBarrier } from './drain-barrier.ts'
import type { OrderedDeps, ProducerConnection, TopicWrites, Unanswered } from './types.ts'

/** The part of a request's time-out that is not spent on drains or on catching up. */
const APPEND_TIMEOUT_SHARE = 1 / 3
const RESEND_FIRST = 'earlier batches must be sent again first'
/** The limits of one call. Its first batch may exceed them. */
const CALL_BYTES_MAX = 4 * MIB
const CALL_BATCHES_MAX = 1000
/** A call that fails with one of these did not run. */
const NOT_RUN: ReadonlySet<ErrorCode> = new Set(['CONNECTION_FAILED', 'TOO_MANY_REQUESTS'])
const NOT_APPLIED: ReadonlySet<ErrorCode> = new Set([
  'UNKNOWN_TOPIC',
  'UNKNOWN_PARTITION',
  'METADATA_UNAVAILABLE',
])

/**
 * After one of these errors, the batch or a later one may have been stored, so only a batch with a
 * sequence number can be retried safely.
 */
const TRANSIENT: ReadonlySet<ErrorCode> = new Set([
  'NOT_LEADER',
  'CONNECTION_LOST',
  'BROKER_STOPPED',
  'TOO_MANY_REQUESTS',
  // The transaction must be verified again, as after a split.
  'CONCURRENT_TRANSACTIONS',
])

interface QueuedBatch {
  readonly number: number
  readonly request: ProduceRequest
  /** The produce state of the connection that sent the batch. */
  readonly writes: TopicWrites
  /** On the monotonic clock. */
  readonly deadline: number
  /** The request's batch. A retry uses a copy if the local log may still hold the original. */
  batch: Uint8Array
  /** This broker's latest term when the batch arrived. Pending while its metadata may be behind. */
  term: LeadershipTerm | undefined | 'pending'
  /** Whether no earlier batch was unanswered, or could be in the network, when it was last sent. */
  wasOldest: boolean
}

export class PartitionQueue implements ProduceSink, Unanswered {
  readonly isOrderedByArrival = true
  nextNumber = 0
  private readonly deps: OrderedDeps
  private readonly barrier: DrainBarrier
  private readonly ref: PartitionRef
  private readonly onRemoved: (from: ProducerConnection, left: number) => void
  /** In the order of arrival. */
  private readonly entries = new Map<number, QueuedBatch>()
  /** The number of the first batch that has not been sent. */
  private unsent = 0
  /** Batches that the local leader has not answered. */
  private appending = 0
  /** Set if a sent batch must be sent again, once all others in flight are answered. */
  private resendReason: string | undefined
  private isWaiting = false
  /**
   * Whether the remote leader answered the last call but could not append, for example for lack of
   * a lease.
   */
  private isLeaderWaiting = false
  private hasCurrentMetadata: boolean
  /**
   * Until this time, an earlier batch may still reach a former leader and fill a gap in the
   * sequence numbers.
   */
  private expectsEarlierUntilMs = 0
  /** The attempts that have failed since a batch was answered or the segment was opened. */
  private retries:
    | { count: number; readonly sinceMs: number; readonly segment: number | undefined }
    | undefined

  constructor(
    deps: OrderedDeps,
    barrier: DrainBarrier,
    ref: PartitionRef,
    onRemoved: (from: ProducerConnection, left: number) => void,
  ) {
    this.deps = deps
    this.barrier = barrier
    this.ref = ref
    this.onRemoved = onRemoved
    // The client may know of a move to this broker that this broker has not applied yet.
    this.hasCurrentMetadata = this.leads
  }

  add(request: ProduceRequest, writes: TopicWrites): void {
    const number = this.nextNumber++
    this.entries.set(number, {
      number,
      request,
      writes,
      deadline: this.deps.clock.monotonic() + request.timeoutMs,
      batch: request.batch,
      term: this.hasCurrentMetadata ? this.term : 'pending',
      wasOldest: false,
    })
    this.advance()
  }

  hasEarlier(number: number, epoch: number): boolean {
    const [oldest] = this.entries.values()
    if (oldest === undefined || oldest.number >= number) return false
    return oldest.term === 'pending' || (oldest.term?.epoch ?? 0) < epoch
  }

  private get leads(): boolean {
    return this.ref.runtime.leaderOf(this.ref.partition) !== undefined
  }

  private get term(): LeadershipTerm | undefined {
    return this.ref.runtime.terms.of(this.ref.partition)
  }

  private get expectsEarlier(): boolean {
    return this.deps.clock.monotonic() < this.expectsEarlierUntilMs
  }

  /**
   * Batches are forwarded only if the partition's leadership may have moved. Otherwise no client
   * can have been told of a second leader.
   */
  private get mayForward(): boolean {
    const { runtime, partition } = this.ref
    return mayHaveMoved(runtime.topic, runtime.openSegment(partition))
  }

  private advance(): void {
    while (!this.isWaiting) {
      const entry = this.nextEntry()
      if (this.resendReason !== undefined) {
        if (this.appending === 0) this.waitFor(this.backOff(this.resendReason))
        return
      }
      if (entry === undefined || !this.start(entry)) return
    }
  }

  /** Starts the batch's next step. Returns false if the local leader must first answer earlier ones. */
  private start(entry: QueuedBatch): boolean {
    const { term, writes } = entry
    const leader = this.otherLeader()
    const needsDrain = typeof term === 'object' && this.needsDrain(term, writes)
    const isRefused = writes.refused.has(this.ref.partition)
    if (this.appending > 0 && (isRefused || needsDrain || leader !== undefined)) return false
    // The leader recognises duplicates only among a producer's last PRODUCER_WINDOW batches, so no
    // more may be in flight.
    if (this.appending >= PRODUCER_WINDOW && isSequenced(entry)) return false
    if (isRefused) this.failAll(RESEND_FIRST)
    else if (term === 'pending') this.waitFor(this.catchUp(entry))
    else if (needsDrain) this.waitFor(this.drain(term, entry))
    else if (leader === undefined) this.append(entry)
    else this.waitFor(this.forward(leader, entry))
    return true
  }

  /**
   * Returns the next batch to send. Batches that have timed out are failed instead, because their
   * client may already have resent them.
   */
  private nextEntry(): QueuedBatch | undefined {
    for (; this.unsent < this.nextNumber; this.unsent++) {
      const entry = this.entries.get(this.unsent)
      if (entry === undefined) continue
      if (this.leftMs(entry) > 0) return entry
      const { sink, slot } = this.remove(entry)
      sink.refused(
        slot,
        'TIMEOUT',
        `timed out while waiting for the leader of ${partitionName(this.ref)}`,
      )
    }
    return undefined
  }

  private leftMs({ deadline }: QueuedBatch): number {
    return Math.ceil(deadline - this.deps.clock.monotonic())
  }

  private spareMs(entry: QueuedBatch): number {
    return Math.max(0, this.leftMs(entry) - entry.request.timeoutMs * APPEND_TIMEOUT_SHARE)
  }

  private otherLeader(): NodeId | undefined {
    const { runtime, partition } = this.ref
    if (this.leads || runtime.isDeletedForClients || !this.mayForward) return undefined
    return runtime.openSegment(partition)?.replicas[0]
  }

  private waitFor(work: Promise<void>): void {
    this.isWaiting = true
    void work.then(() => {
      this.isWaiting = false
      this.advance()
      this.deps.commit()
    })
  }

  private async catchUp(first: QueuedBatch): Promise<void> {
    const { clock, metadata } = this.deps
    const current = metadata.readBarrier({ topicId: this.ref.runtime.topic.topicId })
    await waitAtMost(
      clock,
      Math.min(WRITE_CATCH_UP_MS_MAX, this.spareMs(first)),
      Promise.allSettled([current]),
    )
    this.hasCurrentMetadata = true
    for (const entry of this.entries.values()) entry.term = this.term
  }

  private needsDrain(term: LeadershipTerm, { drainedEpochs }: TopicWrites): boolean {
    const isDrained = (drainedEpochs.get(this.ref.partition) ?? 0) >= term.epoch
    return !isDrained && isRecentMove(term, this.deps.clock.monotonic())
  }

  private async drain(term: LeadershipTerm, first: QueuedBatch): Promise<void> {
    const { barrier } = this
    const { writes } = first
    const { connection } = writes
    const { runtime, partition } = this.ref
    const { epoch } = term
    const limitMs = this.spareMs(first)
    this.expectsEarlierUntilMs = this.deps.clock.monotonic() + Math.min(NETWORK_DELAY_MS, limitMs)
    const pooled = isSequenced(first) ? undefined : writes.pooled
    const last = pooled?.drains.get(partition)
    const isComplete = await barrier.drain(connection, {
      partition: { topicId: runtime.topic.topicId, partition, epoch },
      term,
      isSequenced: isSequenced(first),
      limitMs,
      earlier: pooled && last?.epoch === epoch ? { host: pooled.host, atMs: last.atMs } : undefined,
    })
    if (isComplete) pooled?.drains.set(partition, { epoch, atMs: this.deps.clock.monotonic() })
    if (!isComplete && barrier.closeForResend(connection, term)) this.failAll(RESEND_FIRST)
    else writes.drainedEpochs.set(partition, epoch)
  }

  /**
   * The client retries a refused batch, but may have sent later ones before it learns of that. So
   * its connection is closed, if that makes it resend them all in order.
   */
  private refuseLaterBatches({ writes }: QueuedBatch): void {
    if (writes.connection.input.closeForResend()) writes.refused.add(this.ref.partition)
  }

  // Appending on the local leader.

  private append(entry: QueuedBatch): void {
    const { number, request, batch } = entry
    const { transaction } = request
    this.unsent = number + 1
    entry.wasOldest = this.appending++ === 0 && !this.expectsEarlier
    const attempt = {
      topicIdBytes: request.topicIdBytes,
      topicIdAt: request.topicIdAt,
      partition: request.partition,
      batch,
      leastKeyHash: request.leastKeyHash,
      greatestKeyHash: request.greatestKeyHash,
      acks: request.acks,
      timeoutMs: this.leftMs(entry),
      deadline: 0,
      sink: this,
      slot: number,
      meetsRulesOf: request.meetsRulesOf,
    }
    this.deps.produceLocally(transaction ? { transaction, ...attempt } : attempt)
  }

  allowsAnyFirstSequence(number: number): boolean {
    return allowsAnyFirstSequence(this.entryAt(number))
  }

  produced(number: number, baseOffset: number, logTimeMs: number): void {
    this.onAppendEnded()
    const { sink, slot } = this.remove(this.entryAt(number))
    sink.produced(slot, baseOffset, logTimeMs)
  }

  refused(number: number, code: ErrorCode, message: string, redirect?: Redirect): void {
    const entry = this.entryAt(number)
    const isRedirected = code === 'NOT_LEADER' && redirect !== undefined
    const mayResend = isRedirected ? this.leads || this.mayForward : mayRetry(entry, code)
    if (mayResend) this.resendReason ??= message
    // The log may still hold the batch, and another append would change its header.
    if (mayResend && !isRedirected && code === 'NOT_LEADER')
      entry.batch = new Uint8Array(entry.batch)
    this.onAppendEnded()
    if (mayResend) return
    if (code === 'NOT_LEADER' && !isRedirected) this.refuseLaterBatches(entry)
    const { sink, slot } = this.remove(entry)
    sink.refused(slot, code, message, redirect)
  }

  /** Continues in a later turn, because the leader may be in the middle of a roll. */
  private onAppendEnded(): void {
    const hasMore = this.resendReason !== undefined || this.unsent < this.nextNumber
    if (--this.appending === 0 && hasMore && !this.isWaiting)
      this.waitFor(nextTurn(this.deps.clock))
  }

  private entryAt(number: number): QueuedBatch {
    return this.entries.get(number) as QueuedBatch
  }

  private remove({ number, request, writes }: QueuedBatch): ProduceRequest {
    this.retries = undefined
    this.entries.delete(number)
    this.onRemoved(writes.connection, this.entries.size)
    return request
  }

  // Forwarding to a remote leader.

  private async forward(leader: NodeId, first: QueuedBatch): Promise<void> {
    const sent = this.takeForCall(first)
    this.isLeaderWaiting = false
    try {
      const outcomes = await this.call(leader, first, sent)
      for (const [i, entry] of sent.entries()) this.onOutcome(entry, outcomes[i] as ProduceOutcome)
    } catch (error) {
      const { code, message } = toEastGuardError(error)
      if (NOT_RUN.has(code) || mayRetry(first, code)) this.resendReason = message
      else
        for (const writes of new Set(sent.map((entry) => entry.writes)))
          this.failAll(message, writes)
    }
  }

  private call(
    leader: NodeId,
    first: QueuedBatch,
    sent: readonly QueuedBatch[],
  ): Promise<readonly ProduceOutcome[]> {
    const { calls, leaders } = this.deps
    const { runtime, partition } = this.ref
    const { acks, transaction } = first.request
    const batches = sent.map(({ request }) => request)
    const call = { topicId: runtime.topic.topicId, partition, acks, batches }
    const callMs = Math.max(1, this.leftMs(first) - FORWARD_ANSWER_MARGIN_MS)
    const failedOver = leaders.failedOver(leader, [idOf(this.ref)])
    if (!isSequenced(first)) {
      // While a leader is connected, its answer may still come, and a retry could repeat the batches.
      const giveUp: Condition = (onMet) =>
        failedOver(() => {
          if (!calls.isConnected(leader)) onMet()
        })
      return calls.call(leader, PRODUCE_EACH, call, callMs, giveUp)
    }
    const request = { call, transaction, allowsAnyFirstSequence: allowsAnyFirstSequence(first) }
    return calls.call(leader, PRODUCE_SEQUENCED, request, callMs, failedOver)
  }

  private takeForCall(first: QueuedBatch): QueuedBatch[] {
    const taken: QueuedBatch[] = []
    const countMax = isSequenced(first) ? PRODUCER_WINDOW : CALL_BATCHES_MAX
    let bytes = 0
    for (const entry of this.entries.values()) {
      bytes += entry.batch.length
      const fits = bytes <= CALL_BYTES_MAX && taken.length < countMax
      if (entry !== first && !(fits && mayShareCall(first, entry))) break
      taken.push(entry)
      entry.wasOldest = entry === first && !this.expectsEarlier
      this.unsent = entry.number + 1
    }
    return taken
  }

  private onOutcome(entry: QueuedBatch, outcome: ProduceOutcome): void {
    const { error, baseOffset, logTimeMs, maxTimestamp } = outcome
    if (error !== undefined && (isRedirect(error) || mayRetry(entry, error.code))) {
      this.resendReason ??= error.message
      this.isLeaderWaiting ||= isRedirect(error) && redirectIn(error).brokers.length === 0
      return
    }
    if (error?.code === 'NOT_LEADER') this.refuseLaterBatches(entry)
    const { sink, slot } = this.remove(entry)
    if (error !== undefined) return sink.refused(slot, error.code, error.message)
    // The listener reads the log append time from its own batch, but the leader has set it only in
    // the forwarded copy.
    if (this.ref.runtime.topic.policy.timestampType === 'log_append')
      setLogAppendTime(entry.batch, maxTimestamp)
    sink.produced(slot, baseOffset, logTimeMs)
  }

  /** Returns to the oldest unanswered batch after a pause. */
  private async backOff(reason: string): Promise<void> {
    const { clock } = this.deps
    const { runtime, partition } = this.ref
    const [oldest] = this.entries.values()
    assert(oldest !== undefined, 'a batch that must be sent again stays queued')
    this.unsent = oldest.number
    this.resendReason = undefined
    const segment = runtime.openSegment(partition)?.segment
    if (this.retries === undefined || this.retries.segment !== segment)
      this.retries = { count: 0, sinceMs: clock.monotonic(), segment }
    const retriedMs = clock.monotonic() - this.retries.sinceMs
    // With a broken link, or without the topic's shard, this broker may never learn of a move or
    // reach the new leader, so it stops retrying. A shard may also be down everywhere, and then the
    // client's retry of a batch without a sequence could repeat it for nothing.
    const isCutOff =
      this.deps.hasBrokenLink() || (isSequenced(oldest) && this.deps.isStale(runtime.topic.topicId))
    const isHopeless = isCutOff && retriedMs >= FORWARD_RETRY_FOR_MS
    const isLate = this.isLate(oldest, retriedMs)
    // A client that has disconnected sends its unacknowledged batches again itself.
    const isAbandoned = oldest.writes.connection.isClosed && oldest.request.acks !== ACKS_NONE
    const hasRetried = this.retries.count > 0
    if ((isHopeless && hasRetried) || this.deps.scope.stopped) this.failAll(reason)
    else if ((isLate || isAbandoned) && hasRetried) this.failAll(reason, oldest.writes)
    else
      await this.deps.leaders.pause(
        idOf(this.ref),
        backoffMs(++this.retries.count, FORWARD_BACKOFF_MS_MIN, FORWARD_BACKOFF_MS_MAX),
      )
  }

  /** Whether the client must now look for the leader itself. */
  private isLate(oldest: QueuedBatch, retriedMs: number): boolean {
    if (oldest.writes.connection.input.hidesMoves())
      return this.leftMs(oldest) <= FORWARD_ANSWER_MARGIN_MS
    return (
      retriedMs >=
      (this.leads || this.isLeaderWaiting ? ORDERED_LEASE_WAIT_MS : FORWARD_RETRY_FOR_MS)
    )
  }

  /**
   * Refuses the queued batches with NOT_LEADER. With `only`, it refuses just the batches of that
   * connection.
   */
  private failAll(reason: string, only?: TopicWrites): void {
    const message = `the leader of ${partitionName(this.ref)} did not take the batch: ${reason}`
    for (const entry of Array.from(this.entries.values())) {
      if (only !== undefined && entry.writes !== only) continue
      if (!entry.writes.refused.has(this.ref.partition)) this.refuseLaterBatches(entry)
      const { sink, slot } = this.remove(entry)
      sink.refused(slot, 'NOT_LEADER', message)
    }
  }
}

/**
 * Whether the called broker refused a batch because it does not know yet that it leads the
 * partition, or knows of a later leader.
 */
function isRedirect(error: EastGuardError): boolean {
  if (NOT_APPLIED.has(error.code)) return true
  return error.code === 'NOT_LEADER' && redirectIn(error).segment !== SEGMENT_UNKNOWN
}

function isSequenced({ batch }: QueuedBatch): boolean {
  return producerId(batch) !== NO_PRODUCER
}

/**
 * Only the oldest batch may set the first sequence number of an unknown producer. A later one could
 * overtake a batch that must be sent again.
 */
function allowsAnyFirstSequence({ wasOldest, request }: QueuedBatch): boolean {
  return wasOldest && request.sink.allowsAnyFirstSequence?.(request.slot) === true
}

/**
 * Whether the batch may be sent again after a failure other than a redirect. After a redirect,
 * every batch may.
 */
function mayRetry(queued: QueuedBatch, code: ErrorCode): boolean {
  const isAfterGap = code === 'OUT_OF_ORDER_SEQUENCE' || code === 'UNKNOWN_PRODUCER_ID'
  return isSequenced(queued) && (isAfterGap ? !queued.wasOldest : TRANSIENT.has(code))
}

function mayShareCall(a: QueuedBatch, b: QueuedBatch): boolean {
  const [x, y] = [a.request.transaction, b.request.transaction]
  // A call has the time-out of its first batch, so it must not include another connection's batch
  // whose time-out is much longer.
  const isAsPatient = b.request.timeoutMs - a.request.timeoutMs <= FORWARD_ANSWER_MARGIN_MS
  return (
    (a.writes === b.writes || isAsPatient) &&
    a.term === b.term &&
    a.request.acks === b.request.acks &&
    isSequenced(a) === isSequenced(b) &&
    x?.transactionalId === y?.transactionalId &&
    x?.addsPartition === y?.addsPartition
  )
}
