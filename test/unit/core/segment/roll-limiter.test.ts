import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RollLimiter } from '../../../../src/core/segment/roll-limiter.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'

/** Runs rounds of stagings on brokers where each waits for all others. Returns the last duration. */
function runRounds(limiter: RollLimiter, msPerStaging: number): number {
  let ms = 0
  for (let round = 0; round < 6; round++) {
    const { count } = limiter
    ms = count * msPerStaging
    for (let i = 0; i < count; i++) limiter.recordDuration(ms)
  }
  return ms
}

test('slow brokers get so few rolls at once that none times out, and many again when they recover', () => {
  const limiter = new RollLimiter(SEGMENT_TIMING)
  assert.ok(runRounds(limiter, 15) < SEGMENT_TIMING.frozenTimeoutMs / 4)
  runRounds(limiter, 0.5)
  assert.equal(limiter.count, 512)
})

test('stagings that are slow however few there are still run in batches', () => {
  const limiter = new RollLimiter(SEGMENT_TIMING)
  runRounds(limiter, 1000)
  assert.equal(limiter.count, 48)
})
