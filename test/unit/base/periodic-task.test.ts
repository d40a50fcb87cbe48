import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { PeriodicTask, repeat, type Schedule } from '../../../src/base/periodic-task.ts'
import { Scope } from '../../../src/base/scope.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { manualClock } from '../../support/storage/ports.ts'
import { settling } from '../../support/virtual-time.ts'

/** A task that records when its runs begin. Each run lasts `runMs`. */
function recorded(schedule: Schedule, runMs = 0) {
  const clock = new SimClock()
  const scope = new Scope(clock)
  const runs: number[] = []
  const task = new PeriodicTask(scope, schedule, () => {
    runs.push(clock.monotonic())
    return runMs > 0 ? scope.sleep(runMs) : undefined
  })
  return { scope, task, runs, advance: (ms: number) => clock.advance(ms, settling()) }
}

test('the interval of a periodic task counts from the end of a run', async () => {
  const { task, runs, advance } = recorded({ intervalMs: 100 }, 250)
  task.start()
  await advance(900)
  assert.deepEqual(runs, [100, 450, 800])
})

test('a task pauses when it has no work, and a repeated start does not move its next run', async () => {
  const { task, runs, advance } = recorded({ intervalMs: 100, repeatWhile: () => false })
  task.start()
  await advance(50)
  task.start()
  await advance(950)
  assert.equal(task.isPaused, true)
  task.start()
  await advance(1000)
  assert.deepEqual(runs, [100, 1100])
})

test('a start during a run is not lost', async () => {
  const { task, runs, advance } = recorded({ intervalMs: 100, repeatWhile: () => false }, 50)
  task.start()
  await advance(120)
  task.start()
  await advance(1000)
  assert.deepEqual(runs, [100, 250])
})

test('a requested run is never postponed by a later request, and never overlaps another run', async () => {
  const { task, runs, advance } = recorded({}, 50)
  task.runWithin(500)
  task.runWithin(10)
  task.runBy(400)
  await advance(20)
  task.runWithin(0)
  await advance(1000)
  assert.deepEqual(runs, [10, 60])
})

test('a task does not run after its scope has stopped, whether it was waiting or running', async () => {
  for (const stopAtMs of [120, 200]) {
    const { scope, task, runs, advance } = recorded({ intervalMs: 100 }, 50)
    task.start()
    await advance(stopAtMs)
    await scope.stop()
    task.runWithin(0)
    await advance(1000)
    assert.deepEqual(runs, [100])
  }
})

test('aligned tasks that start at different times run on the same ticks', async () => {
  const clock = new SimClock()
  const moments: number[] = []
  const every = (intervalMs: number) =>
    repeat(new Scope(clock), { intervalMs, aligned: true }, () => moments.push(clock.monotonic()))
  every(100)
  await clock.advance(130, settling())
  every(100)
  await clock.advance(7, settling())
  every(200)
  await clock.advance(263, settling())
  assert.deepEqual(moments, [100, 200, 200, 300, 300, 400, 400, 400])
})

test('an aligned run follows at least half an interval after the end of the last one', async () => {
  const { task, runs, advance } = recorded({ intervalMs: 100, aligned: true }, 80)
  task.start()
  await advance(550)
  assert.deepEqual(runs, [100, 300, 500])
})

test('a failure detector runs at once if it is on time, and after pending network input if it is late', async () => {
  const clock = manualClock()
  const order: string[] = []
  repeat(new Scope(clock), { intervalMs: 20, detectsFailures: true }, (lateMs) =>
    order.push(`${lateMs} ms late`),
  )
  clock.advance(30)
  assert.deepEqual(order, ['10 ms late'])
  setImmediate(() => order.push('input'))
  clock.advance(1000)
  order.push('other timers')
  await turn()
  assert.deepEqual(order, ['10 ms late', 'other timers', 'input', '980 ms late'])
})

test('a failure detector that is stopped while it waits for network input does not run', async () => {
  const clock = manualClock()
  const scope = new Scope(clock)
  let runs = 0
  repeat(scope, { intervalMs: 20, detectsFailures: true }, () => runs++)
  clock.advance(1000)
  await scope.stop()
  await turn()
  assert.equal(runs, 0)
})
