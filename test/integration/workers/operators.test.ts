// Retrying all waiting records of a running group, and counting its unfinished ones.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RunOptions } from '../../../src/client/run/api.ts'
import { RetryAfter } from '../../../src/client/run/retry-after.ts'
import { countUnfinished } from '../../../src/model/group/lag.ts'
import { crashBroker } from '../groups/support.ts'
import { HOUR_MS, send, startWorker, withPartitions } from './support.ts'

test('retryAllRecords tries each of 1500 waiting records once', () =>
  withPartitions(3, async (c) => {
    const count = 1500
    await send(c, count, String)
    let calls = 0
    const run: RunOptions = {
      nonBlockingRetries: true,
      eachRecord: () => {
        calls++
        throw new RetryAfter(HOUR_MS)
      },
    }
    const { consumer } = startWorker(c, run)
    await c.sleep(3000)
    assert.equal(await c.admin.retryAllRecords('g'), count)
    await c.sleep(3000)
    assert.equal(calls, 2 * count)
    await consumer.close()
    await c.admin.retryAllRecords('g')
    await crashBroker(c)
    const { waitingRecords } = await c.admin.describeProgress('g')
    assert.ok(waitingRecords.every(({ pendingRequest }) => pendingRequest === 'retry'))
    startWorker(c, run)
    await c.sleep(8000)
    assert.equal(calls, 3 * count)
  }))

for (const nonBlockingRetries of [true, false])
  test(`unfinished records are counted beside the lag, through a restart (nonBlockingRetries: ${nonBlockingRetries})`, () =>
    withPartitions(1, async (c) => {
      const counts = async (): Promise<unknown[]> => {
        const { lag, partitions } = await c.admin.describeGroup('g')
        return [lag, countUnfinished(partitions, (await c.admin.describeProgress('g')).partitions)]
      }
      const run: RunOptions = {
        concurrency: 4,
        nonBlockingRetries,
        eachRecord: ({ key }) => {
          if (String(key) === 'late') throw new RetryAfter(HOUR_MS)
        },
      }
      for (const round of [1, 2]) {
        await send(c, 901, (n) => (n % 100 === 0 ? 'late' : `k${n}`))
        if (round === 2) assert.deepEqual(await counts(), [1802, 911])
        const { consumer } = startWorker(c, run)
        await c.sleep(3000)
        const { lag, unfinished } = await consumer.status()
        assert.deepEqual([lag, unfinished], [901 * round, 10 * round])
        assert.deepEqual(await counts(), [lag, unfinished])
        await consumer.close()
      }
    }))
