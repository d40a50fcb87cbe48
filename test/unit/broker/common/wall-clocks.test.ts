import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WallClocks } from '../../../../src/broker/common/wall-clocks.ts'
import { simLog } from '../../../../src/sim/ports/log.ts'
import { simMetrics } from '../../../../src/sim/ports/metrics.ts'
import { fc } from '../../../support/fast-check.ts'
import { node } from '../../../support/metadata.ts'
import { manualClock } from '../../../support/storage/ports.ts'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
const YEAR_MS = 365 * DAY_MS

function rig() {
  const clock = manualClock()
  const log = simLog()
  const clocks = new WallClocks({ clock, log, metrics: simMetrics() })
  return { clock, log, clocks }
}

test('the cluster time bounds contain the true time when any single broker clock is wrong', () => {
  const offMs = fc.integer({ min: -20 * YEAR_MS, max: 20 * YEAR_MS })
  const holds = fc.property(fc.integer({ min: 1, max: 6 }), fc.nat(), offMs, (others, who, off) => {
    const { clock, clocks } = rig()
    const trueMs = clock.wall()
    const wrong = who % (others + 1)
    if (wrong === others) clock.shiftWall(off)
    for (let i = 0; i < others; i++) clocks.onPeerClock(node(i), trueMs + (i === wrong ? off : 0))
    clock.advance(MINUTE_MS)
    const now = trueMs + MINUTE_MS
    assert.ok(clocks.earliest(false) <= now)
    assert.ok(clocks.latest() >= now)
    if (others === 1) return
    assert.equal(clocks.earliest(false), now)
    assert.equal(clocks.latest(), now)
  })
  fc.assert(holds)
})

test('the cluster time bounds contain the true time when the monotonic clock drifts', () => {
  const rates = fc.double({ min: 0.96, max: 1.04, noNaN: true })
  const jumps = fc.constantFrom(0, -YEAR_MS, YEAR_MS)
  const holds = fc.property(fc.integer({ min: 1, max: 6 }), rates, jumps, (others, rate, jump) => {
    const { clock, clocks } = rig()
    for (let i = 0; i < others; i++) clocks.onPeerClock(node(i), clock.wall())
    const now = clock.wall() + MINUTE_MS
    clock.advance(Math.round(MINUTE_MS * rate))
    clock.shiftWall(now - clock.wall() + jump)
    assert.ok(clocks.earliest(false) <= now)
    assert.ok(clocks.latest() >= now)
  })
  fc.assert(holds)
})

test('a broker without recent peer clock readings has no lower bound on the time', () => {
  const { clock, clocks } = rig()
  assert.equal(clocks.earliest(false), Number.NEGATIVE_INFINITY)
  clocks.onPeerClock(node(1), clock.wall())
  assert.equal(clocks.earliest(false), clock.wall())
  clock.advance(11 * MINUTE_MS)
  assert.equal(clocks.earliest(false), Number.NEGATIVE_INFINITY)
})

test('a single broker trusts a jump of its wall clock only after a day', () => {
  for (const off of [-YEAR_MS, YEAR_MS]) {
    const { clock, clocks } = rig()
    const trueMs = clock.wall()
    clock.shiftWall(off)
    for (let hours = 0; hours < 24; hours++) {
      assert.ok(clocks.earliest(true) <= trueMs + clock.monotonic())
      assert.ok(clocks.latest() >= trueMs + clock.monotonic())
      clock.advance(DAY_MS / 24)
    }
    for (let hours = 0; hours < 25; hours++) {
      clocks.latest()
      clock.advance(DAY_MS / 24)
    }
    assert.equal(clocks.earliest(true), clock.wall())
    assert.equal(clocks.latest(), clock.wall())
  }
})

test('only a broker whose clock differs from its peers logs the skew, once an hour', () => {
  const told = (offMs: number, ...others: readonly number[]): readonly unknown[] => {
    const { clock, log, clocks } = rig()
    for (const [i, other] of others.entries()) clocks.onPeerClock(node(i), clock.wall() + other)
    clock.shiftWall(offMs)
    for (let i = 0; i < 5; i++) clocks.logSkew()
    return log.lines.map(({ fields }) => fields['aheadSeconds'])
  }
  assert.deepEqual(told(DAY_MS, 0, 0), [86_400])
  assert.deepEqual(told(-DAY_MS, 0, 0, 0), [-86_400])
  assert.deepEqual(told(0, 0, DAY_MS), [])
  assert.deepEqual(told(1000, 0, -1000), [])
  assert.deepEqual(told(0, DAY_MS), [-86_400], 'of two nobody knows which is wrong')
  const { clock, log, clocks } = rig()
  for (let minute = 0; minute < 150; minute++) {
    for (const peer of [0, 1]) clocks.onPeerClock(node(peer), clock.wall() - DAY_MS)
    clocks.logSkew()
    assert.equal(log.lines.length, 1 + Math.floor(minute / 60))
    clock.advance(MINUTE_MS)
  }
})
