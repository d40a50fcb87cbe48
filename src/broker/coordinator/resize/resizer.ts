// Runs splits and merges for the topics that this broker coordinates. A topic has one at a time,
// because the children are staged under its next range numbers.
//
//   request ──> wait for rolls and new leaders ──> Resize ──> SplitRange or MergeRange
//                                                    └── abort ──> CancelEnd for each parent
//
// Nothing is persisted. If the coordinator changes, the frozen leaders report their ends to the new
// one, which rolls their segments.

import { toHex } from '../../../base/bytes.ts'
import { EastGuardError, messageOf } from '../../../base/errors.ts'
import { openOf, rangeByNumber } from '../../../core/metadata/lookup.ts'
import { awaitsSplit } from '../../../core/metadata/own-ranges.ts'
import type { Range, Segment, Topic } from '../../../core/metadata/types.ts'
import { childToken } from '../../../core/segment/child-token.ts'
import type { Candidates } from '../../../core/segment/reconciler-types.ts'
import { Resize, type ResizeCommit, type ResizeEffect } from '../../../core/segment/resize.ts'
import type { MovedChild, Parent } from '../../../core/segment/resize-plan.ts'
import type { NodeId, TopicId } from '../../../model/ids.ts'
import type { ResizeRequest } from '../../../model/topic/resize.ts'
import type { Counter } from '../../../ports/metrics.ts'
import type { SegmentMessage } from '../../../wire/peer/segments.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import {
  RESIZE_LEADERSHIP_MS_MIN,
  RESIZE_LEADERSHIP_WAIT_MS_MAX,
  RESIZE_QUEUED_MS_MAX,
} from '../timings.ts'
import type { ControlOptions } from '../types.ts'
import { planResize, resizeCommand } from './resize-command.ts'
import { tooManyIdsToMerge, validateResize } from './resize-request.ts'

/** Limit on accepted resizes of different topics. */
export const JOBS_MAX = 16
/** Further resizes wait, because concurrent ones prolong each other's pause of the producers. */
const RUNNING_MAX = 2
const TOKEN_BYTES = 16

/** The resizer's dependencies, supplied by the coordinator. */
export interface ResizerHost {
  send(to: NodeId, message: SegmentMessage): void
  /** The Raft term in which this broker coordinates the topic, if it does. */
  termOf(topicId: TopicId): number | undefined
  /** Whether a roll or fail-over of the range is in progress. */
  isRolling(topicId: TopicId, range: number): boolean
  candidatesOf(range: string): Candidates
}

interface Job {
  readonly topicId: TopicId
  readonly topicName: string
  readonly term: number | undefined
  readonly request: ResizeRequest
  readonly moved: MovedChild | undefined
  readonly sinceMs: number
  /**
   * When the job first found fewer than RUNNING_MAX resizes running. Undefined while it is queued
   * behind them.
   */
  turnSinceMs?: number
  leaderWaitEndMs?: number
  /** The topic's policy asks for this split. */
  isPending?: boolean
  /** Undefined while waiting for a roll, a new leader or its turn. */
  resize?: Resize
  resolve(children: readonly number[]): void
  reject(error: EastGuardError): void
}

export class Resizer {
  private readonly options: ControlOptions
  private readonly host: ResizerHost
  private readonly jobs = new Map<TopicId, Job>()
  /** Topics whose last resize was aborted. Their next one gets a longer time-out. */
  private readonly aborted = new Set<TopicId>()
  private readonly counters: Readonly<Record<'split' | 'merge' | 'abort', Counter>>

  constructor(options: ControlOptions, host: ResizerHost) {
    this.options = options
    this.host = host
    const { metrics } = options.ports
    this.counters = {
      split: metrics.counter('eastguard_range_splits_total', 'Range splits committed'),
      merge: metrics.counter('eastguard_range_merges_total', 'Range merges committed'),
      abort: metrics.counter('eastguard_range_resize_aborts_total', 'Splits and merges aborted'),
    }
    options.scope.onStop(() => {
      for (const job of this.jobs.values()) this.reject(job, retryLater('the broker is stopping'))
    })
  }

  get isBusy(): boolean {
    return this.jobs.size > 0
  }

  canStart(topicId: TopicId): boolean {
    return !this.jobs.has(topicId) && this.jobs.size < JOBS_MAX
  }

