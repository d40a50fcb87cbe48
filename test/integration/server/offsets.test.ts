// Committed offsets and their system topic on whole brokers, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SegmentView } from '../../../src/model/topic/metadata.ts'
import { ASSIGNMENTS_TOPIC, OFFSETS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { TestSetup } from '../../support/simulate.ts'
import { simulate, timed } from '../../support/simulate.ts'

const GROUPS = ['a', 'b', 'c', 'd', 'e', 'f']

const SETUP: TestSetup = { diskLatencyMs: 2, settings: { defaultReplicationFactor: 3 } }

/** Creates topic t, and commits offset i for the i-th group. */
async function populate(c: Cluster): Promise<void> {
  await c.admin.createTopic('t', { policy: { partitions: 1 } })
  const producer = c.client.producer()
  await Promise.all(GROUPS.map((value) => producer.send({ topic: 't', value })))
  await commitAll(c)
}

async function commitAll(c: Cluster): Promise<void> {
  await Promise.all(
    GROUPS.map((group, offset) => c.admin.resetOffsets(group, { offset }, { topic: 't' })),
  )
}

async function verify(c: Cluster): Promise<void> {
  const found = await Promise.all(GROUPS.map((group) => c.admin.describeGroup(group)))
  assert.deepEqual(
    found.map(({ partitions }) => partitions[0]?.committed),
    [...GROUPS.keys()],
  )
}

async function segments(c: Cluster): Promise<readonly SegmentView[]> {
  return (await c.admin.describeTopic(OFFSETS_TOPIC)).ranges.flatMap((range) => range.segments)
}

test('offsets survive a fail-over, trimmed history and a power loss', () =>
  simulate(SETUP, async (c) => {
    await populate(c)
    const leader = (await segments(c)).at(-1)?.replicas[0]
    c.kill(c.indexOf(leader))
    await verify(c)
    await c.admin.alterTopic(OFFSETS_TOPIC, { retentionMs: 1000 })
    await c.sleep(5000)
    const { logStartOffsets } = await c.admin.describeTopic(OFFSETS_TOPIC)
    assert.ok(logStartOffsets.reduce((a, b) => a + b) >= GROUPS.length, 'every commit was trimmed')
    for (const machine of c.machines) machine.powerOff()
    await c.startAll()
    await verify(c)
  }))

test('a group formed in a new cluster survives a stall and then a broker kill', () =>
  simulate(SETUP, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    const records = c.client.consumer({ group: 'g', topic: 't' })[Symbol.asyncIterator]()
    const roundTrip = async (): Promise<void> => {
      const { offset } = await c.client.producer().send({ topic: 't', value: 'v' })
      assert.equal((await records.next()).value?.offset, offset)
    }
    const replicas = async (): Promise<readonly string[]> =>
      (await c.admin.describeTopic(ASSIGNMENTS_TOPIC)).ranges[0]?.segments.at(-1)?.replicas ?? []

    await roundTrip()
    assert.equal((await replicas()).length, 3)
    // The founder is the only metadata voter at first.
    await c.sleep(6000)
    const stalled = c.machine(c.indexOf((await replicas())[1])).lastProcess
    stalled.pause()
    await c.sleep(8000)
    const remaining = await replicas()
    assert.equal(remaining.length, 2)
    stalled.resume()
    c.kill(c.indexOf(remaining[0]))
    await roundTrip()
    assert.equal((await c.admin.describeGroup('g')).members.length, 1)
  }))

test('a producer fails over from a hung leader that also serves its metadata lookups', () =>
  simulate(SETUP, async (c) => {
    await c.sleep(6000)
    await c.admin.createTopic('t', { policy: { partitions: 3, ranges: 3 } })
    const producer = c.client.producer()
    const records = [0, 1, 2].map((partition) => ({ topic: 't', partition, value: 'v' }))
    await producer.sendBatch(records)
    c.machine().lastProcess.pause()
    const tookMs = await timed(c, () => producer.sendBatch(records))
    assert.ok(tookMs < 6000, `${tookMs} ms`)
  }))

