import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RollLimits } from '../../../../src/core/segment/roll-limits.ts'
import { SerialRolls } from '../../../../src/core/segment/roll-pacers.ts'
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

function startsOf(ranges: number, rollMs: number, drainTimeoutMs: number = 10_000): number[] {
  const rolls = new SerialRolls(drainTimeoutMs)
  const starts: number[] = []
  for (let nowMs = 0; starts.length < ranges; nowMs++) {
    if (nowMs - rollMs === starts.at(-1)) rolls.onEnded(nowMs)
    if (!rolls.admits(ranges - starts.length, nowMs)) continue
    rolls.onStarted(nowMs)
    starts.push(nowMs)
  }
  return starts
}

test('a planned roll is followed by a pause that grows with its duration', () => {
  assert.deepEqual(startsOf(3, 5), [0, 80, 160])
  assert.deepEqual(startsOf(3, 100), [0, 500, 1000])
})

test('slow or stuck rolls still all start within the shutdown time-out', () => {
  for (const rollMs of [400, Number.POSITIVE_INFINITY])
    for (const ranges of [2, 10, 32]) assert.ok(Math.max(...startsOf(ranges, rollMs)) <= 6000)
})

test('many ranges roll together, and so do fewer under a short time-out', () => {
  assert.equal(startsOf(20, 400, 1000).at(-1), 19)
  assert.equal(startsOf(100, 400).at(-1), 99)
})
