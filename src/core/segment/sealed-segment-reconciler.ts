// Reconciler for one sealed segment. It verifies digests and restores the replication factor
// (docs/internals/replication.md).
//
//   all remaining replicas report one digest ──> SettleSegment records that digest
//   a replica is drained, or dead for repair_delay_ms
//     ──> ReassignSegment add ──> the new replica copies and is proven ──> ReassignSegment drop
//
// A replica is "proven" if it is alive and, in its current boot, has reported a complete copy with
// the settled digest (before settling, the unanimous one). Conflicting digests are never resolved
// by majority. A replica is dropped only when enough others are proven, and old proofs are renewed
// before settling or dropping. A replica may move to another core of its server; the two count as one.
//
// A proof costs a read of the whole copy. The old replicas of a settled segment are therefore
// presumed complete, and asked only once a drop lacks nothing but their proofs.

import { sharingServer } from '../../model/cluster/servers.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { backoffDelayMs } from './broker-backoff.ts'
import { awaitsReturn, isHistory, type SealedSegment } from './history.ts'
import { Inspections } from './inspections.ts'
import { ReconcilerLog } from './reconciler-log.ts'
import type {
  LogEffect,
  ProposalOutcome,
  ReplicaPolicy,
  SealedCandidates,
} from './reconciler-types.ts'
import { serversIn, siblingsOf, withoutSiblings } from './siblings.ts'
import {
  NEW_BROKER_DELAY_MS,
  PROPOSAL_OUTCOME_TIMEOUT_MS,
  REPAIR_STALL_REPORT_MS_MIN,
  REPLICA_CHANGE_RETRY_MS,
} from './timings.ts'
import type { InspectAnswer, SegmentTiming } from './types.ts'

const NO_REPLICA_FAULT = 'unavailable: no replica of a sealed segment is reachable'

export interface SealedView {
  readonly topicId: TopicId
  readonly range: number
  readonly segment: SealedSegment & { readonly segment: number }
  readonly policy: ReplicaPolicy
}

interface SettleEffect {
  readonly kind: 'settle'
  readonly digest: string
  readonly bytes?: number
}

interface ReassignEffect {
  readonly kind: 'reassign'
  readonly change: 'add' | 'drop'
  readonly replica: NodeId
  /** The expected replica set. An earlier proposal may still change the actual one. */
  readonly seen: readonly NodeId[]
}

export type SealedEffect =
  | { readonly kind: 'inspect'; readonly to: readonly NodeId[] }
  | SettleEffect
  | ReassignEffect
  | LogEffect

export class SealedSegmentReconciler {
  private view: SealedView
  private readonly timing: SegmentTiming
  private candidates: SealedCandidates | undefined
  private readonly inspections: Inspections
  private readonly deadSinceMs = new Map<NodeId, number>()
  private stalled: readonly NodeId[] = []
  private underReplicatedSinceMs: number | undefined
  private proposal: { effect: SettleEffect | ReassignEffect; dueMs: number } | undefined
  private refusals = 0
  private pausedUntilMs = 0
  private readonly report: ReconcilerLog
  private quiet = false
  /** Before the settling, replicas may answer from memory. A drop needs a read of their files. */
  private hasUnreadProofs = false
  /** The replicas that were added after the seal, as far as this reconciler can tell. */
  private added: readonly NodeId[]
  /** Those of them that were added before this reconciler began. */
  private readonly addedEarlier: readonly NodeId[]
  /** Whether to stay busy until a new copy is complete, even if no drop follows. */
  private readonly awaitsCopies: boolean
  /** Why the replica that is due has not been added. */
  private obstacle: 'room' | 'turn' | undefined

  constructor(view: SealedView, timing: SegmentTiming) {
    this.view = view
    this.timing = timing
    this.added = view.segment.replicas.slice(view.policy.replicationFactor)
    this.addedEarlier = this.added
    this.awaitsCopies = isHistory(view.segment)
    this.inspections = new Inspections(timing)
    this.report = new ReconcilerLog(() => this.logFields())
  }

