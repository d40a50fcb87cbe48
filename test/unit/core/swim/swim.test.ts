// Whole clusters in virtual time: see cluster.ts and run.ts.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SOAK, seedCount } from '../../../support/seed-count.ts'
import { runSwim } from './run.ts'

const SEEDS = seedCount(72)

test('SWIM has no phantom members, false deaths or missed failures, and converges after faults', () => {
  const detected: number[] = []
  let [suspicions, deaths] = [0, 0]
  for (let seed = 1; seed <= SEEDS; seed++) {
    const run = runSwim(seed)
    assert.deepEqual(run.violations, [], `node build/test/unit/core/swim/main.js --seed ${seed}`)
    suspicions += run.suspicions
    deaths += run.deaths
    if (run.detectedMs !== undefined) detected.push(run.detectedMs)
  }
  const median = detected.sort((a, b) => a - b)[detected.length >> 1] ?? 0
  assert.ok(median < 6000, `half of all deaths are known after ${median} ms only`)
  assert.ok(suspicions > 0 && deaths > 0)
  // The counts vary too much between seeds for a sample to reach these averages.
  if (SOAK) assert.ok(suspicions > SEEDS * 20 && deaths > SEEDS * 10)
})

test('a SWIM simulation gives the same result each time it runs with the same seed', () => {
  assert.deepEqual(runSwim(24), runSwim(24))
})
