// Schedules this broker's compaction jobs, one at a time. A job belongs to the leader of its first
// partition.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import { firstDirtyOffset } from '../../core/metadata/compaction.ts'
import { policyInEffect } from '../../core/metadata/pending-removals.ts'
import { lastSegment } from '../../core/metadata/topic.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { ScheduleIndex } from '../../core/schedules/schedule-index.ts'
import type { TopicId } from '../../model/ids.ts'
import {
  type CompactionProgress,
  overlap,
  type PartitionSpan,
  partitionsOf,
} from '../../model/topic/compaction.ts'
import { isScheduleLog } from '../../model/topic/name.ts'
import { compactionLagLimit, isCompacted, MIB } from '../../model/topic/policy.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic/system-topics.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Counter } from '../../ports/metrics.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { BrokerOptions } from '../common/options.ts'
import type { ClusterTime } from '../common/wall-clocks.ts'
import { isAlone } from '../maintenance/maintenance-scheduler.ts'
import { PAUSE_COMPACTION, TopicPauses } from '../maintenance/topic-pauses.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { RangeContext } from '../range/context.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { ChunkBuffer } from './chunk-buffer.ts'
import { Job, type JobDeps } from './job.ts'
import { lagDeadline } from './lag-deadline.ts'
import { type CompactionRequest, IS_COMPACTING, REQUEST } from './methods.ts'
import { OnDemandWorker } from './on-demand-worker.ts'
import {
  hasPendingWork,
  inputsOf,
  isDirty,
  isUrgent,
  openReplicasOf,
  type Plan,
  type PlanOptions,
  planJobs,
  totalBytes,
} from './plan.ts'
import { CompactionReplica } from './replica.ts'
import { planScheduleLog } from './schedule-logs.ts'
import { SealedReads } from './sealed-reads.ts'
import {
  COMPACTION_RETRY_AFTER_ALERT_MS,
  COMPACTION_RETRY_MS,
  COMPACTION_STATUS_MS,
} from './timings.ts'

const DEFAULTS = { memoryBytes: 4 * MIB }
/** The failures that need an operator. A fail-over or a new plan resolves all others. */
const ALERTS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'STORAGE_FULL',
  'DECODE_FAILED',
  'DAMAGED',
  'DISK_FAILED',
  'INTERNAL',
])

interface Failure {
  readonly error: EastGuardError
  readonly retryAtMs: number
}

interface Tracked {
  requested: readonly number[]
  /** The latest failure of each job, keyed by the job's first partition. */
  readonly failures: Map<number, Failure>
  /** Fires when `max_compaction_lag_ms` makes a job due. */
  lagTimer?: Timer
  /** The monotonic time at which the topic exceeds `max_compaction_lag_ms`. */
  missedAtMs?: number
}

export class Compactor {
  readonly sealedReads: SealedReads
  private readonly scheduleIndexOf: (topicId: TopicId) => ScheduleIndex | undefined
  private readonly deps: JobDeps
  private readonly options: BrokerOptions
  private readonly runtimes: TopicRuntimes
  private readonly topics = new Map<TopicId, Tracked>()
  private readonly queue = new Set<TopicId>()
  private readonly pauses: TopicPauses
  private readonly completed: Counter
  private draining = false
  private job: Job | undefined
  private readonly checker: PeriodicTask