  /** Whether the segment is settled and as fully replicated as possible. */
  get idle(): boolean {
    return this.quiet
  }

  /** Whether a further replica is due, but no broker that could take it has room. */
  get lacksRoom(): boolean {
    return this.obstacle === 'room'
  }

  /** The new replicas that are not known to be complete. */
  get copying(): readonly NodeId[] {
    return this.added.filter((node) => !this.isComplete(node))
  }

  /** 0 until the segment is settled. */
  get bytes(): number {
    return this.view.segment.bytes ?? 0
  }

  get fault(): string | undefined {
    return this.report.fault
  }

  /** When a replica last made progress copying or digesting. */
  get progressMs(): number {
    return this.inspections.progressMs
  }

  // ---- Events

  onMetadataApplied(view: SealedView): void {
    const before = this.view.segment
    this.view = view
    this.quiet = false
    const { digest, replicas } = view.segment
    const changed = digest !== before.digest || replicas.join() !== before.replicas.join()
    if (changed) this.proposal = undefined
    if (before.digest === '' && digest !== '') this.hasUnreadProofs = true
    this.inspections.keepOnly(replicas)
    this.added = replicas.filter(
      (node) => this.added.includes(node) || !before.replicas.includes(node),
    )
  }

  updateBrokers(candidates: SealedCandidates, nowMs: number): void {
    this.candidates = candidates
    this.quiet = false
    for (const node of this.view.segment.replicas) {
      this.inspections.setBoot(node, candidates.conditionOf(node).boot)
      if (candidates.conditionOf(node).isAlive) this.deadSinceMs.delete(node)
      else {
        const known = this.deadSinceMs.get(node)
        if (known === undefined) this.inspections.forget(node)
        this.deadSinceMs.set(
          node,
          Math.min(known ?? nowMs, candidates.conditionOf(node).deadSinceMs ?? nowMs),
        )
      }
    }
  }

  /** Records an inspect response, unless it comes from an earlier boot. */
  onInspectAnswer(from: NodeId, answer: InspectAnswer, nowMs: number, boot: number): void {
    if (!this.view.segment.replicas.includes(from)) return
    const known = this.candidates?.conditionOf(from)
    if (known?.isAlive === false || boot < (known?.boot ?? boot)) return
    const changed = this.inspections.onAnswer(from, answer, nowMs)
    if (answer.kind !== 'damaged' || !changed) return
    this.report.log('warn', 'a replica of a sealed segment is damaged and is being repaired', {
      replica: from,
      why: answer.why,
    })
  }

  onProposalOutcome(outcome: ProposalOutcome, nowMs: number): void {
    const { proposal } = this
    if (proposal === undefined) return
    if (outcome === 'applied') {
      proposal.dueMs = nowMs + PROPOSAL_OUTCOME_TIMEOUT_MS
      return
    }
    this.refusals++
    const pause = backoffDelayMs(this.refusals, REPLICA_CHANGE_RETRY_MS)
    if (outcome === 'unknown') proposal.dueMs = nowMs + pause
    else {
      this.proposal = undefined
      this.pausedUntilMs = nowMs + pause
    }
  }

  // ---- Decisions

  tick(nowMs: number): readonly SealedEffect[] {
    const { candidates } = this
    if (candidates === undefined) return this.report.take()
    this.updateBrokers(candidates, nowMs)
    this.reportStalls(candidates, nowMs)
    const out: SealedEffect[] = []
    let needed: readonly NodeId[] = []
    if (this.proposal !== undefined) this.repeat(this.proposal, nowMs, out)
    else if (nowMs >= this.pausedUntilMs) {
      let next = this.next(candidates, nowMs)
      if (this.hasUnreadProofs && next?.kind === 'reassign' && next.change === 'drop') {
        this.hasUnreadProofs = false
        this.inspections.keepOnly([])
        next = undefined
      }
      needed =
        next === undefined
          ? this.proofsForDrop(candidates, nowMs)
          : this.replicasToVerify(next, candidates, nowMs)
      this.inspections.need(needed, nowMs)
      if (next !== undefined && this.inspections.hasFreshProofs(nowMs))
        this.propose(next, candidates, nowMs, out)
    }
    const to = this.quiet
      ? []
      : this.inspections.due(
          this.replicasToAsk(needed, candidates, nowMs),
          this.unverifiedReplicas(),
          nowMs,
        )
    if (to.length > 0) out.push({ kind: 'inspect', to })
    return [...this.report.take(), ...out]
  }

