import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RunOptions } from '../../../src/client/run/api.ts'
import { RetryAfter } from '../../../src/client/run/retry-after.ts'
import { WAITING_KEYS_MAX } from '../../../src/model/group/progress.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { uncommittedOf, withTopic } from '../groups/support.ts'
import { Finished, HOUR_MS, send, startWorker } from './support.ts'

/** The records whose keys start with 'late' wait until `waitMs` from now. */
function delaying(c: Cluster, done: Finished, waitMs: number): RunOptions {
  const dueMs = c.now + waitMs
  return {
    concurrency: 16,
    nonBlockingRetries: true,
    eachRecord: (record) => {
      if (c.now < dueMs && String(record.key).startsWith('late'))
        throw new RetryAfter(dueMs - c.now)
      done.add(record)
    },
  }
}

test('waiting keys hold up no other, and fail no liveness probe', () =>
  withTopic({}, async (c) => {
    await send(c, 1000, (n) => (n % 50 === 0 ? `late${n}` : `k${n}`))
    const done = new Finished()
    const { consumer } = startWorker(c, delaying(c, done, 1000 * HOUR_MS))
    await c.sleep(10_000)
    const { stalledMs, stuckMs, waiting, fullPartitions } = await consumer.status()
    assert.deepEqual([done.count, stuckMs, waiting, fullPartitions], [980, 0, 20, 0])
    assert.ok(stalledMs > 9000)
  }))

test("the search for a key's next record neither waits for the keys that it passes nor strands them [long]", () =>
  withTopic({}, async (c) => {
    // More than one read returns.
    const count = 1000
    await send(c, count, (n) => (n % (count - 1) === 0 ? 'k' : `late${n}`), 'v'.repeat(4000))
    const done = new Finished()
    const run = delaying(c, done, 60_000)
    const first = startWorker(c, {
      ...run,
      eachRecord: (record, context) => {
        if (record.offset === 0) throw new RetryAfter(10_000)
        run.eachRecord?.(record, context)
      },
    })
    await c.sleep(5000)
    await first.consumer.close()
    await c.sleep(10_000)
    startWorker(c, run)
    await c.sleep(15_000)
    const early = done.count
    await c.sleep(60_000)
    assert.deepEqual([early, done.count, done.wrong], [2, count, []])
  }))

test('stuckMs ignores a wait in a slot, and counts a handler that hangs', () =>
  withTopic({ records: 2 }, async (c) => {
    const { consumer } = startWorker(c, {
      retry: {},
      eachRecord: async (_, { attempt }) => {
        if (attempt === 1) throw new RetryAfter(5000, { usesAttempt: true })
        await c.sleep(HOUR_MS)
      },
    })
    await c.sleep(4000)
    assert.equal((await consumer.status()).stuckMs, 0)
    await c.sleep(6000)
    assert.ok((await consumer.status()).stuckMs >= 5000)
  }))

for (const [title, count, keys, bytes] of [
  ['more records than fit in memory', 6000, 3, 4000],
  ['a million records [long]', 1_100_000, 3, 1],
  ['100 MB of a thousand keys [long]', 50_000, 1000, 2000],
] as const)
  test(`keys catch up in order, through restarts, after they have waited with ${title}`, () =>
    withTopic({}, async (c) => {
      await send(c, count, (n) => (n % 20 === 19 ? `k${n}` : `late${n % keys}`), 'v'.repeat(bytes))
      const done = new Finished()
      const run = delaying(c, done, 20_000)
      const first = startWorker(c, run)
      await c.until(() => done.count === count / 20, 15_000)
      await first.consumer.close()
      const second = startWorker(c, {
        ...run,
        eachRecord: (record, context) => {
          run.eachRecord?.(record, context)
          if (done.count === count / 2) void second.consumer.close()
        },
      })
      await send(c, 1, () => 'new')
      await c.until(() => done.count === count / 20 + 1, 500)
      assert.equal(await second.ended, undefined)
      assert.equal(await startWorker(c, run, { stopAtEnd: true }).ended, undefined)
      assert.deepEqual([done.count, done.wrong], [count + 1, []])
    }))

test('keyless records are independent, and a start without the option finishes them', () =>
  withTopic({ records: 6 }, async (c) => {
    const done: number[] = []
    const first = startWorker(c, {
      nonBlockingRetries: true,
      eachRecord: ({ offset }) => {
        if (offset === 1 || offset === 3) throw new RetryAfter(1000 * offset)
        done.push(offset)
      },
    })
    await c.sleep(500)
    await first.consumer.close()
    await startWorker(c, { eachRecord: ({ offset }) => done.push(offset) }, { stopAtEnd: true })
      .ended
    assert.deepEqual(done, [0, 2, 4, 5, 1, 3])
  }))