  constructor(
    options: BrokerOptions,
    parts: Pick<
      JobDeps,
      | 'control'
      | 'memory'
      | 'metadata'
      | 'offloaded'
      | 'outcomes'
      | 'ports'
      | 'scope'
      | 'wallClocks'
    >,
    context: RangeContext,
    runtimes: TopicRuntimes,
    calls: PeerCalls,
    scheduleIndexOf: (topicId: TopicId) => ScheduleIndex | undefined,
  ) {
    const { memoryBytes } = options.compaction ?? DEFAULTS
    const { clock, metrics } = parts.ports
    const { scope } = parts
    const replica = new CompactionReplica(context, calls, scope)
    const worker = new OnDemandWorker(scope, parts.ports.compactionWorker)
    this.deps = {
      ...parts,
      runtimes,
      calls,
      budget: context.budget,
      replica,
      worker,
      buffer: new ChunkBuffer(),
      memoryBytes,
    }
    this.options = options
    this.runtimes = runtimes
    this.scheduleIndexOf = scheduleIndexOf
    this.sealedReads = new SealedReads(this.deps)
    const schedule = {
      intervalMs: options.retentionCheckMs,
      repeatWhile: () => this.topics.size > 0,
    }
    this.checker = new PeriodicTask(scope, schedule, () => {
      for (const topicId of this.topics.keys()) this.queue.add(topicId)
      void this.drain()
    })
    this.completed = metrics.counter('eastguard_compactions_total', 'Completed compaction jobs')
    metrics.gauge(
      'eastguard_compactions_failing',
      'Compaction jobs that need an operator',
      () => [...this.topics.values()].flatMap(alertsOf).length,
    )
    metrics.gauge(
      'eastguard_compaction_delay_seconds',
      'Seconds by which an uncompacted segment is past max_compaction_lag_ms',
      () => {
        const nowMs = clock.monotonic()
        let delayMs = 0
        for (const { missedAtMs = nowMs } of this.topics.values())
          delayMs = Math.max(delayMs, nowMs - missedAtMs)
        return delayMs / 1000
      },
    )
    calls.register(IS_COMPACTING, (topicId) => this.job?.plan.topic.topicId === topicId)
    calls.register(REQUEST, (request) => this.onRequest(request))
    this.pauses = new TopicPauses(clock)
    calls.register(PAUSE_COMPACTION, (request) => this.pauses.renew(request))
    for (const topicId of parts.metadata.localTopics().keys()) this.onTopicChanged(topicId)
  }

  onTopicChanged(topicId: TopicId): void {
    const topic = this.topic(topicId)
    const hasJobs = (topic?.compaction?.jobs.length ?? 0) > 0
    if (topic === undefined || !(isCompacted(topic.policy) || hasJobs)) {
      this.topics.get(topicId)?.lagTimer?.cancel()
      this.topics.delete(topicId)
      return
    }
    if (!this.topics.has(topicId)) this.topics.set(topicId, { requested: [], failures: new Map() })
    this.checker.start()
    if (this.watchLag(topicId) <= 0) this.checkSoon(topicId)
  }

  /** With the policy that is in effect, so that jobs remove nothing that an undo would keep. */
  private topic(topicId: TopicId): Topic | undefined {
    const topic = ifPresent(this.deps.metadata.topic(topicId))
    if (topic === undefined) return undefined
    const policy = policyInEffect(topic)
    return policy === topic.policy ? topic : { ...topic, policy }
  }

  private leads(topic: Topic, span: PartitionSpan): boolean {
    return openReplicasOf(topic, span)[0] === this.options.nodeId
  }

  private plans(topic: Topic | undefined, options?: PlanOptions): Plan[] {
    if (topic === undefined || !isCompacted(topic.policy)) return []
    return planJobs(topic, this.now(), options)
  }

  private now(): ClusterTime {
    return this.deps.wallClocks.now(isAlone(this.deps.metadata, this.options))
  }

  private checkSoon(topicId: TopicId): void {
    this.queue.add(topicId)
    void this.drain()
  }

  /**
   * Sets a timer, as the periodic check is too late for a short `max_compaction_lag_ms`. Returns the
   * time until a job is due.
   */
  private watchLag(topicId: TopicId): number {
    const [topic, tracked] = [this.topic(topicId), this.topics.get(topicId)]
    if (topic === undefined || tracked === undefined || this.deps.scope.stopped) return Infinity
    tracked.lagTimer?.cancel()
    tracked.missedAtMs = Infinity
    if (compactionLagLimit(topic.policy) === Infinity) return Infinity
    const { clock } = this.deps.ports
    const led = topic.ranges.filter((range) => this.leads(topic, range))
    // The job of a range that was split or merged includes its descendants, so their lag counts
    // here even if other brokers lead them.
    const watched = led.some(({ state }) => state === 'sealed') ? topic.ranges : led
    const ranges = watched.map((range) => ({ range, inputs: range.segments }))
    const { dueInMs, missedInMs } = lagDeadline(topic, ranges, this.now())
    tracked.missedAtMs = clock.monotonic() + missedInMs
    if (dueInMs < this.options.retentionCheckMs)
      tracked.lagTimer = this.deps.scope.after(dueInMs > 0 ? dueInMs : COMPACTION_RETRY_MS, () =>
        this.checkSoon(topicId),
      )
    return dueInMs
  }