  private replicasToAsk(
    needed: readonly NodeId[],
    candidates: SealedCandidates,
    nowMs: number,
  ): readonly NodeId[] {
    const alive = this.aliveReplicas(candidates)
    // A stalled replica is replaced only if another one is proven.
    if (this.view.segment.digest === '' || alive.some((node) => this.isStalled(node, nowMs)))
      return alive
    return alive.filter(
      (node) =>
        needed.includes(node) || this.added.includes(node) || this.inspections.wasAsked(node),
    )
  }

  /** The replicas to prove for a drop that lacks nothing else. Empty if there is no such drop. */
  private proofsForDrop(candidates: SealedCandidates, nowMs: number): readonly NodeId[] {
    const remaining = this.view.segment.replicas.filter(
      (node) => !this.needsReplacement(node, candidates, nowMs),
    )
    const presumed = remaining.filter(
      (node) => candidates.conditionOf(node).isAlive && this.isPresumed(node, nowMs),
    )
    const drop = this.drop(remaining, presumed, candidates)
    return drop === undefined ? [] : presumed.filter((node) => node !== drop.replica)
  }

  /** Reports each stall once, even if no spare broker can replace the replica. */
  private reportStalls(candidates: SealedCandidates, nowMs: number): void {
    const forMs = Math.max(this.timing.repairDelayMs, REPAIR_STALL_REPORT_MS_MIN)
    const reported = this.stalled
    this.stalled = this.aliveReplicas(candidates).filter((node) =>
      this.inspections.isStalled(node, nowMs, forMs),
    )
    for (const replica of this.stalled) {
      if (reported.includes(replica)) continue
      this.report.warn('the repair of a sealed segment makes no progress', { replica }, 'repair')
    }
  }

  /** The replicas that must be proven before the change is proposed. */
  private replicasToVerify(
    change: SettleEffect | ReassignEffect | undefined,
    candidates: SealedCandidates,
    nowMs: number,
  ): readonly NodeId[] {
    if (change === undefined || (change.kind === 'reassign' && change.change === 'add')) return []
    const dropped = change.kind === 'reassign' ? change.replica : undefined
    return this.view.segment.replicas.filter(
      (node) =>
        node !== dropped &&
        !this.needsReplacement(node, candidates, nowMs) &&
        this.isComplete(node),
    )
  }

  /** Replicas not known to have the expected digest. */
  private unverifiedReplicas(): readonly NodeId[] {
    return this.view.segment.replicas.filter((node) => !this.isComplete(node))
  }

  /** The change that is due, if any. */
  private next(
    candidates: SealedCandidates,
    nowMs: number,
  ): SettleEffect | ReassignEffect | undefined {
    const { replicas, digest } = this.view.segment
    const alive = this.aliveReplicas(candidates)
    if (alive.length === 0) this.report.reportFault(NO_REPLICA_FAULT)
    else if (this.isFaultCleared(alive, nowMs)) this.report.fault = undefined
    const found = this.inspections.digests(replicas)
    if (digest === '') {
      if (found.size > 1) this.reportDigestMismatch(found)
      const agreed = this.agreed(found, candidates, nowMs)
      if (agreed !== undefined)
        return { kind: 'settle', digest: agreed, ...this.inspections.size(agreed) }
    } else {
      found.delete(digest)
      if (found.size > 0) this.reportDigestMismatch(found)
    }
    const change = this.reassignment(candidates, nowMs)
    this.quiet =
      change === undefined &&
      digest !== '' &&
      this.isStable(alive, candidates, nowMs) &&
      found.size === 0
    if (this.quiet) this.report.fault = undefined
    return change
  }