  /** Resolves with the children. Rejects with RANGE_FIXED, DEDUPLICATION_FULL or a retriable error. */
  run(
    { topicId, name: topicName }: Topic,
    request: ResizeRequest,
    moved?: MovedChild,
  ): Promise<readonly number[]> {
    return new Promise((resolve, reject) => {
      if (!this.canStart(topicId)) throw retryLater('another split or merge is in progress')
      const term = this.host.termOf(topicId)
      const job = { topicId, topicName, term, request, moved, sinceMs: this.now, resolve, reject }
      this.jobs.set(topicId, job)
      this.step(job)
    })
  }

  /** Returns true if the message belongs to a resize. */
  receive(message: SegmentMessage): boolean {
    if (message.kind !== 'give-end' && message.kind !== 'stage-report') return false
    const { topicId, range, segment } = message.key
    const job = this.jobs.get(topicId)
    if (job?.resize === undefined) return false
    const used =
      message.kind === 'give-end'
        ? job.resize.onLeaderEnd(range, segment, message.given)
        : job.resize.onStageReport(message.token, message.report, this.now)
    if (used) this.step(job)
    return used
  }

  onTopicChanged(topicId: TopicId): void {
    if (this.options.metadata.topic(topicId) === 'absent') this.aborted.delete(topicId)
    const job = this.jobs.get(topicId)
    if (job !== undefined) this.step(job)
  }

  tick(): void {
    for (const job of this.jobs.values()) this.step(job)
  }

  private get now(): number {
    return this.options.ports.clock.monotonic()
  }

  private step(job: Job): void {
    const topic = ifPresent(this.options.metadata.topic(job.topicId))
    if (
      topic === undefined ||
      job.term === undefined ||
      this.host.termOf(job.topicId) !== job.term
    ) {
      return this.reject(job, retryLater(`this broker no longer coordinates ${job.topicName}`))
    }
    try {
      if (job.resize === undefined) this.begin(job, topic)
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      return this.reject(job, error)
    }
    const { resize } = job
    if (resize === undefined) return
    for (const parent of resize.plan.parents) {
      if (!this.isUndisturbed(job, parent))
        resize.fail(`range ${parent.range} had to roll its open segment in the meantime`)
    }
    for (const effect of resize.tick(this.now)) this.perform(job, resize, effect)
  }

  private begin(job: Job, topic: Topic): void {
    const { timing, ports, wallClocks } = this.options
    const { topicId, policy } = topic
    const valid = validateResize(topic, job.request)
    if (!this.hasTurn(job)) return
    const turnSinceMs = (job.turnSinceMs ??= this.now)
    const busy = valid.parents.find(({ range }) => this.host.isRolling(topicId, range))
    if (busy !== undefined) {
      if (this.now < Math.max(turnSinceMs, job.leaderWaitEndMs ?? 0) + timing.frozenTimeoutMs)
        return
      throw retryLater(`range ${busy.range} of topic ${topic.name} is rolling or unavailable`)
    }
    const sinceMs = wallClocks.latest() - RESIZE_LEADERSHIP_MS_MIN
    const hasNewLeader = valid.parents.some((parent) => hasMovedSince(parent, sinceMs))
    if (
      hasNewLeader &&
      this.now < (job.leaderWaitEndMs ??= this.now + RESIZE_LEADERSHIP_WAIT_MS_MAX)
    )
      return
    const candidates = this.host.candidatesOf(`${topicId}/${topic.nextRange}`)
    const plan = planResize(topic, valid, candidates, job.moved)
    if (plan.children.some(({ replicas }) => replicas.length < policy.minInsyncReplicas)) {
      const message = `a new range of topic ${topic.name} needs ${policy.minInsyncReplicas} healthy brokers`
      throw new EastGuardError('NOT_ENOUGH_REPLICAS', message)
    }
    // Producers wait during a resize and it is never urgent, so the first attempt gives up early.
    const timeoutMs = this.aborted.has(topicId)
      ? timing.stageTimeoutMs
      : 2 * timing.replicaAckTimeoutMs
    const token = (parent: Parent): string =>
      childToken(toHex(ports.random.bytes(TOKEN_BYTES)), parent)
    job.isPending = awaitsSplit(topic, valid.parents[0])
    job.resize = new Resize(
      { plan, candidates, retryMs: timing.retryMs, timeoutMs, token },
      this.now,
    )
  }

  /**
   * Whether the job may start, because fewer than RUNNING_MAX resizes run. A job that waits for a
   * roll or a new leader reserves no slot, and starts that wait again if others take all slots.
   */
  private hasTurn(job: Job): boolean {
    const running = [...this.jobs.values()].filter(({ resize }) => resize !== undefined)
    if (running.length < RUNNING_MAX) return true
    if (this.now - job.sinceMs >= RESIZE_QUEUED_MS_MAX)
      throw retryLater('other splits or merges are in progress')
    delete job.turnSinceMs
    delete job.leaderWaitEndMs
    return false
  }

