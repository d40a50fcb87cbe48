// The plan of the scenario `groups`: members of one group join, leave, pause, crash and get cut off
// while brokers fail and topics change.

import type { Prng } from '../../../base/prng.ts'
import { prng } from '../../../base/prng.ts'
import { oneOf } from '../../faults/random.ts'
import type { Fault } from '../../faults/steps.ts'
import { brokerHost } from '../../settings.ts'
import type { CombinedPlan, Step, TimedStep } from '../../workloads/plan.ts'
import { FAULTS_END_MS, memberHost, WORKERS } from '../../workloads/plan.ts'
import { drawVerdictSteps } from './episodes.ts'
import { bareSetup } from './plan.ts'

const BROKERS = 3
const SLOTS = 5

export function groupPlan(seed: number): CombinedPlan {
  const rng = prng(seed)
  const healthyMembers = seed % 3 === 0
  const slots = Array.from({ length: SLOTS }, () => ({
    style: oneOf(rng, ['automatic', 'manual', 'deferred'] as const),
    isStatic: rng.below(4) === 0,
    workMs: oneOf(rng, [5, 50, 200]),
  }))
  const steps = [0, 1, 2].map(
    (slot): TimedStep => ({
      kind: 'worker',
      action: 'join',
      slot,
      forMs: 0,
      atMs: rng.below(1000),
    }),
  )
  for (let atMs = 2000; atMs < FAULTS_END_MS; atMs += rng.below(3000))
    steps.push({ ...memberStep(rng, healthyMembers), atMs })
  for (let atMs = 3000 + rng.below(5000); atMs < FAULTS_END_MS; atMs += 7000 + rng.below(8000))
    steps.push({ kind: 'fault', fault: brokerFault(rng, healthyMembers), atMs })
  steps.push(...drawVerdictSteps(seed, BROKERS))
  return {
    ...bareSetup(BROKERS),
    seed,
    workers: { healthyMembers, fromLatest: seed % 2 === 1, slots },
    steps: steps.sort((a, b) => a.atMs - b.atMs),
  }
}

/** The plan of the scenario `jobs`: the same broker faults, beside the workers of `run`. */
export function jobsPlan(seed: number): CombinedPlan {
  return { hasJobs: true, ...faultsPlan(seed) }
}

/** The plan of the scenario `webhooks`: those faults beside senders with deduplication ids. */
export function webhooksPlan(seed: number): CombinedPlan {
  return { hasWebhooks: true, ...faultsPlan(seed) }
}

function faultsPlan(seed: number): CombinedPlan {
  const rng = prng(seed)
  const steps: TimedStep[] = []
  for (let atMs = 3000 + rng.below(5000); atMs < FAULTS_END_MS; atMs += 7000 + rng.below(8000))
    steps.push({ kind: 'fault', fault: brokerFault(rng, false), atMs })
  steps.push(...drawVerdictSteps(seed, BROKERS))
  return { ...bareSetup(BROKERS), seed, steps: steps.sort((a, b) => a.atMs - b.atMs) }
}

function memberStep(rng: Prng, healthy: boolean): Step {
  const slot = rng.below(SLOTS)
  const host = memberHost(WORKERS, slot)
  const forMs = 1000 + rng.below(9000)
  const worker = (action: 'join' | 'leave' | 'crash' | 'suspend'): Step => ({
    kind: 'worker',
    action,
    slot,
    forMs,
  })
  const join = worker('join')
  const harmless: Step[] = [
    join,
    join,
    join,
    worker('leave'),
    { kind: 'worker-topics', action: oneOf(rng, ['recreate', 'add-partitions'] as const) },
  ]
  if (healthy) return oneOf(rng, harmless)
  const way = oneOf(rng, ['both', 'in', 'out'] as const)
  return oneOf<Step>(rng, [
    ...harmless,
    worker('crash'),
    worker('suspend'),
    { kind: 'fault', fault: { kind: 'partition', side: [host], way, forMs } },
    {
      kind: 'fault',
      fault: { kind: 'cut', from: host, to: brokerHost(rng.below(BROKERS)), way: 'both', forMs },
    },
    { kind: 'fault', fault: { kind: 'reset', host } },
  ])
}

function brokerFault(rng: Prng, healthy: boolean): Fault {
  const broker = rng.below(BROKERS)
  const downMs = 2000 + rng.below(5000)
  const faults: Fault[] = [
    { kind: 'kill', broker, downMs },
    { kind: 'stop', broker, downMs },
    { kind: 'pause', broker, forMs: downMs, timersFirst: rng.below(2) === 0 },
    { kind: 'power-cut', brokers: [broker], keep: 'none', downMs: [downMs] },
  ]
  if (healthy) return oneOf(rng, faults)
  return oneOf<Fault>(rng, [
    ...faults,
    { kind: 'partition', side: [brokerHost(broker)], way: 'both', forMs: downMs },
    { kind: 'power-cut', brokers: [0, 1, 2], keep: 'some', downMs: [500, 1000, downMs] },
  ])
}
