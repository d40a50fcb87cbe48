// Generates a cluster test plan from a seed: brokers, clocks, settings and timed faults. Plans are
// plain data so that they can be saved and shrunk. Clients generate their own requests.
//
// Each seed enables a subset of fault kinds (swarm testing). With all enabled, runs would make too
// little progress to reach interesting states.
//
//   safety     faults last until the end; only invariants are checked
//   liveness   faults end after two thirds, except for one optional cut; the cluster must recover

import { type Prng, prng } from '../../../base/prng.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { type FaultKind, oneOf, randomFault } from '../../faults/random.ts'
import type { Fault, Hosts, Timed } from '../../faults/steps.ts'
import { CLOCK_RATES, type ClockPlan } from '../../ports/machine-clock.ts'
import { type StoragePlan, storagePlan } from '../storage/plan.ts'

export interface ClusterPlan {
  readonly seed: number
  readonly mode: 'safety' | 'liveness'
  readonly brokers: readonly ClockPlan[]
  readonly settings: StoragePlan['settings']
  /** Host names of the clients. */
  readonly metadataClients: readonly string[]
  readonly recordClients: readonly string[]
  readonly steps: readonly Timed<Fault>[]
  /** Raft entries retained after a snapshot. A low value forces snapshot transfers. */
  readonly entriesKept?: number
  /** In liveness mode, two brokers whose link stays cut. */
  readonly lastingCut?: readonly [number, number]
}

/** Duration of the workload. */
export const RUN_MS = 60_000
export const FAULTS_END_MS = 40_000
const BROKERS_MAX = 5
const ENTRIES_KEPT_FEW = 5
const METADATA_CLIENTS = 6
const RECORD_CLIENTS = 2

const FAULT_KINDS: readonly FaultKind[] = [
  'partition',
  'partition',
  'cut',
  'cut',
  'slow-link',
  'lossy-link',
  'reset',
  'reset-after',
  'half-open',
  'pause',
  'pause',
  'kill',
  'power-cut',
  'power-cut',
  'crash-at-operation',
  'stop',
  'wall',
  'slow-disk',
  'fail-disk',
  'wipe',
  'restore',
  'move',
  'hand-over',
]

export function clusterPlan(seed: number): ClusterPlan {
  const rng = prng(seed)
  const count = 1 + rng.below(BROKERS_MAX)
  const mode = rng.below(2) === 0 ? 'safety' : 'liveness'
  const clients = (kind: string, many: number): readonly string[] =>
    Array.from({ length: many }, (_, i) => `${kind}${i + 1}`)
  const metadataClients = clients('m', METADATA_CLIENTS)
  const recordClients = clients('r', RECORD_CLIENTS)
  const hosts = { brokers: count, clients: [...metadataClients, ...recordClients] }
  return {
    seed,
    mode,
    brokers: Array.from({ length: count }, () => clockPlan(rng)),
    settings: storagePlan(rng.u32()).settings,
    metadataClients,
    recordClients,
    steps: steps(rng, hosts, mode === 'safety' ? RUN_MS : FAULTS_END_MS),
    ...(mode === 'liveness' && count >= 3 && rng.below(2) === 0 && { lastingCut: [0, 1] }),
    ...(rng.below(2) === 0 && { entriesKept: ENTRIES_KEPT_FEW }),
  }
}

function clockPlan(rng: Prng): ClockPlan {
  const [slow, fast] = CLOCK_RATES
  const rates = [1, slow, fast, slow + rng.float() * (fast - slow)]
  return {
    clockRate: oneOf(rng, rates),
    clockStartMs: rng.below(1_000_000_000),
  }
}

function steps(rng: Prng, hosts: Hosts, untilMs: number): readonly Timed<Fault>[] {
  const alone = hosts.brokers === 1
  const kinds = FAULT_KINDS.filter(
    (kind) => rng.below(3) === 0 && !(kind === 'restore' && !alone && exempt('rolled-back-disk')),
  )
  if (kinds.length === 0) return []
  const loser = exempt('one-disk-lost', hosts.brokers === 2 ? undefined : rng.below(hosts.brokers))
  const planned: Timed<Fault>[] = []
  for (let left = 3 + rng.below(25); left > 0; left--) {
    const kind = oneOf(rng, kinds)
    const atMs = rng.below(untilMs)
    for (const step of randomFault(rng, kind, hosts, loser)) {
      planned.push({ ...step, atMs: Math.min(untilMs, atMs + (step.afterMs ?? 0)) })
    }
  }
  return planned.sort((a, b) => a.atMs - b.atMs)
}