for (const concurrency of [1, 8])
  test(`keys that fail slowly and for ever leave slots to new records, at concurrency ${concurrency}`, () =>
    withTopic({}, async (c) => {
      await send(c, 20, (n) => `late${n}`)
      const done = new Finished()
      let [running, most] = [0, 0]
      startWorker(c, {
        concurrency,
        nonBlockingRetries: true,
        eachRecord: async (record) => {
          most = Math.max(most, ++running)
          await c.sleep(record.offset < 20 ? 200 : 10)
          running--
          if (record.offset < 20) throw new RetryAfter(1)
          done.add(record)
        },
      })
      await c.sleep(9000)
      const count = concurrency === 1 ? 5 : 400
      await send(c, count, (n) => `k${n}`)
      await c.until(() => done.count === count, 2000)
      assert.equal(most, concurrency)
    }))

test('a paused partition starts no retry', () =>
  withTopic({}, async (c) => {
    await send(c, 3, (n) => `late${n % 2}`)
    const done = new Finished()
    const { consumer } = startWorker(c, delaying(c, done, 2000))
    await c.sleep(1000)
    consumer.pause()
    await c.sleep(3000)
    assert.equal(done.count, 0)
    consumer.resume()
    await c.until(() => done.count === 3, 100)
  }))

test('at its limit of keys a partition waits and says so, and then goes on', () =>
  withTopic({}, async (c) => {
    await send(c, WAITING_KEYS_MAX + 500, (n) => `late${n}`)
    await send(c, 1, () => 'last')
    const done = new Finished()
    const { consumer, logs, ended } = startWorker(c, delaying(c, done, 4000), { stopAtEnd: true })
    await c.sleep(3000)
    const { waiting, fullPartitions } = await consumer.status()
    assert.deepEqual([done.count, fullPartitions], [0, 1])
    assert.ok(waiting >= WAITING_KEYS_MAX && waiting <= WAITING_KEYS_MAX + 16)
    assert.equal(logs.filter(({ message }) => message.includes('unfinished keys')).length, 1)
    await ended
    assert.deepEqual([done.count, done.wrong], [WAITING_KEYS_MAX + 501, []])
  }))

test('10,000 waiting keys of a group survive a restart [long]', () =>
  withTopic({ partitions: 10 }, async (c) => {
    await send(c, 20_000, (n) => (n % 2 === 0 ? `late${n}` : `k${n}`))
    const done = new Finished()
    const run = delaying(c, done, 10_000)
    const first = startWorker(c, run)
    await c.sleep(3000)
    await first.consumer.close()
    const second = startWorker(c, run, { stopAtEnd: true })
    await c.sleep(3000)
    const { waiting, fullPartitions } = await second.consumer.status()
    assert.deepEqual([done.count, waiting, fullPartitions], [10_000, 10_000, 0])
    await second.ended
    assert.deepEqual([done.count, done.wrong], [20_000, []])
  }))

test('with ten times as many, partitions wait for room at the brokers, and no record is skipped [long]', () =>
  withTopic({ partitions: 64 }, async (c) => {
    await send(c, 110_000, (n) => (n % 11 === 0 ? `k${n}` : `late${n}`))
    const done = new Finished()
    const { consumer, ended } = startWorker(c, delaying(c, done, 5000), { stopAtEnd: true })
    await c.sleep(4000)
    assert.ok((await consumer.status()).fullPartitions > 0)
    assert.equal(await ended, undefined)
    assert.deepEqual([done.count, done.wrong], [110_000, []])
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test('nonBlockingRetries is refused where it cannot be kept, and so is a delay that is no number', () =>
  withTopic({}, async (c) => {
    const handler = (): void => {}
    for (const { ended } of [
      startWorker(c, { nonBlockingRetries: true, eachBatch: handler }),
      startWorker(c, { nonBlockingRetries: true, eachRecord: handler }, { autoCommit: false }),
    ])
      assert.match(String(await ended), /needs eachRecord and autoCommit/)
    for (const delay of [Number.NaN, Infinity, '5', null])
      assert.throws(() => new RetryAfter(delay as number), { code: 'INVALID_ARGUMENT' })
  }))
