// Reconciler for one active range, run by the coordinator. It seals the open segment and opens a
// successor after a failure or for a planned roll (docs/internals/replication.md).
//
//   watching ──ask-end──> the leader gives an end ─────────────┐
//      │                                                       ├──> staging ──all stored──> RollSegment ──applied──> watching
//      └──fence──> a sure answer, and time for the others ─────┘        │                       │
//                                                                       └── fails: other brokers, another token
//
// Its state (responses, tokens, leases) is not persisted: a new coordinator asks again. Safety
// depends on four rules:
//
//   - The end is the leader's own or the greatest sure fence response, and is never below a
//     reported high watermark. The response of a restarted broker needs a second one.
//   - RollSegment names the attempt under which the end was found. It is proposed only after
//     every replica of the successor has stored the range state and the tail.
//   - If the leader may answer on the strength of its lease, or the end is forced, no end is chosen
//     while that leader can still append. Otherwise one fenced replica stops all its answers.
//   - Once a fence has been sent, the leader's lease is not renewed.
//
// Event handlers record their input and `tick` makes the decisions. An idle reconciler may be
// discarded.

import type { NodeId } from '../../model/ids.ts'
import { FENCED_HERE } from '../../model/segment/ends.ts'
import { BrokerBackoff, backoffDelayMs } from './broker-backoff.ts'
import { LeaderFaultDetector } from './leader-fault-detector.ts'
import { needsAnotherLeader } from './leader-reach.ts'
import { type FenceReason, type ForcedEnd, leaderFailed, OpenSegment } from './open-segment.ts'
import { isDamaged, ReconcilerLog, reportForcedEnd } from './reconciler-log.ts'
import type {
  CancelEffect,
  OpenCandidates,
  ProposalOutcome,
  ReconcilerEffect,
  ReconcilerView,
  RollEffect,
} from './reconciler-types.ts'
import { avoidedBrokers, planEnd } from './roll-plan.ts'
import { findRollReason, type RollReason, RollRequester } from './roll-requester.ts'
import { Staging } from './staging.ts'
import type { SuccessorPlan } from './successor.ts'
import {
  INTACT_COUNT_RETRY_MS,
  PROPOSAL_OUTCOME_TIMEOUT_MS,
  PROPOSAL_RETRY_MS,
  ROLL_REFUSAL_REPEAT_MS,
  ROLL_RETRY_MS_MIN,
  STAGING_DOUBLINGS_MAX,
} from './timings.ts'
import type {
  EndReason,
  FenceAnswer,
  Forceable,
  LeadersEnd,
  SegmentTiming,
  StageReport,
} from './types.ts'

export interface RangeReconcilerOptions {
  readonly view: ReconcilerView
  readonly timing: SegmentTiming
  /** When the leader's lease was last confirmed, according to the LeaseGrantor. */
  readonly confirmedMs: number
  /** Until when an earlier coordinator can have confirmed it. Default: not after `confirmedMs`. */
  readonly rivalGrantsEndMs?: number
  readonly token: () => string
  /** Limits concurrent roll requests, each of which blocks producers. Default: no limit. */
  readonly mayAsk?: (reason: RollReason) => boolean
  /** Limits concurrent stagings. A denied staging is retried later. Default: no limit. */
  readonly mayStage?: () => boolean
  /** Reports the duration of a completed or timed-out staging, and the bytes it is known to move. */
  readonly onStagingEnd?: (ms: number, bytes: number) => void
}

export class RangeReconciler {
  private view: ReconcilerView
  private readonly timing: SegmentTiming
  private readonly options: RangeReconcilerOptions
  private candidates: OpenCandidates | undefined
  private readonly boots = new Map<NodeId, number>()
  private readonly avoided = new BrokerBackoff()
  private readonly report: ReconcilerLog

  // Per-segment state, reset when the next segment opens.
  private open: OpenSegment
  private staging: Staging | undefined
  private proposal: Proposal | undefined
  private refusedMs: number | undefined
  private rollRequester = new RollRequester()
  private failures = 0
  /** Number of stagings of this segment that timed out. */
  private stagingTimeouts = 0
  private nextTryMs = 0
  private nextCountMs = 0
  /** The roll is blocked until more brokers are available. */
  private stuck = false

