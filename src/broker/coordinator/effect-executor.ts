// Executes reconciler effects: messages to replicas, metadata proposals, log lines and metrics.

import { EastGuardError } from '../../base/errors.ts'
import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import type { CommandOf } from '../../core/metadata/commands.ts'
import type {
  CancelEffect,
  LogEffect,
  ProposalOutcome,
  ReconcilerEffect,
  RollEffect,
} from '../../core/segment/reconciler-types.ts'
import type { SealedEffect } from '../../core/segment/sealed-segment-reconciler.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { successorOf } from '../../model/segment/lost.ts'
import type { Counter, Metrics } from '../../ports/metrics.ts'
import type { SegmentMessage } from '../../wire/peer/segments.ts'
import { RangeLog } from '../common/range-log.ts'
import { timeoutCounter } from '../common/timeouts.ts'
import type { LedShard } from './led-shard.ts'
import type { RangeTask } from './range-reconcile-queue.ts'
import type { SealedTask } from './sealed-reconcile-queue.ts'
import type { ControlOptions } from './types.ts'

/** Errors that guarantee a proposal was not appended. After others the outcome is unknown. */
const NOT_APPENDED: ReadonlySet<string> = new Set([
  'METADATA_UNAVAILABLE',
  'STORAGE_FULL',
  'TOO_MANY_REQUESTS',
])
/** Roll reasons that do not indicate a failure. */
const PLANNED: ReadonlySet<string> = new Set(['full', 'old', 'policy', 'rebalance'])

/** Minimum interval between identical log messages from different ranges. */
const SHARED_LOG_INTERVAL_MS = 60_000
const SHARED_MAX = 64

type SegmentCommand =
  | CommandOf<'RollSegment'>
  | CommandOf<'ForceEnd'>
  | CommandOf<'CancelEnd'>
  | CommandOf<'SettleSegment'>
  | CommandOf<'ReassignSegment'>

/** The shard and topic that an effect came from. */
interface EffectSource {
  readonly led: LedShard
  readonly topicName: string
}

export interface OutcomeListener {
  /** Reports a proposal's outcome. The reconciler may have been dropped by then. */
  range(task: RangeTask, outcome: ProposalOutcome, of: RollEffect | CancelEffect): void
  sealed(task: SealedTask, outcome: ProposalOutcome): void
}

export class EffectExecutor {
  private readonly options: ControlOptions
  private readonly send: (to: NodeId, message: SegmentMessage) => void
  private readonly settled: OutcomeListener
  private readonly counters: Counters
  private readonly rangeLog: RangeLog
  private readonly shared = new LogRateLimiter(SHARED_LOG_INTERVAL_MS, SHARED_MAX)

  constructor(
    options: ControlOptions,
    send: (to: NodeId, message: SegmentMessage) => void,
    settled: OutcomeListener,
  ) {
    this.options = options
    this.send = send
    this.settled = settled
    this.rangeLog = new RangeLog(options.ports)
    this.counters = makeCounters(options.ports.metrics)
  }

  range(task: RangeTask, effect: ReconcilerEffect): void {
    const { topicId, range } = task.key
    const key: SegmentKey = { topicId, range, segment: task.open.segment }
    switch (effect.kind) {
      case 'ask-end': {
        const { attempt, why } = effect
        return this.send(effect.to, { kind: 'ask-end', key, attempt, why })
      }
      case 'fence':
        this.counters.fences.add(1)
        for (const to of effect.to) this.send(to, { kind: 'fence', key })
        return
      case 'count-intact':
        for (const to of effect.to) this.send(to, { kind: 'count-intact', key })
        return
      case 'stage': {
        const { to, token, end, tailFrom, replicas, gap } = effect
        this.counters.stageOrders.add(1)
        return gap === undefined
          ? this.send(to, { kind: 'stage-order', key, token, end, tailFrom, replicas })
          : this.send(to, { kind: 'stage-after-gap', key, token, end, gap, replicas })
      }
      case 'end-refused': {
        const { code, text } = effect
        return this.send(effect.to, { kind: 'end-refused', key, code, text })
      }
      case 'roll':
        return this.propose(task, this.rollOf(key, effect), (outcome) => {
          if (outcome === 'applied') this.onRolled(task, key, effect)
          this.settled.range(task, outcome, effect)
        })
      case 'cancel': {
        const { attempt } = effect
        return this.propose(task, { kind: 'CancelEnd', ...key, attempt }, (outcome) => {
          if (outcome === 'applied') this.onCancelled(task, key)
          this.settled.range(task, outcome, effect)
        })
      }
      case 'log':
        return this.log(task, effect)
    }
  }