  private async drain(): Promise<void> {
    if (this.draining) return
    this.draining = true
    const { scope, ports } = this.deps
    for (const topicId of this.queue) {
      await scope.sleep(0)
      if (scope.stopped) return
      this.queue.delete(topicId)
      await this.check(topicId).catch((err: unknown) => {
        ports.log.info('a compaction check failed and will be repeated', { topicId, err })
      })
      this.watchLag(topicId)
    }
    this.draining = false
  }

  private async check(topicId: TopicId): Promise<void> {
    await this.abortOrphans(topicId)
    const tracked = this.topics.get(topicId)
    if (tracked === undefined) return
    const { requested, failures } = tracked
    const isPaused = this.pauses.postponesCheck(topicId)
    const topic = this.topic(topicId)
    const isLeader = topic?.active.some((range) => this.leads(topic, range)) === true
    const hasWork = (plan: Plan): boolean =>
      isPaused ? isUrgent(plan, requested) : isDirty(plan) || hasPendingWork(plan, requested)
    const isDue = (plan: Plan): boolean =>
      this.leads(plan.topic, plan) &&
      (hasWork(plan) || lagDeadline(plan.topic, plan.ranges, plan.now).dueInMs <= 0)
    let due = (isLeader ? this.plans(topic) : []).filter(isDue)
    if (topic !== undefined && isScheduleLog(topic.name)) {
      const index = isLeader ? this.scheduleIndexOf(topicId) : undefined
      due = planScheduleLog(topic, index, this.now(), requested, isPaused)
    } else if (due.length > 0 && this.deps.metadata.topicNamed(TRANSACTIONS_TOPIC) !== 'absent') {
      const stableOffsets = await this.stableOffsets(due)
      const stable = this.plans(topic, { stableOffsets }).filter(isDue)
      due = stable.filter((plan) => partitionsOf(plan).every((each) => stableOffsets.has(each)))
    }
    for (const partition of failures.keys()) {
      if (isPaused || due.some((plan) => plan.firstPartition === partition)) continue
      failures.delete(partition)
    }
    for (const plan of due) {
      const { retryAtMs = 0 } = failures.get(plan.firstPartition) ?? {}
      const isTaken = plan.topic.compaction?.jobs.some((job) => overlap(job, plan)) ?? false
      if (isTaken || this.deps.ports.clock.monotonic() < retryAtMs) continue
      await this.run(plan, tracked)
      if (this.deps.scope.stopped) return
      await this.abortOrphans(topicId)
    }
  }

  /**
   * The last stable offset of each partition of the plans, except in ranges that cannot be reached.
   */
  private async stableOffsets(plans: readonly Plan[]): Promise<ReadonlyMap<number, number>> {
    const lookups = plans.flatMap((plan) => {
      const runtime = this.runtimes.get(plan.topic.topicId)
      return plan.topic.active.flatMap((range) =>
        runtime !== undefined && overlap(range, plan)
          ? this.deps.outcomes.stableOffsets({ runtime, partition: range.firstPartition })
          : [],
      )
    })
    const results = await Promise.allSettled(lookups)
    return new Map(results.flatMap((each) => (each.status === 'fulfilled' ? [...each.value] : [])))
  }