  private readonly leaderFaults = new LeaderFaultDetector()
  private quiet = false

  constructor(options: RangeReconcilerOptions) {
    this.options = options
    this.view = options.view
    this.timing = options.timing
    this.report = new ReconcilerLog(() => this.logFields())
    this.open = this.openSegment(options.confirmedMs)
  }

  /** Whether the segment's lease is withheld because a fence was sent. */
  get isLeaseWithheld(): boolean {
    return this.open.fencing !== undefined
  }

  /** Whether this reconciler has no work and can be discarded. */
  get idle(): boolean {
    return this.quiet
  }

  /** Whether a roll has begun, even if it is stuck. */
  get isEnding(): boolean {
    return this.isRolling || this.isLeaseWithheld || this.open.reportedEnd !== undefined
  }

  /** Whether a roll is in progress and counts against the concurrency limit. */
  get isRolling(): boolean {
    if ((this.staging ?? this.proposal) !== undefined || this.rollRequester.isRequesting)
      return true
    return (this.isLeaseWithheld || this.open.reportedEnd !== undefined) && !this.stuck
  }

  /**
   * Whether a staging counts against the concurrency limit. A long transfer that is still
   * progressing does not, so that it cannot block other ranges.
   */
  get isStaging(): boolean {
    const { staging, timing } = this
    if (staging === undefined || staging.staged !== undefined) return false
    return staging.lastProgressMs - staging.sinceMs < timing.stageTimeoutMs
  }

  /** Description of the range's current fault, for operators. */
  get fault(): string | undefined {
    return this.report.fault
  }

  // ---- Events

  /** Updates the range from the locally applied metadata. */
  onMetadataApplied(view: ReconcilerView, nowMs: number): void {
    this.quiet = false
    const before = this.view
    this.view = view
    this.open.minInsyncReplicas = view.policy.minInsyncReplicas
    this.open.trustsLease = view.trustsLease ?? true
    if (view.segment.segment !== before.segment.segment) this.onSegmentOpened(nowMs)
    else if (view.segment.attempt !== before.segment.attempt) this.onEndCancelled(nowMs)
  }

  updateBrokers(candidates: OpenCandidates): void {
    this.quiet = false
    this.candidates = candidates
    for (const node of this.open.replicas)
      this.open.observeBoot(node, candidates.conditionOf(node).boot)
    for (const node of this.staging?.members() ?? [])
      this.open.observeBoot(node, candidates.conditionOf(node).boot)
  }

  /** Records the segment end reported by a frozen leader. Returns whether it is new. */
  onLeaderEnd(from: NodeId, boot: number, end: LeadersEnd, nowMs: number): boolean {
    this.quiet = false
    const { open } = this
    if (from !== open.leader || !open.onLeaderEnd(boot, end, nowMs)) return false
    this.rollRequester.done()
    for (const { node, why } of end.failed) {
      const unfit = open.unfitReplicas.get(node)
      // A restarted or fenced follower is healthy and may hold the next segment.
      const isFenced = unfit === 'restarted' || unfit === 'fenced' || why.endsWith(FENCED_HERE)
      if (!isFenced) this.avoided.recordFailure(node, nowMs)
    }
    const text = `segment leader requested a roll: ${end.why}`
    this.report.log('info', text, { end: end.end, failed: end.failed })
    return true
  }

  /** Records a replica's report that it cannot continue the segment. Returns whether it is new. */
  onReplicaUnfit(from: NodeId, boot: number, why: EndReason): boolean {
    this.quiet = false
    return this.open.onReplicaUnfit(from, boot, why)
  }

  /** Records that the lease was confirmed to this boot of the leader. */
  onLeaseConfirmed(leader: NodeId, nowMs: number, boot?: number): void {
    if (leader === this.open.leader && !this.isLeaseWithheld)
      this.open.onLeaseConfirmed(boot, nowMs)
  }

  /** Records when the leader last asked for a lease. */
  onLeaseRequested(atMs: number): void {
    if (!this.isLeaseWithheld) this.open.leaseRequestedMs = atMs
  }

  onFenceAnswer(from: NodeId, answer: FenceAnswer, nowMs: number): void {
    this.open.onFenceAnswer(from, answer, nowMs)
  }

