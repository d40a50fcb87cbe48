// Leader role of an active range. Assigns offsets, replicates entries and answers producers as the
// high watermark advances. SegmentLeader in core/segment makes the decisions.
//
//   produce ──> assign offsets ──> WAL + followers ──> durable on all replicas ──> response
//       └──> queued while loading, rolling, without a lease or out of capacity
//
//   segment full, follower failed or coordinator request ──> propose an end ──> roll commits
//       ──> queued requests continue here, or are redirected to the new leader
//
// Each group commit raises the high watermark to the lowest durable end among the replicas, answers
// producers in entry order and wakes each waiting reader once. The hot path allocates only the
// request and the entry: no promise, closure or map entry.

import { ERRORS } from '../../base/errors.ts'
import { cancelledRolls } from '../../core/metadata/lookup.ts'
import type { RangeState } from '../../core/producers/range-state.ts'
import { OWN_SOURCES_BYTES_MAX } from '../../core/producers/source-positions.ts'
import type { Verdict } from '../../core/producers/types.ts'
import { backoffDelayMs } from '../../core/segment/broker-backoff.ts'
import { SegmentLeader } from '../../core/segment/leader.ts'
import type { EndReason } from '../../core/segment/types.ts'
import { isDeduplicated, RANGE_IDS_MAX } from '../../model/batch/deduplication.ts'
import { isTransactional, placeBatch, recordCount } from '../../model/batch/header.ts'
import { setLogAppendTime } from '../../model/batch/validate.ts'
import { isPipelineBatch } from '../../model/group/source-span.ts'
import type { NodeId } from '../../model/ids.ts'
import { IN_FLIGHT_BYTES_MAX } from '../../model/limits.ts'
import { ENVELOPE_BYTES, type Entry } from '../../model/segment/entry.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Counter } from '../../ports/metrics.ts'
import type { LogStore, SegmentLog } from '../../storage/types.ts'
import {
  ACKS_ALL,
  ACKS_LEADER,
  KEY_HASH_MAX,
  type ProduceRequest,
  type ProduceSink,
} from '../common/sinks.ts'
import { type BarrierLog, needsBarrier } from './barrier.ts'
import {
  checkIds,
  fullRangeMessage,
  hasIdsToRelease,
  idleMarkerIntervalMs,
  markIds,
  TIME_MARKER_INTERVAL_MS,
  timeMarker,
} from './deduplication.ts'
import { DuplicateBatchWaiters } from './duplicate-batch-waiters.ts'
import { HeldRefusals } from './held-refusals.ts'
import type { IdMeter } from './id-meter.ts'
import type { LeaderAckMarks } from './leader-ack-marks.ts'
import type { PartitionMeter } from './partition-meter.ts'
import { PendingRoll, type RollDeps } from './pending-roll.ts'
import {
  checkSequence,
  offsetShortage,
  producedBatchFault,
  replicaShortage,
} from './produce-checks.ts'
import { type BlockedLeaders, ProduceQueue, type ProduceQueueBudget } from './produce-queue.ts'
import type { Fault, RangeReplica, RangeRole } from './range-replica.ts'
import type { ReplicaIndex } from './replica-index.ts'
import type { Replicator, ReplicatorFactory } from './replicator.ts'
import {
  EarlyRollBudget,
  type SegmentLimits,
  SMALL_SEGMENT_BYTES,
  segmentLimits,
} from './segment-limits.ts'
import {
  CANCELLED_ROLL_BACKOFF_MS_MIN,
  ID_REFUSAL_MS,
  LEASE_WAIT_TIMEOUT_MS,
  ORDERED_LEASE_WAIT_MS,
  ROLL_REFUSED_FOR_MS,
} from './timings.ts'
import { FENCED_BY_UNDO, mayHaveRestarted } from './undone-deletion.ts'
import { VerifiedTransactions } from './verified-transactions.ts'

