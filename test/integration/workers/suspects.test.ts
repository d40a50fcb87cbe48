// Crashes that are not the fault of the records that were running.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerRecord } from '../../../src/client/api.ts'
import type { RunOptions } from '../../../src/client/run/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, groupGrant, login, topicGrant } from '../../support/access.ts'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { numbers } from '../../support/groups/records.ts'
import { secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, uncommittedOf, writeEach } from '../groups/support.ts'
import { HOUR_MS, type Own, send, startWorker, type Worker, withPartitions } from './support.ts'

const OPTIONS = { sessionTimeoutMs: 1000 }
type Run = (own: Own) => RunOptions

/** Keeps that many workers running until `isDone`. */
async function supervise(c: Cluster, run: Run, isDone: () => boolean, members = 1): Promise<void> {
  const workers: Worker[] = []
  while (!isDone()) {
    for (const i of numbers(members))
      if (workers[i]?.process.alive !== true) workers[i] = startWorker(c, run, OPTIONS)
    await c.sleep(200)
  }
}

async function killAfter(c: Cluster, run: Run, ...lives: number[]): Promise<void> {
  for (const ms of lives) {
    const { process, consumer } = startWorker(c, run, OPTIONS)
    await c.until(() => consumer.assignment().length > 0, 10_000)
    await c.sleep(ms)
    process.kill()
  }
}

for (const [attempts, concurrency, members] of [
  [Infinity, 16, 1],
  [3, 16, 1],
  [3, 1, 1],
  [3, 16, 3],
] as const)
  test(`an outage that ends the process 15 times fails no record: ${attempts} attempts, concurrency ${concurrency}, ${members} members`, () =>
    withPartitions(3, async (c) => {
      const count = members === 1 ? 12 : 3
      await (members === 1 ? send(c, count, String) : writeEach(c, 't', 3, 1))
      const done = new Set<string>()
      const failed: unknown[] = []
      let crashes = 0
      const run: Run = (own) => ({
        concurrency,
        retry: { attempts },
        onFailure: (_, error) => failed.push(String(error)),
        eachRecord: async ({ partition, offset }) => {
          await own.sleep(50)
          if (crashes++ < 15 * members) await own.crash()
          done.add(`${partition} ${offset}`)
        },
      })
      await supervise(c, run, () => done.size === count || failed.length > 0, members)
      assert.deepEqual(failed, [])
    }))

for (const [name, partitions, options] of [
  ['the defaults', 3, {}],
  ['a dead-letter topic', 3, { deadLetterTopic: 'dead' }],
  ['non-blocking retries', 1, { deadLetterTopic: 'dead', nonBlockingRetries: true }],
] as const)
  test(`a single slot handles every record after an outage, with ${name}`, () =>
    withPartitions(partitions, async (c) => {
      await createFilled(c, 'dead', 1)
      await send(c, 60, (n) => `k${n % 20}`)
      const done: number[][] = numbers(partitions).map(() => [])
      let calls = 0
      const run: Run = (own) => ({
        ...options,
        eachRecord: async ({ partition, offset }) => {
          await (calls++ < 15 ? own.crash() : own.sleep(200))
          done[partition]?.push(offset)
        },
      })
      const endMs = c.now + 300_000
      await supervise(c, run, () => done.flat().length === 60 || c.now > endMs)
      assert.equal(done.flat().length, 60)
      if (partitions > 1)
        for (const offsets of done) assert.deepEqual(offsets, numbers(offsets.length))
    }))

test('partitions take turns in a single slot, although each start is slow', () =>
  withPartitions(2, async (c) => {
    await writeEach(c, 't', 2, 1)
    const failed: unknown[] = []
    for (const _ of numbers(7)) {
      const { process } = startWorker(
        c,
        (own) => ({ eachRecord: () => own.crash(), onFailure: (record) => failed.push(record) }),
        { ...OPTIONS, onAssigned: () => c.sleep(5000) },
      )
      await c.until(() => !process.alive, 60_000)
    }
    assert.deepEqual(failed, [])
  }))

for (const [where, dueAgoMs, fails] of [
  ['behind it', 0, true],
  ['in a paused partition', 0, true],
  ['before the committed offset', 0, true],
  ['without an owner or a due time', Infinity, true],
  ['that has been due for an hour', HOUR_MS, true],
  ['whose owner has just crashed', 0, false],
] as const)
  test(`a crashing record ${fails ? 'fails' : 'does not fail'} beside a suspect ${where}`, () =>
    withPartitions(2, async (c) => {
      const isPaused = where === 'in a paused partition'
      const isOwn = isPaused || where === 'behind it'
      const partition = Number(isPaused)
      await c.client.producer().sendBatch([
        { topic: 't', partition, key: 'crashing', value: 'v' },
        { topic: 't', partition: 0, key: 'other', value: 'v' },
      ])
      await createFilled(c, 'other', 1, 2)
      const dueAtMs = Math.max(0, Math.floor(c.world.clock.wall()) - dueAgoMs)
      const progress = waitingAt([1 - partition], { epoch: 0, position: 0, keys: [] }, () => ({
        state: 'suspect',
        dueAtMs,
      }))
      const owner = await claimAll(c.client, isOwn ? 't' : 'other', 'g', 0)
      await owner.commit(where === 'before the committed offset' ? 2 : 0, progress)
      const failed: string[] = []
      const run: Run = (own) => ({
        onFailure: ({ key }) => failed.push(String(key)),
        eachRecord: ({ key }) => String(key) === 'crashing' && own.crash(),
      })
      for (let lives = 0; lives < 7 && failed.length === 0; lives++) {
        const { consumer, process } = startWorker(c, run, OPTIONS)
        if (isPaused) consumer.pause([{ topic: 't', partition: 0 }])
        await c.until(() => !process.alive || failed.length > 0, 120_000)
      }
      assert.deepEqual(failed, fails ? ['crashing'] : [])
    }))

