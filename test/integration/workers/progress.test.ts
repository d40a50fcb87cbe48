import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProgressCoordinator } from '../../../src/broker/groups/progress-coordinator.ts'
import type { RunOptions } from '../../../src/client/run/api.ts'
import { RetryAfter } from '../../../src/client/run/retry-after.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { crashBroker, ONE_BROKER, uncommittedOf, withTopic } from '../groups/support.ts'
import { Finished, HOUR_MS, send, startWorker, type Worker } from './support.ts'

for (const nonBlockingRetries of [false, true])
  test(`clean restarts repeat nothing, and keep the attempt and the due time (nonBlockingRetries: ${nonBlockingRetries})`, () =>
    withTopic({}, async (c) => {
      await send(c, 5000, (n) => `k${n % 500}`)
      const done = new Finished()
      const tries: { attempt: number; atMs: number }[] = []
      const run: RunOptions = {
        concurrency: 16,
        nonBlockingRetries,
        retry: { backoffMs: 40_000 },
        eachRecord: (record, { attempt }) => {
          if (record.offset === 3 && tries.push({ attempt, atMs: c.now }) === 1)
            throw new Error('down')
          done.add(record)
        },
      }
      for (const _ of numbers(2)) {
        const { consumer } = startWorker(c, run)
        await c.sleep(500)
        await consumer.close()
        assert.equal(done.count, 4990)
      }
      await crashBroker(c)
      assert.equal(await startWorker(c, run, { stopAtEnd: true }).ended, undefined)
      assert.deepEqual([done.count, done.wrong], [5000, []])
      assert.deepEqual(
        tries.map(({ attempt }) => attempt),
        [1, 2],
      )
      const waitMs = (tries[1]?.atMs ?? 0) - (tries[0]?.atMs ?? 0)
      assert.ok(waitMs >= 20_000 && waitMs <= 40_100, `${waitMs}`)
      assert.deepEqual(await uncommittedOf(c), [])
    }))

for (const event of ['restart', 'rebalance', 'crash'])
  test(`with one busy key, a ${event} repeats ${event === 'crash' ? 'at most a commit interval' : 'nothing'}`, () =>
    withTopic({ partitions: 4 }, async (c) => {
      await send(c, 2000, (n) => (n % 3 === 0 ? 'busy' : `k${n}`))
      const done = new Finished()
      const start = (): Worker =>
        startWorker(
          c,
          (own) => ({
            concurrency: 16,
            eachRecord: (record) => own.sleep(10).then(() => done.add(record)),
          }),
          { stopAtEnd: true },
        )
      const first = start()
      await c.sleep(3500)
      assert.ok(done.count > 1400 && done.count < 1900, `${done.count}`)
      if (event === 'restart') await first.consumer.close()
      if (event === 'crash') first.process.kill()
      await Promise.all([start().ended, start().ended, event === 'crash' || first.ended])
      if (event === 'crash') assert.ok(done.count <= 2100, `${done.count}`)
      else assert.deepEqual([done.count, done.wrong], [2000, []])
      assert.deepEqual(await uncommittedOf(c), [])
    }))

test('a batch keeps its attempts through a restart', () =>
  withTopic({ records: 5 }, async (c) => {
    const attempts: number[] = []
    const run: RunOptions = {
      retry: {},
      eachBatch: (_, { attempt }) => {
        if (attempts.push(attempt) < 3) throw new RetryAfter(2000, { usesAttempt: true })
      },
    }
    const first = startWorker(c, run)
    await c.sleep(3000)
    await first.consumer.close()
    await startWorker(c, run, { stopAtEnd: true }).ended
    assert.deepEqual(attempts, [1, 2, 3])
  }))

test('after run() has rejected, the next start has fresh attempts and repeats no finished record', () =>
  withTopic({}, async (c) => {
    await send(c, 3, String)
    const calls: string[] = []
    const run: RunOptions = {
      concurrency: 4,
      retry: { attempts: 2, backoffMs: 4000 },
      eachRecord: ({ offset }, { attempt }) => {
        calls.push(`${offset}/${attempt}`)
        if (offset === 0) throw new Error('broken')
      },
    }
    for (const _ of numbers(2)) assert.match(String(await startWorker(c, run).ended), /broken/)
    assert.deepEqual(calls, ['0/1', '1/1', '2/1', '0/2', '0/1', '0/2'])
  }))