  /** Whether the reported fault has cleared. Other replicas may still be missing. */
  private isFaultCleared(alive: readonly NodeId[], nowMs: number): boolean {
    if (this.report.fault === NO_REPLICA_FAULT) return true
    return this.view.segment.digest !== '' && alive.every((node) => this.isPresumed(node, nowMs))
  }

  /** The common digest, if all remaining replicas are complete and meet the in-sync minimum. */
  private agreed(
    found: ReadonlyMap<string, readonly NodeId[]>,
    candidates: SealedCandidates,
    nowMs: number,
  ): string | undefined {
    const { segment, policy } = this.view
    const remaining = segment.replicas.filter(
      (node) => !this.needsReplacement(node, candidates, nowMs),
    )
    const [entry] = found
    if (entry === undefined || found.size > 1) return undefined
    const [digest, complete] = entry
    const hasMinInsync =
      withoutSiblings(candidates, remaining).length >= Math.max(1, policy.minInsyncReplicas)
    return hasMinInsync && remaining.every((node) => complete.includes(node)) ? digest : undefined
  }

  private reassignment(candidates: SealedCandidates, nowMs: number): ReassignEffect | undefined {
    const { replicas } = this.view.segment
    const { replicationFactor } = this.view.policy
    const remaining = replicas.filter((node) => !this.needsReplacement(node, candidates, nowMs))
    this.obstacle = undefined
    if (withoutSiblings(candidates, remaining).length < replicationFactor) {
      const fresh = this.destination(remaining, candidates)
      this.underReplicatedSinceMs =
        fresh === undefined ? undefined : (this.underReplicatedSinceMs ?? nowMs)
      const lost = remaining.length < replicas.length
      const sinceMs = Math.min(
        this.underReplicatedSinceMs ?? nowMs,
        Math.min(nowMs, candidates.stableSince()),
      )
      const waitOver = lost || nowMs - sinceMs >= NEW_BROKER_DELAY_MS
      if (fresh !== undefined && waitOver && this.obstacle === undefined) {
        return { kind: 'reassign', change: 'add', replica: fresh, seen: replicas }
      }
    } else this.underReplicatedSinceMs = undefined
    const proven = remaining.filter(
      (node) => candidates.conditionOf(node).isAlive && this.isProven(node, nowMs),
    )
    return (
      this.dropRemoved(remaining, candidates, nowMs) ?? this.drop(remaining, proven, candidates)
    )
  }

  /** The broker for a further replica. Sets `obstacle`. */
  private destination(
    remaining: readonly NodeId[],
    candidates: SealedCandidates,
  ): NodeId | undefined {
    const { segment, policy } = this.view
    const { replicas, bytes = 0 } = segment
    const replaced = replicas.filter((node) => !remaining.includes(node))
    const others = [...replaced, ...siblingsOf(candidates, remaining)]
    const pick = (without: readonly NodeId[]): NodeId | undefined =>
      candidates
        .pick(policy.replicationFactor, remaining, undefined, new Set([...others, ...without]))
        .find((node) => !replicas.includes(node))
    if (!isHistory(segment)) return pick([])
    // A move between the cores of a server frees as much as it takes.
    const holders = [...replicas, ...siblingsOf(candidates, this.aliveReplicas(candidates))]
    const crowded = candidates.withoutRoom(bytes).filter((node) => !holders.includes(node))
    const found = pick(crowded)
    const isLastCopy = policy.replicationFactor > 1 && this.aliveReplicas(candidates).length <= 1
    if (isLastCopy) return found ?? pick([])
    if (found === undefined) this.obstacle = crowded.length > 0 ? 'room' : undefined
    else if (!holders.includes(found) && !candidates.mayCopyNow(found, bytes))
      this.obstacle = 'turn'
    return found
  }

