import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../src/base/scope.ts'
import { sleep } from '../../../src/base/timing.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { driven } from '../../support/virtual-time.ts'

/** Runs `body` and then a minute of virtual time. Returns the noted events with their times. */
async function eventsOf(body: (scope: Scope, note: (what: string) => () => void) => Promise<void>) {
  const clock = new SimClock()
  const events: string[] = []
  await driven(clock, async () => {
    await body(new Scope(clock), (what) => () => void events.push(`${clock.monotonic()} ${what}`))
    await sleep(clock, 60_000)
  })
  return events
}

test('a stopped scope runs no timer, and ends its sleeps', async () => {
  const events = await eventsOf(async (scope, note) => {
    scope.after(10, note('early timer'))
    scope.after(30, note('late timer'))
    void scope.sleep(1000).then(note('woken'))
    await sleep(scope.clock, 20)
    scope.nextTurn(note('next turn'))
    await scope.stop()
    scope.after(0, note('new timer'))
  })
  assert.deepEqual(events, ['10 early timer', '20 woken'])
})

test('a stage runs until the work of the later stage has ended, whereas a child stops at once', async () => {
  const events = await eventsOf(async (scope, note) => {
    const [child, first, second] = [scope.child(), scope.stage(), scope.stage()]
    child.onStop(note('child stops'))
    first.onStop(note('first stops'))
    second.onStop(note('second stops'))
    first.after(50, note('timer of first'))
    void second.track(sleep(scope.clock, 100))
    void child.track(sleep(scope.clock, 200))
    await scope.stop().then(note('stopped'))
  })
  assert.deepEqual(events, [
    '0 child stops',
    '0 second stops',
    '50 timer of first',
    '100 first stops',
    '200 stopped',
  ])
})

test('every step runs once although one fails, and each call of stop reports the first failure', async () => {
  const events = await eventsOf(async (scope, note) => {
    scope.onStop(note('closed'))
    scope.onStop(() => assert.fail('second failure'))
    scope.onStop(() => Promise.reject(new Error('first failure')))
    await assert.rejects(scope.stop(), /first failure/)
    await assert.rejects(scope.stop(), /first failure/)
  })
  assert.deepEqual(events, ['0 closed'])
})

test('a stop reports the failed step of a child, but not failed work', async () => {
  await eventsOf(async (scope) => {
    const child = scope.child()
    child.onStop(() => sleep(scope.clock, 20).then(() => assert.fail('failed step')))
    void scope.track(sleep(scope.clock, 10).then(() => assert.fail('failed work')))
    await assert.rejects(scope.stop(), /failed step/)
  })
})

test('what is added to a stopped scope is stopped at once', async () => {
  const events = await eventsOf(async (scope, note) => {
    await scope.stop()
    scope.onStop(note('step'))
    assert.deepEqual([scope.child().stopped, scope.stage().stopped], [true, true])
  })
  assert.deepEqual(events, ['0 step'])
})
