import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SerialRolls } from '../../../../src/core/segment/roll-pacers.ts'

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