/** Writes six records, finishes all but the one at offset 1, and stops. */
async function leaveOneWaiting(c: Cluster, delayMs: number = HOUR_MS): Promise<Worker> {
  await send(c, 6, String)
  const worker = startWorker(c, {
    nonBlockingRetries: true,
    eachRecord: ({ offset }) => {
      if (offset === 1) throw new RetryAfter(delayMs)
    },
  })
  await c.sleep(2000)
  await worker.consumer.close()
  return worker
}

async function remaining(c: Cluster, options: object = {}): Promise<number[]> {
  const offsets: number[] = []
  const run: RunOptions = { eachRecord: ({ offset }) => offsets.push(offset) }
  assert.equal(await startWorker(c, run, { stopAtEnd: true, ...options }).ended, undefined)
  return offsets
}

test('readers without progress repeat the records after the committed offset, and their commit discards it', () =>
  withTopic({}, async (c) => {
    await leaveOneWaiting(c)
    assert.deepEqual(await remaining(c, { autoCommit: false }), [1, 2, 3, 4, 5])
    for await (const { offset } of c.client.consumer({ group: 'g', topic: 't' }))
      if (offset === 2) break
    assert.deepEqual(await remaining(c), [2, 3, 4, 5])
  }))

test('a reset discards the progress', () =>
  withTopic({}, async (c) => {
    await leaveOneWaiting(c)
    await c.admin.resetOffsets('g', 'earliest')
    assert.deepEqual(await remaining(c), numbers(6))
  }))

test('a seek discards the progress, also if it names the committed offset', () =>
  withTopic({}, async (c) => {
    await leaveOneWaiting(c)
    const { consumer } = startWorker(c, { eachRecord: () => {} })
    await c.sleep(500)
    consumer.pause()
    consumer.seek({ topic: 't', partition: 0, offset: 1 })
    await consumer.close()
    assert.deepEqual(await remaining(c), [1, 2, 3, 4, 5])
  }))

test('a recreated topic has no progress', () =>
  withTopic({}, async (c) => {
    await leaveOneWaiting(c)
    await c.admin.deleteTopic('t')
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    await c
      .connect()
      .producer()
      .sendBatch(numbers(6).map(() => ({ topic: 't', value: 'v' })))
    assert.deepEqual(await remaining(c), numbers(6))
  }))

test("a waiting record that was deleted is reported, and 'latest' skips only that record", () =>
  withTopic({}, async (c) => {
    await leaveOneWaiting(c, 3000)
    await c.admin.deleteRecords('t', 4)
    const error = await startWorker(c, { eachRecord: () => {} }).ended
    assert.equal((error as { code: string }).code, 'OFFSET_OUT_OF_RANGE')
    await send(c, 2, String)
    assert.deepEqual(await remaining(c, { onOffsetOutOfRange: 'latest' }), [6, 7])
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test('a key goes on when compaction has removed its waiting record', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    await leaveOneWaiting(c, 20_000)
    await send(c, 1, () => '1')
    await c.admin.compactTopic('t')
    assert.deepEqual(await remaining(c), [6])
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test('a waiting record is read again behind an aborted and an open transaction', () =>
  withTopic({}, async (c) => {
    await leaveOneWaiting(c, 6000)
    const producer = c.client.producer({ transactionalId: 'x' })
    const record = { topic: 't', key: '1', value: 'v' }
    await assert.rejects(
      producer.transaction((tx) => tx.send(record).then(() => Promise.reject(new Error('abort')))),
    )
    await send(c, 1, () => '1')
    const open = producer.transaction((tx) => tx.send(record).then(() => c.sleep(10_000)))
    const done = new Finished()
    startWorker(c, { eachRecord: done.add })
    await c.sleep(8000)
    assert.equal(done.count, 2)
    await open
    await c.sleep(1000)
    assert.deepEqual([done.count, done.wrong], [3, []])
  }))

test('run() fails with the remedy on brokers of 0.5.0 below feature level 5', (t) =>
  withTopic({ records: 1 }, async (c) => {
    t.mock.method(ProgressCoordinator.prototype, 'claimProgress', async () => undefined)
    const consumer = c.client.consumer({ topic: 't', group: 'g' })
    await assert.rejects(consumer.run({ eachRecord: () => assert.fail('no record is due') }), {
      code: 'UNSUPPORTED_VERSION',
      hint: /finalize-upgrade/,
    })
  }))