export interface LeaderDeps extends RollDeps {
  readonly metadata: RollDeps['metadata'] & BarrierLog
  readonly store: LogStore
  readonly produceBudget: ProduceQueueBudget
  /** Separate, so that producers cannot have heartbeats and commits refused. */
  readonly systemProduceBudget: ProduceQueueBudget
  readonly blockedLeaders: BlockedLeaders
  /** The leaders whose ranges may have open transactions. */
  readonly transactionalLeaders: Set<RangeLeader>
  readonly replicators: ReplicatorFactory
  readonly leaderAckMarks: LeaderAckMarks
  readonly idMeter: IdMeter
  readonly partitionMeter: PartitionMeter
  readonly replicaIndex: Pick<ReplicaIndex, 'writes' | 'onProducerBlocked'>
  /** Plain counters for the hot path, read when metrics are collected. */
  readonly totals: { batches: number; bytes: number }
  readonly counters: RollDeps['counters'] & { readonly queueTimeouts: Counter }
  /** True if this broker holds a valid leader lease for the segment. */
  leased(key: SegmentKey): boolean
  isDegraded(node: NodeId): boolean
}

type Appended = Pick<
  ProduceRequest,
  'partition' | 'batch' | 'acks' | 'slot' | 'markerSerial' | 'leastKeyHash' | 'greatestKeyHash'
>

const QUEUE_FULL =
  "the broker's produce queue is full of batches that wait for their ranges; send the batch again later"

/** A duplicate needs no barrier: its entry has committed, or the answer waits for that. */
function isFinalRefusal(verdict: Verdict): verdict is Exclude<Verdict & string, 'accept'> {
  return typeof verdict === 'string' && verdict !== 'accept' && !ERRORS[verdict].retriable
}

export class RangeLeader implements RangeRole {
  readonly replica: RangeReplica
  /** Undefined if the segment predates this boot. Such a segment is never appended to. */
  segment: SegmentLeader | undefined
  private readonly context: LeaderDeps
  private readonly queue: ProduceQueue
  private readonly duplicateWaiters = new DuplicateBatchWaiters()
  private readonly pendingRoll: PendingRoll
  private readonly replicator: Replicator
  private heldRefusals: HeldRefusals | undefined
  private verified: VerifiedTransactions | undefined
  /** The log time at which this leader took over. */
  logTimeBase = 0
  private logTimeAnchor = 0
  /** Monotonic time at which the lease was last found valid, or the segment opened. */
  private leasedAtMs = 0
  /** The cancelled rolls of this segment, as of the last metadata that this leader has handled. */
  private cancelledRolls = 0
  /** Those of them for which this leader had frozen. */
  private wastedFreezes = 0
  private rollAfterMs = 0
  /** The segment's records in batches with ids. A restart decodes them all before the range can roll. */
  private deduplicatedRecords = 0
  private idRefusal: { readonly message: string; readonly untilMs: number } | undefined
  private limits: SegmentLimits
  private readonly earlyRolls = new EarlyRollBudget()
  private ageTimer: Timer | undefined
  private refusal: { readonly fault: Fault; readonly untilMs: number } | undefined

  constructor(context: LeaderDeps, replica: RangeReplica) {
    this.replica = replica
    this.context = context
    this.limits = segmentLimits(replica.topic, replica.range)
    this.queue = new ProduceQueue(this.queueBudget)
    this.pendingRoll = new PendingRoll(context, this)
    this.replicator = this.context.replicators.create(this)
    this.onSegmentOpened()
    if (replica.state !== undefined) this.onLoaded()
  }

  private get queueBudget(): ProduceQueueBudget {
    return this.replica.isSystem ? this.context.systemProduceBudget : this.context.produceBudget
  }

  get followers(): readonly NodeId[] {
    return this.replica.open.replicas.slice(1)
  }

  /** Starts leading the replica's new open segment. */
  onSegmentOpened(): void {
    const { replica } = this
    this.pendingRoll.clear()
    this.verified?.onSegmentOpened()
    this.refusal = undefined
    this.cancelledRolls = cancelledRolls(replica.open)
    this.wastedFreezes = 0
    this.rollAfterMs = 0
    this.deduplicatedRecords = 0
    this.leasedAtMs = this.context.clock.monotonic()
    const { timing, ticker } = this.context
    const { attempt } = replica.open
    this.segment = replica.fenced
      ? undefined
      : new SegmentLeader({ followers: this.followers, attempt, timing, detector: ticker.detector })
    this.replicator.open(this.segment)
    this.updateLimits()
    this.resumeQueued()
    // Ids neither age nor count towards the alert until the state is loaded.
    if (!replica.fenced && (replica.topic.policy.deduplicationWindowMs ?? 0) > 0)
      replica.ensureLoaded()?.catch(() => {})
  }

