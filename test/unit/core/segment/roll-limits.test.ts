import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RollLimits } from '../../../../src/core/segment/roll-limits.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'

/** Runs rounds of stagings on brokers where each waits for all others. Returns the last duration. */
function runRounds(limits: RollLimits, msPerStaging: number): number {
  let ms = 0
  for (let round = 0; round < 6; round++) {
    const { count } = limits.rolls
    ms = count * msPerStaging
    for (let i = 0; i < count; i++) limits.recordStaging(ms, true)
  }
  return ms
}

test('slow brokers get so few rolls at once that none times out, and many again when they recover', () => {
  const limits = new RollLimits(SEGMENT_TIMING)
  assert.ok(runRounds(limits, 15) < SEGMENT_TIMING.frozenTimeoutMs / 4)
  runRounds(limits, 0.5)
  assert.equal(limits.rolls.count, 512)
})

test('stagings that are slow however few there are still run in batches', () => {
  const limits = new RollLimits(SEGMENT_TIMING)
  runRounds(limits, 1000)
  assert.equal(limits.rolls.count, 48)
})
