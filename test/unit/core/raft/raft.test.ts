// Raft simulation with crashes, partitions, slow links, lost and duplicated messages, and
// membership changes.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seedCount } from '../../../support/seed-count.ts'
import { runRaft } from './cluster.ts'

const SEEDS = seedCount(500)

test('Raft keeps one leader per term and one log, loses no write, reads no stale data and recovers', () => {
  let [acknowledged, reads, leaders, conflicts] = [0, 0, 0, 0]
  for (let seed = 1; seed <= SEEDS; seed++) {
    const run = runRaft(seed)
    assert.deepEqual(run.violations, [], `node build/test/unit/core/raft/main.js --seed ${seed}`)
    acknowledged += run.acknowledged
    reads += run.readsAnswered
    leaders += run.leaders
    conflicts += run.conflicts
  }
  assert.ok(acknowledged > SEEDS * 50 && reads > SEEDS * 50)
  assert.ok(leaders > SEEDS * 4 && conflicts > SEEDS * 2)
})

test('a Raft simulation gives the same result each time it runs with the same seed', () => {
  assert.deepEqual(runRaft(7), runRaft(7))
})
