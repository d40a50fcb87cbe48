// How much `run` reads ahead, and how much it reads again.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RunOptions } from '../../../src/client/run/api.ts'
import { RetryAfter } from '../../../src/client/run/retry-after.ts'
import { numbers } from '../../support/groups/records.ts'
import { Finished, send, startWorker, withPartitions } from './support.ts'

for (const autoCommit of [true, false])
  test(`other partitions go on beside a slow key with 25,000 records (autoCommit: ${autoCommit})`, () =>
    withPartitions(2, async (c) => {
      const write = (partition: number, count: number) =>
        c.client
          .producer()
          .sendBatch(numbers(count).map(() => ({ topic: 't', partition, key: 'k', value: 'v' })))
      await write(0, 25_000)
      const done = new Finished()
      let others = 0
      const run: RunOptions = {
        concurrency: 8,
        eachRecord: async (record) => {
          if (record.partition === 1) others++
          else if (others < 100) await c.sleep(1000)
          done.add(record)
        },
      }
      startWorker(c, run, { autoCommit })
      await c.sleep(3000)
      await write(1, 100)
      await c.until(() => others === 100, 2000)
      await c.until(() => done.count === 25_100, 5000)
      assert.deepEqual(done.wrong, [])
    }))

for (const [keys, count, restarts] of [
  [1900, 1900, true],
  [200, 10_000, false],
] as const)
  test(`${keys} keys with staggered due times read 100 MB at most ten times${restarts ? ', through a restart' : ''} [long]`, (t) =>
    withPartitions(1, async (c) => {
      const value = 'v'.repeat(1e8 / count)
      for (let from = 0; from < count; from += 100)
        await send(c, 100, (n) => `${(from + n) % keys}`, value)
      const done = new Finished()
      const firstDueMs = c.now + 10_000
      const run: RunOptions = {
        concurrency: 16,
        nonBlockingRetries: true,
        eachRecord: (record) => {
          const dueMs = firstDueMs + (((record.offset * 733) % keys) / keys) * 60_000
          if (c.now < dueMs - 5) throw new RetryAfter(dueMs - c.now)
          done.add(record)
        },
      }
      const { consumer } = startWorker(c, run)
      await c.sleep(5000)
      if (restarts) await consumer.close().then(() => startWorker(c, run))
      let times = 0
      while (c.now < firstDueMs + 62_000) {
        await c.sleep(2000)
        const metrics = await c.machine().metrics.render()
        times = Number(/consumed_records_total\{topic="t"\} (\d+)/.exec(metrics)?.[1]) / count
        assert.ok(times <= 10, `read ${times} times for ${done.count} records`)
      }
      t.diagnostic(`read ${times} times`)
      assert.deepEqual([done.count, done.wrong], [count, []])
    }))
