// The schedule logs of which this broker has the open segment (docs/internals/schedules.md).

import { appendTo } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import * as s from '../../base/schema.ts'
import { runStepsYielding } from '../../base/steps.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { ScheduleIndex } from '../../core/schedules/schedule-index.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { isScheduleLog } from '../../model/topic/name.ts'
import type { RecordsApi } from '../api/records.ts'
import type { SchedulesApi } from '../api/schedules.ts'
import { admit } from './admission.ts'
import { serveAppends } from './appends.ts'
import { ScheduleClock } from './clock.ts'
import { Dispatcher, type DispatcherDeps } from './dispatcher.ts'
import type { LogReaderDeps } from './log-reader.ts'
import { LogReplica } from './log-replica.ts'
import { LogTopics, type LogTopicsDeps } from './log-topics.ts'
import { type LocalLog, schedulesApi } from './queries.ts'
import { SCHEDULE_PASS_MS, SCHEDULE_REFUSAL_MS } from './timings.ts'

/** From the budget on, only the largest log is refused records. This far beyond it, all are. */
const OVERDRAFT = 0.05

/** Tells a leader that the caller has no memory for more records of these logs. */
const REFUSE = { name: 'schedules.refuse', request: s.list(TOPIC_ID), response: s.empty }

type Dependencies = LogReaderDeps &
  LogTopicsDeps &
  ConstructorParameters<typeof ScheduleClock>[0] &
  Parameters<typeof serveAppends>[0] &
  Pick<DispatcherDeps, 'router'>

interface HeldLog extends LocalLog {
  readonly upkeep: PeriodicTask
  shortage?: { readonly message: string; readonly untilMs: number }
}

export class Schedules {
  readonly clock: ScheduleClock
  readonly topics: LogTopics
  private readonly deps: Dependencies & DispatcherDeps
  private readonly logs = new Map<TopicId, HeldLog>()
  private readonly passes: PeriodicTask

  constructor(deps: Dependencies) {
    const { scope, ports, calls, metadata } = deps
    this.clock = new ScheduleClock(deps)
    this.topics = new LogTopics(deps)
    const delivered = ports.metrics.counter(
      'eastguard_scheduled_deliveries_total',
      'Scheduled records that this broker has sent to their topics',
    )
    this.deps = { ...deps, scheduleClock: this.clock, delivered, delivering: { bytes: 0 } }
    const whileHeld = {
      intervalMs: SCHEDULE_PASS_MS,
      aligned: true,
      repeatWhile: () => this.logs.size > 0,
    }
    this.passes = new PeriodicTask(scope, whileHeld, () => this.pass())
    serveAppends(deps)
    calls.register(REFUSE, (topicIds, { from }) => this.onRefusal(topicIds, from))
    this.exportGauges()
    for (const topicId of metadata.localTopics().keys()) this.onTopicChanged(topicId)
  }

  api(records: RecordsApi): SchedulesApi {
    return schedulesApi({ ...this.deps, localLog: (topicId) => this.logs.get(topicId) }, records)
  }

  /** Call it after the topic's runtime has been updated. */
  onTopicChanged(topicId: TopicId): void {
    const { runtimes, scope } = this.deps
    const held = this.logs.get(topicId)
    if (held === undefined && !isScheduleLog(runtimes.topicOf(topicId)?.name ?? '')) return
    const runtime = runtimes.get(topicId)
    const isReplica = runtime?.replicaOf(0) !== undefined
    if (isReplica && held?.replica.runtime === runtime) return
    void held?.replica.scope.stop()
    this.logs.delete(topicId)
    if (!isReplica) return
    const replica = new LogReplica({ ...this.deps, scope: scope.child() }, runtime)
    const upkeep = replica.newTask('updating a schedule log', async () => {
      if (runtime.leaderOf(0) !== undefined) await this.topics.maintain(runtime.topic)
    })
    this.logs.set(topicId, { replica, dispatcher: new Dispatcher(this.deps, replica), upkeep })
    this.passes.start()
  }

  /** Checks and stamps a client's batch on the log's leader. It never rejects. */
  admit(log: Topic, batch: Uint8Array): ReturnType<typeof admit> {
    const held = this.logs.get(log.topicId)
    const isShort = this.deps.ports.clock.monotonic() < (held?.shortage?.untilMs ?? -Infinity)
    const shortage = isShort ? held?.shortage?.message : undefined
    return admit(this.deps, log, batch, { index: held?.replica.index, shortage })
  }

  /** Undefined unless this broker has loaded it. */
  indexOf(topicId: TopicId): ScheduleIndex | undefined {
    const replica = this.logs.get(topicId)?.replica
    return replica?.isLoaded === true ? replica.index : undefined
  }