  /** Resumes log time from the loaded range state. */
  onLoaded(): void {
    const { state, open } = this.replica
    // Only the first entry uses the wall clock, so that a clock jump cannot expire producers.
    this.logTimeBase =
      state !== undefined && state.logTimeMs > 0 ? state.logTimeMs : open.openedAtMs
    this.logTimeAnchor = this.context.clock.monotonic()
    if (state?.hasTransactions === true) this.context.transactionalLeaders.add(this)
    this.context.idMeter.observe(this)
  }

  produce(request: ProduceRequest): void {
    const { batch, sink, slot } = request
    const { policy } = this.replica.topic
    const isChecked = request.markerSerial === undefined && request.isBrokersOwn !== true
    const fault = isChecked ? producedBatchFault(this.replica.topic, request) : undefined
    if (fault !== undefined) {
      sink.refused(slot, fault.code, fault.message)
      return
    }
    if (policy.timestampType === 'log_append') setLogAppendTime(batch, this.context.clock.wall())
    if (this.queue.size === 0 && this.tryAppend(request)) return
    request.deadline = this.context.clock.monotonic() + request.timeoutMs
    this.enqueue(request)
  }

  /** Appends or answers a validated batch. Returns false if the batch must be queued. */
  private tryAppend(request: ProduceRequest): boolean {
    const { batch, acks, sink, slot, markerSerial } = request
    const { replica, segment, context } = this
    const { state } = replica
    if (replica.status === 'gone') return false
    // The range state may still be loading from the staged snapshot.
    if (state === undefined || segment === undefined || !segment.mayAppend) return false
    const shortage = acks === ACKS_ALL ? replicaShortage(replica) : undefined
    if (shortage !== undefined) {
      sink.refused(slot, 'NOT_ENOUGH_REPLICAS', shortage)
      return true
    }
    if (!context.leased(replica.key)) return false
    const verdict = this.check(request, state)
    if (verdict !== 'accept') {
      if (verdict === 'DEDUPLICATION_FULL') this.storeLogTime(request.partition, state, segment)
      if (isFinalRefusal(verdict) && needsBarrier(this)) this.holdRefusal(request)
      else this.answer(request, verdict)
      return true
    }
    const exhausted = offsetShortage(state, request)
    if (exhausted !== undefined) {
      sink.refused(slot, 'CORRUPT_BATCH', exhausted)
      return true
    }
    if (replica.pending.bytes > IN_FLIGHT_BYTES_MAX) return false
    // Markers may use the reserve, so that a full disk does not keep transactions open.
    const usesReserve = replica.isSystem || markerSerial !== undefined
    const capacity = context.store.capacity(batch.length + ENVELOPE_BYTES, usesReserve)
    if (capacity === 'wait') return false
    if (capacity === 'full') {
      sink.refused(slot, 'STORAGE_FULL', 'the disk of the broker is full')
      return true
    }
    this.append(request, sink, state, segment)
    return true
  }

  /** Answers a batch that is not appended. */
  private answer(request: ProduceRequest, verdict: Exclude<Verdict, 'accept'>): void {
    const { partition, sink, slot, markerSerial } = request
    const { topic, range } = this.replica
    if (verdict === 'DEDUPLICATION_FULL')
      sink.refused(slot, verdict, this.idShortage() ?? fullRangeMessage(topic, range))
    else if (markerSerial === undefined && mayHaveRestarted(topic, partition, verdict))
      sink.refused(slot, 'PRODUCER_FENCED', FENCED_BY_UNDO)
    else this.duplicateWaiters.answer(verdict, this.logTime(), sink, slot)
  }

  private holdRefusal(request: ProduceRequest): void {
    this.heldRefusals ??= new HeldRefusals(this.context.metadata, this, this.queueBudget)
    if (!this.heldRefusals.hold(request))
      request.sink.refused(request.slot, 'TOO_MANY_REQUESTS', QUEUE_FULL)
  }

  /** Later batches may have overtaken the held one, so only its producer may append it again. */
  answerHeld(request: ProduceRequest, fault: Fault | undefined): void {
    const { state, name } = this.replica
    if (fault === undefined && state !== undefined && this.segment !== undefined) {
      const verdict = this.check(request, state)
      if (isFinalRefusal(verdict)) return this.answer(request, verdict)
    }
    const message = `${name} changed while the batch was being checked; send the batch again`
    this.failUnstored(request, fault ?? { code: 'NOT_LEADER', message })
  }

