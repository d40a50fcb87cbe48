// The progress that an owner leaves to the next, beside other kinds of members and at its limits.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RunOptions } from '../../../src/client/run/api.ts'
import { RetryAfter } from '../../../src/client/run/retry-after.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { numbers } from '../../support/groups/records.ts'
import { createFilled, uncommittedOf } from '../groups/support.ts'
import { Finished, HOUR_MS, send, startWorker, withPartitions } from './support.ts'

/** The records whose keys start with 'late' wait for `delayMs` at every call. */
function delaying(done: Finished, delayMs: number): RunOptions {
  return {
    concurrency: 16,
    nonBlockingRetries: true,
    eachRecord: (record) => {
      if (String(record.key).startsWith('late')) throw new RetryAfter(delayMs)
      done.add(record)
    },
  }
}

async function runBriefly(c: Cluster, run: RunOptions): Promise<void> {
  const { consumer } = startWorker(c, run)
  await c.sleep(2000)
  await consumer.close()
}

test('each key ends on its newest record after a member without progress has replayed a part', () =>
  withPartitions(1, async (c) => {
    await send(c, 201, (n) => (n === 0 ? 'late' : `k${n % 50}`))
    await runBriefly(c, delaying(new Finished(), 3000))
    const last = new Map<string, number>()
    for await (const { key, offset } of c.client.consumer({
      group: 'g',
      topic: 't',
      autoCommit: false,
    })) {
      last.set(String(key), offset)
      if (offset === 100) break
    }
    const run: RunOptions = { eachRecord: ({ key, offset }) => last.set(String(key), offset) }
    await startWorker(c, run, { stopAtEnd: true }).ended
    assert.deepEqual(
      [...last.values()].filter((offset) => offset <= 150),
      [0],
    )
  }))

test('workers that are killed at any moment of their claim leave the progress to the next', () =>
  withPartitions(1, async (c) => {
    await send(c, 10, (n) => (n === 0 ? 'late' : 'k'))
    const done = new Finished()
    const run = delaying(done, HOUR_MS)
    await runBriefly(c, run)
    for (let ms = 1, isAssigned = false; !isAssigned; ms++) {
      const { process, consumer } = startWorker(c, run, { sessionTimeoutMs: 300 })
      await c.sleep(ms)
      isAssigned = consumer.assignment().length > 0
      process.kill()
      await c.sleep(1000)
      await runBriefly(c, run)
    }
    assert.deepEqual([done.count, done.wrong], [9, []])
  }))

for (const members of [1, 3])
  test(`with 40,000 failing keys, ${members} members stop in time, and deploys repeat nothing [long]`, () =>
    withPartitions(32, async (c) => {
      await send(c, 80_000, (n) => (n % 2 === 0 ? `late${n}` : `k${n}`))
      const done = new Finished()
      for (const _ of numbers(3)) {
        const workers = numbers(members).map(() => startWorker(c, delaying(done, HOUR_MS)))
        await c.sleep(3000)
        const { partitions, waitingRecords } = await c.admin.describeProgress('g')
        assert.equal(done.wrong.length, 0)
        assert.ok(partitions.some(({ isFull }) => isFull))
        assert.ok(waitingRecords.length > 15_000, `${waitingRecords.length}`)
        await Promise.all(workers.map(({ consumer }) => consumer.close()))
      }
    }))

test('a stop and a clean close are stored even if the group has no room for the keys', () =>
  withPartitions(1, async (c) => {
    await createFilled(c, 'other', 1)
    await (await claimAll(c.client, 'other')).commit(0, waitingAt(numbers(21_845)))
    await send(c, 100, (n) => (n % 2 === 0 ? `late${n}` : 'k'))
    await runBriefly(c, delaying(new Finished(), HOUR_MS))
    const stored = await (await claimAll(c.client, 't', 'g', 10_000)).fetch()
    const { isFull, isReleased, position } = stored?.[0]?.progress ?? {}
    assert.deepEqual([isFull, isReleased, position], [true, true, 0])
  }))

for (const [where, keys, nonBlockingRetries] of [
  ['before finished records', ['k', 'late', 'k', 'k'], true],
  ['at the end', ['k', 'late'], true],
  ['in its slot', ['k', 'late'], false],
] as const)
  test(`a record that waited ${where} and was deleted can be given up, as the hint says`, () =>
    withPartitions(1, async (c) => {
      await send(c, keys.length, (n) => keys[n] ?? null)
      const done = new Finished()
      await runBriefly(c, { ...delaying(done, 3000), nonBlockingRetries })
      await c.admin.deleteRecords('t', 2)
      await send(c, 1, () => 'late')
      const finish = () => startWorker(c, { eachRecord: done.add }, { stopAtEnd: true }).ended
      const { code, hint } = (await finish()) as { code: string; hint: string }
      assert.equal(code, 'OFFSET_OUT_OF_RANGE')
      assert.match(hint, /give-up-record g t 0 1\b/)
      assert.doesNotMatch(hint, /reset-offsets/)
      await c.admin.giveUpRecord('g', { topic: 't', partition: 0, offset: 1 })
      assert.equal(await finish(), undefined)
      assert.deepEqual([done.count, done.wrong, await uncommittedOf(c)], [keys.length, [], []])
    }))

test('giving up a deleted record also skips the deleted ones that waited for its slot', () =>
  withPartitions(1, async (c) => {
    await send(c, 10, (n) => (n === 1 ? 'late' : `k${n}`))
    await runBriefly(c, {
      ...delaying(new Finished(), HOUR_MS),
      concurrency: 1,
      nonBlockingRetries: false,
    })
    await c.admin.deleteRecords('t', 8)
    await c.admin.giveUpRecord('g', { topic: 't', partition: 0, offset: 1 })
    const offsets: number[] = []
    const run: RunOptions = { eachRecord: ({ offset }) => offsets.push(offset) }
    assert.equal(await startWorker(c, run, { stopAtEnd: true }).ended, undefined)
    assert.deepEqual([offsets, await uncommittedOf(c)], [[8, 9], []])
  }))
