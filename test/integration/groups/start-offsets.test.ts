// Where a group with `from: 'latest'` starts in partitions that have no committed offset.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GroupConsumerOptions } from '../../../src/client/group/api.ts'
import { numbers, readText } from '../../support/groups/records.ts'
import { type GroupRig, withGroups } from './support.ts'

const LATEST = { from: 'latest' } as const

async function readToEnd(
  rig: GroupRig,
  options: Partial<GroupConsumerOptions> = {},
): Promise<string[]> {
  const app = rig.start({ ...LATEST, stopAtEnd: true, ...options })
  assert.equal(await app.ended, undefined)
  return app.seen.sort()
}

test('partitions that are added while the group is down start at their beginning', () =>
  withGroups(async (rig) => {
    await rig.create('t', 2, 3)
    assert.deepEqual(await readToEnd(rig, { autoCommit: false }), [])
    await rig.client.admin().addPartitions('t', 8)
    await rig.write('t', 8, 50)
    assert.equal((await readToEnd(rig)).length, 400)
  }))

test('added partitions are read from the beginning when a new member discovers them first', () =>
  withGroups(async (rig) => {
    await rig.create('t', 2, 3)
    const old = rig.start({ ...LATEST, metadataRefreshMs: 60_000 })
    await rig.pause(500)
    await rig.client.admin().addPartitions('t', 8)
    await rig.write('t', 8, 5)
    const added = rig.start(LATEST)
    await rig.pause(65_000)
    assert.equal(new Set([...old.seen, ...added.seen]).size, 40)
  }))

test('from: { timestampMs } does not skip older records in added partitions', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1)
    const from = { timestampMs: 2000 }
    const write = (partition: number): Promise<unknown> =>
      rig.client
        .producer()
        .sendBatch(
          [1000, 3000].map((timestamp) => ({ topic: 't', partition, value: 'v', timestamp })),
        )
    await write(0)
    assert.deepEqual(await readToEnd(rig, { from }), ['t:0:1'])
    await rig.client.admin().addPartitions('t', 2)
    await write(1)
    assert.deepEqual(await readToEnd(rig, { from }), ['t:1:0', 't:1:1'])
  }))

test("members that start concurrently from 'latest' skip all older records and no newer ones", () =>
  withGroups(async (rig) => {
    for (const topic of ['t', 'tt']) await rig.create(topic, 8, 2)
    for (const round of numbers(24)) {
      const subscription = round % 2 === 0 ? { topics: ['t', 'tt'] } : { pattern: /^t/ }
      const apps = []
      for (const _ of numbers(4)) {
        apps.push(rig.start({ ...LATEST, ...subscription, group: `g${round}` }))
        await rig.pause(round / 3)
      }
      await rig.pause(1000)
      await rig.write('t', 8, 1)
      await rig.pause(100)
      const expected = numbers(8).map((partition) => `t:${partition}:${2 + round}`)
      assert.deepEqual(apps.flatMap(({ seen }) => seen).sort(), expected, `round ${round}`)
      await Promise.all(apps.map(({ consumer }) => consumer.close()))
    }
  }))

test("a crash during a group's first start commits start offsets for all partitions or none", () =>
  withGroups(async (rig) => {
    await rig.create('t', 4, 1)
    await readToEnd(rig, { group: 'first' })
    const counts = new Set<number>()
    for (const ms of numbers(40)) {
      const options = { ...LATEST, group: `g${ms}`, sessionTimeoutMs: 300 }
      const { process } = rig.start(options)
      await rig.pause(ms / 2)
      process.kill()
      await rig.pause(50)
      await rig.write('t', 4, 1)
      counts.add((await readToEnd(rig, options)).length)
    }
    assert.deepEqual(counts, new Set([0, 4]))
  }))