  private append(
    request: Appended,
    sink: ProduceSink | undefined,
    state: RangeState,
    segment: SegmentLeader,
  ): void {
    const { partition, batch, acks, slot, markerSerial } = request
    const { replica, context } = this
    const log = replica.openLog()
    const now = context.clock.monotonic()
    const baseOffset = state.nextOffset(partition)
    placeBatch(batch, baseOffset, log.key.segment)
    const entry: Entry = {
      entryNumber: log.end,
      partition,
      baseOffset,
      recordCount: recordCount(batch),
      logTimeMs: this.logTime(now),
      highWatermark: log.highWatermark,
      leastKeyHash: request.leastKeyHash,
      greatestKeyHash: request.greatestKeyHash,
      batch,
    }
    const marked = isDeduplicated(batch) ? markIds(entry, replica.topic.policy) : entry
    replica.append(marked, sink, slot, acks)
    if (markerSerial !== undefined) this.transactions.onMarkerAppended(request, markerSerial)
    segment.onAppended(now)
    // Start the ticker before the local sync ends, so that it sees a stall of this broker.
    if (replica.pending.size === 1) this.pendingRoll.onProgress()
    this.replicator.onAppended()
    if (isDeduplicated(batch)) {
      this.deduplicatedRecords += entry.recordCount
      context.idMeter.observe(this)
    }
    context.totals.batches++
    context.totals.bytes += batch.length
    context.partitionMeter.record(replica, partition, batch.length)
    context.replicaIndex.writes.record(replica.key, batch.length)
    const why = this.reachesRecordLimit(entry, now) ? 'full' : this.rollReason(log, now)
    if (why !== undefined) this.roll(why)
    else if (log.end === 1) this.startAgeTimer()
    if (acks === ACKS_LEADER) context.leaderAckMarks.request(this)
  }

  /** Refuses new ids for a while, because the broker of a replica has no memory for them. */
  refuseIds(message: string): void {
    this.idRefusal = { message, untilMs: this.context.clock.monotonic() + ID_REFUSAL_MS }
  }

  private idShortage(): string | undefined {
    if (this.idRefusal === undefined) return undefined
    return this.context.clock.monotonic() < this.idRefusal.untilMs
      ? this.idRefusal.message
      : undefined
  }

  /** Replicas drop expired ids only at a commit, so an idle range needs an entry for that. */
  releaseExpiredIds(): void {
    const { state } = this.replica
    if (state === undefined) return void this.replica.ensureLoaded()?.catch(() => {})
    if (hasIdsToRelease(state, this.logTime())) this.storeLogTimeIfIdle(TIME_MARKER_INTERVAL_MS)
  }

  /** Keeps the ids of an idle range from growing younger at a restart or a change of leader. */
  storeAgeOfIds(): void {
    const { state, topic } = this.replica
    if ((state?.idTable?.size ?? 0) > 0) this.storeLogTimeIfIdle(idleMarkerIntervalMs(topic.policy))
  }

  private storeLogTimeIfIdle(idleMs: number): void {
    const { replica, segment, context } = this
    const { state } = replica
    if (state === undefined || segment?.mayAppend !== true || replica.status !== 'live') return
    if (replicaShortage(replica) !== undefined || !context.leased(replica.key)) return
    if (this.storeLogTime(replica.range.firstPartition, state, segment, idleMs))
      context.store.commit()
  }

  /** Appends a `timeMarker` if the last entry is that old, and returns whether it did. */
  private storeLogTime(
    partition: number,
    state: RangeState,
    segment: SegmentLeader,
    idleMs: number = TIME_MARKER_INTERVAL_MS,
  ): boolean {
    const { clock, store } = this.context
    if (this.logTime() - state.logTimeMs < idleMs) return false
    const batch = timeMarker(clock.wall())
    const capacity = store.capacity(batch.length + ENVELOPE_BYTES, false)
    if (capacity === 'wait' || capacity === 'full') return false
    const marker = {
      partition,
      batch,
      acks: ACKS_ALL,
      slot: 0,
      leastKeyHash: 0,
      greatestKeyHash: KEY_HASH_MAX,
    }
    this.append(marker, undefined, state, segment)
    return true
  }

