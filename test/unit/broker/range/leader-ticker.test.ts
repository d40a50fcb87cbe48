import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LeaderTicker } from '../../../../src/broker/range/leader-ticker.ts'
import { FollowerFailureDetector } from '../../../../src/core/segment/follower-failure-detector.ts'
import { manualClock } from '../../storage/support/ports.ts'

test('a late tick reports how long the broker stalled, and a slightly late tick reports no stall', () => {
  const clock = manualClock()
  const ticking = new LeaderTicker(clock, new FollowerFailureDetector(750), () => 0)
  const told: [number, number][] = []
  ticking.add({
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
  ticking.stop()
})