test("a program's own test may call its handler with the context of release 0.4.0", () => {
  const run: RunOptions = { eachRecord: (_, { crashes = 0 }) => crashes }
  const context = { attempt: 1, signal: AbortSignal.abort() }
  assert.equal(run.eachRecord?.({} as ConsumerRecord, context), 0)
})

test('with unlimited attempts, a lone crashing record is listed, told its crashes and retried with growing delays', () =>
  withPartitions(1, async (c) => {
    await send(c, 1, String)
    const times: number[] = []
    const told: unknown[] = []
    const failed: string[] = []
    const run: Run = (own) => ({
      retry: { attempts: Infinity },
      onFailure: (_, error) => failed.push((error as { code: string }).code),
      eachRecord: (_, { crashes }) => {
        times.push(c.now)
        told.push(crashes)
        return own.crash()
      },
    })
    await supervise(c, run, () => times.length === 8 || failed.length > 0)
    assert.deepEqual([failed, told], [[], [0, 0, 1, 2, 3, 4, 5, 6]])
    const [first = 0, second = 0, third = 0] = times.slice(-3)
    assert.ok(third - second > 1.5 * (second - first), times.join())
    startWorker(c, run)
    await c.sleep(5000)
    const [listed] = (await c.admin.describeProgress('g')).waitingRecords
    assert.deepEqual([listed?.state, listed?.crashes], ['suspect', 6])
    await c.admin.giveUpRecord('g', { topic: 't', partition: 0, offset: 0 })
    await c.sleep(3000)
    assert.deepEqual(failed, ['RECORD_GIVEN_UP'])
  }))

for (const concurrency of [1, 8])
  test(`several crashing records fail while others succeed, at concurrency ${concurrency}`, () =>
    withPartitions(1, async (c) => {
      await send(c, 10_000, String)
      const failed = new Set<number>()
      const run: Run = (own) => ({
        concurrency,
        onFailure: ({ offset }) => failed.add(offset),
        eachRecord: ({ offset }) => (offset < 3 ? own.crash() : own.sleep(200)),
      })
      await supervise(c, run, () => failed.size === 3)
      assert.deepEqual(failed, new Set([0, 1, 2]))
    }))

for (const [members, blockMs, runsMax] of [
  [4, 8000, 6],
  [8, 30_000, 8],
] as const)
  test(`${members} members get past a record that blocks for ${blockMs} ms, and do not fail it`, () =>
    withPartitions(1, async (c) => {
      const failed: unknown[] = []
      let runs = 0
      const workers = numbers(members).map(() => {
        const process = c.clientProcess()
        const eachRecord = async (): Promise<void> => {
          runs++
          process.pause()
          await c.sleep(blockMs)
          c.world.clock.after(0, () => process.resume())
        }
        return startWorker(
          c,
          { eachRecord, onFailure: (_, error) => failed.push(String(error)) },
          {},
          process,
        )
      })
      await c.sleep(3000)
      await send(c, 1, String)
      await c.sleep(6 * blockMs)
      for (const { consumer } of workers) await consumer.close()
      assert.deepEqual([failed, await uncommittedOf(c)], [[], []])
      assert.ok(runs <= runsMax, `${runs} runs`)
    }))

async function replaceBlockedWorkers(c: Cluster, closeAfterMs: number): Promise<void> {
  const failed: string[] = []
  let runs = 0
  const start = (): void => {
    const process = c.clientProcess()
    const eachRecord = async (): Promise<void> => {
      if (++runs === 10) return
      process.pause()
      start()
      c.world.clock.after(closeAfterMs, () => void consumer.close())
      await c.sleep(5000)
      c.world.clock.after(0, () => process.resume())
    }
    const onFailure: RunOptions['onFailure'] = (_, error) => failed.push(String(error))
    const { consumer } = startWorker(c, { eachRecord, onFailure }, {}, process)
  }
  start()
  await send(c, 1, String)
  await c.until(() => runs === 10 || failed.length > 0, 120_000)
  await c.sleep(10_000)
  assert.deepEqual([failed, await uncommittedOf(c)], [[], []])
}