  private check(request: ProduceRequest, state: RangeState): Verdict {
    const { partition, batch } = request
    if (isTransactional(batch)) return this.transactions.check(request, state)
    const { policy } = this.replica.topic
    if (isPipelineBatch(batch)) {
      const bytesMax = request.isBrokersOwn && OWN_SOURCES_BYTES_MAX
      return state.sources.check(partition, batch, policy.partitions, bytesMax)
    }
    const verdict = checkSequence(state, request)
    if (verdict !== 'accept' || !isDeduplicated(batch)) return verdict
    const ofIds = checkIds(state, policy, request, this.logTime())
    return ofIds === 'accept' && this.idShortage() !== undefined ? 'DEDUPLICATION_FULL' : ofIds
  }

  get transactions(): VerifiedTransactions {
    return (this.verified ??= new VerifiedTransactions(this.replica))
  }

  private reachesRecordLimit(entry: Entry, now: number): boolean {
    const limit = this.limits.records
    if (limit === Infinity || now < this.rollAfterMs) return false
    const { open, range } = this.replica
    const first = open.firstOffsets[entry.partition - range.firstPartition] ?? 0
    return entry.baseOffset + entry.recordCount - first >= limit
  }

  /** The caller must roll if there is one. */
  private rollReason(log: SegmentLog, now: number, ageMs = Infinity): EndReason | undefined {
    if (now < this.rollAfterMs) return undefined
    const { entries, fullBytes, ms, smallMs, bytes } = this.limits
    if (log.end >= entries || log.bytes >= fullBytes) return 'full'
    if (this.deduplicatedRecords > RANGE_IDS_MAX) return 'full'
    const limitMs = Math.min(ageMs, log.bytes < SMALL_SEGMENT_BYTES ? smallMs : ms)
    if (now - (log.firstAppendAt ?? now) >= limitMs) return 'old'
    return log.bytes >= bytes && this.earlyRolls.take(now) ? 'full' : undefined
  }

  /** The range's log time in whole milliseconds. Only the monotonic clock advances it. */
  logTime(now: number = this.context.clock.monotonic()): number {
    return this.logTimeBase + Math.floor(now - this.logTimeAnchor)
  }

  // Replication progress.

  onDurable(): void {
    const { segment, replica } = this
    if (segment === undefined || replica.log === undefined) return
    segment.onDurable(replica.log.durableEnd)
    this.answerLeaderAcks(segment)
    this.onProgress()
  }

  /** Only the successor of a marked segment waits for this leader's lease. */
  private answerLeaderAcks({ highWatermark, durableEnd }: SegmentLeader): void {
    const { open, pending } = this.replica
    if (open.leaderAcks === true && highWatermark < durableEnd) pending.answerLeaderAcks(durableEnd)
  }

  onFollowerAck(node: NodeId, end: number): void {
    this.segment?.onAck(node, end, this.context.clock.monotonic())
    this.onProgress()
  }

  onFollowerFailed(node: NodeId, reason: string): void {
    this.segment?.onFollowerFailed(node, reason)
    this.onProgress()
  }

  /** Acts on a new high watermark or roll state of the segment. */
  onProgress(): void {
    const { segment, replica } = this
    if (segment === undefined) return
    const before = replica.log?.highWatermark ?? 0
    if (segment.highWatermark > before) {
      replica.commitTo(segment.highWatermark)
      this.duplicateWaiters.onCommitted(segment.highWatermark, this.logTime())
      this.replicator.onCommitted()
      if (this.queue.size > 0) this.resumeQueued()
    }
    this.pendingRoll.onProgress()
  }

  // Segment rolls.

  /** Starts a roll. Produce requests are queued until it commits or is cancelled. */
  roll(why: EndReason): void {
    // A coordinator that asks a frozen leader has not received its end.
    this.pendingRoll.sendEnd()
    this.segment?.roll(why)
    if (why === 'degraded') this.segment?.stopWaitingFor((node) => this.context.isDegraded(node))
    this.onProgress()
  }

  /** Rolls an idle segment that is past its limits, or whose first entry is `ageMs` old. */
  rollWhenOld(ageMs: number = Infinity): void {
    const { replica, context } = this
    if (this.segment?.mayAppend !== true || replica.log === undefined || replica.log.end === 0)
      return
    const why = this.rollReason(replica.log, context.clock.monotonic(), ageMs)
    if (why !== undefined) this.roll(why)
  }

