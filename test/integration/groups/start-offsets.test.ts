// Where a group with `from: 'latest'` starts in partitions that have no committed offset.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GroupConsumerOptions } from '../../../src/client/group/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers, readText } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import {
  createFilled,
  ONE_BROKER,
  startApp,
  uncommittedOf,
  withTopic,
  writeEach,
} from './support.ts'

const LATEST = { from: 'latest' } as const

async function readToEnd(
  c: Cluster,
  options: Partial<GroupConsumerOptions> = {},
): Promise<string[]> {
  const app = startApp(c, { ...LATEST, stopAtEnd: true, ...options })
  assert.equal(await app.ended, undefined)
  return app.seen.sort()
}

test('partitions that are added while the group is down start at their beginning', () =>
  withTopic({ partitions: 2, records: 3 }, async (c) => {
    assert.deepEqual(await readToEnd(c, { autoCommit: false }), [])
    await c.admin.addPartitions('t', 8)
    await writeEach(c, 't', 8, 50)
    assert.equal((await readToEnd(c)).length, 400)
  }))

test('added partitions are read from the beginning when a new member discovers them first', () =>
  withTopic({ partitions: 2, records: 3 }, async (c) => {
    const old = startApp(c, { ...LATEST, metadataRefreshMs: 60_000 })
    await c.sleep(500)
    await c.admin.addPartitions('t', 8)
    await writeEach(c, 't', 8, 5)
    const added = startApp(c, LATEST)
    await c.sleep(65_000)
    assert.equal(new Set([...old.seen, ...added.seen]).size, 40)
  }))

test('from: { timestampMs } does not skip older records in added partitions', () =>
  withTopic({}, async (c) => {
    const from = { timestampMs: 2000 }
    const write = (partition: number): Promise<unknown> =>
      c.client
        .producer()
        .sendBatch(
          [1000, 3000].map((timestamp) => ({ topic: 't', partition, value: 'v', timestamp })),
        )
    await write(0)
    assert.deepEqual(await readToEnd(c, { from }), ['t:0:1'])
    await c.admin.addPartitions('t', 2)
    await write(1)
    assert.deepEqual(await readToEnd(c, { from }), ['t:1:0', 't:1:1'])
  }))

test("members that start concurrently from 'latest' skip all older records and no newer ones [long]", () =>
  simulate(ONE_BROKER, { settings: { connectionsMax: 1000 } }, async (c) => {
    for (const topic of ['t', 'tt']) await createFilled(c, topic, 8, 2)
    for (const round of numbers(24)) {
      const subscription = round % 2 === 0 ? { topics: ['t', 'tt'] } : { pattern: /^t/ }
      const apps = []
      for (const _ of numbers(4)) {
        apps.push(startApp(c, { ...LATEST, ...subscription, group: `g${round}` }))
        await c.sleep(round / 3)
      }
      await c.sleep(1000)
      await writeEach(c, 't', 8, 1)
      await c.sleep(100)
      const expected = numbers(8).map((partition) => `t:${partition}:${2 + round}`)
      assert.deepEqual(apps.flatMap(({ seen }) => seen).sort(), expected, `round ${round}`)
      await Promise.all(apps.map(({ consumer }) => consumer.close()))
    }
  }))

test("a crash during a group's first start commits start offsets for all partitions or none [long]", () =>
  withTopic({ partitions: 4, records: 1 }, async (c) => {
    await readToEnd(c, { group: 'first' })
    const counts = new Set<number>()
    for (const ms of numbers(40)) {
      const options = { ...LATEST, group: `g${ms}`, sessionTimeoutMs: 300 }
      const { process } = startApp(c, options)
      await c.sleep(ms / 2)
      process.kill()
      await c.sleep(50)
      await writeEach(c, 't', 4, 1)
      counts.add((await readToEnd(c, options)).length)
    }
    assert.deepEqual(counts, new Set([0, 4]))
  }))

