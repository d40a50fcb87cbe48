// Successor placement: chooses the next segment's replicas, and the holder that sends them the
// range state and tail.
//
// A planned roll places the successor by load. After a failure, or with too few brokers for that:
//
//   - The holder leads the successor unless it is distrusted or draining.
//   - A broker that restores the replica count leads instead if it leads fewer ranges, which saves
//     the balancer a second roll.
//   - Healthy replicas are kept; only vacancies are filled.
//   - Draining and degraded brokers are used only to reach the minimum. So are recently failed brokers, after
//     them and oldest failure first, and then excluded ones and those that the holder cannot reach.
//   - Full brokers are the last resort. Retention frees only sealed segments, and system topics
//     can still be written there.

import { liveBrokers, substitutes } from '../../model/cluster/condition.ts'
import type { NodeId } from '../../model/ids.ts'
import type { OpenCandidates, ReconcilerView } from './reconciler-types.ts'
import { withoutSiblings } from './siblings.ts'
import type { EndReason } from './types.ts'

const STRIPED: ReadonlySet<EndReason> = new Set(['full', 'old', 'rebalance'])

interface SuccessorInput {
  readonly view: ReconcilerView
  readonly candidates: OpenCandidates
  readonly end: number
  /** Replicas that have all entries up to `end`. Never empty. */
  readonly holders: readonly NodeId[]
  readonly tailFrom: number
  readonly why: EndReason
  /** Recently failed brokers, oldest failure first. */
  readonly without: ReadonlySet<NodeId>
  /** The leader that reported the end is considered to be at fault. */
  readonly distrusted: boolean
  /** Whether replicas with full disks may be used. */
  readonly canUseFullDisks: boolean
  failedHolder(node: NodeId): boolean
}

export interface Successor {
  readonly holder: NodeId
  readonly end: number
  readonly why: EndReason
  readonly tailFrom: number
  /** Leader first. */
  readonly replicas: readonly NodeId[]
  /** Some of the replicas have full disks. */
  readonly hasFullDisks?: boolean
  /** The offsets that every partition skips after a forced end. */
  readonly gap?: number
}

export type SuccessorPlan = Successor | { readonly tooFew: number }

export function planSuccessor(input: SuccessorInput): SuccessorPlan {
  const { view, candidates, end, tailFrom, why } = input
  const { replicationFactor, minInsyncReplicas } = view.policy
  const [leader] = view.segment.replicas
  const holder = chooseHolder(input)
  const excluded = substitutes(candidates).filter(
    (node) => candidates.conditionOf(node).health === 'excluded',
  )
  const faulty = new Set([...excluded, ...candidates.conditionOf(holder).unreachable])
  const without = new Set([...[...input.without].filter((node) => !faulty.has(node)), ...faulty])
  const { distrusted } = input
  const alive = view.segment.replicas.filter((node) => candidates.conditionOf(node).isAlive)
  const first = distrusted ? anotherLeader(input, alive) : holder
  const min = Math.max(1, minInsyncReplicas)
  const out = new Set(without)
  const pick = (): readonly NodeId[] =>
    candidates.pick(
      replicationFactor,
      alive.filter((node) => !out.has(node)),
      first,
      out,
    )
  const withSubstitutes = (members: readonly NodeId[]): readonly NodeId[] =>
    members.length >= min
      ? members
      : withoutSiblings(candidates, [
          ...members,
          ...substitutes(candidates).filter((node) => !out.has(node)),
        ]).slice(0, min)
  let replicas = striped({ ...input, without }) ?? pick()
  for (const node of without) {
    // A drained broker may be switched off at any time, so a member should have a copy.
    const needsMember = replicas.length === 0 && !faulty.has(node)
    if (!needsMember && withSubstitutes(replicas).length >= min) break
    out.delete(node)
    replicas = pick()
  }
  replicas = withSubstitutes(replicas)
  if (replicas.length < min) {
    // A broker that has crashed still counts as alive and full for some seconds.
    const usable = replicas.filter((node) => !without.has(node))
    const healthy = withFullDisks(input, usable, (node) => !without.has(node))
    const all = healthy.length >= min ? healthy : withFullDisks(input, replicas, () => true)
    if (all.length < min) return { tooFew: replicas.length }
    return { holder, end, why, tailFrom, replicas: all, hasFullDisks: true }
  }
  if (distrusted && replicas[0] === leader)
    replicas = [...replicas.slice(1), ...replicas.slice(0, 1)]
  return { holder, end, why, tailFrom, replicas: withBalancedLeader(input, replicas) }
}

