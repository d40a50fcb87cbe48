import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RunOptions } from '../../../src/client/run/api.ts'
import { RetryAfter } from '../../../src/client/run/retry-after.ts'
import { timed } from '../../support/simulate.ts'
import { createFilled } from '../groups/support.ts'
import { Finished, HOUR_MS, send, startWorker, withPartitions } from './support.ts'

for (const [nonBlockingRetries, autoCommit] of [
  [false, true],
  [true, true],
  [false, false],
] as const) {
  const mode = `(nonBlockingRetries: ${nonBlockingRetries}, autoCommit: ${autoCommit})`
  const options = { autoCommit, stopAtEnd: true }

  test(`no interval has more calls than rateLimit allows, retries included ${mode}`, () =>
    withPartitions(4, async (c) => {
      await send(c, 100, (n) => `${n % 40}`)
      const done = new Finished()
      const times: number[] = []
      const run: RunOptions = {
        concurrency: 50,
        nonBlockingRetries,
        rateLimit: { calls: 20, intervalMs: 1000 },
        retry: {},
        eachRecord: (record, { attempt }) => {
          times.push(c.now)
          if (attempt === 1) throw new Error('again')
          done.add(record)
        },
      }
      assert.equal(await startWorker(c, run, options).ended, undefined)
      assert.deepEqual([done.count, done.wrong, times.length], [100, [], 200])
      assert.ok(times.every((ms, i) => ms - (times[i - 20] ?? -Infinity) > 999.99))
      assert.ok(c.now - (times[0] ?? 0) < 14_000)
    }))

  test(`RetryAfter with pausesConsumer lets no call start, and fails no probe ${mode}`, () =>
    withPartitions(4, async (c) => {
      await send(c, 1000, String)
      const done = new Finished()
      const openMs = c.now + 10_000
      let refused = 0
      const run: RunOptions = {
        concurrency: 8,
        nonBlockingRetries,
        eachRecord: async (record) => {
          await c.sleep(10)
          if (c.now >= openMs) return done.add(record)
          refused++
          throw new RetryAfter(refused === 1 ? openMs - c.now : 1, { pausesConsumer: true })
        },
      }
      const { consumer, ended } = startWorker(c, run, options)
      await c.sleep(9000)
      assert.equal((await consumer.status()).stuckMs, 0)
      await ended
      assert.deepEqual([refused, done.count, done.wrong], [8, 1000, []])
    }))
}

test("an operator's retry ends a pause, and a close does not wait for one", () =>
  withPartitions(1, async (c) => {
    await send(c, 5, String)
    let calls = 0
    const { consumer } = startWorker(c, {
      nonBlockingRetries: true,
      eachRecord: () => {
        calls++
        throw new RetryAfter(1000 * HOUR_MS, { pausesConsumer: true })
      },
    })
    await c.sleep(3000)
    assert.equal(calls, 1)
    await c.admin.retryRecord('g', { topic: 't', partition: 0, offset: 0 })
    await c.until(() => calls === 2, 2000)
    assert.ok((await timed(c, () => consumer.close())) < 500)
  }))

test("a pipeline's transform can pause all its partitions", () =>
  withPartitions(4, async (c) => {
    await createFilled(c, 'out', 1)
    await send(c, 20, String)
    const times: number[] = []
    const transform = (): null => {
      if (times.push(c.now) === 1) throw new RetryAfter(5000, { pausesConsumer: true })
      return null
    }
    const input = { group: 'g', topic: 't', stopAtEnd: true }
    await c.client.pipeline({ input, output: { topic: 'out' }, transform }).run()
    assert.ok((times[1] ?? 0) - (times[0] ?? 0) > 4999)
  }))

test('an incomplete or impossible rateLimit is refused', () =>
  withPartitions(1, async (c) => {
    for (const rateLimit of [
      5,
      { calls: 5 },
      { calls: 0, intervalMs: 1 },
      { calls: 5, intervalMs: 1, scope: 'cluster' },
      { max: 5, duration: 1 },
    ]) {
      const { ended } = startWorker(c, { rateLimit: rateLimit as never, eachRecord() {} })
      assert.equal(((await ended) as { code: string }).code, 'INVALID_ARGUMENT')
    }
  }))