  private updateLimits(): void {
    this.limits = segmentLimits(this.replica.topic, this.replica.range)
    this.startAgeTimer()
  }

  private startAgeTimer(): void {
    const { clock } = this.context
    const firstAppendAt = this.replica.log?.firstAppendAt
    this.ageTimer?.cancel()
    if (!this.limits.needsTimer || firstAppendAt === undefined || !this.segment?.mayAppend) return
    const waitMs = Math.max(firstAppendAt + this.limits.ms, this.rollAfterMs) - clock.monotonic()
    this.ageTimer = clock.after(Math.max(1, waitMs), () => {
      this.rollWhenOld()
      this.startAgeTimer()
    })
  }

  /** Handles a metadata change that left the segment open, such as a cancelled roll. */
  onMetadataChanged(): void {
    if (this.segment !== undefined) this.followAttempt(this.segment)
    this.updateLimits()
    this.onProgress()
    this.resumeQueued()
  }

  /** After a cancelled roll the leader pauses its rolls. After the mark it offers its end again. */
  private followAttempt(segment: SegmentLeader): void {
    const { open } = this.replica
    const proposed = segment.proposedEnd
    const isCancelled = cancelledRolls(open) > this.cancelledRolls
    this.cancelledRolls = cancelledRolls(open)
    segment.onMetadataChanged({ state: 'open', attempt: open.attempt })
    this.answerLeaderAcks(segment)
    if (proposed === undefined || proposed === segment.proposedEnd) return
    if (!isCancelled) {
      segment.roll(proposed.why)
      this.pendingRoll.sendEnd()
    } else if (segment.mayAppend) {
      const pause = backoffDelayMs(++this.wastedFreezes, CANCELLED_ROLL_BACKOFF_MS_MIN)
      this.rollAfterMs = this.context.clock.monotonic() + pause
    }
  }

  /** The coordinator cannot roll the segment. Fails waiting requests, and briefly new ones too. */
  onRollRejected(fault: Fault): void {
    if (this.segment?.mayAppend === true) return
    this.refusal = { fault, untilMs: this.context.clock.monotonic() + ROLL_REFUSED_FOR_MS }
    this.failWaiting(fault)
  }

  /**
   * Fails queued and in-flight requests. Appended entries may still commit; an idempotent retry
   * gets the original entry's outcome.
   */
  private failWaiting(fault: Fault, sparesOrdered: boolean = false): void {
    const { code, message, redirect } = fault
    const fail = (sink: ProduceSink, slot: number): void => {
      sink.refused(slot, code, message, redirect)
    }
    this.replica.pending.failWaiting(fail, sparesOrdered)
    this.duplicateWaiters.clear(fail)
    this.failQueued(fault)
  }

  private failQueued(fault: Fault): void {
    this.heldRefusals?.failAll(fault)
    for (const request of this.takeQueued()) this.failUnstored(request, fault)
    this.context.blockedLeaders.delete(this)
  }

  private failUnstored({ sink, slot }: ProduceRequest, { code, message, redirect }: Fault): void {
    // A redirect tells an ordered queue that the batch is not stored, so that it can send it again.
    const here = { segment: this.replica.open.segment, brokers: [] }
    sink.refused(slot, code, message, redirect ?? (sink.isOrderedByArrival ? here : undefined))
  }

  /** Stops appends and returns the number of entries in the local segment. */
  fence(): number {
    return this.segment?.fence() ?? this.replica.end
  }

  // Queued produce requests.

  /** Empties the queue, so that a child range can take over its requests. */
  *takeQueued(): Generator<ProduceRequest> {
    for (let h = this.queue.shift(); h !== undefined; h = this.queue.shift()) yield h
  }

  enqueue(request: ProduceRequest): void {
    const fault = this.replica.writeFault ?? this.rollRejection()
    if (fault !== undefined) {
      request.sink.refused(request.slot, fault.code, fault.message, fault.redirect)
      return
    }
    if (!this.queue.push(request)) {
      request.sink.refused(request.slot, 'TOO_MANY_REQUESTS', QUEUE_FULL)
      return
    }
    this.markBlocked()
    // The coordinator responds with the roll or a refusal, so this request need not wait its turn.
    this.pendingRoll.resendIfDue(this.context.clock.monotonic())
    this.wakeUp()
  }

