// Kafka's retention.bytes, set on a topic whose partitions share ranges.

import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { detailsOf } from '../../../../src/listeners/http/topic-json.ts'
import { topicId as asTopicId } from '../../../../src/model/ids.ts'
import { isBoundary } from '../../../../src/model/segment/boundary.ts'
import type { PolicyInput } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { readAll, readValues } from '../../../support/client/read.ts'
import { ConfigClient, DELETE, SET } from '../../../support/kafka/config-client.ts'
import { locate, poll } from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { repeating } from '../../../support/repeating.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, type TestSetup, timed, warningsIn } from '../../../support/simulate.ts'
import { holdNext } from '../../broker/maintenance/support.ts'
import { OBJECT_STORE, segmentFilesOf, untilOffloaded } from '../../object-storage/support.ts'
import { listOffset } from './support.ts'

const topic = 't'
const NAME = 'retention.bytes'
const LIMIT = '400000'
const [QUIET, BUSY] = [0, 1]
const LARGE = 'x'.repeat(50_000)
const QUIET_VALUES = Array.from({ length: 20 }, (_, i) => `${i}`)
const WITH_STORE: TestSetup = { settings: { objectStore: OBJECT_STORE } }

async function configsOf(cluster: Cluster, name: string = topic): Promise<ConfigClient> {
  return new ConfigClient(await connectKafka(cluster), name)
}

async function setLimit(cluster: Cluster, value: string = LIMIT): Promise<void> {
  assert.equal(await (await configsOf(cluster)).edit([[SET, NAME, value]]), 0)
}

let nextKey = 0
async function fill(cluster: Cluster, partition: number, records: number = 50): Promise<void> {
  await using producer = cluster.client.producer({ codec: 'none' })
  for (let i = 0; i < records; i++)
    await producer.send({ topic, partition, key: `${nextKey++}`, value: LARGE })
}

/** The quiet partition's records are in the oldest segment, and 2.5 MB of the busy one follow. */
async function crowdedTopic(cluster: Cluster, policy: PolicyInput = {}): Promise<void> {
  await cluster.admin.createTopic(topic, {
    policy: { partitions: 3, replicationFactor: 3, segmentBytes: 256 * 1024, ...policy },
  })
  await using producer = cluster.client.producer()
  await producer.sendBatch(
    QUIET_VALUES.map((value) => ({ topic, partition: QUIET, key: value, value })),
  )
  await fill(cluster, BUSY)
}

async function activeCount(cluster: Cluster, name: string = topic): Promise<number> {
  const { ranges } = await cluster.admin.describeTopic(name)
  return ranges.filter(({ state }) => state === 'active').length
}

async function untilRanges(cluster: Cluster, count: number): Promise<void> {
  const hasAll = async (): Promise<boolean> => (await activeCount(cluster)) === count
  await cluster.until(`${count} ranges`, hasAll, 120_000)
}

function valuesIn(cluster: Cluster, partition: number): Promise<string[]> {
  return readValues(cluster.client, topic, { partitions: [partition] })
}

/** Writes 2.5 MB. The limit remains of it, and at most one segment of 256 KiB more. */
async function assertIsolated(cluster: Cluster, busy: number = BUSY): Promise<void> {
  await fill(cluster, busy)
  await cluster.sleep(5000)
  assert.deepEqual(await valuesIn(cluster, QUIET), QUIET_VALUES)
  const { length } = await valuesIn(cluster, busy)
  assert.ok(length >= 8 && length <= 14, `${length} records remain`)
  assert.deepEqual(
    warningsIn(cluster).filter((text) => text.startsWith('retention')),
    [],
  )
}

