// The coordinator's in-memory state for one open segment: replica reports, boot counts and the
// leader's lease.

import type { NodeId } from '../../model/ids.ts'
import { type FencedEnd, Fencing } from './fencing.ts'
import type { Candidates, ReconcilerView } from './reconciler-types.ts'
import { FULL_DISK_RETRY_MS, REPORTED_END_TTL_MS } from './timings.ts'
import type { EndReason, FenceAnswer, Forceable, LeadersEnd, SegmentTiming } from './types.ts'

/** After this many failed stagings, another holder is preferred. */
const HOLDER_FAILURES = 2

const AFTER_RESTART = 'it has restarted, and its disk may have lost the last writes'

/** An operator's decision to keep `end` entries, after which every partition skips `gap` offsets. */
export interface ForcedEnd {
  readonly end: number
  readonly gap: number
}

interface ReportedEnd {
  readonly end: LeadersEnd
  receivedMs: number
}

export interface FoundEnd {
  readonly end: number
  /** Replicas that have all entries up to `end`. Never empty. */
  readonly holders: readonly NodeId[]
  readonly why: EndReason
  /** Whether the leader itself reported this end. */
  readonly fromLeader: boolean
  /** Set if the end is forced. */
  readonly gap?: number
}

/** Why a leader is fenced: the end reason and a description for the log. */
export interface FenceReason {
  readonly why: EndReason
  readonly cause: string
}

export function leaderFailed(cause: string): FenceReason {
  return { why: 'leader-failed', cause }
}

export class OpenSegment {
  readonly leader: NodeId
  readonly replicas: readonly NodeId[]
  /** When the segment opened; undefined if that was before the reconciler was created. */
  readonly openedMs: number | undefined
  /** Replicas that reported that they cannot continue the segment. */
  readonly unfitReplicas: Map<NodeId, EndReason> = new Map()
  /** The end that the leader reported under the current attempt. */
  reportedEnd: ReportedEnd | undefined
  fencing: Fencing | undefined
  /** The end forced by an operator. Used only while no safe end exists. */
  forcedEnd: ForcedEnd | undefined
  /** Follows the topic's policy. */
  minInsyncReplicas: number
  /** Follows the view. */
  trustsLease: boolean
  /** The greatest high watermark reported by any replica. */
  highWatermark = 0
  private fencedReason: EndReason = 'leader-failed'
  private attempt: number
  private readonly boots: Map<NodeId, number>
  private confirmedMs: number
  /** Until when an earlier coordinator can have confirmed the lease. */
  private readonly rivalGrantsEndMs: number
  /** When the leader last asked for a lease, whether or not it got one. */
  leaseRequestedMs: number = Number.NEGATIVE_INFINITY
  /** The boot count under which the leader leads, once it has reported one. */
  private leaderBoot: number | undefined
  /** The leader has fenced the segment or restarted, so it accepts no more writes. */
  private leaderStopped = false
  /** The wait for fence responses is over and they yield no safe end. */
  stuck = false
  private readonly holderFailures = new Map<NodeId, number>()
  private fullDiskRetryAtMs = 0

  constructor(
    { segment, policy, trustsLease = true }: ReconcilerView,
    boots: Map<NodeId, number>,
    confirmedMs: number,
    rivalGrantsEndMs: number,
    openedMs?: number,
  ) {
    this.replicas = segment.replicas
    this.leader = segment.replicas[0] as NodeId
    this.attempt = segment.attempt
    this.minInsyncReplicas = policy.minInsyncReplicas
    this.trustsLease = trustsLease
    this.rivalGrantsEndMs = rivalGrantsEndMs
    this.boots = boots
    this.confirmedMs = confirmedMs
    this.openedMs = openedMs
  }

  // ---- Events

  /** Records a broker's boot count. Returns false if it is stale. */
  observeBoot(node: NodeId, boot: number | undefined): boolean {
    if (boot === undefined) return true
    const known = this.boots.get(node)
    if (known !== undefined && boot < known) return false
    this.boots.set(node, boot)
    this.fencing?.setBoot(node, boot)
    const restarted = this.leaderBoot !== undefined && boot > this.leaderBoot
    if (node === this.leader && restarted) {
      // The leader may have lost entries in the restart, so discard the end that it reported.
      this.reportedEnd = undefined
      if (!this.leaderStopped) this.fencing?.askAgain(node)
      this.leaderStopped = true
    }
    return true
  }

  /** Records the leader's end. Returns true for the first valid report of this attempt. */
  onLeaderEnd(boot: number, end: LeadersEnd, nowMs: number): boolean {
    if (!this.observeBoot(this.leader, boot)) return false
    this.leaderBoot ??= boot
    if (this.leaderStopped || end.attempt !== this.attempt) return false
    this.highWatermark = Math.max(this.highWatermark, end.highWatermark)
    const changed = this.reportedEnd === undefined
    this.reportedEnd ??= { end, receivedMs: nowMs }
    this.reportedEnd.receivedMs = nowMs
    return changed
  }