test('offsets are served although their leader lost its files', () =>
  simulate(SETUP, async (c) => {
    await c.sleep(6000)
    await populate(c)
    await c.admin.splitRange(OFFSETS_TOPIC, 0)
    await commitAll(c)
    await c.sleep(3000)
    const leader = (await segments(c)).at(-1)?.replicas[0]
    const { disk } = c.machine(c.indexOf(leader))
    for (const machine of c.machines) machine.kill()
    const files = disk
      .paths()
      .filter((path) => path.includes(OFFSETS_TOPIC) && /\.(log|state)$/.test(path))
    assert.ok(files.length > 0)
    const mount = disk.mount()
    for (const path of files) await mount.remove(path)
    await c.startAll()
    await verify(c)
  }))

test('committed offsets survive a split and a merge of the offsets topic', () =>
  simulate(SETUP, async (c) => {
    await populate(c)
    await c.admin.splitRange(OFFSETS_TOPIC, 0)
    await verify(c)
    await commitAll(c)
    await c.admin.mergeRanges(OFFSETS_TOPIC, 1, 2)
    await verify(c)
  }))

test("the offsets topic's replication factor follows the cluster size", () =>
  simulate(SETUP, { brokers: 1 }, async (c) => {
    await populate(c)
    const replication = async (): Promise<unknown> => {
      const { policy } = await c.admin.describeTopic(OFFSETS_TOPIC)
      const replicas = (await segments(c)).at(-1)?.replicas.length
      return [policy.replicationFactor, policy.minInsyncReplicas, replicas]
    }
    assert.deepEqual(await replication(), [1, 1, 1])
    await Promise.all([c.start(1), c.start(2)])
    await c.sleep(25_000)
    assert.deepEqual(await replication(), [3, 2, 3])
    await c.admin.setBrokerRole(c.broker().nodeId, 'draining')
    await c.sleep(15_000)
    assert.deepEqual(await replication(), [2, 1, 2])
    await verify(c)
  }))

test('the offsets topic is created on demand, hidden and protected', () =>
  simulate(SETUP, { brokers: 1 }, async (c) => {
    assert.deepEqual(await c.admin.listGroups(), [])
    assert.deepEqual(await c.admin.listTopics({ internal: true }), [])
    await populate(c)
    assert.deepEqual(await c.admin.listTopics(), ['t'])
    assert.deepEqual(await c.admin.listTopics({ internal: true }), [OFFSETS_TOPIC, 't'])
    const { topics, ranges } = await c.admin.describeCluster()
    assert.deepEqual([topics, ranges], [1, 1])
    const refused = { code: 'TOPIC_PROTECTED' }
    await assert.rejects(c.admin.deleteTopic(OFFSETS_TOPIC), refused)
    await assert.rejects(c.client.producer().send({ topic: OFFSETS_TOPIC, value: 'x' }), refused)
  }))

test('a recreated topic has no committed offsets', () =>
  simulate(SETUP, { brokers: 1 }, async (c) => {
    await populate(c)
    await c.admin.deleteTopic('t')
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    assert.deepEqual((await c.admin.describeGroup('c')).partitions, [])
  }))

test('a group expires only after it has been empty for the retention time', () =>
  simulate(SETUP, { brokers: 1, settings: { offsetsRetentionMs: 20_000 } }, async (c) => {
    await populate(c)
    const names = async (): Promise<string[]> => (await c.admin.listGroups()).map((g) => g.group)
    const consumer = c.client.consumer({ group: 'c', topic: 't' })
    await consumer[Symbol.asyncIterator]().next()
    await c.admin.deleteRecords('t', 'latest')
    await c.sleep(18_000)
    assert.deepEqual(await names(), GROUPS)
    await c.sleep(12_000)
    assert.deepEqual(await names(), ['c'])
    await consumer.close()
    await c.sleep(19_000)
    assert.deepEqual(await names(), ['c'])
    await c.sleep(7000)
    assert.deepEqual(await names(), [])
  }))
