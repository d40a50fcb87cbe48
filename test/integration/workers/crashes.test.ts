import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerRecord } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { uncommittedOf, withTopic } from '../groups/support.ts'
import { send, startWorker, type Worker } from './support.ts'

const OPTIONS = { stopAtEnd: true, sessionTimeoutMs: 1000 }

/** Restarts the worker after each crash, until its `run` ends. */
async function supervise(c: Cluster, start: () => Worker) {
  for (let crashes = 0; crashes < 12; crashes++) {
    const worker = start()
    let hasEnded = false
    void worker.ended.then(() => (hasEnded = true))
    await c.until(() => hasEnded || !worker.process.alive, 120_000)
    if (hasEnded) return { crashes, logs: worker.logs, error: await worker.ended }
  }
  return assert.fail('the worker keeps crashing')
}

for (const handler of ['eachRecord', 'eachBatch'])
  for (const [poison, afterMs] of [
    [7, 0],
    [900, 0],
    [7, 8000],
  ] as const)
    test(`${handler} fails only record ${poison}, which ends the process after ${afterMs} ms${poison === 7 && afterMs === 0 ? '' : ' [long]'}`, () =>
      withTopic({ partitions: 2 }, async (c) => {
        await send(c, 1000, String)
        const done = new Set<string>()
        const attempts = new Set<number>()
        const failed: string[] = []
        const { crashes, logs, error } = await supervise(c, () =>
          startWorker(
            c,
            (own) => {
              const handle = async (records: readonly ConsumerRecord[], attempt: number) => {
                attempts.add(attempt)
                const keys = records.map(({ key }) => String(key))
                if (keys.includes(`${poison}`)) await own.sleep(afterMs).then(() => own.crash())
                await own.sleep(2)
                for (const key of keys) done.add(key)
              }
              return {
                concurrency: 16,
                onFailure: ({ key }, cause) =>
                  failed.push(`${String(key)} ${(cause as { code: string }).code}`),
                ...(handler === 'eachRecord'
                  ? { eachRecord: (record, { attempt }) => handle([record], attempt) }
                  : { eachBatch: ({ records }, { attempt }) => handle(records, attempt) }),
              }
            },
            { ...OPTIONS, maxBatchRecords: 50 },
          ),
        )
        assert.equal(error, undefined)
        assert.deepEqual(
          [done.size, failed, [...attempts]],
          [999, [`${poison} HANDLER_CRASHED`], [1]],
        )
        const halvings = Math.floor(Math.log2((handler === 'eachRecord' ? 16 : 50) / 2))
        assert.ok(crashes >= 5 && crashes <= 6 + halvings, `${crashes}`)
        const line = logs.find(({ level }) => level === 'error')
        assert.deepEqual(Object.keys(line?.fields ?? {}), ['group', 'topic', 'partition', 'offset'])
        assert.deepEqual(await uncommittedOf(c), [])
      }))

test('by default run() rejects at a record that ends the process, and a corrected handler gets it', () =>
  withTopic({ records: 3 }, async (c) => {
    const { error, crashes } = await supervise(c, () =>
      startWorker(
        c,
        (own) => ({ eachRecord: ({ offset }) => offset === 1 && own.crash() }),
        OPTIONS,
      ),
    )
    assert.equal(crashes, 5)
    assert.match(String(error), /offset 1 of t\/0 ended the process 3 times/)
    const done: number[] = []
    await startWorker(c, { eachRecord: ({ offset }) => done.push(offset) }, OPTIONS).ended
    assert.deepEqual(done, [1, 2])
  }))

test("a slow record is not blamed for the crashes of another group's record in its process", () =>
  withTopic({ records: 1 }, async (c) => {
    const failed: string[] = []
    await supervise(c, () => {
      const slow = startWorker(
        c,
        (own) => ({ eachRecord: () => own.sleep(3000), onFailure: () => failed.push('slow') }),
        OPTIONS,
      )
      const crashing = startWorker(
        c,
        (own) => ({
          eachRecord: () => own.sleep(1000).then(() => own.crash()),
          onFailure: () => failed.push('crashing'),
        }),
        { ...OPTIONS, group: 'other' },
        slow.process,
      )
      return { ...slow, ended: Promise.all([slow.ended, crashing.ended]) }
    })
    assert.deepEqual(failed, ['crashing'])
  }))

test('crashes with healthy work between them make no record a suspect [long]', () =>
  withTopic({ records: 1000 }, async (c) => {
    for (const _ of numbers(4)) {
      const { process, logs } = startWorker(
        c,
        (own) => ({ eachRecord: () => own.sleep(200) }),
        OPTIONS,
      )
      await c.sleep(12_000)
      process.kill()
      assert.deepEqual(
        logs.filter(({ message }) => message.includes('alone')),
        [],
      )
    }
  }))