  /** A removed broker that is down has no copy to lose, so only its replacement must be proven. */
  private dropRemoved(
    remaining: readonly NodeId[],
    candidates: SealedCandidates,
    nowMs: number,
  ): ReassignEffect | undefined {
    const { replicas, digest } = this.view.segment
    const gone = replicas.find(
      (node) =>
        candidates.conditionOf(node).role === 'removed' && !candidates.conditionOf(node).isAlive,
    )
    if (gone === undefined || digest === '') return undefined
    const copies = remaining.filter(
      (node) => candidates.conditionOf(node).isAlive && this.isPresumed(node, nowMs),
    )
    const isReplaced =
      copies.some((node) => this.added.includes(node)) &&
      withoutSiblings(candidates, copies).length >= this.view.policy.replicationFactor
    return isReplaced ? dropOf(gone, replicas) : undefined
  }

  private drop(
    remaining: readonly NodeId[],
    proven: readonly NodeId[],
    candidates: SealedCandidates,
  ): ReassignEffect | undefined {
    const { replicas, digest } = this.view.segment
    // Until the segment is settled, any replica may hold entries that the others lack.
    if (digest === '') return undefined
    const { replicationFactor, minInsyncReplicas } = this.view.policy
    const removed = replicas.filter((node) => !remaining.includes(node))
    // A dead replica may return, so it is dropped only once fully replaced. A draining one is also
    // dropped if the cluster is too small to replace it, but not if other brokers are just down or
    // full.
    const leaving = removed.find((node) => candidates.conditionOf(node).isLeaving)
    const copies = withoutSiblings(candidates, proven).length
    const enough = Math.max(1, minInsyncReplicas, Math.min(replicationFactor, candidates.members()))
    if (leaving !== undefined && copies >= enough) return dropOf(leaving, replicas)
    const [lost] = removed
    if (lost !== undefined && copies >= replicationFactor) return dropOf(lost, replicas)
    const serverOf = serversIn(candidates)
    const sharing = sharingServer(replicas, serverOf)
    const doubled = sharing.findLast((node) =>
      proven.some((other) => other !== node && serverOf(other) === serverOf(node)),
    )
    if (doubled !== undefined) return dropOf(doubled, replicas)
    if (sharing.length + removed.length > 0 || remaining.length <= replicationFactor)
      return undefined
    const crowded = candidates.dispensable(remaining)
    const surplus = crowded.findLast((node) => !proven.includes(node)) ?? crowded.at(-1)
    const without = proven.filter((node) => node !== surplus)
    return surplus !== undefined && without.length >= replicationFactor
      ? dropOf(surplus, replicas)
      : undefined
  }

  private isProven(node: NodeId, nowMs: number): boolean {
    return this.isComplete(node) && !this.isStalled(node, nowMs)
  }

  /** Whether the replica is proven, or is an old one about which nothing is known. */
  private isPresumed(node: NodeId, nowMs: number): boolean {
    if (this.added.includes(node) || this.inspections.hasAnswered(node))
      return this.isProven(node, nowMs)
    return !this.isStalled(node, nowMs)
  }

  private isStalled(node: NodeId, nowMs: number): boolean {
    return this.inspections.isStalled(node, nowMs, this.timing.repairDelayMs)
  }

  private isComplete(node: NodeId): boolean {
    const { digest, replicas } = this.view.segment
    if (digest !== '') return this.inspections.hasDigest(node, digest)
    const found = this.inspections.digests(replicas)
    const [agreed] = found.keys()
    return found.size === 1 && agreed !== undefined && this.inspections.hasDigest(node, agreed)
  }

  /** Whether to replace the replica: it is draining, or has been dead or stalled too long. */
  private needsReplacement(node: NodeId, candidates: SealedCandidates, nowMs: number): boolean {
    if (candidates.conditionOf(node).isLeaving) return true
    const { segment, policy } = this.view
    const since = this.deadSinceMs.get(node)
    if (since !== undefined)
      return (
        nowMs - since >= this.timing.repairDelayMs && !awaitsReturn(segment, policy, candidates)
      )
    if (!this.isStalled(node, nowMs)) return false
    // Replacing a stalled replica helps only if there is a complete copy to repair from.
    const { replicas } = segment
    const others = replicas.length < 2 * policy.replicationFactor
    return others && replicas.some((other) => this.isProven(other, nowMs))
  }

