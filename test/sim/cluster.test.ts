// The cluster scenario (brokers and clients on a faulty network): many seeds, and determinism.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterPlan } from '../../src/sim/scenarios/cluster/plan.ts'
import { SOAK, seedCount } from '../support/seed-count.ts'
import { findNothing, sameHere, testRegressions } from './checks.ts'

const SEEDS = seedCount(200, 8)

/** Faults that must occur in at least one run. Packet faults are not covered. */
const KINDS = [
  'partition',
  'cut',
  'lasting cut',
  'slow-link',
  'lossy-link',
  'reset',
  'cutShort',
  'half-open',
  'stalls',
  'timeouts',
  'unansweredDials',
  'pause',
  'kill',
  'power-cut',
  'power cut of several',
  'power cut of all',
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

test('cluster plans cover 1 to 5 brokers and both modes, with at most 5 % clock drift', () => {
  const plans = Array.from({ length: 200 }, (_, seed) => clusterPlan(seed))
  for (let brokers = 1; brokers <= 5; brokers++) {
    assert.ok(plans.some((plan) => plan.brokers.length === brokers))
  }
  for (const mode of ['safety', 'liveness']) assert.ok(plans.some((plan) => plan.mode === mode))
  for (const { brokers, mode, lastingCut } of plans) {
    if (lastingCut !== undefined) assert.ok(mode === 'liveness' && brokers.length >= 3)
    const rates = brokers.map(({ clockRate }) => clockRate)
    assert.ok(Math.max(...rates) / Math.min(...rates) <= 1.05)
  }
})

test('broker guarantees hold under network, host and clock faults', async (t) => {
  const { counts, digests } = await findNothing('cluster', SEEDS)
  assert.equal(counts['seeds below 500 operations'], 0)
  assert.ok((counts['virtual seconds'] ?? 0) >= 60 * SEEDS)
  assert.ok((counts['answered'] ?? 0) > 0.8 * (counts['operations'] ?? 0))
  // Only the full seed count reaches every kind of fault.
  for (const kind of SOAK ? KINDS : []) assert.ok((counts[kind] ?? 0) > 0, `${kind} never struck`)
  await t.test(
    'a cluster simulation seed gives the same trace in the main thread and in a worker',
    () => sameHere('cluster', digests, 3, 500),
  )
})

testRegressions('cluster', 'test/sim/regressions/cluster')