  onIntactCount(from: NodeId, boot: number, entries: number): void {
    this.open.onIntactCount(from, boot, entries)
  }

  onStageReport(from: NodeId, token: string, report: StageReport, nowMs: number): void {
    const { staging } = this
    if (staging === undefined || staging.token !== token || staging.plan.holder !== from) return
    if (staging.staged !== undefined || this.proposal !== undefined) return
    if ('moved' in report) staging.onProgress(report.moved, nowMs)
    else if ('failed' in report) this.onStagingFailed(report.failed, nowMs)
    else {
      staging.staged = report
      this.options.onStagingEnd?.(nowMs - staging.sinceMs, staging.moved)
    }
  }

  /** Records the outcome of proposing `effect`. Outcomes of older proposals are ignored. */
  onProposalOutcome(
    outcome: ProposalOutcome,
    nowMs: number,
    effect?: RollEffect | CancelEffect,
  ): void {
    if (this.proposal === undefined) return
    if (effect !== undefined && effect !== this.proposal.effect) return
    if (outcome !== 'refused') {
      this.proposal.onOutcome(outcome, nowMs)
      return
    }
    this.proposal = undefined
    this.staging = undefined
    this.scheduleRetry(nowMs)
  }

  /** The replica state shown before a force-end; undefined if none is needed. */
  get forceable(): Forceable | undefined {
    return this.candidates === undefined ? undefined : this.open.forceable(this.candidates)
  }

  /** The replicas of a stuck segment that are still reading their copies. */
  get uncountedReplicas(): readonly NodeId[] {
    return this.candidates === undefined ? [] : this.open.uncounted(this.candidates)
  }

  /** Whether the segment is fenced, and neither known to be stuck nor to have a safe end. */
  get awaitsFenceAnswers(): boolean {
    const isDecided =
      this.stuck || this.open.stuck || this.staging !== undefined || this.failures > 0
    return this.isLeaseWithheld && !isDecided
  }

  get isForced(): boolean {
    return this.open.forcedEnd !== undefined
  }

  /** Forces the end, discarding entries from `end` on. Returns the reason if refused. */
  force(forced: ForcedEnd): string | undefined {
    const { end } = forced
    const known = this.forceable
    if (known === undefined) return 'the segment can be sealed without forcing'
    const isAvailable = known.answers.some((answer) => answer.end >= end)
    if (!isAvailable) return `no reachable replica has ${end} entries`
    const forcedEnd = this.open.forcedEnd?.end
    if (forcedEnd === end) return undefined
    if (forcedEnd !== undefined && (this.staging ?? this.proposal) !== undefined)
      return `the segment is already being ended after ${forcedEnd} entries`
    this.open.forcedEnd = forced
    reportForcedEnd(this.report, this.open, end)
    return undefined
  }

  // ---- Decisions

  tick(nowMs: number): readonly ReconcilerEffect[] {
    const out: ReconcilerEffect[] = [...this.report.take()]
    const { candidates } = this
    if (candidates === undefined) return out
    this.updateBrokers(candidates)
    this.fenceIfFailed(candidates, nowMs)
    const to = this.open.fencing?.due(nowMs, this.timing) ?? []
    if (to.length > 0) out.push({ kind: 'fence', to })
    if (this.proposal !== undefined) this.repeat(this.proposal, candidates, nowMs, out)
    else if (this.staging !== undefined) this.advanceStaging(this.staging, candidates, nowMs, out)
    else if (this.open.reportedEnd !== undefined || this.isLeaseWithheld) {
      this.planRoll(candidates, nowMs, out)
    } else this.watch(candidates, nowMs, out)
    if (this.isLeaseWithheld) this.askForIntactCounts(nowMs, out)
    out.push(...this.report.take())
    return out
  }

  private askForIntactCounts(nowMs: number, out: ReconcilerEffect[]): void {
    const to = nowMs < this.nextCountMs ? [] : this.uncountedReplicas
    if (to.length === 0) return
    this.nextCountMs = nowMs + INTACT_COUNT_RETRY_MS
    out.push({ kind: 'count-intact', to })
  }