test("from 'latest', a new pattern match is read from the beginning; a newly listed topic is not", () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 1)
    assert.deepEqual(await readToEnd(rig, { pattern: /^t/ }), [])
    await rig.create('t2', 1, 2)
    await rig.create('other', 1, 2)
    assert.deepEqual(await readToEnd(rig, { pattern: /^t/ }), ['t2:0:0', 't2:0:1'])
    assert.deepEqual(await readToEnd(rig, { topics: ['t', 'other'] }), [])
  }))

test("a pattern's first topic is read from the beginning when a new member discovers it first", () =>
  withGroups(async (rig) => {
    const old = rig.start({ ...LATEST, pattern: /^t/, metadataRefreshMs: 60_000 })
    await rig.pause(500)
    await rig.create('t', 1, 2)
    assert.deepEqual(await readToEnd(rig, { pattern: /^t/ }), ['t:0:0', 't:0:1'])
    assert.deepEqual(old.seen, [])
  }))

test("after a reset of one topic, a pattern's other topics start at 'latest' despite a crash", () =>
  withGroups(async (rig) => {
    for (const topic of ['t', 'tt']) await rig.create(topic, 2, 1)
    for (const ms of numbers(40)) {
      const options = { ...LATEST, group: `g${ms}`, pattern: /^t/, sessionTimeoutMs: 300 }
      await rig.client.admin().resetOffsets(options.group, 'earliest', { topic: 't' })
      const { process } = rig.start({ ...options, autoCommit: false })
      await rig.pause(ms / 2)
      process.kill()
      assert.deepEqual(await readToEnd(rig, options), ['t:0:0', 't:1:0'], `${ms / 2} ms`)
    }
  }))

test("a new member from 'latest' reads a recreated topic from the beginning", () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 1)
    const old = rig.start(LATEST)
    await rig.pause(500)
    old.process.kill()
    await rig.client.admin().deleteTopic('t')
    await rig.create('t', 1, 2)
    await rig.pause(20_000)
    assert.deepEqual(await readToEnd(rig), ['t:0:0', 't:0:1'])
  }))

test("'latest' applies to partitions omitted from a group's first reset, but not to added ones", () =>
  withGroups(async (rig) => {
    const admin = rig.client.admin()
    await rig.create('t', 3, 2)
    await admin.resetOffsets('g', { offset: 1 }, { topic: 't', partitions: [0] })
    await admin.addPartitions('t', 4)
    await rig.client.producer().send({ topic: 't', partition: 3, value: 'v' })
    assert.deepEqual(await readToEnd(rig), ['t:0:1', 't:3:0'])
  }))

test('concurrent resets of different partitions of a new group all take effect', () =>
  withGroups(async (rig) => {
    await rig.create('t', 5, 2)
    await Promise.all(
      numbers(4).map((partition) =>
        rig.client
          .admin()
          .resetOffsets('g', { offset: 1 }, { topic: 't', partitions: [partition] }),
      ),
    )
    assert.deepEqual(await readToEnd(rig), ['t:0:1', 't:1:1', 't:2:1', 't:3:1'])
  }))

test("a member starts at 'latest' if earlier or current members have committed nothing", () =>
  withGroups(async (rig) => {
    await rig.create('t', 2, 1)
    assert.equal((await rig.uncommitted()).length, 2)
    assert.deepEqual(await readToEnd(rig), [])
    const silent = rig.start({ group: 'h', autoCommit: false })
    await rig.until(() => silent.seen.length === 2)
    assert.deepEqual(await readToEnd(rig, { group: 'h' }), [])
    assert.deepEqual(silent.revoked, ['rebalance 1'])
  }))

test("a pipeline from 'latest' outputs the records of added partitions", () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 2)
    await rig.create('out', 1)
    const run = (): Promise<void> =>
      rig.client
        .pipeline({
          input: { ...LATEST, group: 'g', topic: 't', stopAtEnd: true },
          output: { topic: 'out' },
          transform: ({ value }) => ({ value }),
        })
        .run()
    await run()
    await rig.client.admin().addPartitions('t', 3)
    await rig.write('t', 3, 2)
    await run()
    assert.equal((await readText(rig.client, 'out')).length, 6)
  }))
