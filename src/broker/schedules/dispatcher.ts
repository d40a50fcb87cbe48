// Fires and delivers the due records of one log, and then moves its cursor. Each of these steps may be
// repeated, and several brokers may take them at once, so a dispatcher needs no lease. Usually only
// the leader acts. A follower steps in while the leader cannot, as when it is still loading.

import { utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import type { PeriodicTask } from '../../base/periodic-task.ts'
import { runStepsYielding } from '../../base/steps.ts'
import {
  AHEAD_BYTES_MAX,
  fireBound,
  mayFireAhead,
  nextFirings,
} from '../../core/schedules/dispatch.ts'
import { commandBatch, cursorBatch, type ScheduleCommand } from '../../model/schedule/commands.ts'
import type { Counter } from '../../ports/metrics.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'
import type { Uses } from '../rpc/service-parts.ts'
import { appendOwn } from './appends.ts'
import type { ScheduleClock } from './clock.ts'
import { type DeliveryDeps, deliver } from './delivery.ts'
import type { LogReplica } from './log-replica.ts'
import { knownTarget } from './log-topics.ts'
import { Ticks } from './ticks.ts'
import { CURSOR_DELAY_MS, FIRE_INTERVAL_MS, SCHEDULE_PASS_MS, STEP_IN_MS } from './timings.ts'

/** For the deliveries of all logs. Beyond it, each takes one firing at a time. */
const DELIVERING_BYTES_MAX = 4 * AHEAD_BYTES_MAX
const TICKS_PER_BATCH = 500

export interface DispatcherDeps extends DeliveryDeps, Uses<'options' | 'runtimes'> {
  readonly scheduleClock: ScheduleClock
  readonly delivered: Counter
  /** Shared by the broker's dispatchers. */
  readonly delivering: { bytes: number }
}

export class Dispatcher {
  readonly ticks: Ticks
  private readonly deps: DispatcherDeps
  private readonly log: LogReplica
  private readonly id: number
  private readonly firing: PeriodicTask
  private readonly delivery: PeriodicTask
  private readonly marking: PeriodicTask
  /** The index has the effect of this dispatcher's last commands once it has passed this offset. */
  private appendedAt = -1
  private mayFireAtMs = 0
  /** What this dispatcher knows to be delivered, which the cursor follows. */
  private deliveredTo = 0
  private stall: { readonly progress: string; readonly sinceMs: number } | undefined

  constructor(deps: DispatcherDeps, log: LogReplica) {
    this.deps = deps
    this.log = log
    this.id = xxh32(utf8(deps.options.nodeId))
    this.ticks = new Ticks((error) => log.warn('a cron expression cannot be evaluated', error))
    this.firing = log.newTask('firing scheduled records', () => this.fire())
    this.delivery = log.newTask('delivering scheduled records', () => this.deliver())
    this.marking = log.newTask('recording a delivery', () => this.mark())
    log.listeners.add(() => {
      this.firing.runBy(this.mayFireAtMs)
      this.check()
    })
  }

  /** Call it at each pass. */
  check(): void {
    const { log } = this
    if (!log.isLoaded) return
    const untilDueMs = this.nextDueMs - this.deps.scheduleClock.now()
    if (untilDueMs < 2 * SCHEDULE_PASS_MS) this.fireWithin(untilDueMs)
    if (this.oldestFiredMs < Infinity) this.delivery.runWithin(0)
    else if (untilDueMs > 0) this.stall = undefined
  }

  /** Of the records and ticks that have not been fired. */
  get nextDueMs(): number {
    return Math.min(this.log.index.nextDueMs, this.ticks.nextDueMs)
  }

  /** How long the oldest undelivered record has been due. 0 while the target is deleted. */
  get lateMs(): number {
    const target = knownTarget(this.deps.metadata, this.log.runtime.topic)
    if (!this.log.isLoaded || target?.deletion !== undefined) return 0
    const dueMs = Math.min(this.nextDueMs, this.oldestFiredMs)
    return Math.max(0, this.deps.scheduleClock.now() - dueMs)
  }

  private get undeliveredFrom(): number {
    return Math.max(this.deliveredTo, this.log.cursor)
  }

  private get oldestFiredMs(): number {
    return this.log.index.firingsFrom(this.undeliveredFrom).next().value?.dueMs ?? Infinity
  }

  private fireWithin(delayMs: number): void {
    this.firing.runBy(Math.max(this.mayFireAtMs, this.deps.ports.clock.monotonic() + delayMs))
  }

  private async fire(): Promise<void> {
    const { log, ticks, deps } = this
    const { clock } = deps.ports
    if (!log.isLoaded) return
    await runStepsYielding(ticks.refresh(log.index), clock)
    const nowMs = deps.scheduleClock.now()
    if (this.nextDueMs > nowMs) return this.check()
    if (log.index.position <= this.appendedAt || !mayFireAhead(log.index, this.undeliveredFrom))
      return
    const target = this.targetIfActive(this.firing)
    if (target === undefined) return
    const dispatch = { partitions: target.topic.policy.partitions, dispatcher: this.id }
    // Ticks do not run ahead of delivery, so at most one can follow its series' cancellation.
    const mayTick = this.oldestFiredMs === Infinity
    if (mayTick && ticks.nextDueMs <= nowMs) await runStepsYielding(ticks.mergeMissed(nowMs), clock)
    else if (log.index.nextDueMs > ticks.nextDueMs) return
    const { dueMs, lastOffset, isPartial } = fireBound(log.index, Math.min(nowMs, ticks.nextDueMs))
    const commands: ScheduleCommand[] = [{ kind: 'fire', dueMs, lastOffset, ...dispatch }]
    if (mayTick && !isPartial && ticks.nextDueMs <= nowMs)
      for (const tick of this.earliestTicks()) commands.push({ kind: 'tick', ...tick, ...dispatch })
    this.mayFireAtMs = clock.monotonic() + (isPartial ? 0 : FIRE_INTERVAL_MS)
    const offset = await this.append(commandBatch(commands, clock.wall()))
    this.appendedAt = offset + commands.length - 1
  }

  private earliestTicks(): { series: number; tickMs: number }[] {
    const { nextDueMs } = this.ticks
    return [...this.ticks.all()]
      .filter(({ dueMs }) => dueMs === nextDueMs)
      .slice(0, TICKS_PER_BATCH)
      .map(({ series, dueMs }) => ({ series: series.series, tickMs: dueMs }))
  }

  private async deliver(): Promise<void> {
    const { log, deps } = this
    const { delivering } = deps
    const bytesMax = Math.min(AHEAD_BYTES_MAX, DELIVERING_BYTES_MAX - delivering.bytes)
    const firings = nextFirings(log.index, this.undeliveredFrom, bytesMax)
    const last = firings.at(-1)
    const target = log.isLoaded && last && this.targetIfActive(this.delivery)
    if (!target) return
    const bytes = firings.reduce((sum, firing) => sum + firing.bytes, 0)
    delivering.bytes += bytes
    try {
      deps.delivered.add(await deliver(deps, log, target, firings))
    } finally {
      delivering.bytes -= bytes
    }
    this.deliveredTo = last.offset + 1
    this.marking.runWithin(CURSOR_DELAY_MS)
    this.check()
  }

  private async mark(): Promise<void> {
    if (this.deliveredTo > this.log.cursor)
      await this.append(cursorBatch(this.deliveredTo, this.deps.ports.clock.wall()))
  }

  private append(batch: Uint8Array): Promise<number> {
    return appendOwn(this.deps.router, { runtime: this.log.runtime, partition: 0 }, batch)
  }

  /** For a task that has work. Without a result, the task runs again soon. */
  private targetIfActive(task: PeriodicTask): TopicRuntime | undefined {
    const { metadata, runtimes } = this.deps
    const topic = knownTarget(metadata, this.log.runtime.topic)
    if (topic?.deletion !== undefined) return undefined
    const target = topic !== undefined && this.isActive() ? runtimes.get(topic.topicId) : undefined
    if (target === undefined) task.runWithin(CURSOR_DELAY_MS)
    return target
  }

  private isActive(): boolean {
    const { runtime, index, cursor } = this.log
    const rank = runtime.openSegment(0)?.replicas.indexOf(this.deps.options.nodeId) ?? -1
    if (rank === 0 || index.lastFiring?.dispatcher === this.id) return true
    const nowMs = this.deps.ports.clock.monotonic()
    const progress = `${index.lastFiring?.offset} ${cursor}`
    if (this.stall?.progress !== progress) this.stall = { progress, sinceMs: nowMs }
    return nowMs - this.stall.sinceMs >= rank * STEP_IN_MS
  }
}