  private fenceIfFailed(candidates: OpenCandidates, nowMs: number): void {
    const { open } = this
    const isImpaired = needsAnotherLeader(this.view, candidates)
    if (isImpaired) open.distrustLeader()
    if (this.isLeaseWithheld) return
    const reason =
      open.fenceReason(candidates, nowMs, this.timing) ??
      (isImpaired ? leaderFailed('its disk hangs or its links are broken') : undefined)
    if (reason !== undefined) this.fence(reason, nowMs)
  }

  private fence({ why, cause }: FenceReason, nowMs: number): void {
    const { leader, replicas } = this.open
    if (this.open.isUnreliableHolder(leader)) {
      // A leader that cannot stage to any broker is itself at fault, so clear the back-off of its
      // followers. Those that really failed will not answer the fence.
      for (const node of replicas) this.avoided.reset(node)
      this.avoided.recordFailure(leader, nowMs)
    }
    this.open.fence(why, nowMs)
    this.rollRequester.done()
    const wait = this.view.segment.leaderAcks
      ? '; writes with acks=1 make it wait for the lease'
      : ''
    const text = `fencing a segment because its leader failed: ${cause}${wait}`
    // Every range is fenced after its leader restarts, so that case is not a warning.
    this.report.log(why === 'restarted' ? 'info' : 'warn', text, { leader, replicas })
  }

  /** Asks the leader for a roll if the segment needs one. */
  private watch(candidates: OpenCandidates, nowMs: number, out: ReconcilerEffect[]): void {
    const { view, avoided, timing } = this
    const { unfitReplicas } = this.open
    const without = avoidedBrokers({ avoided, open: this.open, candidates }, nowMs)
    const found = findRollReason({ view, candidates, unfitReplicas, without })
    this.report.fault = found.fault
    const { mayAsk = () => true } = this.options
    const ask = this.rollRequester.next(found, nowMs, timing, mayAsk)
    this.quiet = found.healthy
    if (ask === undefined) return
    if (ask === 'unanswered') {
      this.onRollRequestTimeout(found.reason, nowMs)
      return
    }
    out.push({ kind: 'ask-end', to: this.open.leader, attempt: view.segment.attempt, why: ask })
  }

  private onRollRequestTimeout(reason: RollReason | undefined, nowMs: number): void {
    const text = 'roll request to the segment leader timed out'
    this.report.warn(text, { leader: this.open.leader, why: reason?.why }, 'roll_request')
    if (reason?.urgent === true) this.fence(leaderFailed('the roll request timed out'), nowMs)
  }

  /** Plans the successor once the leader has reported an end or fencing has begun. */
  private planRoll(candidates: OpenCandidates, nowMs: number, out: ReconcilerEffect[]): void {
    if (nowMs < this.nextTryMs || this.options.mayStage?.() === false) return
    const { view, open, avoided, leaderFaults, report, timing } = this
    const plan = planEnd({ view, open, avoided, leaderFaults, report, timing, candidates }, nowMs)
    this.stuck = plan === undefined ? open.stuck : 'tooFew' in plan
    if (plan === undefined) return
    if ('tooFew' in plan) this.onTooFewBrokers(plan.tooFew, candidates, nowMs, out)
    else this.stage(plan, candidates, nowMs, out)
  }

  private onTooFewBrokers(
    healthy: number,
    candidates: OpenCandidates,
    nowMs: number,
    out: ReconcilerEffect[],
  ): void {
    const { minInsyncReplicas: min } = this.view.policy
    const stopped = this.open.replicas.filter(
      (node) => candidates.conditionOf(node).isStopping,
    ).length
    const shortage = `too few brokers: ${healthy} can hold a segment that needs ${min}`
    // A shortage caused by graceful shutdowns is intended, so it is only a warning.
    const intended = healthy + stopped >= min
    const text = intended
      ? `${shortage}, while ${stopped} of its brokers are stopping or stopped`
      : shortage
    this.report.reportSharedFault(intended ? 'warn' : 'error', text)
    if (!this.isLeaseWithheld && this.open.reportedEnd?.end.failed.length === 0) {
      // All replicas are healthy, so the current segment can stay open.
      this.propose({ kind: 'cancel', attempt: this.open.reportedEnd.end.attempt }, nowMs, out)
      return
    }
    if (this.refusedMs !== undefined && nowMs - this.refusedMs < ROLL_REFUSAL_REPEAT_MS) return
    this.refusedMs = nowMs
    out.push({ kind: 'end-refused', to: this.open.leader, code: 'NOT_ENOUGH_REPLICAS', text })
  }