test("from 'latest', a new pattern match is read from the beginning; a newly listed topic is not", () =>
  withTopic({ records: 1 }, async (c) => {
    assert.deepEqual(await readToEnd(c, { pattern: /^t/ }), [])
    await createFilled(c, 't2', 1, 2)
    await createFilled(c, 'other', 1, 2)
    assert.deepEqual(await readToEnd(c, { pattern: /^t/ }), ['t2:0:0', 't2:0:1'])
    assert.deepEqual(await readToEnd(c, { topics: ['t', 'other'] }), [])
  }))

test("a pattern's first topic is read from the beginning when a new member discovers it first", () =>
  simulate(ONE_BROKER, async (c) => {
    const old = startApp(c, { ...LATEST, pattern: /^t/, metadataRefreshMs: 60_000 })
    await c.sleep(500)
    await createFilled(c, 't', 1, 2)
    assert.deepEqual(await readToEnd(c, { pattern: /^t/ }), ['t:0:0', 't:0:1'])
    assert.deepEqual(old.seen, [])
  }))

test("after a reset of one topic, a pattern's other topics start at 'latest' despite a crash [long]", () =>
  simulate(ONE_BROKER, async (c) => {
    for (const topic of ['t', 'tt']) await createFilled(c, topic, 2, 1)
    for (const ms of numbers(40)) {
      const options = { ...LATEST, group: `g${ms}`, pattern: /^t/, sessionTimeoutMs: 300 }
      await c.admin.resetOffsets(options.group, 'earliest', { topic: 't' })
      const { process } = startApp(c, { ...options, autoCommit: false })
      await c.sleep(ms / 2)
      process.kill()
      assert.deepEqual(await readToEnd(c, options), ['t:0:0', 't:1:0'], `${ms / 2} ms`)
    }
  }))

test("a new member from 'latest' reads a recreated topic from the beginning", () =>
  withTopic({ records: 1 }, async (c) => {
    const old = startApp(c, LATEST)
    await c.sleep(500)
    old.process.kill()
    await c.admin.deleteTopic('t')
    await createFilled(c, 't', 1, 2)
    await c.sleep(20_000)
    assert.deepEqual(await readToEnd(c), ['t:0:0', 't:0:1'])
  }))

test("'latest' applies to partitions omitted from a group's first reset, but not to added ones", () =>
  simulate(ONE_BROKER, async (c) => {
    const admin = c.admin
    await createFilled(c, 't', 3, 2)
    await admin.resetOffsets('g', { offset: 1 }, { topic: 't', partitions: [0] })
    await admin.addPartitions('t', 4)
    await c.client.producer().send({ topic: 't', partition: 3, value: 'v' })
    assert.deepEqual(await readToEnd(c), ['t:0:1', 't:3:0'])
  }))

test('concurrent resets of different partitions of a new group all take effect', () =>
  withTopic({ partitions: 5, records: 2 }, async (c) => {
    await Promise.all(
      numbers(4).map((partition) =>
        c.admin.resetOffsets('g', { offset: 1 }, { topic: 't', partitions: [partition] }),
      ),
    )
    assert.deepEqual(await readToEnd(c), ['t:0:1', 't:1:1', 't:2:1', 't:3:1'])
  }))

test("a member starts at 'latest' if earlier or current members have committed nothing", () =>
  withTopic({ partitions: 2, records: 1 }, async (c) => {
    assert.equal((await uncommittedOf(c)).length, 2)
    assert.deepEqual(await readToEnd(c), [])
    const silent = startApp(c, { group: 'h', autoCommit: false })
    await c.until(() => silent.seen.length === 2, 500)
    assert.deepEqual(await readToEnd(c, { group: 'h' }), [])
    assert.deepEqual(silent.revoked, ['rebalance 1'])
  }))

test("a pipeline from 'latest' outputs the records of added partitions", () =>
  withTopic({ records: 2 }, async (c) => {
    await createFilled(c, 'out', 1)
    const run = (): Promise<void> =>
      c.client
        .pipeline({
          input: { ...LATEST, group: 'g', topic: 't', stopAtEnd: true },
          output: { topic: 'out' },
          transform: ({ value }) => ({ value }),
        })
        .run()
    await run()
    await c.admin.addPartitions('t', 3)
    await writeEach(c, 't', 3, 2)
    await run()
    assert.equal((await readText(c.client, 'out')).length, 6)
  }))
