import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../src/client/api.ts'
import type { GroupConsumer, GroupConsumerOptions } from '../../../src/client/group/api.ts'
import type { HandlerContext, RunOptions } from '../../../src/client/run/api.ts'
import { claimAll } from '../../support/groups/progress.ts'
import { timed } from '../../support/simulate.ts'
import { withTopic } from '../groups/support.ts'
import { Finished, send, startWorker } from './support.ts'

for (const event of ['close', 'rebalance'])
  test(`a ${event} neither aborts nor repeats a short call that listens to its signal`, () =>
    withTopic({ partitions: 4 }, async (c) => {
      await send(c, 400, (n) => `${n % 50}`)
      const called = new Finished()
      let aborted = 0
      const run: RunOptions = {
        concurrency: 16,
        eachRecord: async (record, { signal }) => {
          called.add(record)
          signal.addEventListener('abort', () => {})
          await c.sleep(200)
          aborted += Number(signal.aborted)
        },
      }
      const { consumer } = startWorker(c, run)
      await c.until(() => called.count >= 32, 5000)
      if (event === 'close') {
        const before = called.count
        assert.ok((await timed(c, () => consumer.close())) < 500)
        assert.equal(called.count, before)
      }
      for (let i = 0; i < 3; i++) startWorker(c, run)
      await c.sleep(15_000)
      assert.deepEqual([called.count, called.wrong, aborted], [400, [], 0])
    }))

interface Case {
  readonly afterMs: number
  readonly handler?: 'eachBatch'
  readonly run?: RunOptions
  readonly options?: Partial<GroupConsumerOptions>
  readonly act?: (consumer: GroupConsumer, client: Client) => unknown
}

const END = { topic: 't', partition: 0, offset: 1 }
const CASES: Record<string, Case> = {
  'a close': { afterMs: 2000 },
  'a close without autoCommit': { afterMs: 2000, options: { autoCommit: false } },
  'a close with handlerGraceMs': { afterMs: 7000, run: { handlerGraceMs: 7000 } },
  'a close of eachBatch': { afterMs: 0, handler: 'eachBatch' },
  'a close with releaseTimeoutMs': { afterMs: 300, options: { releaseTimeoutMs: 600 } },
  'a close with handlerTimeoutMs': { afterMs: 400, run: { handlerTimeoutMs: 400 } },
  'a close with timeoutMs': { afterMs: 500, act: (each) => each.close({ timeoutMs: 1000 }) },
  "the client's close": { afterMs: 500, act: (_, client) => client.close({ timeoutMs: 1000 }) },
  'a seek': { afterMs: 0, act: (each) => each.seek(END) },
  'a seek during a close': { afterMs: 0, act: (each) => [each.close(), each.seek(END)] },
}

for (const [name, { afterMs, handler = 'eachRecord', run, options, act }] of Object.entries(CASES))
  test(`${name} fires the signal of a running call after ${afterMs} ms`, () =>
    withTopic({ records: 1 }, async (c) => {
      const client = c.connect()
      const consumer = client.consumer({ group: 'g', topic: 't', ...options })
      let tookMs = -1
      const handle = async (_: unknown, { signal }: HandlerContext): Promise<void> => {
        const fired = new Promise((resolve) => signal.addEventListener('abort', resolve))
        void (act === undefined ? consumer.close() : act(consumer, client))
        tookMs = await timed(c, () => fired)
      }
      void consumer.run({ [handler]: handle, ...run })
      await c.until(() => tookMs >= 0, 10_000)
      assert.ok(Math.abs(tookMs - afterMs) < 20, `${tookMs} ms`)
    }))

test('a lost partition has no grace time', () =>
  withTopic({ records: 1 }, async (c) => {
    let running: AbortSignal | undefined
    const seen: unknown[] = []
    const eachRecord = (_: unknown, { signal }: HandlerContext): Promise<void> => {
      running ??= signal
      return c.sleep(60_000)
    }
    const { process } = startWorker(
      c,
      { eachRecord, handlerGraceMs: 30_000 },
      { onRevoked: (_, reason) => void seen.push(reason, running?.aborted) },
    )
    await c.until(() => running !== undefined, 5000)
    process.pause()
    startWorker(c, { eachRecord() {} })
    await c.sleep(10_000)
    process.resume()
    await c.sleep(2000)
    assert.deepEqual(seen, ['lost', true])
  }))

test('a call that fails in the grace time uses its attempt, and the next owner makes the next', () =>
  withTopic({ records: 1 }, async (c) => {
    const attempts: number[] = []
    const eachRecord = async (_: unknown, { attempt }: HandlerContext): Promise<void> => {
      attempts.push(attempt)
      await c.sleep(500)
      throw new Error('refused')
    }
    for (const expected of [[1], [1, 2]]) {
      const { consumer } = startWorker(c, { eachRecord, retry: { backoffMs: 1 } })
      await c.until(() => attempts.length === expected.length, 5000)
      await consumer.close()
      assert.deepEqual(attempts, expected)
    }
  }))

test('the grace time ends when a commit shows that the partition is lost', () =>
  withTopic({ records: 1 }, async (c) => {
    let running: AbortSignal | undefined
    const eachRecord = (_: unknown, { signal }: HandlerContext): Promise<void> => {
      running ??= signal
      return c.sleep(20_000)
    }
    const { consumer } = startWorker(
      c,
      { eachRecord, handlerGraceMs: 10_000 },
      { autoCommit: false },
    )
    await c.until(() => running !== undefined, 5000)
    consumer.close().catch(() => {})
    await claimAll(c.connect(), 't', 'g', 1_000_000)
    assert.equal(running?.aborted, false)
    await assert.rejects(consumer.commit([END]), { code: 'STALE_EPOCH' })
    assert.equal(running?.aborted, true)
  }))
