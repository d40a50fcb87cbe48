// Chooses the leaders that a saturated broker hands over, or the range that it splits. Loads are
// fractions of an event loop's time.
//
// A plan must lower the highest load among the brokers that it changes, so plans cannot form a cycle
// under steady load. Moves come first, because they add no ranges and no requests.

import type { NodeId } from '../../model/ids.ts'
import { SATURATED } from '../../model/limits.ts'
import {
  type SplitPoint,
  splitTransfers,
  type Transfer,
  type WorkByPartition,
  wholeTransfer,
} from './range-work.ts'
import { type Located, spreadGain } from './striping.ts'

/** Moves stop at this load. Merges and the balancer's other moves add no work beyond it. */
export const BUSY = 0.6
/** The least by which a plan must lower the highest load: by small moves, or by one large step. */
const MOVE_GAIN_MIN = 0.05
const STEP_GAIN_MIN = 0.1
/** A range with less work counts as idle. */
export const WORK_MIN = 0.001
const MOVES_MAX = 32

export interface LedRange {
  readonly id: string
  /** Leader first. */
  readonly replicas: readonly NodeId[]
  readonly partitions: WorkByPartition
  readonly mayMove: boolean
  readonly maySplit: boolean
}

export interface WorkScale {
  /** The load per µs of list price, if requests cause all of the broker's load. */
  readonly perPrice: number
  /** The fraction of the load that requests can plausibly cause. */
  readonly explained: number
}

export interface ReliefInput {
  readonly load: number
  readonly scale: WorkScale
  readonly ranges: readonly LedRange[]
  /** All brokers that may hold replicas. */
  readonly brokers: readonly Located[]
  /** The loads of those that may take work. */
  readonly targets: ReadonlyMap<NodeId, number>
}

export interface Handover {
  readonly id: string
  readonly target: NodeId
  /** Of the range, or of the child that moves. */
  readonly replicas: readonly NodeId[]
  readonly split: SplitPoint | undefined
  readonly relief: number
  readonly added: number
}

interface Plan {
  readonly handovers: readonly Handover[]
  /** The highest load afterwards. */
  readonly peak: number
}

/** Empty if nothing would help. */
export function planRelief(input: ReliefInput): readonly Handover[] {
  const none: Plan = { handovers: [], peak: input.load }
  const ifGains = (plan: Plan, gain: number): Plan => {
    const relief = plan.handovers.reduce((sum, handover) => sum + handover.relief, 0)
    return Math.min(input.load - plan.peak, relief * input.scale.explained) >= gain ? plan : none
  }
  const movable = input.ranges
    .filter(({ mayMove }) => mayMove)
    .map((range) => ({ range, transfer: wholeTransfer(range.partitions) }))
    .sort((a, b) => b.transfer.relief - a.transfer.relief)
  let moves = ifGains(evenOut(input, movable), MOVE_GAIN_MIN)
  if (moves.peak <= SATURATED - MOVE_GAIN_MIN) return moves.handovers
  // One large range may leave its new leader the busier one, and still lower the peak.
  for (const { range, transfer } of movable)
    moves = lower(moves, ifGains(bestSingle(input, range, [transfer]), STEP_GAIN_MIN))
  let split = none
  for (const range of input.ranges.filter(({ maySplit }) => maySplit)) {
    const best = bestSingle(input, range, splitTransfers(range.partitions))
    split = lower(split, ifGains(best, STEP_GAIN_MIN))
  }
  return split.peak <= moves.peak - MOVE_GAIN_MIN ? split.handovers : moves.handovers
}

/** Gives the busiest ranges to the least loaded brokers, as long as those do not overtake this one. */
function evenOut(
  input: ReliefInput,
  movable: readonly { readonly range: LedRange; readonly transfer: Transfer }[],
): Plan {
  const targets = new Map(input.targets)
  const handovers: Handover[] = []
  let { load } = input
  let highest = 0
  for (const { range, transfer } of movable) {
    if (load <= BUSY || handovers.length === MOVES_MAX) break
    const { handovers: best } = bestSingle({ ...input, load, targets }, range, [transfer])
    for (const handover of best) {
      const after = (targets.get(handover.target) ?? 0) + handover.added
      if (after > Math.max(BUSY, load - handover.relief)) continue
      load -= handover.relief
      highest = Math.max(highest, after)
      targets.set(handover.target, after)
      handovers.push(handover)
    }
  }
  return { handovers, peak: Math.max(load, highest) }
}

function bestSingle(
  { load, scale, brokers, targets }: ReliefInput,
  range: LedRange,
  transfers: Iterable<Transfer & Partial<SplitPoint>>,
): Plan {
  let best: Plan = { handovers: [], peak: load }
  const places = placesOf(range.replicas, brokers, targets)
  for (const { at, side, ...transfer } of transfers) {
    for (const { target, replicas, targetLoad, follows, leaves } of places) {
      const streamed = leaves ? transfer.streamed : 0
      const relief = (transfer.relief + streamed) * scale.perPrice
      const stored = transfer.stored * scale.perPrice
      // A follower's load includes the appends, unless their list price is too high for the leader too.
      const storing = follows ? Math.max(0, stored - targetLoad) : stored
      const added = (transfer.added + streamed) * scale.perPrice + storing
      const peak = Math.max(load - relief, targetLoad + added)
      if (relief < WORK_MIN || peak >= best.peak) continue
      const split = at === undefined || side === undefined ? undefined : { at, side }
      best = { handovers: [{ id: range.id, target, replicas, split, relief, added }], peak }
    }
  }
  return best
}

interface Place {
  readonly target: NodeId
  readonly targetLoad: number
  readonly replicas: readonly NodeId[]
  readonly follows: boolean
  /** Whether the present leader gives up its replica. */
  readonly leaves: boolean
}

/**
 * The least loaded follower, and the least loaded other broker that can replace a replica without
 * narrowing the spread over servers, hosts and racks. A range with an ineligible replica is left to fail-over.
 */
function placesOf(
  current: readonly NodeId[],
  brokers: readonly Located[],
  targets: ReadonlyMap<NodeId, number>,
): readonly Place[] {
  const on = (nodes: readonly NodeId[]): readonly Located[] =>
    brokers.filter(({ node }) => nodes.includes(node))
  if (on(current).length < current.length) return []
  const places = new Map<boolean, Place>()
  for (const [target, targetLoad] of [...targets].sort((a, b) => a[1] - b[1])) {
    const follows = current.includes(target)
    if (places.has(follows)) continue
    const replicas = (follows ? [target] : current)
      .map((dropped) => [target, ...current.filter((node) => node !== dropped)])
      .find((nodes) => spreadGain(on(nodes), on(current)) >= 0)
    if (replicas === undefined) continue
    const leaves = replicas.every((node) => node !== current[0])
    places.set(follows, { target, targetLoad, replicas, follows, leaves })
  }
  return [...places.values()]
}

function lower(a: Plan, b: Plan): Plan {
  return b.peak < a.peak ? b : a
}
