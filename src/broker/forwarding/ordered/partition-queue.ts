// One connection's unanswered batches for one partition. They are appended here while this broker
// leads the partition, and forwarded once it has handed it over. Batches are in flight to only one
// broker at a time, and those that a move turns away are sent again ahead of the rest.
//
// A batch is sent again only if it is known not to be stored. Every other failure goes to the
// client. The connection's own limits bound the queue.

import type { EastGuardError, ErrorCode } from '../../../base/errors.ts'
import { backoffMs, nextTurn, sleep, waitAtMost } from '../../../base/timing.ts'
import { setLogAppendTime } from '../../../model/batch/validate.ts'
import type { NodeId } from '../../../model/ids.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { type Redirect, redirectIn, SEGMENT_UNKNOWN } from '../../../model/topic/redirect.ts'
import { toEastGuardError } from '../../common/errors.ts'
import type { ProduceRequest, ProduceSink } from '../../common/sinks.ts'
import type { LeadershipTerm } from '../../range/leadership-terms.ts'
import { type PartitionRef, partitionName } from '../locations.ts'
import { PRODUCE_EACH, type ProduceOutcome } from '../record-methods.ts'
import type { DrainBarrier } from './drain-barrier.ts'
import type { OrderedWritesDeps, ProducerConnection, TopicWrites, Unanswered } from './types.ts'

/** Longer than the interval at which common clients refresh their metadata, 5 to 10 minutes. */
const DRAIN_WINDOW_MS = 900_000
/** A drain ends before the client would send its request again. */
const DRAIN_TIMEOUT_SHARE = 2 / 3
const CATCH_UP_MS_MAX = 2000
/** Time-out for retries without progress. The queued batches then fail with NOT_LEADER. */
const RETRY_FOR_MS = 5000
const BACKOFF_MS_MIN = 5
const BACKOFF_MS_MAX = 200
const CALL_MS_MIN = 1000
/** The limits of one call. Its first batch may exceed them. */
const CALL_BYTES_MAX = 4 * MIB
const CALL_BATCHES_MAX = 1000
/** A call that fails with one of these did not run. */
const NOT_RUN: ReadonlySet<ErrorCode> = new Set(['CONNECTION_FAILED', 'TOO_MANY_REQUESTS'])

interface Entry {
  readonly number: number
  readonly request: ProduceRequest
  /** This broker's latest term when the batch arrived. Pending while its metadata may be behind. */
  term: LeadershipTerm | undefined | 'pending'
}

export class PartitionQueue implements ProduceSink, Unanswered {
  readonly isOrderedByArrival = true
  nextNumber = 0
  private readonly deps: OrderedWritesDeps
  private readonly barrier: DrainBarrier
  private readonly ref: PartitionRef
  private readonly connection: ProducerConnection
  private readonly writes: TopicWrites
  private readonly onEmpty: () => void
  /** In the order of arrival. */
  private readonly entries = new Map<number, Entry>()
  /** The number of the first batch that has not been sent. */
  private unsent = 0
  /** Batches that the local leader has not answered. */
  private appending = 0
  /** Whether a sent batch must be sent again, once all others in flight are answered. */
  private mustResend = false
  private isWaiting = false
  private hasCurrentMetadata: boolean
  private retries = 0
  private retryingSinceMs = 0

  constructor(
    deps: OrderedWritesDeps,
    barrier: DrainBarrier,
    ref: PartitionRef,
    { connection, writes }: { connection: ProducerConnection; writes: TopicWrites },
    onEmpty: () => void,
  ) {
    this.deps = deps
    this.barrier = barrier
    this.ref = ref
    this.connection = connection
    this.writes = writes
    this.onEmpty = onEmpty
    // The client may know of a move to this broker that this broker has not applied yet.
    this.hasCurrentMetadata = this.leads
  }

