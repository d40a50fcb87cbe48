// What the plans of the scenarios cover, and what they leave out.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterPlan } from '../../src/sim/scenarios/cluster/plan.ts'
import { membershipPlan } from '../../src/sim/scenarios/membership/plan.ts'
import { replicationPlan } from '../../src/sim/scenarios/replication/plan.ts'
import { storagePlan } from '../../src/sim/scenarios/storage/plan.ts'

function damagesFiles(step: { readonly kind: string }): step is { kind: 'flip'; broker: number } {
  return step.kind === 'flip' || step.kind === 'flip-log' || step.kind === 'lose-files'
}

test('cluster plans cover 1 to 5 brokers, both modes and lasting cuts, with at most 5 % clock drift', () => {
  const plans = Array.from({ length: 200 }, (_, seed) => clusterPlan(seed))
  for (let brokers = 1; brokers <= 5; brokers++) {
    assert.ok(plans.some((plan) => plan.brokers.length === brokers))
  }
  for (const mode of ['safety', 'liveness']) assert.ok(plans.some((plan) => plan.mode === mode))
  assert.ok(plans.some(({ lastingCut }) => lastingCut !== undefined))
  for (const { brokers, mode, lastingCut } of plans) {
    if (lastingCut !== undefined) assert.ok(mode === 'liveness' && brokers.length >= 3)
    const rates = brokers.map(({ clockRate }) => clockRate)
    assert.ok(Math.max(...rates) / Math.min(...rates) <= 1.05)
  }
})

test('membership plans cover 1 to 20 brokers that start together or join later, through an earlier broker', () => {
  const plans = Array.from({ length: 5000 }, (_, seed) => membershipPlan(seed))
  for (let count = 1; count <= 20; count++) {
    assert.ok(
      plans.some(({ brokers }) => brokers.length === count),
      `${count} brokers`,
    )
  }
  const joiners = plans.map(({ brokers, steps }) => {
    const late = brokers.flatMap(({ startsAtMs }, i) => (startsAtMs === undefined ? [i] : []))
    const joins = steps.flatMap((step) => (step.kind === 'join' ? [step.broker] : []))
    assert.deepEqual(new Set(joins), new Set(late))
    return late.length
  })
  assert.ok(joiners.includes(0) && joiners.some((count) => count > 1))
  const seedsOf = plans.flatMap(({ brokers }) => brokers.map(({ seeds }, i) => ({ seeds, i })))
  assert.ok(
    seedsOf.some(({ seeds, i }) => i > 0 && seeds.includes(i)),
    'itself among its seeds',
  )
  for (const { seeds, i } of seedsOf) assert.ok(i === 0 || seeds.some((seed) => seed < i))
})

test("replication plans damage at most one broker's disk, and only at replication factor 3", () => {
  for (let seed = 0; seed < 2000; seed++) {
    const { steps, topics } = replicationPlan(seed)
    const losers = new Set<number>()
    // Which broker that is shows when it strikes.
    let aimed = 0
    for (const step of steps) {
      if (step.kind === 'aimed') aimed += step.steps.filter(damagesFiles).length
      else if (step.kind === 'wipe' || step.kind === 'restore' || damagesFiles(step)) {
        losers.add(step.broker)
      }
    }
    assert.ok(losers.size + aimed <= 1)
    if (losers.size + aimed > 0) assert.ok(topics.every(({ replicas }) => replicas === 3))
  }
})

test('storage simulation plans cover every kind of step and fault', async () => {
  const kinds = new Set<string>()
  for (let seed = 1; seed <= 200; seed++) {
    for (const { kind } of storagePlan(seed).steps) kinds.add(kind)
  }
  assert.deepEqual([...kinds].sort(), [
    'alter',
    'crash-at-operation',
    'create',
    'delete',
    'fail',
    'fail-sync',
    'fail-write',
    'full',
    'kill',
    'power-cut',
    'read',
    'reset',
    'rot',
    'send',
    'slow',
    'stop',
    'wall',
    'widen',
  ])
})
