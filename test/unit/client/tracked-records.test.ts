import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TrackedRecords } from '../../../src/client/run/progress/tracked-records.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'

test('each waiter for an offset is called once when it is due', () => {
  const clock = new SimClock()
  const tracked = new TrackedRecords(clock, () => {})
  tracked.delay({ offset: 5, lastOffset: 5, timestamp: 0 }, 1000)
  const called: object[] = []
  const [a, b] = [{ name: 'a' }, { name: 'b' }]
  for (const waiter of [a, b, b]) tracked.whenDue(5, waiter, () => called.push(waiter))
  while (!tracked.isDue(5)) clock.step()
  assert.deepEqual(called, [a, b])
})
