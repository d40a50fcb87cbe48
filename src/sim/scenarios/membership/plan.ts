// Generates a membership test plan: brokers, seed lists and timed faults. As in ../cluster/plan.ts,
// each seed enables a subset of fault kinds.
//
//   brokers start ─> workload and faults ─> convergence ─> isolate one broker, or restart all

import { type Prng, prng } from '../../../base/prng.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { type FaultKind, oneOf, randomFault } from '../../faults/random.ts'
import type { Fault, Timed } from '../../faults/steps.ts'
import { type Hosts } from '../../faults/steps.ts'
import { type ClockPlan, drawnClock } from '../../ports/machine-clock.ts'
import { brokerHost } from '../../settings.ts'
import { type StoragePlan, storagePlan } from '../storage/plan.ts'

/** A step that destroys a data directory runs only if every shard keeps its quorum. */
export type ChangeStep =
  /** A new broker joins. */
  | { readonly kind: 'join'; readonly broker: number }
  /** The broker stops gracefully and never returns. */
  | { readonly kind: 'retire'; readonly broker: number }
  /** The broker loses its disk and rejoins as a new node. */
  | { readonly kind: 'replace'; readonly broker: number; readonly downMs: number }
  /**
   * Like `replace`, but without seeds: the broker must rejoin, or detect the second cluster that it founds.
   */
  | { readonly kind: 'mistake'; readonly broker: number; readonly downMs: number }
  /** Moves all shards off the broker. `undrain` reverses this. */
  | { readonly kind: 'drain'; readonly broker: number }
  | { readonly kind: 'undrain'; readonly broker: number }
  /** The broker is decommissioned, then wiped, and rejoins as a new node. */
  | { readonly kind: 'remove'; readonly broker: number; readonly downMs: number }
  /** All brokers stop or are killed at once, and restart at different times. */
  | { readonly kind: 'mass-restart'; readonly gently: boolean; readonly downMs: readonly number[] }

export type MembershipStep =
  | Exclude<Fault, { kind: 'move' | 'hand-over' | 'wipe' | 'copy' | 'restore' }>
  | ChangeStep

/** `atMs` counts from when the first brokers are up. */
type TimedStep = Timed<MembershipStep>

export interface MembershipPlan {
  readonly seed: number
  readonly shards: number
  /** The first broker bootstraps the cluster. */
  readonly brokers: readonly MemberPlan[]
  readonly settings: StoragePlan['settings']
  /** Downtime after which a broker's shards are reassigned. */
  readonly replaceMs: number
  /** Whether the operator marks permanently lost nodes as removed. */
  readonly tidy: boolean
  readonly packetLoss: number
  readonly packetDoubling: number
  readonly clients: readonly string[]
  readonly thinkMsMax: number
  readonly steps: readonly TimedStep[]
  readonly ending: 'black hole' | 'restart'
}

interface MemberPlan extends ClockPlan {
  /** Broker indexes, possibly including this broker's own. */
  readonly seeds: readonly number[]
  /** Start time of an initial broker. Undefined if a `join` step starts it. */
  readonly startsAtMs: number | undefined
}

/** Duration of the workload. */
export const RUN_MS = 40_000
export const FAULTS_END_MS = 32_000
const MANY = 20
const FEW_MAX = 7
/** One seed in this many uses a large cluster. */
const MANY_EVERY = 50

const FAULT_KINDS: readonly FaultKind[] = [
  'partition',
  'partition',
  'cut',
  'slow-link',
  'lossy-link',
  'lossy-link',
  'reset',
  'half-open',
  'pause',
  'pause',
  'kill',
  'kill',
  'power-cut',
  'crash-at-operation',
  'stop',
  'slow-disk',
  'fail-disk',
  'wall',
]

type ChangeKind = Exclude<ChangeStep['kind'], 'join' | 'undrain'> | 'long partition'

const CHANGE_KINDS: readonly ChangeKind[] = [
  'retire',
  'replace',
  'replace',
  'mistake',
  'drain',
  'remove',
  'mass-restart',
  'long partition',
]