  onReplicaUnfit(from: NodeId, boot: number, why: EndReason): boolean {
    if (!this.replicas.includes(from) || !this.observeBoot(from, boot)) return false
    const isNew = this.unfitReplicas.get(from) !== why
    this.unfitReplicas.set(from, why)
    // A leader that was fenced at its crash may be back, with acks=1 records that only it has.
    if (isNew && from === this.leader) this.fencing?.askAgain(from)
    // Both reasons imply a local fence. A leader with a stuck or damaged disk may still lead.
    if (from === this.leader && (why === 'restarted' || why === 'fenced')) this.leaderStopped = true
    return isNew
  }

  onLeaseConfirmed(boot: number | undefined, nowMs: number): void {
    this.confirmedMs = Math.max(this.confirmedMs, nowMs)
    if (boot !== undefined && this.observeBoot(this.leader, boot)) this.leaderBoot ??= boot
  }

  onFenceAnswer(from: NodeId, answer: FenceAnswer, nowMs: number): void {
    if (this.fencing === undefined || !this.observeBoot(from, answer.boot)) return
    if (!this.fencing.onAnswer(from, answer, nowMs)) return
    this.highWatermark = Math.max(this.highWatermark, answer.highWatermark)
    if (from === this.leader) this.leaderStopped = true
  }

  onIntactCount(from: NodeId, boot: number, entries: number): void {
    if (this.observeBoot(from, boot)) this.fencing?.onIntactCount(from, entries)
  }

  /** CancelEnd was applied: an end under an attempt before this one can never commit. */
  setAttempt(attempt: number): void {
    this.attempt = attempt
    this.reportedEnd = undefined
  }

  fence(why: EndReason, nowMs: number): void {
    this.fencedReason = why
    this.fencing = new Fencing(this.replicas, nowMs)
  }

  onHolderFailed(node: NodeId): void {
    this.holderFailures.set(node, (this.holderFailures.get(node) ?? 0) + 1)
  }

  /** The leader cannot stage a successor, so the end that it reports is of no use. */
  distrustLeader(): void {
    this.holderFailures.set(this.leader, HOLDER_FAILURES)
  }

  /** Backs off after a failed staging on full disks, without blaming any broker. */
  onFullDiskStagingFailed(nowMs: number): void {
    this.fullDiskRetryAtMs = nowMs + FULL_DISK_RETRY_MS
  }

  // ---- Queries

  canUseFullDisks(nowMs: number): boolean {
    return nowMs >= this.fullDiskRetryAtMs
  }

  /** The leader's end, if the leader was heard from recently. */
  private freshReportedEnd(candidates: Candidates, nowMs: number): LeadersEnd | undefined {
    if (candidates.conditionOf(this.leader).health === 'down') return undefined
    return nowMs - this.heardMs < REPORTED_END_TTL_MS ? this.reportedEnd?.end : undefined
  }

  /** A leader stays frozen until the metadata changes, so a lease request also renews its report. */
  private get heardMs(): number {
    return Math.max(this.reportedEnd?.receivedMs ?? 0, this.leaseRequestedMs)
  }

  /** Whether any replica has failed in a way that may have cost it entries. */
  get hasDoubtfulReplica(): boolean {
    const isUnsure = this.fencing
      ?.reportedEnds(() => true)
      .some(({ unsure }) => unsure !== undefined)
    const hasFailedFollower = (this.reportedEnd?.end.failed.length ?? 0) > 0
    return (
      isUnsure === true || hasFailedFollower || [...this.unfitReplicas.values()].includes('damaged')
    )
  }

  /** Whether the broker has failed as holder often enough to prefer another. */
  isUnreliableHolder(node: NodeId): boolean {
    return (this.holderFailures.get(node) ?? 0) >= HOLDER_FAILURES
  }

  private reliableEnd(candidates: Candidates): FencedEnd | undefined {
    return this.provenEnd(candidates, (node) => candidates.conditionOf(node).isAlive)
  }

  /** The greatest sure end among the replicas that `counts` accepts, if the responses prove it. */
  private provenEnd(
    candidates: Candidates,
    counts: (node: NodeId) => boolean,
  ): FencedEnd | undefined {
    const found = this.fencing?.end(counts)
    const isRemoved = (node: NodeId): boolean => candidates.conditionOf(node).role === 'removed'
    const isProven = found && this.fencing?.proves(found.end, this.minInsyncReplicas, isRemoved)
    return isProven ? found : undefined
  }

  /** Whether an intact replica has responded, but only after its restart. */
  awaitsConfirmation(candidates: Candidates): boolean {
    const found = this.fencing?.end((node) => candidates.conditionOf(node).isAlive)
    return found !== undefined && this.reliableEnd(candidates) === undefined
  }

