import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Durations, measureLatency } from './latency.ts'

/** Of 50 rounds after the move, `waits` take half a second longer than the others. */
function durations(beforeMs: number, afterMs: number, waits: number = 0): Durations {
  return {
    before: Array.from({ length: 12 }, () => beforeMs),
    after: Array.from({ length: 50 }, (_, round) => afterMs + (round < waits ? 500 : 0)),
  }
}

function isSlow(own: Durations, control: Durations = durations(20, 20)): boolean {
  return measureLatency(own, control, 8).findings.length > 0
}

test('a producer may wait once for each partition that has moved', () => {
  for (const usualMs of [40, 1000]) {
    assert.equal(isSlow(durations(usualMs, usualMs, 8)), false)
    assert.equal(isSlow(durations(usualMs, usualMs, 9)), true)
  }
  assert.equal(isSlow(durations(40, 400)), true)
})

test('a producer is not blamed for what slows the control too', () => {
  assert.equal(isSlow(durations(100, 600), durations(20, 120)), false)
  assert.equal(isSlow(durations(100, 600, 20), durations(20, 120)), true)
  assert.equal(isSlow(durations(40, 40, 14), durations(20, 20, 3)), false)
  assert.equal(isSlow(durations(40, 40, 15), durations(20, 20, 3)), true)
})