  private stage(
    plan: Exclude<SuccessorPlan, { tooFew: number }>,
    candidates: OpenCandidates,
    nowMs: number,
    out: ReconcilerEffect[],
  ): void {
    this.report.fault = undefined
    const { attempt } = this.view.segment
    this.staging = new Staging({ attempt, ...plan }, this.options.token(), nowMs)
    for (const node of this.staging.members()) {
      this.open.observeBoot(node, candidates.conditionOf(node).boot)
      const boot = this.boots.get(node)
      if (boot !== undefined) this.staging.recordBoot(node, boot)
      if (candidates.conditionOf(node).health === 'excluded') this.staging.lastResorts.add(node)
    }
    const { holder, end, replicas, why } = plan
    this.report.log('info', 'staging the next segment', { why, end, holder, replicas })
    this.advanceStaging(this.staging, candidates, nowMs, out)
  }

  private advanceStaging(
    staging: Staging,
    candidates: OpenCandidates,
    nowMs: number,
    out: ReconcilerEffect[],
  ): void {
    const { plan, token } = staging
    const broken = this.abortReason(staging, candidates)
    if (broken !== undefined) {
      this.report.log('warn', `abandoned staging the next segment: ${broken}`, { token })
      this.staging = undefined
      this.scheduleRetry(nowMs)
      return
    }
    if (staging.staged !== undefined) return this.roll(staging, nowMs, out)
    // The holder may need longer to prepare, so the time-out doubles after repeated expiries.
    const timeoutFactor =
      2 ** Math.min(STAGING_DOUBLINGS_MAX, Math.max(0, this.stagingTimeouts - 1))
    if (staging.isStalled(nowMs, this.timing.stageTimeoutMs * timeoutFactor)) {
      this.stagingTimeouts++
      this.onStagingFailed([], nowMs)
      return
    }
    if (!staging.due(nowMs, this.timing.retryMs)) return
    const { holder, end, tailFrom, replicas, gap } = plan
    const order = { kind: 'stage', to: holder, token, end, tailFrom, replicas } as const
    out.push(gap === undefined ? order : { gap, ...order })
  }

  /** Returns why the staging must be abandoned, or undefined. */
  private abortReason(staging: Staging, candidates: OpenCandidates): string | undefined {
    const obsolete = staging.plan.why === 'forced' && this.open.forceable(candidates) === undefined
    if (obsolete) return 'a complete replica is back, so the forced end is not needed'
    return staging.abortReason(candidates, (node) => this.boots.get(node))
  }

  private roll(staging: Staging, nowMs: number, out: ReconcilerEffect[]): void {
    // A replica may have reported a greater high watermark since the end was chosen.
    if (isDamaged(this.report, this.open, staging.plan)) this.staging = undefined
    else this.propose(staging.rollEffect(this.open.hasDoubtfulReplica), nowMs, out)
  }

  private propose(effect: RollEffect | CancelEffect, nowMs: number, out: ReconcilerEffect[]): void {
    this.proposal = new Proposal(effect, nowMs)
    out.push(effect)
  }

  private repeat(
    proposal: Proposal,
    candidates: OpenCandidates,
    nowMs: number,
    out: ReconcilerEffect[],
  ): void {
    if (!proposal.due(nowMs)) return
    const { effect } = proposal
    const broken =
      this.staging === undefined ? undefined : this.abortReason(this.staging, candidates)
    // An obsolete roll may still commit, so it must be cancelled before another is proposed.
    if (
      effect.kind === 'roll' &&
      (broken !== undefined || isDamaged(this.report, this.open, effect))
    ) {
      const reason = broken ?? 'it would drop readable entries'
      this.report.log('warn', `cancelling a roll of unknown outcome: ${reason}`)
      this.propose({ kind: 'cancel', attempt: effect.attempt }, nowMs, out)
    } else out.push(effect)
  }

  // ---- Failures