  /** Whether the parent is still at the planned segment and attempt, and is not rolling. */
  private isUndisturbed({ topicId }: Job, parent: Parent): boolean {
    const topic = ifPresent(this.options.metadata.topic(topicId))
    const range = topic === undefined ? undefined : rangeByNumber(topic, parent.range)
    const open = range === undefined ? undefined : openOf(range)
    const same = open?.segment === parent.segment && open.attempt === parent.attempt
    return same && !this.host.isRolling(topicId, parent.range)
  }

  private perform(job: Job, resize: Resize, effect: ResizeEffect): void {
    if (effect.kind === 'abort') return this.abort(job, resize, effect.why)
    if (effect.kind === 'commit') return this.commit(job, resize, effect)
    const { range, segment, attempt, leader } = effect.parent
    const key = { topicId: job.topicId, range, segment }
    if (effect.kind === 'ask-end') {
      return this.host.send(leader, { kind: 'ask-end', key, attempt, why: 'policy' })
    }
    const { token, end, replicas, child } = effect
    this.host.send(leader, { kind: 'stage-order', key, token, end, tailFrom: end, replicas, child })
  }

  private commit(job: Job, resize: Resize, effect: ResizeCommit): void {
    const { metadata, wallClocks } = this.options
    const command = resizeCommand(job.topicId, resize.plan, effect, wallClocks.latest())
    const isPending = command.kind === 'SplitRange' && job.isPending === true
    metadata.propose(isPending ? { ...command, isPending } : command, job.term).then(
      (result) =>
        result.ok ? this.onCommitted(job, resize) : this.abort(job, resize, result.message),
      (error: unknown) => {
        if (!(error instanceof EastGuardError)) throw error
        this.abort(job, resize, messageOf(error))
      },
    )
  }

  private onCommitted(job: Job, { plan, sinceMs }: Resize): void {
    const children = plan.children.map(({ range }) => range)
    this.counters[plan.kind].add(1)
    this.options.ports.log.info(plan.kind === 'split' ? 'split a range' : 'merged two ranges', {
      topic: job.topicName,
      parents: plan.parents.map(({ range }) => range),
      children,
      leaders: plan.children.map(({ replicas }) => replicas[0]),
      tookMs: Math.round(this.now - sinceMs),
    })
    this.aborted.delete(job.topicId)
    this.forget(job)
    job.resolve(children)
  }

  private abort(job: Job, { plan, tooManyIds }: Resize, why: string): void {
    const { topicId, topicName: topic, term } = job
    if (this.jobs.get(topicId) !== job) return
    const { metadata, ports } = this.options
    const parents = plan.parents.map(({ range }) => range)
    this.counters.abort.add(1)
    this.aborted.add(topicId)
    ports.log.info(`aborted a range ${plan.kind}`, { topic, parents, why })
    if (tooManyIds !== undefined) this.reject(job, tooManyIdsToMerge(topic, parents, tooManyIds))
    else this.reject(job, retryLater(`the ${plan.kind} was aborted: ${why}`))
    for (const parent of plan.parents) {
      if (!this.isUndisturbed(job, parent)) continue
      const { range, segment, attempt } = parent
      // If this fails, the leader keeps reporting its end and the segment is rolled instead.
      metadata
        .propose({ kind: 'CancelEnd', topicId, range, segment, attempt }, term)
        .catch((error: unknown) => {
          if (!(error instanceof EastGuardError)) throw error
        })
    }
  }

  private reject(job: Job, error: EastGuardError): void {
    this.forget(job)
    job.reject(error)
  }

  private forget(job: Job): void {
    if (this.jobs.get(job.topicId) === job) this.jobs.delete(job.topicId)
  }
}

/** Whether the range's leader may have changed after this wall time. */
function hasMovedSince({ segments }: Range, wallMs: number): boolean {
  for (let at = segments.length - 1; at >= 0; at--) {
    const { token, openedAtMs, replicas } = segments[at] as Segment
    // Only the first segment of a partition has no token.
    if (token === '' || openedAtMs <= wallMs) return false
    if (replicas[0] !== segments[at - 1]?.replicas[0]) return true
  }
  return false
}

function retryLater(message: string): EastGuardError {
  return new EastGuardError('METADATA_CONFLICT', message)
}
