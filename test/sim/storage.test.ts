// The storage scenario (a broker on a faulty disk): many seeds, determinism and regression plans.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { storagePlan, walDirPlan } from '../../src/sim/scenarios/storage/plan.ts'
import { seedCount } from '../support/seed-count.ts'
import { findNothing, testRegressions } from './checks.ts'
import { crashWorkload } from './crash-points.ts'
import { run } from './run.ts'
import { runSeeds } from './seeds.ts'

const SEEDS = seedCount(2000, 60)

test('a storage simulation gives the same result each time it runs with the same seed', async () => {
  for (const seed of [1, 2, 3]) {
    const once = await run(storagePlan(seed))
    const again = await run(storagePlan(seed))
    assert.deepEqual(again, once)
    assert.ok(once.story.length > 10)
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

test('disk faults lose no acknowledged records and create no spurious ones', async () => {
  const { acknowledged = 0 } = (await findNothing('storage', SEEDS)).counts
  assert.ok(acknowledged > SEEDS * 20, `${acknowledged} records were acknowledged`)
})

test('disk faults lose no acknowledged records while wal_dir changes between starts', async () => {
  const seeds = seedCount(500, 20)
  const { acknowledged = 0 } = (await findNothing('wal-dir', seeds)).counts
  assert.ok(acknowledged > seeds * 20, `${acknowledged} records were acknowledged`)
  const { story } = await run(walDirPlan(1))
  assert.ok(story.some((line) => line.includes('moving the write-ahead log')))
})

test('a broker keeps its guarantees after a crash at any disk operation and again in recovery', async () => {
  const { operationsDuringFaults, violations } = await run(crashWorkload())
  assert.deepEqual(violations, [])
  assert.ok(operationsDuringFaults > 300, `${operationsDuringFaults} operations`)
  const points = seedCount(operationsDuringFaults)
  const first = 1 + Math.floor((operationsDuringFaults - points) / 2)
  const result = await runSeeds('storage', first, points, { runs: 'crash points' })
  assert.equal(result.failed, undefined)
  assert.equal(result.seeds, points)
})

testRegressions('storage', 'test/sim/regressions')