test('each partition keeps its amount, and shared segments stay until no partition needs them', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await crowdedTopic(cluster)
    await setLimit(cluster)
    await cluster.sleep(5000)
    assert.deepEqual(await valuesIn(cluster, QUIET), QUIET_VALUES)
    assert.equal((await valuesIn(cluster, BUSY)).length, 50)
    await assertIsolated(cluster)
    const files = segmentFilesOf(cluster, topic).length
    await assertIsolated(cluster)
    assert.ok(segmentFilesOf(cluster, topic).length <= files + 3, 'dropped segments free the disk')

    const shown = detailsOf(await cluster.admin.describeTopic(topic)).ranges
    const missing = shown.flatMap(({ segments }) => segments.flatMap((one) => one.missing ?? []))
    assert.deepEqual(missing, ['dropped'])

    const { leader } = await locate(cluster)
    assert.equal((await listOffset(leader, 0)).offset, 0)
    assert.ok(((await poll(leader, 0)).records?.length ?? 0) > 0)
    const [byTime] = await readAll(cluster.client, topic, {
      partitions: [BUSY],
      from: { timestampMs: 0 },
    })
    const { logStartOffsets } = await cluster.admin.describeTopic(topic)
    assert.equal(byTime?.offset, logStartOffsets[BUSY])

    const applied = (): number => cluster.machine().shards?.stateMachineOf(0).appliedIndex ?? 0
    const other = (): number => cluster.machine().shards?.stateMachineOf(1).appliedIndex ?? 0
    const before = applied() + other()
    await cluster.sleep(10_000)
    assert.equal(applied() + other(), before, 'retention proposes nothing while it waits')

    await fill(cluster, QUIET, 9)
    await cluster.sleep(5000)
    const { ranges } = await cluster.admin.describeTopic(topic)
    assert.equal(ranges.length, 3)
    assert.ok(ranges.every(({ segments }) => segments.every((one) => one.replicas.length === 3)))
    assert.equal((await valuesIn(cluster, QUIET)).length, 9)
  }))

test('the files of a segment are deleted when a boundary segment takes its place [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await crowdedTopic(cluster)
    await setLimit(cluster)
    await untilRanges(cluster, 3)
    const hasDropped = async (): Promise<boolean> =>
      (await cluster.admin.describeTopic(topic)).logStartOffsets[BUSY] !== 0
    while (!(await hasDropped())) {
      await fill(cluster, BUSY, 1)
      await cluster.sleep(2500)
    }
    const { ranges } = await cluster.admin.describeTopic(topic)
    const { range, segments } = ranges.find((one) => one.segments.some(isBoundary)) ?? assert.fail()
    const files = segmentFilesOf(cluster, topic).filter((path) => path.includes(`/range-${range}/`))
    assert.equal(files.length, segments.flatMap(({ replicas }) => replicas).length)
  }))

test('a shared segment stays while a partition has less than the limit in its own range [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await crowdedTopic(cluster)
    await setLimit(cluster)
    await untilRanges(cluster, 3)
    await fill(cluster, QUIET, 7)
    await fill(cluster, BUSY)
    await cluster.sleep(5000)
    assert.deepEqual((await valuesIn(cluster, QUIET)).slice(0, 20), QUIET_VALUES)
    await (await configsOf(cluster)).edit([[SET, 'retention.ms', '1000']])
    await cluster.sleep(8000)
    const { ranges, logStartOffsets } = await cluster.admin.describeTopic(topic)
    assert.deepEqual([ranges.length, logStartOffsets], [3, [27, 100, 0]])
  }))

test('only a limit that newly takes effect on up to 256 partitions gives them ranges', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const limit = { [NAME]: LIMIT }
    const cases: [string, PolicyInput, (configs: ConfigClient) => Promise<number>, boolean][] = [
      ['replace', {}, (c) => c.replace(limit), true],
      ['fixed', { ranges: 2 }, (c) => c.replace(limit), true],
      ['single', { partitions: 1 }, (c) => c.replace(limit), true],
      ['changed', { retentionBytes: 4_000_000 }, (c) => c.replace(limit), true],
      ['written-back', { retentionBytes: 1_599_999 }, (c) => c.replace(limit), false],
      ['validate', {}, (c) => c.replace(limit, true), false],
      ['validate-edit', {}, (c) => c.edit([[SET, NAME, LIMIT]], true), false],
      [
        'more',
        { partitions: 257, retentionBytes: 257 * Number(LIMIT) },
        (c) => c.replace(limit),
        false,
      ],
      ['none', {}, (c) => c.replace({ [NAME]: '-1' }), false],
      ['huge', {}, (c) => c.replace({ [NAME]: '9223372036854775807' }), false],
      ['other', { retentionBytes: 4_000_000 }, (c) => c.edit([[SET, 'segment.ms', '5000']]), false],
      ['compact', { cleanupPolicy: 'compact' }, (c) => c.edit([[SET, NAME, LIMIT]]), false],
      ['compact', {}, (c) => c.edit([[SET, 'cleanup.policy', 'compact,delete']]), true],
    ]
    const created = new Set<string>()
    for (const [name, policy, change, isSeparated] of cases) {
      if (!created.has(name))
        await cluster.admin.createTopic(name, { policy: { partitions: 4, ...policy } })
      created.add(name)
      assert.equal(await change(await configsOf(cluster, name)), 0, name)
      await cluster.sleep(2500)
      const { partitions, retentionScope } = (await cluster.admin.describeTopic(name)).policy
      assert.deepEqual(
        [retentionScope, await activeCount(cluster, name)],
        isSeparated ? ['range', partitions] : [undefined, 1],
        name,
      )
    }
  }))