  /** The replica state for a force-end; undefined if a safe end exists or may be found soon. */
  forceable(candidates: Candidates): Forceable | undefined {
    const { fencing, highWatermark } = this
    const waited = this.stuck || this.forcedEnd !== undefined
    if (fencing === undefined || !waited || this.coversCommitted(this.reliableEnd(candidates))) {
      return undefined
    }
    const answers = fencing
      .reportedEnds((node) => candidates.conditionOf(node).isAlive)
      .map((each) => (fencing.hasRestarted(each.node) ? { ...each, unsure: AFTER_RESTART } : each))
    const silent = this.replicas.filter((node) => answers.every((answer) => answer.node !== node))
    return { answers, silent, highWatermark }
  }

  /** The replicas that must read their copies before an operator can choose an end. One that is only down may. */
  uncounted(candidates: Candidates): readonly NodeId[] {
    if (this.fencing === undefined || this.forceable(candidates) === undefined) return []
    return this.fencing.uncounted().filter((node) => candidates.conditionOf(node).health !== 'dead')
  }

  /** Whether the end covers every entry that was readable. */
  private coversCommitted(found: FencedEnd | undefined): found is FencedEnd {
    return found !== undefined && found.end >= this.highWatermark
  }

  /** Returns undefined while still waiting for responses. */
  findEnd(
    candidates: Candidates,
    nowMs: number,
    timing: SegmentTiming,
  ): FoundEnd | 'unavailable' | undefined {
    const proposed = this.freshReportedEnd(candidates, nowMs)
    if (proposed !== undefined && !this.isUnreliableHolder(this.leader)) {
      return { end: proposed.end, holders: [this.leader], why: proposed.why, fromLeader: true }
    }
    const { fencing } = this
    if (fencing === undefined) return undefined
    const alive = (node: NodeId): boolean => candidates.conditionOf(node).isAlive
    const able = (node: NodeId): boolean =>
      alive(node) && candidates.conditionOf(node).health !== 'excluded'
    // Ignore a holder that may fail to stage if another replica has enough entries.
    const useful = this.provenEnd(
      candidates,
      (node) => able(node) && !this.isUnreliableHolder(node),
    )
    const found = this.coversCommitted(useful) ? useful : this.reliableEnd(candidates)
    const forced = this.coversCommitted(found) ? undefined : this.forced(fencing, alive)
    if (forced !== undefined) return this.mayLeaderAppend(nowMs, timing) ? undefined : forced
    if (found === undefined) {
      this.stuck = nowMs - fencing.sinceMs >= timing.fenceWaitMs
      return this.stuck ? 'unavailable' : undefined
    }
    // Until then the leader may return, with acks=1 records that only it has.
    if (this.trustsLease && this.coversCommitted(found) && this.mayLeaderAppend(nowMs, timing))
      return undefined
    // Do not wait for a leader that has already been silent for a whole lease period.
    const silent = nowMs - this.confirmedMs >= timing.leaseGraceMs
    const expected = (node: NodeId): boolean => able(node) && !(silent && node === this.leader)
    if (!fencing.isWaitOver(expected, nowMs, timing)) return undefined
    return { why: this.fencedReason, fromLeader: false, ...found }
  }

  private forced(fencing: Fencing, alive: (node: NodeId) => boolean): FoundEnd | undefined {
    const { forcedEnd } = this
    if (forcedEnd === undefined) return undefined
    const holders = fencing.reportedEnds(alive).filter(({ end }) => end >= forcedEnd.end)
    if (holders.length === 0) return undefined
    return {
      holders: holders.map(({ node }) => node),
      why: 'forced',
      fromLeader: false,
      ...forcedEnd,
    }
  }

  private mayLeaderAppend(nowMs: number, { leaseGraceMs }: SegmentTiming): boolean {
    const grantedMs = Math.max(this.confirmedMs, this.rivalGrantsEndMs)
    return !this.leaderStopped && nowMs - grantedMs < leaseGraceMs
  }

  /** Returns why the leader is considered failed, or undefined. */
  fenceReason(
    candidates: Candidates,
    nowMs: number,
    timing: SegmentTiming,
  ): FenceReason | undefined {
    const unfit = this.unfitReplicas.get(this.leader)
    if (unfit !== undefined) return { why: unfit, cause: unfit }
    if (this.leaderStopped) return { why: 'restarted', cause: 'restarted' }
    if (candidates.conditionOf(this.leader).health === 'down') return leaderFailed('it is down')
    if (this.reportedEnd !== undefined) {
      if (nowMs - this.heardMs >= timing.frozenTimeoutMs) {
        return leaderFailed('it stopped responding during a roll')
      }
      if (this.isUnreliableHolder(this.leader)) return leaderFailed('it cannot stage a successor')
    }
    if (this.freshReportedEnd(candidates, nowMs) !== undefined) return undefined
    const silentMs = nowMs - this.confirmedMs
    if (silentMs >= timing.leaseGraceMs) return leaderFailed('its lease expired')
    const dead = !candidates.conditionOf(this.leader).isAlive
    return dead && silentMs >= timing.replicaAckTimeoutMs
      ? leaderFailed('it was declared dead')
      : undefined
  }
}
