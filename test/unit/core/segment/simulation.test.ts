// Simulates a range's segments under crashes, partitions, disk faults and coordinator changes.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seedCount } from '../../../support/seed-count.ts'
import { runSegment } from './simulation/world.ts'

const SEEDS = seedCount(300)

test('segment replication loses or duplicates no visible entry under faults, and then recovers [long]', () => {
  let [acknowledged, segments] = [0, 0]
  for (let seed = 1; seed <= SEEDS; seed++) {
    const run = runSegment(seed)
    assert.deepEqual(run.violations, [], `node build/test/unit/core/segment/main.js --seed ${seed}`)
    acknowledged += run.acknowledged
    segments += run.segments
  }
  assert.ok(acknowledged > SEEDS * 50 && segments > SEEDS * 3)
})

test('a segment simulation gives the same result each time it runs with the same seed', () => {
  assert.deepEqual(runSegment(7, true), runSegment(7, true))
})