test('a shared limit that an earlier release stored passes unchanged, and only a new one converts', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { metadata } = cluster.machine(0).internals.parts
    for (const [name, partitions] of [
      [topic, 3],
      ['wide', 300],
    ] as const) {
      const { topicId } = await cluster.admin.createTopic(name, { policy: { partitions } })
      const stored = await metadata.propose({
        kind: 'AlterTopic',
        topicId: asTopicId(topicId),
        changes: { retentionBytes: partitions * Number(LIMIT), kafkaConfigs: { [NAME]: LIMIT } },
      })
      assert.ok(stored.ok)
      const { policy } = await cluster.admin.describeTopic(name)
      const configs = await configsOf(cluster, name)
      assert.equal(await configs.edit([[SET, NAME, LIMIT]]), 0)
      assert.deepEqual((await cluster.admin.describeTopic(name)).policy, policy)
      assert.equal(await configs.replace({ [NAME]: LIMIT, 'segment.ms': '60000' }), 0)
      await cluster.sleep(3000)
      assert.equal(await activeCount(cluster, name), 1)
    }
    await setLimit(cluster, '9000000')
    await untilRanges(cluster, 3)
  }))

test('a drop that was decided under an equal shared limit deletes nothing afterwards [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const drop = holdNext('DropSegments')
    await crowdedTopic(cluster, { retentionBytes: 2 ** 20, partitions: 2 })
    await cluster.until('the drop', () => drop.isHeld)
    holdNext('SplitRange')
    // The sum is raised to its minimum, which the topic already has.
    await setLimit(cluster)
    drop.release()
    await cluster.until('the answer', () => drop.isAnswered)
    assert.deepEqual(await valuesIn(cluster, QUIET), QUIET_VALUES)
  }).finally(() => mock.restoreAll()))

for (const fault of ['a fail-over', 'a restart of all brokers']) {
  test(`the splits go on after ${fault}, and an idempotent producer loses and repeats nothing [long]`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const partitions = 16
      await crowdedTopic(cluster, { partitions })
      await using producer = cluster.client.producer()
      const sent: string[] = []
      const others = Array.from({ length: partitions - 2 }, (_, i) => i + 2)
      const stop = repeating(async (round) => {
        const value = `${round}`
        await producer.sendBatch(others.map((partition) => ({ topic, partition, value })))
        sent.push(value)
        await cluster.sleep(20)
      })
      await setLimit(cluster, '70000')
      const splits = () => cluster.logs.filter(({ message }) => message === 'split a range')
      await cluster.until('some splits', () => splits().length >= 2)
      assert.ok(splits().length < partitions - 1)
      const killed = fault === 'a fail-over' ? [splits()[0]?.broker ?? 0] : [0, 1, 2]
      for (const broker of killed) cluster.kill(broker)
      await cluster.sleep(1000)
      if (killed.length > 1) await cluster.startAll()
      await untilRanges(cluster, partitions)
      await stop()
      await cluster.sleep(3000)
      assert.deepEqual(await valuesIn(cluster, QUIET), QUIET_VALUES)
      for (const partition of others) assert.deepEqual(await valuesIn(cluster, partition), sent)
    }))
}

test('256 partitions get their ranges despite max_ranges, while more are added [long]', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await crowdedTopic(cluster, { partitions: 256, maxRanges: 2 })
    await setLimit(cluster)
    await assert.rejects(cluster.admin.addPartitions(topic, 300), /at most 256 partitions/)
    await cluster.admin.addPartitions(topic, 257)
    t.diagnostic(`the splits took ${await timed(cluster, () => untilRanges(cluster, 257))} ms`)
    await assertIsolated(cluster, 255)
  }))

test('a wide range beyond the first 256 partitions stays whole, and keeps to max_ranges [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { admin } = cluster
    await crowdedTopic(cluster, { partitions: 256, maxRanges: 2 })
    await setLimit(cluster)
    // Release 0.5.0 added such partitions with the limit in place.
    const { retentionBytes } = (await admin.describeTopic(topic)).policy
    await admin.alterTopic(topic, { retentionBytes: -1 })
    await admin.addPartitions(topic, 300)
    await admin.alterTopic(topic, { retentionBytes })
    await untilRanges(cluster, 257)
    await assertIsolated(cluster, 255)
    const { ranges } = await admin.describeTopic(topic)
    const wide = ranges.filter((r) => r.state === 'active' && r.endPartition > r.firstPartition + 1)
    assert.deepEqual(
      wide.map(({ firstPartition }) => firstPartition),
      [256],
    )
    await assert.rejects(admin.splitRange(topic, wide[0]?.range ?? 0), { code: 'RANGE_FIXED' })
  }))