  add(request: ProduceRequest): void {
    const number = this.nextNumber++
    this.entries.set(number, {
      number,
      request,
      term: this.hasCurrentMetadata ? this.term : 'pending',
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

  private advance(): void {
    while (!this.isWaiting) {
      const entry = this.nextEntry()
      if (entry === undefined) return
      const { term } = entry
      if (term === 'pending') return this.waitFor(this.catchUp())
      if (term !== undefined && this.needsDrain(term))
        return this.waitFor(this.drain(term, entry.request))
      const leader = term === undefined ? undefined : this.otherLeader()
      if (leader === undefined) this.append(entry)
      else if (this.appending > 0) return
      else this.waitFor(this.forward(leader, entry))
    }
  }

  private nextEntry(): Entry | undefined {
    if (this.mustResend) {
      if (this.appending > 0) return undefined
      const [oldest = this.nextNumber] = this.entries.keys()
      this.unsent = oldest
      this.mustResend = false
    }
    while (this.unsent < this.nextNumber && !this.entries.has(this.unsent)) this.unsent++
    return this.entries.get(this.unsent)
  }

  private otherLeader(): NodeId | undefined {
    const { runtime, partition } = this.ref
    return this.leads || runtime.deleted ? undefined : runtime.openSegment(partition)?.replicas[0]
  }

  private waitFor(work: Promise<void>): void {
    this.isWaiting = true
    void work.then(() => {
      this.isWaiting = false
      this.advance()
      this.deps.commit()
    })
  }

  private async catchUp(): Promise<void> {
    const { clock, metadata } = this.deps
    const current = metadata.readBarrier({ topicId: this.ref.runtime.topic.topicId })
    await waitAtMost(clock, CATCH_UP_MS_MAX, Promise.allSettled([current]))
    this.hasCurrentMetadata = true
    for (const entry of this.entries.values()) entry.term = this.term
  }

  private needsDrain({ epoch, movedAtMs }: LeadershipTerm): boolean {
    if (movedAtMs === undefined) return false
    const isDrained = (this.writes.drainedEpochs.get(this.ref.partition) ?? 0) >= epoch
    return !isDrained && this.deps.clock.monotonic() - movedAtMs < DRAIN_WINDOW_MS
  }

  private async drain(
    { epoch, openedAtMs }: LeadershipTerm,
    { timeoutMs }: ProduceRequest,
  ): Promise<void> {
    const { runtime, partition } = this.ref
    const { input, awaited } = this.connection
    const drained = { topicId: runtime.topic.topicId, partition, epoch }
    const round = this.barrier.join(input.client(), drained, openedAtMs)
    awaited.add(round)
    await waitAtMost(
      this.deps.clock,
      Math.max(CALL_MS_MIN, timeoutMs * DRAIN_TIMEOUT_SHARE),
      round.done,
    )
    awaited.delete(round)
    this.writes.drainedEpochs.set(partition, epoch)
  }

  // The local leader.

  private append({ number, request }: Entry): void {
    this.unsent = number + 1
    this.appending++
    this.deps.produceLocally({
      topicIdBytes: request.topicIdBytes,
      topicIdAt: request.topicIdAt,
      partition: request.partition,
      batch: request.batch,
      leastKeyHash: request.leastKeyHash,
      greatestKeyHash: request.greatestKeyHash,
      acks: request.acks,
      timeoutMs: request.timeoutMs,
      deadline: 0,
      sink: this,
      slot: number,
    })
  }

  produced(number: number, baseOffset: number, logTimeMs: number): void {
    this.retries = 0
    this.onAppendEnded()
    const { sink, slot } = this.remove(number)
    sink.produced(slot, baseOffset, logTimeMs)
  }

  refused(number: number, code: ErrorCode, message: string, redirect?: Redirect): void {
    const hasMoved = code === 'NOT_LEADER' && redirect !== undefined
    const mayResend = hasMoved && this.entries.get(number)?.term !== undefined
    this.mustResend ||= mayResend
    this.onAppendEnded()
    if (mayResend) return
    const { sink, slot } = this.remove(number)
    sink.refused(slot, code, message, redirect)
  }

  /** Continues in a later turn, because the leader may be in the middle of a roll. */
  private onAppendEnded(): void {
    const hasMore = this.mustResend || this.unsent < this.nextNumber
    if (--this.appending === 0 && hasMore && !this.isWaiting)
      this.waitFor(nextTurn(this.deps.clock))
  }

  private remove(number: number): ProduceRequest {
    const { request } = this.entries.get(number) as Entry
    this.entries.delete(number)
    if (this.entries.size === 0) this.onEmpty()
    return request
  }

  // Another leader.

  private async forward(leader: NodeId, first: Entry): Promise<void> {
    const { runtime, partition } = this.ref
    const { acks, timeoutMs } = first.request
    const sent = this.takeForCall(first)
    const batches = sent.map(({ request }) => request)
    const call = { topicId: runtime.topic.topicId, partition, acks, batches }
    try {
      const callMs = Math.max(timeoutMs, CALL_MS_MIN)
      const outcomes = await this.deps.calls.call(leader, PRODUCE_EACH, call, callMs)
      for (const [i, entry] of sent.entries()) this.onOutcome(entry, outcomes[i] as ProduceOutcome)
    } catch (error) {
      const { code, message } = toEastGuardError(error)
      if (!NOT_RUN.has(code)) return this.failAll(message)
      this.mustResend = true
    }
    if (this.mustResend) await this.backOff()
  }

  private takeForCall(first: Entry): Entry[] {
    const taken: Entry[] = []
    let bytes = 0
    for (const entry of this.entries.values()) {
      const { acks, batch } = entry.request
      const fits = bytes + batch.length <= CALL_BYTES_MAX && taken.length < CALL_BATCHES_MAX
      if (entry !== first && !(fits && acks === first.request.acks && entry.term === first.term))
        break
      taken.push(entry)
      bytes += batch.length
      this.unsent = entry.number + 1
    }
    return taken
  }

  private onOutcome({ number }: Entry, outcome: ProduceOutcome): void {
    const { error, baseOffset, logTimeMs, maxTimestamp } = outcome
    if (error !== undefined && isRedirect(error)) {
      this.mustResend = true
      return
    }
    const { sink, slot, batch } = this.remove(number)
    this.retries = 0
    if (error !== undefined) return sink.refused(slot, error.code, error.message)
    // The listener reads the time from the batch.
    if (this.ref.runtime.topic.policy.timestampType === 'log_append')
      setLogAppendTime(batch, maxTimestamp)
    sink.produced(slot, baseOffset, logTimeMs)
  }

  private async backOff(): Promise<void> {
    const { clock } = this.deps
    if (this.retries++ === 0) this.retryingSinceMs = clock.monotonic()
    if (clock.monotonic() - this.retryingSinceMs >= RETRY_FOR_MS)
      this.failAll('its leader does not accept them')
    else await sleep(clock, backoffMs(this.retries, BACKOFF_MS_MIN, BACKOFF_MS_MAX))
  }

  private failAll(reason: string): void {
    const message = `the batches for ${partitionName(this.ref)} could not be forwarded: ${reason}`
    for (const number of Array.from(this.entries.keys())) {
      const { sink, slot } = this.remove(number)
      sink.refused(slot, 'NOT_LEADER', message)
    }
  }
}

/** Whether the broker has not applied the move to it yet, or has applied a later one. */
function isRedirect(error: EastGuardError): boolean {
  if (error.code === 'UNKNOWN_TOPIC' || error.code === 'UNKNOWN_PARTITION') return true
  return error.code === 'NOT_LEADER' && redirectIn(error).segment !== SEGMENT_UNKNOWN
}
