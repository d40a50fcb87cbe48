import assert from 'node:assert/strict'
import { test } from 'node:test'
import { backoffMs, deadlineIn, sleep, waitAtMost, within } from '../../../src/base/timing.ts'

/** A clock whose timers run only when the test fires them. */
function manualClock() {
  const timers = new Set<() => void>()
  return {
    timers,
    monotonic: () => 0,
    nextTurn: () => {},
    after(_ms: number, run: () => void) {
      timers.add(run)
      return { cancel: () => void timers.delete(run) }
    },
    fire: () => timers.forEach((run) => run()),
  }
}

const NEVER = new Promise<never>(() => {})

test('a wait that ends before its time limit leaves no timer', async () => {
  const clock = manualClock()
  const failure = new Error('failed')
  assert.equal(await within(clock, deadlineIn(clock, 5), 'a call', Promise.resolve(7)), 7)
  await waitAtMost(clock, 5, Promise.resolve())
  await assert.rejects(waitAtMost(clock, 5, Promise.reject(failure)), failure)
  const controller = new AbortController()
  const sleeping = sleep(clock, 5, controller.signal)
  controller.abort()
  await assert.rejects(sleeping, { code: 'ABORTED' })
  assert.equal(clock.timers.size, 0)
})

test('at the time limit, within rejects with TIMEOUT and waitAtMost resolves', async () => {
  const clock = manualClock()
  const limited = within(clock, deadlineIn(clock, 5), 'a call', NEVER)
  const waited = waitAtMost(clock, 5, NEVER)
  clock.fire()
  await Promise.all([assert.rejects(limited, { code: 'TIMEOUT' }), waited])
})

test('the back-off doubles from its minimum and stays at its maximum', () => {
  const delays = [1, 2, 3, 4, 5000].map((failures) => backoffMs(failures, 10, 50))
  assert.deepEqual(delays, [10, 20, 40, 50, 50])
})