test('ranges that were split and merged stay apart, also if the limit is removed at once [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await crowdedTopic(cluster, { partitions: 4, mergeWindowMs: 1000, splitWindowMs: 1000 })
    await cluster.admin.splitRange(topic, 0)
    await untilRanges(cluster, 1)
    await cluster.admin.splitRange(topic, 3)
    await setLimit(cluster)
    await (await configsOf(cluster)).edit([[DELETE, NAME]])
    await cluster.admin.addPartitions(topic, 6)
    await fill(cluster, BUSY)
    await cluster.sleep(30_000)
    assert.deepEqual([await activeCount(cluster), (await valuesIn(cluster, BUSY)).length], [6, 100])
    await setLimit(cluster)
    await assertIsolated(cluster)
    await assertIsolated(cluster, 5)
  }))

for (const outcome of ['commit', 'abort'] as const) {
  test(`a transaction that is open during the splits can ${outcome} [long]`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      await crowdedTopic(cluster, { partitions: 4 })
      await using producer = cluster.client.producer({ transactionalId: 'tx' })
      const ended = producer.transaction(async (transaction) => {
        const send = (value: string) =>
          transaction.sendBatch([2, BUSY].map((partition) => ({ topic, partition, value })))
        await send('before')
        await setLimit(cluster)
        await untilRanges(cluster, 4)
        await send('after')
        await fill(cluster, BUSY)
        await cluster.sleep(3000)
        if (outcome === 'abort') throw new Error('given up')
      })
      await (outcome === 'abort' ? assert.rejects(ended, /given up/) : ended)
      await assertIsolated(cluster)
      assert.deepEqual(await valuesIn(cluster, 2), outcome === 'commit' ? ['before', 'after'] : [])
    }))
}

test('compaction moves the records of shared segments into the own ranges [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await crowdedTopic(cluster, { cleanupPolicy: 'compact,delete', minCompactionLagMs: 600_000 })
    await setLimit(cluster)
    await untilRanges(cluster, 3)
    await assertIsolated(cluster)
    await cluster.admin.alterTopic(topic, { minCompactionLagMs: 0 })
    await cluster.admin.compactTopic(topic)
    assert.equal((await cluster.admin.describeTopic(topic)).ranges.length, 3)
    await assertIsolated(cluster)
  }))

test('offloaded shared segments stay readable, and own ones leave the store [long]', () =>
  simulate(KAFKA_CLUSTER, WITH_STORE, async (cluster) => {
    await crowdedTopic(cluster, { remoteStorage: true, localRetentionMs: 0 })
    await untilOffloaded(cluster, topic, 5)
    await setLimit(cluster, '4000000')
    await untilRanges(cluster, 3)
    const shared = (await cluster.admin.describeRemoteStorage(topic)).offloadedSegments
    await fill(cluster, BUSY)
    await untilOffloaded(cluster, topic, shared + 5)
    const objects = cluster.store.keys().length
    await setLimit(cluster)
    await assertIsolated(cluster)
    await cluster.until('the collection', () => cluster.store.keys().length < objects, 120_000)
    assert.deepEqual(await valuesIn(cluster, QUIET), QUIET_VALUES)
  }))

test('a backup restores shared segments beside trimmed ranges [long]', () =>
  simulate(KAFKA_CLUSTER, WITH_STORE, async (cluster) => {
    await crowdedTopic(cluster)
    await setLimit(cluster)
    await untilRanges(cluster, 3)
    await assertIsolated(cluster)
    const offsets = async () =>
      (await readAll(cluster.client, topic)).map((r) => `${r.partition}@${r.offset}`).sort()
    const before = await offsets()
    await cluster.admin.backup()
    await cluster.admin.deleteTopic(topic)
    await cluster.admin.restore()
    assert.deepEqual(await offsets(), before)
    await assertIsolated(cluster)
  }))

test('a topic that was backed up during its splits finishes them after a restore [long]', () =>
  simulate(KAFKA_CLUSTER, WITH_STORE, async (cluster) => {
    await crowdedTopic(cluster, { partitions: 64 })
    await setLimit(cluster)
    await cluster.admin.backup()
    assert.ok((await activeCount(cluster)) < 64)
    await cluster.admin.deleteTopic(topic)
    await cluster.admin.restore()
    await untilRanges(cluster, 64)
    await assertIsolated(cluster)
  }))
