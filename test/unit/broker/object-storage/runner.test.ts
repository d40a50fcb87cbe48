import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import { sleep } from '../../../../src/base/timing.ts'
import { RecurringJob, RequestedJobs } from '../../../../src/broker/object-storage/jobs/runner.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { driven } from '../../../support/virtual-time.ts'

test('waking a recurring job repeats a successful run at once, but never shortens a back-off', async () => {
  const clock = new SimClock()
  const scope = new Scope(clock)
  const startMs = clock.monotonic()
  const seconds: number[] = []
  const firsts: boolean[] = []
  const job: RecurringJob = new RecurringJob(scope, {
    intervalMs: Infinity,
    retryMsMin: 1000,
    retryMsMax: 3000,
    async run() {
      const runs = seconds.push(Math.round((clock.monotonic() - startMs) / 1000))
      if (runs <= 4) job.wake()
      if (runs <= 3) throw new Error('refused')
    },
    onFailure: (_error, isFirst) => void firsts.push(isFirst),
  })
  await driven(clock, async () => {
    job.wake()
    await sleep(clock, 2000)
    job.wake()
    assert.equal(Math.round(job.failingMs / 1000), 2)
    await sleep(clock, 60_000)
    assert.equal(job.failingMs, 0)
    await scope.stop()
    job.wake()
    await sleep(clock, 1000)
  })
  assert.deepEqual(seconds, [0, 1, 3, 6, 6])
  assert.deepEqual(firsts, [true, false, false])
})

test('requested jobs are shared by name, limited by kind, and forgotten oldest first', async () => {
  const scope = new Scope(new SimClock())
  const jobs = new RequestedJobs<string>(scope, { runningMax: 1, endedMax: 1 })
  const start = (kind: string, name: string) =>
    jobs.findOrStart(kind, name, () => ({ progress: name, done: Promise.resolve() }))
  assert.equal(start('backup', 'a'), start('backup', 'a'))
  assert.throws(() => start('backup', 'b'), { code: 'TOO_MANY_REQUESTS' })
  await start('restore', 'c').done
  assert.deepEqual([jobs.find('a'), jobs.find('c')?.progress], [undefined, 'c'])
  await scope.stop()
  assert.throws(() => start('backup', 'b'), { code: 'BROKER_STOPPED' })
})