for (const closeAfterMs of [500, 5200])
  test(`a blocking record does not fail if each worker is replaced ${closeAfterMs} ms after its call began`, () =>
    withPartitions(1, (c) => replaceBlockedWorkers(c, closeAfterMs)))

test('a blocking record does not fail if the replaced workers may only consume', () =>
  simulate(secured(1), { client: { credentials: login('worker') } }, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    await addUser(c, 'worker', topicGrant('consume', 't'), groupGrant('consume', 'g'))
    await replaceBlockedWorkers(c, 5200)
  }))

for (const handler of ['eachRecord', 'eachBatch'])
  test(`after two kills, ${handler} clears hundreds of suspects within seconds`, () =>
    withPartitions(1, async (c) => {
      await send(c, handler === 'eachRecord' ? 1000 : 300, String)
      const run: Run = (own) => ({ concurrency: 100, [handler]: () => own.sleep(1000) })
      await killAfter(c, run, 500, 500)
      const startMs = c.now
      await startWorker(c, run, { stopAtEnd: true }).ended
      assert.ok(c.now - startMs < 25_000, `${c.now - startMs} ms`)
    }))

for (const isGivenUp of [false, true])
  test(`a hung suspect lets other records run ${isGivenUp ? 'once it is given up' : 'after its time alone'}`, () =>
    withPartitions(1, async (c) => {
      await send(c, 1, () => 'hung')
      let done = 0
      const run: Run = (own) => ({
        concurrency: 4,
        eachRecord: ({ offset }) => (offset === 0 ? own.sleep(HOUR_MS) : done++),
      })
      await killAfter(c, run, 500, 500)
      const { logs } = startWorker(c, run)
      await c.until(() => logs.some(({ message }) => message.includes('alone')), 10_000)
      await send(c, 5, String)
      await c.sleep(1000)
      assert.equal(done, 0)
      if (isGivenUp) await c.admin.giveUpRecord('g', { topic: 't', partition: 0, offset: 0 })
      await c.until(() => done === 5, isGivenUp ? 3000 : 11_000)
    }))

test('a suspect does not wait for ever for a hung call, nor do the records after it', () =>
  withPartitions(1, async (c) => {
    await send(c, 1, () => 'suspect')
    await killAfter(c, (own) => ({ eachRecord: () => own.sleep(HOUR_MS) }), 500, 500)
    await send(c, 1, () => 'hung')
    let done = 0
    startWorker(c, (own) => ({
      concurrency: 4,
      eachRecord: ({ offset }) => (offset === 1 ? own.sleep(HOUR_MS) : done++),
    }))
    await c.sleep(6000)
    await send(c, 5, String)
    await c.until(() => done === 6, 11_000)
  }))

for (const life of ['a clean stop', 'a little work', 'an idle time'])
  test(`${life} ends a row of crashes`, () =>
    withPartitions(1, async (c) => {
      const quick: Run = () => ({ eachRecord() {} })
      await killAfter(c, quick, 500, 500)
      if (life === 'a little work') await send(c, 3, String)
      const hung: Run = (own) => ({
        eachRecord: ({ key }) => String(key) === 'hung' && own.sleep(HOUR_MS),
      })
      let worker = startWorker(c, hung, OPTIONS)
      await c.sleep(life === 'an idle time' ? 35_000 : 10_000)
      if (life === 'a clean stop') {
        await worker.consumer.close()
        worker = startWorker(c, hung, OPTIONS)
      }
      await send(c, 1, () => 'hung')
      await c.sleep(1000)
      worker.process.kill()
      const { ended, logs } = startWorker(c, quick, { stopAtEnd: true })
      await ended
      assert.deepEqual(
        logs.filter(({ message }) => message.includes('alone')),
        [],
      )
    }))

test('with a single slot, no other key passes a suspect', () =>
  withPartitions(1, async (c) => {
    await send(c, 3, String)
    await killAfter(c, (own) => ({ eachRecord: () => own.sleep(HOUR_MS) }), 500, 500)
    const offsets: number[] = []
    const run: RunOptions = { onFailure() {}, eachRecord: ({ offset }) => offsets.push(offset) }
    await startWorker(c, run, { stopAtEnd: true }).ended
    assert.deepEqual(offsets, [0, 1, 2])
  }))

test('a record that takes 20 s to end the process fails on a busy partition [long]', () =>
  withPartitions(1, async (c) => {
    await send(c, 30_000, String)
    let crashes = 0
    const failed: number[] = []
    const run: Run = (own) => ({
      concurrency: 200,
      onFailure: ({ offset }) => failed.push(offset),
      eachRecord: async ({ offset }) => {
        await own.sleep(offset === 0 ? 20_000 : 100)
        if (offset === 0 && ++crashes) await own.crash()
      },
      rateLimit: { calls: 150, intervalMs: 4000 },
    })
    await supervise(c, run, () => failed.length > 0 || crashes > 15)
    assert.deepEqual(failed, [0])
  }))
