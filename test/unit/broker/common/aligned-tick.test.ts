import assert from 'node:assert/strict'
import { test } from 'node:test'
import { msUntilAlignedTick } from '../../../../src/broker/common/aligned-tick.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { settling } from '../../../support/virtual-time.ts'

test('periodic tasks started at different times run on the same ticks', async () => {
  const clock = new SimClock()
  const moments: number[] = []
  const every = (ms: number): void => {
    clock.after(msUntilAlignedTick(clock, ms), () => {
      moments.push(clock.monotonic())
      every(ms)
    })
  }
  every(100)
  await clock.advance(130, settling())
  every(100)
  await clock.advance(7, settling())
  every(200)
  await clock.advance(263, settling())
  assert.deepEqual(moments, [100, 200, 200, 300, 300, 400, 400, 400])
})

test('after a late tick, the next aligned tick is at least half an interval away', async () => {
  const clock = new SimClock()
  await clock.advance(180, settling())
  assert.equal(msUntilAlignedTick(clock, 100), 120)
  await clock.advance(60, settling())
  assert.equal(msUntilAlignedTick(clock, 100), 60)
})