  private markBlocked(): void {
    this.context.blockedLeaders.add(this, this.segment?.mayAppend !== true)
    this.context.replicaIndex.onProducerBlocked(this.replica)
  }

  private rollRejection(): Fault | undefined {
    if (this.refusal === undefined || this.segment?.mayAppend === true) return undefined
    return this.context.clock.monotonic() < this.refusal.untilMs ? this.refusal.fault : undefined
  }

  /** Requests what queued batches need: a lease, a new segment or the range state. */
  private wakeUp(): void {
    const { context, replica } = this
    if (this.segment === undefined || !context.leased(replica.key))
      context.hooks.onProducerBlocked(replica.key)
    // A damaged range fails the queue itself. Other load errors are retried by the next request.
    this.replica.ensureLoaded()?.then(
      () => this.resumeQueued(),
      () => {},
    )
  }

  /** Appends queued batches in order until one has to wait. */
  resumeQueued(): void {
    let taken = false
    for (;;) {
      const request = this.queue.peek()
      if (request === undefined || !this.tryAppend(request)) break
      this.queue.shift()
      taken = true
    }
    if (this.queue.size === 0) this.context.blockedLeaders.delete(this)
    else {
      this.markBlocked()
      if (this.replica.state === undefined) this.wakeUp()
    }
    if (taken) this.context.store.commit()
  }

  /** Times out queued requests. Called periodically while the queue is not empty. */
  expireQueued(now: number): void {
    this.queue.expire(now, (request) => {
      this.context.counters.queueTimeouts.add(1)
      request.sink.refused(
        request.slot,
        'TIMEOUT',
        `timed out while the range was ${this.blockedReason()}`,
      )
    })
    this.checkLease(now)
    this.resumeQueued()
    if (this.queue.size > 0 && this.segment === undefined) this.wakeUp()
  }

  /**
   * Fails waiting requests with NOT_LEADER when the lease has been missing for too long, so that
   * clients look up the leader again.
   */
  checkLease(now: number): void {
    const { replica } = this
    const unleasedMs = this.unleasedForMs(now)
    if (this.segment === undefined || unleasedMs < LEASE_WAIT_TIMEOUT_MS) return
    const message = `${replica.name}: this broker has no leader lease; the shard leader is unreachable or another broker is the leader`
    this.failWaiting({ code: 'NOT_LEADER', message }, unleasedMs < ORDERED_LEASE_WAIT_MS)
  }

  /** Time since the lease was last found valid; 0 while it is valid. */
  unleasedForMs(now: number): number {
    if (this.segment === undefined) return now - this.leasedAtMs
    if (this.context.leased(this.replica.key)) this.leasedAtMs = now
    return now - Math.max(this.leasedAtMs, this.context.replicators.allLeasedAtMs)
  }

  private blockedReason(): string {
    if (this.replica.state === undefined) return 'loading'
    if (this.segment?.mayAppend !== true) return 'rolling'
    return this.context.leased(this.replica.key) ? 'waiting for write capacity' : 'without a lease'
  }

  /** Fails waiting requests after this broker lost leadership or the range was closed. */
  onEnded(fault: Fault): void {
    const { code, message, redirect } = fault
    this.pendingRoll.clear()
    this.ageTimer?.cancel()
    this.replicator.close()
    this.context.transactionalLeaders.delete(this)
    this.context.idMeter.forget(this)
    this.duplicateWaiters.clear((sink, slot) => sink.refused(slot, code, message, redirect))
    this.failQueued(fault)
  }

  /**
   * A seal commits all entries below `end`. `end` is undefined if retention has already dropped the
   * segment.
   */
  onSealed(end: number | undefined): void {
    if (end !== undefined) this.segment?.onMetadataChanged({ state: 'sealed', endEntry: end })
    this.pendingRoll.clear()
    this.duplicateWaiters.onCommitted(end ?? 0, this.logTime())
    // Entry numbers restart in the next segment, so the remaining waiters cannot carry over.
    const message = `${this.replica.name} was sealed before the batch had been replicated`
    this.duplicateWaiters.clear((sink, slot) => sink.refused(slot, 'NOT_LEADER', message))
  }
}