  /** Whether there is nothing to do until cluster membership changes. */
  private isStable(alive: readonly NodeId[], candidates: SealedCandidates, nowMs: number): boolean {
    const { replicas } = this.view.segment
    if (alive.length === 0 || this.underReplicatedSinceMs !== undefined) return false
    const overReplicated =
      replicas.length >
      Math.min(this.view.policy.replicationFactor, withoutSiblings(candidates, replicas).length)
    const all =
      alive.length === replicas.length &&
      !alive.some((node) => candidates.conditionOf(node).isLeaving)
    if (all && !overReplicated) return !this.awaitsCopies || this.copying.length === 0
    return (
      alive.every(
        (node) => this.isPresumed(node, nowMs) || this.mayProveLater(node, candidates, nowMs),
      ) && this.proofsForDrop(candidates, nowMs).length === 0
    )
  }

  /** Each retry for room has a new reconciler, which must not repeat a proof that allows no drop. */
  private mayProveLater(node: NodeId, candidates: SealedCandidates, nowMs: number): boolean {
    if (!this.lacksRoom || !this.addedEarlier.includes(node) || this.inspections.wasAsked(node))
      return false
    const remaining = this.view.segment.replicas.filter(
      (other) => !this.needsReplacement(other, candidates, nowMs),
    )
    const alive = remaining.filter((other) => candidates.conditionOf(other).isAlive)
    return this.drop(remaining, alive, candidates) === undefined
  }

  private aliveReplicas(candidates: SealedCandidates): readonly NodeId[] {
    return this.view.segment.replicas.filter((node) => candidates.conditionOf(node).isAlive)
  }

  private propose(
    effect: SettleEffect | ReassignEffect,
    candidates: SealedCandidates,
    nowMs: number,
    out: SealedEffect[],
  ): void {
    this.proposal = { effect, dueMs: nowMs + PROPOSAL_OUTCOME_TIMEOUT_MS }
    if (effect.kind === 'settle') this.report.fault = undefined
    else {
      const text = this.explain(effect, candidates, nowMs)
      const { replicas } = this.view.segment
      this.report.log('info', text, { broker: effect.replica, replicas })
    }
    out.push(effect)
  }

  private explain(
    { change, replica, seen }: ReassignEffect,
    candidates: SealedCandidates,
    nowMs: number,
  ): string {
    const causes = (change === 'add' ? seen : [replica])
      .filter((node) => this.needsReplacement(node, candidates, nowMs))
      .map((node) => {
        if (candidates.conditionOf(node).isLeaving) return `${node} is drained or removed`
        return candidates.conditionOf(node).isAlive
          ? `the copy of ${node} makes no progress`
          : `${node} is lost`
      })
    const count = `it is on ${seen.length} of ${this.view.policy.replicationFactor} brokers`
    const reason = causes.length > 0 ? causes.join(', ') : count
    return change === 'add'
      ? `adding a replica to a sealed segment: ${reason}`
      : `removing a replica from a sealed segment: ${reason}`
  }

  /** Repeats a settle. A reassignment is planned again, since the replica may now be needed. */
  private repeat(
    proposal: { effect: SettleEffect | ReassignEffect; dueMs: number },
    nowMs: number,
    out: SealedEffect[],
  ): void {
    if (nowMs < proposal.dueMs) return
    if (proposal.effect.kind === 'settle') {
      proposal.dueMs = nowMs + PROPOSAL_OUTCOME_TIMEOUT_MS
      out.push(proposal.effect)
    } else this.proposal = undefined
  }

  private reportDigestMismatch(found: ReadonlyMap<string, readonly NodeId[]>): void {
    const text = 'complete replicas of a sealed segment have different digests'
    this.report.reportFault(text, {
      settled: this.view.segment.digest,
      digests: Object.fromEntries(found),
    })
  }

  private logFields(): Readonly<Record<string, unknown>> {
    const { topicId, range, segment } = this.view
    return { topicId, range, segment: segment.segment }
  }
}

function dropOf(replica: NodeId, seen: readonly NodeId[]): ReassignEffect {
  return { kind: 'reassign', change: 'drop', replica, seen }
}
