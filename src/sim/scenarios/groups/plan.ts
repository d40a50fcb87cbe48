// Derives a group scenario from a seed.

import { type Prng, prng } from '../../../base/prng.ts'
import { brokerHost } from '../../settings.ts'
import { type Step } from '../cluster/step.ts'

export const GROUP = 'workers'
export const BROKERS = 3
const SLOTS = 5
export const FAULTS_END_MS = 30_000

/** A slot is a host that runs at most one member at a time. */
export type GroupStep =
  | { readonly kind: 'join' | 'leave' | 'crash'; readonly slot: number }
  | { readonly kind: 'suspend'; readonly slot: number; readonly forMs: number }
  | { readonly kind: 'recreate' | 'add-partitions' }
  | { readonly kind: 'fault'; readonly fault: Step }

export interface SlotPlan {
  readonly style: 'automatic' | 'manual' | 'deferred'
  readonly isStatic: boolean
  /** The longest time that one record takes. */
  readonly workMs: number
}

export interface GroupPlan {
  readonly seed: number
  /** Only brokers fail, so no member may be evicted. */
  readonly healthyMembers: boolean
  /** Topics then change only after the first assignment, and nothing new may be skipped. */
  readonly fromLatest: boolean
  readonly slots: readonly SlotPlan[]
  readonly steps: readonly (GroupStep & { readonly atMs: number })[]
}

export function memberHost(slot: number): string {
  return `m${slot + 1}`
}

export function groupPlan(seed: number): GroupPlan {
  const rng = prng(seed)
  const healthyMembers = seed % 3 === 0
  const slots = Array.from({ length: SLOTS }, () => ({
    style: pick(rng, ['automatic', 'manual', 'deferred'] as const),
    isStatic: rng.below(4) === 0,
    workMs: pick(rng, [5, 50, 200]),
  }))
  const steps: GroupPlan['steps'][number][] = [0, 1, 2].map((slot) => ({
    kind: 'join',
    slot,
    atMs: rng.below(1000),
  }))
  for (let atMs = 2000; atMs < FAULTS_END_MS; atMs += rng.below(3000))
    steps.push({ ...memberStep(rng, healthyMembers), atMs })
  for (let atMs = 3000 + rng.below(5000); atMs < FAULTS_END_MS; atMs += 7000 + rng.below(8000))
    steps.push({ kind: 'fault', fault: brokerFault(rng, healthyMembers), atMs })
  return {
    seed,
    healthyMembers,
    fromLatest: seed % 2 === 1,
    slots,
    steps: steps.sort((a, b) => a.atMs - b.atMs),
  }
}

function memberStep(rng: Prng, healthy: boolean): GroupStep {
  const slot = rng.below(SLOTS)
  const host = memberHost(slot)
  const forMs = 1000 + rng.below(9000)
  const join = { kind: 'join', slot } as const
  const harmless: GroupStep[] = [
    join,
    join,
    join,
    { kind: 'leave', slot },
    { kind: pick(rng, ['recreate', 'add-partitions'] as const) },
  ]
  if (healthy) return pick(rng, harmless)
  const way = pick(rng, ['both', 'in', 'out'] as const)
  return pick<GroupStep>(rng, [
    ...harmless,
    { kind: 'crash', slot },
    { kind: 'suspend', slot, forMs },
    { kind: 'fault', fault: { kind: 'partition', side: [host], way, forMs } },
    {
      kind: 'fault',
      fault: { kind: 'cut', from: host, to: brokerHost(rng.below(BROKERS)), way: 'both', forMs },
    },
    { kind: 'fault', fault: { kind: 'reset', host } },
  ])
}

function brokerFault(rng: Prng, healthy: boolean): Step {
  const broker = rng.below(BROKERS)
  const downMs = 2000 + rng.below(5000)
  const faults: Step[] = [
    { kind: 'kill', broker, downMs },
    { kind: 'stop', broker, downMs },
    { kind: 'pause', broker, forMs: downMs, timersFirst: rng.below(2) === 0 },
    { kind: 'power-cut', brokers: [broker], keep: 'none', downMs: [downMs] },
  ]
  if (healthy) return pick(rng, faults)
  return pick<Step>(rng, [
    ...faults,
    { kind: 'partition', side: [brokerHost(broker)], way: 'both', forMs: downMs },
    { kind: 'power-cut', brokers: [0, 1, 2], keep: 'some', downMs: [500, 1000, downMs] },
  ])
}

function pick<T>(rng: Prng, choices: readonly T[]): T {
  return choices[rng.below(choices.length)] as T
}
