import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seedCount } from '../../../../support/seed-count.ts'
import { runSeed } from './random-events.ts'

const SEEDS = seedCount(200)

test('acknowledged metadata survives broker, disk and link faults unchanged', async () => {
  let answered = 0
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { truth } = await runSeed(seed)
    assert.deepEqual(truth.violations, [], `seed ${seed}`)
    answered += truth.answered
  }
  assert.ok(answered > SEEDS, `${answered} changes were answered`)
})
