import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { afterPendingIo } from '../../../../src/broker/common/after-pending-io.ts'
import { manualClock } from '../../../support/storage/ports.ts'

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