  sealed(task: SealedTask, effect: SealedEffect): void {
    const { key } = task
    const settled = (outcome: ProposalOutcome): void => this.settled.sealed(task, outcome)
    switch (effect.kind) {
      case 'inspect':
        for (const to of effect.to) this.send(to, { kind: 'inspect', key })
        return
      case 'settle': {
        const { kind: _settle, ...found } = effect
        this.counters.settlings.add(1)
        return this.propose(task, { kind: 'SettleSegment', ...key, ...found }, settled)
      }
      case 'reassign': {
        const { change, replica, seen } = effect
        this.counters.repairs.add(1)
        const command = { kind: 'ReassignSegment', ...key, change, replica, seen } as const
        return this.propose(task, command, settled)
      }
      case 'log':
        return this.log(task, effect)
    }
  }

  private rollOf(key: SegmentKey, effect: RollEffect): SegmentCommand {
    const { attempt, end: endEntry, tailFrom, nextOffsets, placement, contents, gap } = effect
    const timeMs = this.options.wallClocks.latest()
    if (gap !== undefined) {
      const kept = { attempt, endEntry, nextOffsets: nextOffsets.map((offset) => offset - gap) }
      return { kind: 'ForceEnd', ...key, ...kept, gap, placement, timeMs }
    }
    const given = { attempt, endEntry, tailFrom, nextOffsets }
    const roll = { kind: 'RollSegment', ...key, ...given, placement, timeMs } as const
    return contents === undefined ? roll : { contents, ...roll }
  }

  private propose(
    { led, topicName }: EffectSource,
    command: SegmentCommand,
    done: (outcome: ProposalOutcome) => void,
  ): void {
    // Restrict the proposal to this term: the next coordinator may choose a different end.
    this.options.metadata.propose(command, led.term).then(
      (result) => {
        if (!result.ok) this.onRefused(topicName, command, result.message)
        done(result.ok ? 'applied' : 'refused')
      },
      (error: unknown) => {
        if (!(error instanceof EastGuardError)) throw error
        this.onRefused(topicName, command, error.message)
        done(NOT_APPENDED.has(error.code) ? 'refused' : 'unknown')
      },
    )
  }

  private onCancelled({ topicName: topic }: EffectSource, { range, segment }: SegmentKey): void {
    this.counters.cancels.add(1)
    this.options.ports.log.info('cancelled a segment roll', { topic, range, segment })
  }

  private onRolled(
    { topicName: topic }: EffectSource,
    { range, segment }: SegmentKey,
    { why, end, placement, gap }: RollEffect,
  ): void {
    const { replicas } = placement
    this.counters.rolls.add(1)
    if (!PLANNED.has(why)) this.counters.failovers.add(1)
    this.rangeLog.write('info', `rolled a segment: ${why}`, () => {
      return { topic, range, segment, end, successor: successorOf(segment, gap), replicas }
    })
  }

  private onRefused(topic: string, { kind, range, segment }: SegmentCommand, why: string): void {
    this.counters.refusals.add(1)
    const text = 'a segment change proposed by the shard leader failed'
    this.options.ports.log.info(text, { topic, range, segment, change: kind, why })
  }

  private log(
    { topicName: topic }: EffectSource,
    { level, text, detail, shared = false, timedOut }: LogEffect,
  ): void {
    const { clock, metrics } = this.options.ports
    if (timedOut !== undefined) timeoutCounter(metrics)(timedOut)
    const sinceLast = shared ? this.shared.next(text, clock.monotonic()) : 0
    if (sinceLast === undefined) return
    const more = sinceLast === 0 ? {} : { alsoSinceLastLine: sinceLast }
    this.rangeLog.write(level, text, () => ({ topic, ...detail, ...more }))
  }
}

type Counted =
  | 'rolls'
  | 'failovers'
  | 'cancels'
  | 'refusals'
  | 'fences'
  | 'stageOrders'
  | 'settlings'
  | 'repairs'
type Counters = Readonly<Record<Counted, Counter>>

function makeCounters(metrics: Metrics): Counters {
  const counter = (name: string, help: string): Counter =>
    metrics.counter(`eastguard_coordinator_${name}_total`, help)
  return {
    rolls: counter('rolls', 'Segment rolls committed by this shard leader'),
    failovers: counter('unplanned_rolls', 'Segment rolls not caused by size, age or policy'),
    cancels: counter('cancelled_ends', 'Segment rolls cancelled'),
    refusals: counter('refused_changes', 'Proposed segment changes that failed'),
    fences: counter('fences', 'Fencing rounds for segments with a failed leader'),
    stageOrders: counter('stage_orders', 'Requests to stage the next segment of a range'),
    settlings: counter('settlings', 'Sealed segments whose replica digests matched'),
    repairs: counter('reassignments', 'Replicas of sealed segments that were added or dropped'),
  }
}