export function membershipPlan(seed: number): MembershipPlan {
  const rng = prng(seed)
  const many = rng.below(MANY_EVERY) === 0
  const count = many ? 8 + rng.below(MANY - 7) : 1 + rng.below(FEW_MAX)
  const first = rng.below(2) === 0 ? count : 1 + rng.below(count)
  const packetLoss = (rng.below(3) === 0 ? 0.1 : 0) * rng.float()
  const clients = Array.from({ length: many ? 1 : 3 }, (_, i) => `m${i + 1}`)
  return {
    seed,
    shards: many || rng.below(3) > 0 ? 4 : 8,
    brokers: Array.from({ length: count }, (_, i) => memberPlan(rng, i, first)),
    settings: storagePlan(rng.u32()).settings,
    replaceMs: 4000 + rng.below(8000),
    tidy: rng.below(2) === 0,
    packetLoss,
    packetDoubling: (rng.below(3) === 0 ? 0.2 : 0) * rng.float(),
    clients,
    thinkMsMax: many ? 2000 : 1200,
    steps: steps(rng, { brokers: count, clients }, first),

    ending:
      (packetLoss > 0 && exempt('isolation-with-packet-loss')) || rng.below(2) > 0
        ? 'restart'
        : 'black hole',
  }
}

function memberPlan(rng: Prng, broker: number, first: number): MemberPlan {
  return {
    ...drawnClock(rng),
    seeds: seedsOf(rng, broker, first),
    startsAtMs: broker < first ? rng.below(3000) : undefined,
  }
}

/** Seed lists lead transitively to broker 0, which bootstraps. Seeds may be down at first. */
function seedsOf(rng: Prng, broker: number, first: number): readonly number[] {
  const itself = rng.below(2) === 0 ? [broker] : []
  if (broker === 0) return itself
  const older = Math.min(broker, first)
  const seeds = Array.from({ length: 1 + rng.below(3) }, () => rng.below(older))
  return [...itself, ...new Set(seeds)]
}

function steps(rng: Prng, hosts: Hosts, first: number): readonly TimedStep[] {
  const planned: TimedStep[] = []
  const at = (step: MembershipStep): void => {
    planned.push({ ...step, atMs: rng.below(FAULTS_END_MS) })
  }
  for (let broker = first; broker < hosts.brokers; broker++) at({ kind: 'join', broker })
  const kinds = FAULT_KINDS.filter(() => rng.below(4) === 0)
  for (let left = kinds.length === 0 ? 0 : rng.below(12); left > 0; left--) {
    const kind = oneOf(rng, kinds)
    for (const step of randomFault(rng, kind, hosts, undefined)) {
      if (isPlain(step)) at(step)
    }
  }
  const joinKinds = CHANGE_KINDS.filter(() => rng.below(3) === 0)
  for (let left = joinKinds.length === 0 ? 0 : 1 + rng.below(6); left > 0; left--) {
    const step = randomChange(rng, oneOf(rng, joinKinds), hosts)
    at(step)
    if (step.kind === 'drain' && rng.below(3) > 0) at({ kind: 'undrain', broker: step.broker })
  }
  return planned.sort((a, b) => a.atMs - b.atMs)
}

function isPlain(step: Fault): step is Exclude<MembershipStep, ChangeStep> {
  return !['move', 'hand-over', 'wipe', 'copy', 'restore'].includes(step.kind)
}

function randomChange(rng: Prng, kind: ChangeKind, hosts: Hosts): MembershipStep {
  const broker = rng.below(hosts.brokers)
  const downMs = 1 + rng.below(rng.below(2) === 0 ? 500 : 8000)
  switch (kind) {
    case 'retire':
    case 'drain':
      return { kind, broker }
    case 'replace':
    case 'mistake':
    case 'remove':
      return { kind, broker, downMs }
    case 'mass-restart': {
      const each = Array.from({ length: hosts.brokers }, () => 1 + rng.below(downMs))
      return { kind, gently: rng.below(2) === 0, downMs: each }
    }
    case 'long partition': {
      // Long enough for SWIM to declare the isolated brokers dead and gossip it.
      const inside = Array.from({ length: hosts.brokers }, (_, i) => brokerHost(i)).filter(
        (_, i) => i === broker || rng.below(3) === 0,
      )
      return { kind: 'partition', side: inside, way: 'both', forMs: 12_000 + rng.below(15_000) }
    }
  }
}
