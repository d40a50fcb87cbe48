import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { afterPendingIo } from '../../../../src/broker/common/after-pending-io.ts'
import { msUntilAlignedTick } from '../../../../src/broker/common/aligned-tick.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { manualClock } from '../../../support/storage/ports.ts'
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

test('a timer that fires on time runs at once, and a late timer runs after pending network input', async () => {
  const clock = manualClock()
  const order: string[] = []
  afterPendingIo(clock, 20, () => order.push('in time'))
  clock.advance(30)
  assert.deepEqual(order, ['in time'])
  afterPendingIo(clock, 20, () => order.push('late'))
  setImmediate(() => order.push('input'))
  clock.advance(1000)
  order.push('other timers')
  await turn()
  assert.deepEqual(order, ['in time', 'other timers', 'input', 'late'])
})

test('a timer cancelled while waiting for network input does not run', async () => {
  const clock = manualClock()
  let ran = false
  const timer = afterPendingIo(clock, 20, () => {
    ran = true
  })
  clock.advance(1000)
  timer.cancel()
  await turn()
  assert.equal(ran, false)
})
