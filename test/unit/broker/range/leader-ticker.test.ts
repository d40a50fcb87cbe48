import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import { LeaderTicker } from '../../../../src/broker/range/leader-ticker.ts'
import { FollowerFailureDetector } from '../../../../src/core/segment/follower-failure-detector.ts'
import { manualClock } from '../../../support/storage/ports.ts'

function startTicker() {
  const clock = manualClock()
  const detector = new FollowerFailureDetector(750)
  return {
    clock,
    ticker: new LeaderTicker(new Scope(clock), detector, () => 0),
  }
}

test('a late tick reports how long the broker stalled, and a slightly late tick reports no stall', () => {
  const { clock, ticker } = startTicker()
  const told: [number, number][] = []
  ticker.add({
    tick: (nowMs, stalledMs) => {
      told.push([nowMs, stalledMs])
      return true
    },
  })
  for (const ms of [25, 40, 1025, 25]) clock.advance(ms)
  assert.deepEqual(told, [
    [25, 0],
    [65, 0],
    [1090, 1000],
    [1115, 0],
  ])
})

test('a tick visits every replicating leader but only a few frozen ones, each in its turn', () => {
  const { clock, ticker } = startTicker()
  const leaders = Array.from({ length: 1010 }, () => ({
    ticks: 0,
    tick(): boolean {
      this.ticks++
      return true
    },
  }))
  for (const leader of leaders) ticker.add(leader)
  for (const leader of leaders.slice(10)) ticker.addFrozen(leader)
  for (let tick = 0; tick < 125; tick++) clock.advance(25)
  assert.deepEqual(new Set(leaders.slice(0, 10).map(({ ticks }) => ticks)), new Set([125]))
  assert.deepEqual(new Set(leaders.slice(10).map(({ ticks }) => ticks)), new Set([2]))
})