  private onStagingFailed(failed: readonly { node: NodeId; why: string }[], nowMs: number): void {
    const { staging } = this
    if (staging === undefined) return
    const { holder, replicas } = staging.plan
    const elapsedMs = nowMs - staging.sinceMs
    // A fast failure is no measure of staging latency.
    if (elapsedMs >= this.timing.stageTimeoutMs)
      this.options.onStagingEnd?.(elapsedMs, staging.moved)
    this.staging = undefined
    const others = replicas.filter((node) => node !== holder)
    const text =
      failed.length === 0 ? 'the transfer timed out' : 'some replicas did not store the snapshot'
    this.report.warn(
      `staging the next segment failed: ${text}`,
      { holder, replicas, failed },
      failed.length === 0 ? 'staging' : undefined,
    )
    if (staging.plan.hasFullDisks === true) return this.open.onFullDiskStagingFailed(nowMs)
    if (failed.length === 0 || failed.length >= others.length) this.open.onHolderFailed(holder)
    for (const { node } of failed) this.avoided.recordFailure(node, nowMs)
    this.scheduleRetry(nowMs)
  }

  /** Schedules a retry: immediately after the first failure, then with back-off. */
  private scheduleRetry(nowMs: number): void {
    this.failures++
    this.nextTryMs =
      this.failures === 1 ? nowMs : nowMs + backoffDelayMs(this.failures, ROLL_RETRY_MS_MIN)
  }

  /** Handles an applied CancelEnd: the previous attempt's end can never commit. */
  private onEndCancelled(nowMs: number): void {
    const { staging, open } = this
    open.setAttempt(this.view.segment.attempt)
    // Count a stalled staging against its holder. Otherwise a leader that is also the holder could
    // cancel and retry forever.
    const longMs = Math.min(this.timing.stageTimeoutMs, this.timing.frozenTimeoutMs) / 2
    if (
      staging !== undefined &&
      staging.staged === undefined &&
      nowMs - staging.lastProgressMs >= longMs
    ) {
      if (staging.plan.hasFullDisks === true) open.onFullDiskStagingFailed(nowMs)
      else open.onHolderFailed(staging.plan.holder)
    }
    this.staging = undefined
    this.proposal = undefined
    this.rollRequester.done()
  }

  private onSegmentOpened(nowMs: number): void {
    this.leaderFaults.onSegmentEnded(this.open, nowMs)
    this.open = this.openSegment(nowMs, nowMs)
    this.staging = undefined
    this.proposal = undefined
    this.refusedMs = undefined
    this.rollRequester = new RollRequester()
    this.failures = 0
    this.stagingTimeouts = 0
    this.nextTryMs = 0
    this.nextCountMs = 0
    this.stuck = false
    this.report.fault = undefined
  }

  private openSegment(confirmedMs: number, openedMs?: number): OpenSegment {
    const { rivalGrantsEndMs = confirmedMs } = this.options
    return new OpenSegment(this.view, this.boots, confirmedMs, rivalGrantsEndMs, openedMs)
  }

  private logFields(): Readonly<Record<string, unknown>> {
    const { topicId, range, segment } = this.view
    return { topicId, range, segment: segment.segment, attempt: segment.attempt }
  }
}

/**
 * Retry timer for a coordinator's pending proposal. Repeating the proposal is safe because it is a
 * compare-and-set on segment and attempt. A different roll under the same attempt is not safe.
 */
class Proposal {
  readonly effect: RollEffect | CancelEffect
  private dueMs: number
  private times = 0

  constructor(effect: RollEffect | CancelEffect, nowMs: number) {
    this.effect = effect
    this.dueMs = nowMs + PROPOSAL_OUTCOME_TIMEOUT_MS
  }

  onOutcome(outcome: ProposalOutcome, nowMs: number): void {
    this.times++
    const unknown = outcome === 'unknown'
    this.dueMs =
      nowMs +
      (unknown ? backoffDelayMs(this.times, PROPOSAL_RETRY_MS) : PROPOSAL_OUTCOME_TIMEOUT_MS)
  }

  /** Whether to repeat the proposal now. */
  due(nowMs: number): boolean {
    if (nowMs < this.dueMs) return false
    this.dueMs = nowMs + PROPOSAL_OUTCOME_TIMEOUT_MS
    return true
  }
}
