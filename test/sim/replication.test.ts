// The replication scenario under many seeds: three replicas with network, host and disk faults.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { replicationPlan } from '../../src/sim/scenarios/replication/plan.ts'
import { SOAK, seedCount } from '../support/seed-count.ts'
import { findNothing, sameHere, testRegressions } from './checks.ts'

const SEEDS = seedCount(150, 6)

/** Faults that must occur in at least one run. */
const KINDS = [
  'partition',
  'cut',
  'slow-link',
  'lossy-link',
  'reset',
  'cutShort',
  'half-open',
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
  'full',
  'flip',
  'flip-log',
  'lose-files',
  'drain',
  'aimed',
  'topics deleted',
]

function damagesFiles(step: { readonly kind: string }): step is { kind: 'flip'; broker: number } {
  return step.kind === 'flip' || step.kind === 'flip-log' || step.kind === 'lose-files'
}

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

test('acknowledged records survive broker faults and match on all replicas', async (t) => {
  const { counts, digests } = await findNothing('replication', SEEDS)
  assert.equal(counts['seeds below 500 operations'], 0)
  assert.ok((counts['virtual seconds'] ?? 0) >= 60 * SEEDS)
  assert.ok((counts['acknowledged'] ?? 0) > 0.4 * (counts['operations'] ?? 0))
  assert.ok((counts['segments'] ?? 0) > 20 * SEEDS)
  assert.ok((counts['looks'] ?? 0) > 10 * SEEDS)
  // Only the full seed count reaches every kind of fault.
  for (const kind of SOAK ? KINDS : []) assert.ok((counts[kind] ?? 0) > 0, `${kind} never struck`)
  await t.test(
    'a replication simulation seed gives the same trace in the main thread and in a worker',
    () => sameHere('replication', digests, 2, 300),
  )
})

testRegressions('replication', 'test/sim/regressions/replication')
