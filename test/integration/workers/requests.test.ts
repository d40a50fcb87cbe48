import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RunOptions } from '../../../src/client/run/api.ts'
import { createFilled, uncommittedOf, values, withTopic } from '../groups/support.ts'
import { HOUR_MS, send, startWorker } from './support.ts'

const RETRY = { attempts: Infinity, backoffMs: HOUR_MS }
const at = (offset: number) => ({ topic: 't', partition: 0, offset })

for (const nonBlockingRetries of [false, true])
  test(`a running group applies each request once (nonBlockingRetries: ${nonBlockingRetries})`, () =>
    withTopic({}, async (c) => {
      await createFilled(c, 'dead', 1)
      await send(c, 3, (n) => `k${n % 2}`)
      const calls: string[] = []
      const run: RunOptions = {
        concurrency: 2,
        nonBlockingRetries,
        retry: RETRY,
        deadLetterTopic: 'dead',
        eachRecord: ({ offset }, { attempt }) => {
          calls.push(`${offset}/${attempt}`)
          if (offset === 0) throw new Error('down')
        },
      }
      const first = startWorker(c, run)
      await c.sleep(2000)
      await c.admin.retryRecord('g', at(0))
      await c.until(() => calls.length === 3, 1500)
      await first.consumer.close()
      const second = startWorker(c, run, { stopAtEnd: true })
      await c.sleep(3000)
      await c.admin.giveUpRecord('g', at(0))
      assert.equal(await second.ended, undefined)
      assert.deepEqual(calls, ['0/1', '1/1', '0/2', '2/1'])
      assert.deepEqual([await values(c, 'dead'), await uncommittedOf(c)], [['v'], []])
    }))

test('a hung handler is logged and fails the probe beside other retries, and can be given up', () =>
  withTopic({ records: 2 }, async (c) => {
    const { consumer, logs, process } = startWorker(c, (own) => ({
      concurrency: 2,
      nonBlockingRetries: true,
      handlerTimeoutMs: 1000,
      retry: { attempts: Infinity, backoffMaxMs: 500 },
      eachRecord: ({ offset }) => (offset === 0 ? own.sleep(HOUR_MS) : assert.fail('down')),
    }))
    await c.sleep(6000)
    assert.ok((await consumer.status()).stuckMs > 4000)
    assert.equal(logs.filter(({ message }) => message.includes('handlerTimeoutMs')).length, 1)
    await c.admin.giveUpRecord('g', at(0))
    await c.sleep(2500)
    process.kill()
    const done: number[] = []
    await startWorker(c, { eachRecord: ({ offset }) => done.push(offset) }, { stopAtEnd: true })
      .ended
    assert.deepEqual(done, [1])
  }))

test('giving up a record of a waiting batch leaves out only that record', () =>
  withTopic({ records: 5 }, async (c) => {
    const done: number[] = []
    const run: RunOptions = {
      retry: RETRY,
      eachBatch: ({ records }) => {
        if (records.some(({ offset }) => offset === 2)) throw new Error('bad')
        done.push(...records.map(({ offset }) => offset))
      },
    }
    const { ended } = startWorker(c, run, { stopAtEnd: true })
    await c.sleep(2000)
    await c.admin.giveUpRecord('g', at(2))
    assert.deepEqual([await ended, done], [undefined, [0, 1, 3, 4]])
  }))

for (const handler of ['eachRecord', 'eachBatch'])
  test(`an undecodable record that has stopped an ${handler} can be given up before the next start`, () =>
    withTopic({ records: 3 }, async (c) => {
      const deserialize = (bytes: Uint8Array): void => assert.notEqual(String(bytes), 'v1')
      const options = { stopAtEnd: true, valueDeserializer: { deserialize } }
      let calls = 0
      const run = { [handler]: () => calls++ }
      assert.match(
        String(await startWorker(c, run, options).ended),
        /could not deserialize offset 1/,
      )
      await c.admin.giveUpRecord('g', at(1))
      assert.deepEqual([await startWorker(c, run, options).ended, calls], [undefined, 2])
    }))

test('a listed batch cannot be given up as if it were its first record', () =>
  withTopic({ records: 3 }, async (c) => {
    startWorker(c, { retry: RETRY, eachBatch: () => assert.fail('bad') })
    await c.sleep(3000)
    const listed = async () =>
      (await c.admin.describeProgress('g')).waitingRecords[0] ?? assert.fail()
    await assert.rejects(c.admin.giveUpRecord('g', await listed()), /offsets 0 to 2 are a batch/)
    assert.equal((await listed()).pendingRequest, null)
  }))
