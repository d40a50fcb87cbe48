// The records that `run` holds outside its task queue, with pauses and faults of the brokers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RunOptions } from '../../../src/client/run/api.ts'
import { RetryAfter } from '../../../src/client/run/retry-after.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { BROKER_HOST } from '../../../src/sim/settings.ts'
import { setDiskFull, unsecured, WITH_RESERVE } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER, uncommittedOf, withTopic } from '../groups/support.ts'
import { withStore } from '../object-storage/support.ts'
import { Finished, HOUR_MS, send, startWorker, type Worker } from './support.ts'

/** Runs for two seconds, and finishes all records but those whose keys start with 'late'. */
async function leaveBacklog(c: Cluster, done: Finished): Promise<void> {
  const { consumer } = startWorker(c, {
    nonBlockingRetries: true,
    eachRecord: (record) => {
      if (String(record.key).startsWith('late')) throw new RetryAfter(3000)
      done.add(record)
    },
  })
  await c.sleep(2000)
  await consumer.close()
}

test('a handler that pauses and throws gets its retry, also for a record that an earlier owner left', () =>
  withTopic({}, async (c) => {
    await send(c, 2, (n) => (n === 0 ? 'late' : 'k'))
    const done = new Finished()
    await leaveBacklog(c, done)
    const worker: Worker = startWorker(c, {
      retry: {},
      eachRecord: (record, { attempt }) => {
        if (attempt === 1) {
          worker.consumer.pause()
          throw new Error('the service is down')
        }
        worker.consumer.resume()
        done.add(record)
      },
    })
    await c.until(() => done.count === 2, 5000)
  }))

for (const pauseAtMs of [500, 1050])
  test(`the retries of a partition that is paused after ${pauseAtMs} ms do not hold up those of a busy one`, () =>
    withTopic({ records: 3000 }, async (c) => {
      await createFilled(c, 'paused', 1, 1)
      const startMs = c.now
      const retried: string[] = []
      const run: RunOptions = {
        nonBlockingRetries: true,
        retry: {},
        eachRecord: async ({ topic, offset }, { attempt }) => {
          const dueMs = startMs + (topic === 'paused' ? 1030 : 2000)
          if (offset > 0) await c.sleep(300)
          else if (attempt === 1) throw new RetryAfter(dueMs - c.now, { usesAttempt: true })
          else retried.push(topic)
        },
      }
      const consumer = c.client.consumer({ group: 'g', topics: ['t', 'paused'] })
      consumer.pause([{ topic: 't', partition: 0 }])
      void consumer.run(run)
      await c.sleep(300)
      consumer.resume()
      await c.sleep(pauseAtMs - 300)
      consumer.pause([{ topic: 'paused', partition: 0 }])
      await c.sleep(3000)
      assert.deepEqual(retried, ['t'])
      consumer.resume()
      await c.until(() => retried.length === 2, 1000)
    }))

test('a due retry takes the slot that the last new record frees, beside a slow retry', () =>
  withTopic({ records: 3 }, async (c) => {
    const done: number[] = []
    startWorker(c, {
      concurrency: 2,
      nonBlockingRetries: true,
      retry: {},
      eachRecord: async ({ offset }, { attempt }) => {
        if (offset < 2 && attempt === 1)
          throw new RetryAfter(500 + 1500 * offset, { usesAttempt: true })
        if (offset === 0) await c.sleep(HOUR_MS)
        if (offset === 3) await c.sleep(2000)
        done.push(offset)
      },
    })
    await c.sleep(1000)
    await send(c, 1, () => null)
    await c.sleep(5000)
    assert.deepEqual(done, [2, 3, 1])
  }))

const FAULTS: Readonly<Record<string, (c: Cluster) => Promise<unknown>>> = {
  'a split': (c) => c.admin.splitRange('t', 0),
  'a crash of each broker': async (c) => {
    for (const broker of c.machines.keys()) {
      c.kill(broker)
      await c.sleep(8000)
      await c.start(broker)
      await c.sleep(2000)
    }
  },
}

for (const [name, fault] of Object.entries(FAULTS))
  test(`keys catch up in order through ${name} while their records are read again [long]`, () =>
    simulate(unsecured(3), async (c) => {
      await c.admin.createTopic('t', { policy: { partitions: 2, replicationFactor: 3 } })
      const keyOf = (n: number): string => (n % 10 === 9 ? `k${n}` : 'late')
      await send(c, 2000, keyOf, 'v'.repeat(10_000))
      const done = new Finished()
      await leaveBacklog(c, done)
      assert.equal(done.count, 200)
      const run: RunOptions = { eachRecord: (record) => c.sleep(25).then(() => done.add(record)) }
      startWorker(c, run, { sessionTimeoutMs: 30_000 })
      await c.until(() => done.count > 250, 10_000)
      await fault(c)
      assert.ok(done.count < 1700)
      await send(c, 100, keyOf)
      await c.until(() => done.count === 2100, 120_000)
      assert.deepEqual(done.wrong, [])
    }))

test('progress is stored and used while the disk is too full for new records', () =>
  simulate(ONE_BROKER, { settings: WITH_RESERVE }, async (c) => {
    await createFilled(c, 't', 1)
    await send(c, 10, (n) => (n % 2 === 0 ? 'late' : 'k'))
    setDiskFull(c, BROKER_HOST, true)
    await c.sleep(6000)
    await assert.rejects(send(c, 1, String), /disk|space/i)
    const done = new Finished()
    await leaveBacklog(c, done)
    assert.equal(done.count, 5)
    await startWorker(c, { eachRecord: done.add }, { stopAtEnd: true }).ended
    assert.deepEqual([done.count, done.wrong, await uncommittedOf(c)], [10, [], []])
  }))

test('after a restore, a worker gets the records that the backup had unfinished, and all new ones', () =>
  simulate(unsecured(1, withStore().settings), async (c) => {
    await createFilled(c, 't', 1)
    await send(c, 4, (n) => (n % 2 === 0 ? 'late' : 'k'))
    await leaveBacklog(c, new Finished())
    await c.admin.backup()
    await send(c, 4, () => 'k')
    await leaveBacklog(c, new Finished())
    await c.admin.deleteTopic('t')
    await c.admin.restore({ topic: 't' })
    const producer = c.connect().producer()
    await producer.sendBatch(['k', 'late'].map((key) => ({ topic: 't', key, value: 'v' })))
    const offsets: number[] = []
    const run: RunOptions = { eachRecord: ({ offset }) => offsets.push(offset) }
    assert.equal(await startWorker(c, run, { stopAtEnd: true }).ended, undefined)
    offsets.sort((a, b) => a - b)
    assert.deepEqual(offsets, [0, 2, 4, 5])
  }))