/** Adds the segment's full replicas, and other full brokers up to the minimum. */
function withFullDisks(
  input: SuccessorInput,
  replicas: readonly NodeId[],
  isUsable: (node: NodeId) => boolean,
): readonly NodeId[] {
  const { view, candidates } = input
  const { replicationFactor, minInsyncReplicas } = view.policy
  const alive = view.segment.replicas.filter((node) => candidates.conditionOf(node).isAlive)
  const full = fullReplicas(input, alive).filter(isUsable)
  const taken = withoutSiblings(candidates, [...full, ...replicas])
  const spare = fullReplicas(
    input,
    liveBrokers(candidates, ({ isFull }) => isFull),
  ).filter(isUsable)
  const others = withoutSiblings(candidates, [...taken, ...spare]).slice(
    taken.length,
    Math.max(1, minInsyncReplicas),
  )
  return withoutSiblings(candidates, [...full, ...others, ...replicas]).slice(0, replicationFactor)
}

function withBalancedLeader(
  { view, candidates, why }: SuccessorInput,
  replicas: readonly NodeId[],
): readonly NodeId[] {
  const added = replicas.find((node) => !view.segment.replicas.includes(node))
  if (why !== 'under-replicated' || added === undefined) return replicas
  return candidates.balanceLeader(replicas, added)
}

function striped(input: SuccessorInput): readonly NodeId[] | undefined {
  const { view, candidates, why, without, distrusted } = input
  if (!STRIPED.has(why) || distrusted) return undefined
  if (view.keepsReplicas === true && why !== 'rebalance') return undefined
  const replicas = candidates.stripe(view, without, why)
  // A set that is no smaller will do, so that leadership still rotates while a broker is down.
  const { replicationFactor } = view.policy
  const needed = Math.min(replicationFactor, view.segment.replicas.length)
  return replicas.length >= Math.max(needed, view.policy.minInsyncReplicas) ? replicas : undefined
}

/**
 * Returns the full replicas, most recent failure first. The first leads and rejects produce
 * requests, so the successor stays empty. Under a leader with free space, every produce would fail
 * a follower and cause another roll, whose tail would use up the disk reserve.
 */
function fullReplicas(input: SuccessorInput, alive: readonly NodeId[]): readonly NodeId[] {
  const { candidates, canUseFullDisks } = input
  if (!canUseFullDisks) return []
  const failed = [...input.without]
  return alive
    .filter(
      (node) => candidates.conditionOf(node).isFull && !candidates.conditionOf(node).isHandingOver,
    )
    .toSorted((a, b) => failed.indexOf(b) - failed.indexOf(a))
}

/** Picks the holder. A failed leader ranks lower, but one that only restarted does not. */
function chooseHolder(input: SuccessorInput): NodeId {
  const { holders, view, candidates, why, without } = input
  const [leader] = view.segment.replicas
  const rank = (node: NodeId): number =>
    (input.failedHolder(node) ? 8 : 0) +
    (candidates.conditionOf(node).isHandingOver ? 4 : 0) +
    (without.has(node) || candidates.conditionOf(node).isDegraded ? 2 : 0) +
    (node === leader && why === 'leader-failed' ? 1 : 0)
  const brokenLinks = (node: NodeId): number => candidates.conditionOf(node).unreachable.size
  const [best] = holders.toSorted((a, b) => rank(a) - rank(b) || brokenLinks(a) - brokenLinks(b))
  return best as NodeId
}

function anotherLeader(
  { view, without }: SuccessorInput,
  alive: readonly NodeId[],
): NodeId | undefined {
  const others = alive.filter((node) => node !== view.segment.replicas[0])
  return others.find((node) => !without.has(node)) ?? others[0]
}