  /** How many logs this broker is still loading. */
  get loading(): number {
    return this.sum(({ replica }) => Number(!replica.isLoaded))
  }

  /** For tests: sets how far the time of schedules is ahead of the clock. */
  shiftTime(shiftMs: number): void {
    if (shiftMs < this.clock.shiftMs)
      throw new EastGuardError('INVALID_ARGUMENT', 'the time cannot be moved backwards')
    this.clock.shiftMs = shiftMs
    this.passes.runWithin(0)
  }

  /** For tests: whether the logs here have delivered everything that is due by `dueMs`. */
  async hasDelivered(dueMs: number): Promise<boolean> {
    for (const { replica, dispatcher } of this.logs.values()) {
      // A follower may not know yet that an acknowledged record is committed.
      const end = replica.runtime.replicaOf(0)?.state?.nextOffset(0) ?? Infinity
      if (!replica.isLoaded || replica.index.position < end) return false
      await runStepsYielding(dispatcher.ticks.refresh(replica.index), replica.scope.clock)
      if (this.clock.now() - dispatcher.lateMs <= dueMs) return false
    }
    return true
  }

  private pass(): void {
    for (const { replica, dispatcher, upkeep } of this.logs.values()) {
      replica.age()
      dispatcher.check()
      if (replica.runtime.leaderOf(0) !== undefined) upkeep.runWithin(0)
    }
    const ratio = this.memoryRatio
    if (ratio >= 1) this.refuseLargest(1 - (ratio - 1) / OVERDRAFT)
  }

  /** A follower must index every record, so it asks the leaders to refuse new ones. */
  private refuseLargest(shareOfLargest: number): void {
    const replicas = Array.from(this.logs.values(), ({ replica }) => replica)
    const largest = replicas.reduce((most, { index }) => Math.max(most, index.memoryBytes), 0)
    const byLeader = new Map<NodeId, TopicId[]>()
    for (const { index, runtime } of replicas) {
      const leader = runtime.openSegment(0)?.replicas[0]
      if (leader !== undefined && index.memoryBytes >= shareOfLargest * largest)
        appendTo(byLeader, leader, runtime.topic.topicId)
    }
    // The next pass repeats a call that fails.
    for (const [leader, topicIds] of byLeader)
      this.deps.calls.call(leader, REFUSE, topicIds, SCHEDULE_REFUSAL_MS).catch(() => {})
  }

  private onRefusal(topicIds: readonly TopicId[], from: NodeId): object {
    const { metadata, ports } = this.deps
    const broker = metadata.state.nodes.get(from)?.number ?? from
    const shortage = {
      message: `broker ${broker} has no memory for more scheduled records; raise its memory_bytes`,
      untilMs: ports.clock.monotonic() + SCHEDULE_REFUSAL_MS,
    }
    for (const topicId of topicIds) {
      const held = this.logs.get(topicId)
      if (held !== undefined) held.shortage = shortage
    }
    return {}
  }

  private get memoryRatio(): number {
    const usedBytes = this.sum(({ replica }) => replica.index.memoryBytes)
    return usedBytes / this.deps.memory.limits.scheduleBytes
  }

  private exportGauges(): void {
    const { metrics, clock } = this.deps.ports
    metrics.gauge(
      'eastguard_scheduled_records',
      'Records and recurring schedules that wait in the schedule logs that this broker leads',
      () =>
        this.sum(({ replica: { runtime, index } }) =>
          runtime.leaderOf(0) === undefined ? 0 : index.waitingCount + index.series.size,
        ),
    )
    metrics.gauge(
      'eastguard_schedule_lateness_seconds',
      'Seconds for which the oldest undelivered record in a schedule log here has been due',
      () => this.max(({ dispatcher }) => dispatcher.lateMs) / 1000,
    )
    metrics.gauge(
      'eastguard_schedule_loading_seconds',
      'Seconds for which this broker has been loading a schedule log',
      () =>
        this.max(({ replica }) => clock.monotonic() - (replica.loadingSinceMs ?? Infinity)) / 1000,
    )
    metrics.gauge(
      'eastguard_schedule_memory_ratio',
      'Share of the memory budget for scheduled records that all replicas here use',
      () => Math.floor(100 * this.memoryRatio) / 100,
    )
  }

  private sum(valueOf: (log: HeldLog) => number): number {
    return [...this.logs.values()].reduce((sum, log) => sum + valueOf(log), 0)
  }

  private max(valueOf: (log: HeldLog) => number): number {
    return [...this.logs.values()].reduce((most, log) => Math.max(most, valueOf(log)), 0)
  }
}