  /** Aborts jobs that have failed or lost their broker, which deletes their outputs. */
  private async abortOrphans(topicId: TopicId): Promise<void> {
    const { calls, metadata } = this.deps
    const topic = this.topic(topicId)
    if (topic?.compaction === undefined) return
    for (const job of topic.compaction.jobs) {
      if (job.owner !== calls.nodeId && !this.leads(topic, job)) continue
      if (
        await calls.call(job.owner, IS_COMPACTING, topicId, COMPACTION_STATUS_MS).catch(() => false)
      )
        continue
      await metadata.propose({ kind: 'AbortCompaction', topicId, generation: job.generation })
    }
  }

  private async run(plan: Plan, { failures }: Tracked): Promise<void> {
    const { log, clock } = this.deps.ports
    const { topic, firstPartition, endPartition } = plan
    const fields = { topic: topic.name, firstPartition, endPartition }
    this.job = new Job(this.deps, plan)
    try {
      await this.job.run()
      failures.delete(firstPartition)
      this.completed.add(1)
      this.queue.add(topic.topicId)
      log.info('compacted segments', {
        ...fields,
        bytesBefore: totalBytes(inputsOf(plan)),
        bytesAfter: this.job.bytesWritten,
      })
    } catch (thrown) {
      if (this.deps.scope.stopped) return
      const error = toEastGuardError(thrown)
      const isAlert = needsOperator(error)
      if (isAlert)
        log.error('compaction failed; the old segments are kept', { ...fields, err: error })
      else if (failures.get(firstPartition)?.error.code !== error.code) {
        log.info('compaction was postponed', { ...fields, why: error.message })
      }
      const alertMs = Math.min(
        COMPACTION_RETRY_AFTER_ALERT_MS,
        compactionLagLimit(topic.policy) / 2,
      )
      const retryAtMs = clock.monotonic() + Math.max(COMPACTION_RETRY_MS, isAlert ? alertMs : 0)
      failures.set(firstPartition, { error, retryAtMs })
    } finally {
      this.job = undefined
    }
  }

  private onRequest({
    topicId,
    endOffsets,
    first,
  }: CompactionRequest): Omit<CompactionProgress, 'sealedBytes'> {
    const topic = this.topic(topicId)
    const tracked = this.topics.get(topicId)
    const idle = { bytesRead: 0, bytesTotal: 0 }
    if (topic === undefined || tracked === undefined) return { phase: 'waiting', ...idle }
    if (first) tracked.failures.clear()
    const [alert] = alertsOf(tracked)
    if (alert !== undefined) {
      throw new EastGuardError(
        alert.code,
        `compaction of topic ${topic.name} failed: ${alert.message}`,
        { hint: alert.hint },
      )
    }
    tracked.requested = endOffsets
    const unrolled = topic.active.filter((range) =>
      lastSegment(range).firstOffsets.some(
        (offset, i) => offset < (endOffsets[range.firstPartition + i] ?? 0),
      ),
    )
    for (const { firstPartition } of unrolled) {
      const leader = this.runtimes.get(topicId)?.leaderOf(firstPartition)
      if (leader?.segment?.mayAppend === true && leader.replica.end > 0) leader.roll('old')
    }
    this.checkSoon(topicId)
    const isPending =
      unrolled.length > 0 ||
      this.plans(topic, { assumeSettled: true }).some((plan) => hasPendingWork(plan, endOffsets))
    if (!isPending) {
      const isClean = endOffsets.every(
        (end, partition) => firstDirtyOffset(topic, partition) >= end,
      )
      return { phase: isClean ? 'done' : 'deferred', ...idle }
    }
    // The requester also waits for the removal of expired tombstones, which a pause for a backup
    // would postpone.
    this.pauses.end(topicId)
    if (this.job?.plan.topic.topicId !== topicId) return { phase: 'waiting', ...idle }
    return { phase: 'compacting', bytesRead: this.job.bytesRead, bytesTotal: this.job.bytesTotal }
  }
}

export function needsOperator({ code }: EastGuardError): boolean {
  return ALERTS.has(code)
}

function alertsOf({ failures }: Tracked): EastGuardError[] {
  return [...failures.values()].map(({ error }) => error).filter(needsOperator)
}
