// The undo window and the protection flag. The `undo` scenario adds faults, drains and backups.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { DELETE_RECORDS } from '../../../src/wire/kafka/messages/delete-records.ts'
import { DELETE_TOPICS } from '../../../src/wire/kafka/messages/delete-topics.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { OFFSET_FETCH } from '../../../src/wire/kafka/messages/offset-fetch.ts'
import { addUser, outcomeOf, topicGrant } from '../../support/access.ts'
import { ConfigClient } from '../../support/kafka/config-client.ts'
import { batchAt, first, locate, poll, send, withTopic } from '../../support/kafka/partition.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import {
  KAFKA_CLUSTER,
  kafkaListener,
  secured,
  setDiskFull,
  unsecured,
  WITH_RESERVE,
} from '../../support/setups.ts'
import { alertOf, simulate } from '../../support/simulate.ts'
import { segmentFilesOf, valuesOf, withStore, writeRounds } from '../object-storage/support.ts'

const { NONE, POLICY_VIOLATION, UNKNOWN_TOPIC_OR_PARTITION } = KAFKA_ERROR
const topic = 't'
const WINDOW_MS = 60_000
const WINDOW = { settings: { undoWindowMs: WINDOW_MS, retentionCheckMs: 500 } }
const ALONE = unsecured(1, {
  metadataShards: 1,
  kafka: kafkaListener(0, { autoCreateTopics: true }),
})
const REMEDIES = /'eg-cli undo t'.*'eg-cli purge t'/

async function withRecords(c: Cluster, policy: object = {}): Promise<string[]> {
  await c.admin.createTopic(topic, { policy: { partitions: 2, segmentMs: 1000, ...policy } })
  return await writeRounds(c, topic, 3)
}

async function pending(c: Cluster) {
  return (await c.admin.listRemovals()).removals
}

test('a topic that a Kafka client deletes is hidden, keeps its name, and comes back whole', () =>
  simulate(ALONE, WINDOW, async (c) => {
    const values = await withRecords(c)
    await c.admin.resetOffsets('g', 'latest', { topic })
    const { topicId } = await c.admin.describeTopic(topic)
    const kafka = await connectKafka(c)
    const waiting = outcomeOf(
      c.client.consumer({ topic, from: 'latest' })[Symbol.asyncIterator]().next(),
    )
    await c.sleep(500)
    await kafka.call(DELETE_TOPICS, { topics: [{ name: topic }] })
    assert.equal(await waiting, 'UNKNOWN_TOPIC')
    assert.deepEqual(await c.admin.listTopics(), [])
    assert.deepEqual((await c.admin.describeGroup('g')).partitions, [])
    await assert.rejects(c.admin.deleteTopic(topic), { code: 'UNKNOWN_TOPIC', message: REMEDIES })
    for (const ifNotExists of [false, true])
      await assert.rejects(c.admin.createTopic(topic, { ifNotExists }), {
        code: 'TOPIC_DELETED',
        message: REMEDIES,
      })
    assert.match((await new ConfigClient(kafka).create({}, 1)).errorMessage ?? '', REMEDIES)
    const { topics } = await kafka.call(METADATA, {
      topics: [{ name: topic }],
      allowAutoTopicCreation: true,
    })
    for (const { errorCode } of [
      first(topics),
      await send(kafka, batchAt([1])),
      await poll(kafka, 0),
    ])
      assert.equal(errorCode, UNKNOWN_TOPIC_OR_PARTITION)
    assert.deepEqual((await kafka.call(OFFSET_FETCH, { groupId: 'g', topics: null }, 7)).topics, [])
    const named = await kafka.call(
      OFFSET_FETCH,
      { groupId: 'g', topics: [{ name: topic, partitionIndexes: [0] }] },
      7,
    )
    assert.equal(first(first(named.topics).partitions).committedOffset, 3)
    const removal = first(await pending(c))
    assert.ok(removal.kind === 'deletion' && removal.bytes > 0)
    assert.deepEqual(await c.admin.undoRemoval(topic), removal)
    assert.equal((await c.admin.describeTopic(topic)).topicId, topicId)
    assert.deepEqual(await valuesOf(c.client, topic), values)
    await assert.rejects(c.admin.undoRemoval(topic), { code: 'NO_PENDING_REMOVAL' })
  }))

test('a deletion ends at its own deadline, after a restart and with the window turned off', () =>
  simulate(ALONE, WINDOW, async (c) => {
    await withRecords(c, { retentionMs: 20_000 })
    await c.admin.deleteTopic(topic)
    const deletedMs = c.now
    const { bytes } = first(await pending(c))
    await c.admin.alterConfig({ undo_window_ms: 0 })
    await c.start(0)
    await c.sleep(deletedMs + WINDOW_MS - 2000 - c.now)
    assert.equal(first(await pending(c)).bytes, bytes)
    await c.sleep(4000)
    assert.deepEqual([await pending(c), segmentFilesOf(c, topic)], [[], []])
    await c.admin.createTopic(topic)
  }))

for (const changes of [{ retentionMs: '2160ms' }, { cleanupPolicy: 'compact' }] as const) {
  test(`${JSON.stringify(changes)} removes records only after a purge`, () =>
    simulate(ALONE, WINDOW, async (c) => {
      const values = await withRecords(c)
      const { policy } = await c.admin.describeTopic(topic)
      await c.admin.alterTopic(topic, changes)
      await c.sleep(WINDOW_MS / 2)
      await assert.rejects(c.admin.compactTopic(topic), { code: 'INVALID_POLICY' })
      const { previous, bytes } = await c.admin.undoRemoval(topic)
      assert.deepEqual([Object.keys(previous), bytes > 0], [Object.keys(changes), true])
      assert.deepEqual((await c.admin.describeTopic(topic)).policy, policy)
      assert.deepEqual(await valuesOf(c.client, topic), values)
      await c.admin.alterTopic(topic, changes)
      await c.admin.purgeRemoval(topic)
      await c.sleep(10_000)
      assert.equal((await valuesOf(c.client, topic)).length, 'retentionMs' in changes ? 0 : 2)
    }))
}

test('the previous retention still applies during the window', () =>
  simulate(ALONE, WINDOW, async (c) => {
    await withRecords(c, { retentionMs: 20_000 })
    await c.admin.alterTopic(topic, { retentionMs: 15_000 })
    assert.ok(first(await pending(c)).bytes > 0, 'records that expire before the deadline count')
    await c.sleep(30_000)
    assert.deepEqual([await valuesOf(c.client, topic), (await pending(c)).length], [[], 1])
  }))

test('an undo restores the configs that a legacy AlterConfigs has reset', () =>
  simulate(ALONE, WINDOW, async (c) => {
    const configs = new ConfigClient(await connectKafka(c))
    const original = { 'retention.ms': '-1', 'cleanup.policy': 'compact' }
    await configs.create(original, 1)
    assert.equal(await configs.replace({ 'retention.bytes': '2000000' }), NONE)
    await c.admin.undoRemoval(topic)
    assert.deepEqual(await configs.explicit(), original)
  }))

test('a protected topic refuses every removal, until a change of its own clears the flag', () =>
  simulate(ALONE, async (c) => {
    const values = await withRecords(c, { protection: true, retentionMs: -1 })
    for (const call of [
      c.admin.deleteTopic(topic),
      c.admin.deleteRecords(topic, 'latest'),
      c.admin.alterTopic(topic, { retentionBytes: 2 ** 20 }),
      c.admin.alterTopic(topic, { cleanupPolicy: 'compact' }),
      c.admin.alterTopic(topic, { retentionMs: '2160ms', protection: false }),
    ].map(outcomeOf))
      assert.equal(await call, 'TOPIC_PROTECTED')
    const kafka = await connectKafka(c)
    const configs = new ConfigClient(kafka)
    for (const validateOnly of [true, false])
      assert.equal(await configs.replace({}, validateOnly), POLICY_VIOLATION)
    assert.equal(await configs.replace({ 'retention.ms': '-1' }), NONE)
    const deleted = await kafka.call(DELETE_TOPICS, { topics: [{ name: topic }] })
    assert.equal(first(deleted.responses).errorCode, POLICY_VIOLATION)
    const trimmed = await kafka.call(DELETE_RECORDS, {
      topics: [{ name: topic, partitions: [{ offset: 1 }] }],
    })
    assert.equal(first(first(trimmed.topics).partitions).errorCode, POLICY_VIOLATION)
    assert.deepEqual(await valuesOf(c.client, topic), values)
    await c.admin.alterTopic(topic, { protection: false })
    await c.admin.deleteTopic(topic)
  }))

test('after an undo and a fail-over, only a batch from after the undo counts as the original of a retry', () =>
  simulate(KAFKA_CLUSTER, WINDOW, async (c) => {
    const before = await withTopic(c)
    for (let sequence = 0; sequence < 7; sequence++)
      await send(before.leader, batchAt([1], sequence))
    await c.admin.deleteTopic(topic)
    await c.admin.undoRemoval(topic)
    await c.sleep(1000)
    const { leader: middle, node, other } = await locate(c)
    for (const _attempt of [1, 2]) assert.equal((await send(middle, batchAt([2], 7))).baseOffset, 7)
    c.machineAt(node.host).kill()
    await c.sleep(10_000)
    const { leader } = await locate(c, other)
    for (const sequence of [0, 6])
      assert.equal(
        (await send(leader, batchAt([3], sequence))).errorCode,
        KAFKA_ERROR.INVALID_PRODUCER_EPOCH,
      )
    assert.equal((await send(leader, batchAt([2], 7))).baseOffset, 7)
  }))

for (const options of [{}, { name: 'p' }]) {
  test(`a producer with ${JSON.stringify(options)} goes on after an undo`, () =>
    simulate(ALONE, WINDOW, async (c) => {
      await c.admin.createTopic(topic, { policy: { partitions: 1 } })
      const producer = c.connect().producer(options)
      await producer.send({ topic, value: 'a' })
      await c.admin.deleteTopic(topic)
      await assert.rejects(producer.send({ topic, value: 'b' }), { code: 'UNKNOWN_TOPIC' })
      await c.admin.undoRemoval(topic)
      await producer.send({ topic, value: 'c' })
      assert.deepEqual(await valuesOf(c.client, topic), ['a', 'c'])
    }))
}

test("a group's offsets do not expire while their topic can be brought back", () =>
  simulate(ALONE, WINDOW, { settings: { offsetsRetentionMs: 16_000 } }, async (c) => {
    await withRecords(c)
    await c.admin.resetOffsets('g', 'latest', { topic })
    await c.admin.deleteTopic(topic)
    await c.sleep(50_000)
    await c.admin.undoRemoval(topic)
    await c.sleep(5000)
    assert.deepEqual(
      (await c.admin.describeGroup('g')).partitions.map(({ committed }) => committed),
      [3, 3],
    )
  }))

test('users see and end only the removals of their own topics, which is audited', () =>
  simulate(secured(1), WINDOW, async (c) => {
    for (const name of ['mine', 'seen', 'secret']) {
      await c.admin.createTopic(name)
      await c.admin.deleteTopic(name)
    }
    const admin = (
      await addUser(c, 'app', topicGrant('delete', 'mine'), topicGrant('describe', 'seen'))
    ).admin()
    assert.deepEqual(
      (await admin.listRemovals()).removals.map((each) => each.topic),
      ['mine', 'seen'],
    )
    await assert.rejects(admin.undoRemoval('seen'), { code: 'NOT_AUTHORIZED' })
    await assert.rejects(admin.purgeRemoval('seen'), { code: 'NOT_AUTHORIZED' })
    await admin.undoRemoval('mine')
    await c.admin.purgeRemoval('seen')
    const changes = c.logs.filter(({ fields }) => fields['audit'] === 'change').slice(-2)
    assert.deepEqual(
      changes.map(({ fields }) => [fields['user'], fields['call'], fields['topic']]),
      [
        ['app', 'topics.undo', 'mine'],
        ['admin', 'topics.purge', 'seen'],
      ],
    )
  }))

test('a full disk purges nothing, names what it keeps, and allows a purge', () =>
  simulate(ALONE, WINDOW, { settings: WITH_RESERVE }, async (c) => {
    await withRecords(c)
    setDiskFull(c, c.machine().host, true)
    await c.sleep(10_000)
    await assert.rejects(c.admin.createTopic('other'), { code: 'STORAGE_FULL' })
    await c.admin.deleteTopic(topic)
    assert.match(
      await c.until('the alert', () => alertOf(c, 'DiskFull')),
      /keeps 1 MiB for an undo/,
    )
    await c.admin.purgeRemoval(topic)
    assert.doesNotMatch((await alertOf(c, 'DiskFull')) ?? assert.fail(), /undo/)
  }))

test('a restore does not take the name of a deleted topic that is kept', () =>
  simulate(withStore(), WINDOW, { brokers: 1 }, async (c) => {
    await withRecords(c)
    await c.admin.backup()
    await c.admin.deleteTopic(topic)
    await assert.rejects(c.admin.restore({ topics: [topic] }), {
      code: 'TOPIC_DELETED',
      message: REMEDIES,
    })
  }))

test('a broker with partial views lists more removals than fit in a page [long]', () =>
  simulate(unsecured(5), { warmUpMs: 15_000 }, async (c) => {
    await c.admin.alterConfig({ undo_window_ms: '1d' })
    const names = Array.from({ length: 520 }, (_, i) => `t${1000 + i}`)
    for (const name of names) {
      await c.admin.createTopic(name, { policy: { partitions: 1, replicationFactor: 1 } })
      await c.admin.deleteTopic(name)
    }
    const admin = c.connect({ seeds: [c.machine(4).host] }).admin()
    assert.deepEqual(
      (await admin.listRemovals()).removals.map((each) => each.topic),
      names,
    )
    await admin.undoRemoval('t1007')
    assert.deepEqual(await admin.listTopics(), ['t1007'])
  }))

test("ten weeks' worth of hourly segments survive both mistakes and a restart [long]", () =>
  simulate(ALONE, WINDOW, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1, segmentEntries: 1 } })
    const values = Array.from({ length: 1680 }, (_, i) => `${1000 + i}`)
    const producer = c.client.producer()
    for (const value of values) await producer.send({ topic, value })
    assert.ok(first((await c.admin.describeTopic(topic)).ranges).segments.length >= values.length)
    await c.admin.alterTopic(topic, { retentionMs: 1000 })
    await c.admin.deleteTopic(topic)
    await c.start(0)
    for (const kind of ['deletion', 'policy']) {
      await c.sleep(5000)
      assert.equal((await c.admin.undoRemoval(topic)).kind, kind)
    }
    assert.deepEqual(await valuesOf(c.client, topic), values)
  }))

test('an undo after a change back by hand does not let the mistaken cleanup policy take effect', () =>
  simulate(ALONE, WINDOW, async (c) => {
    const values = await withRecords(c, {
      cleanupPolicy: 'compact',
      retentionMs: 1000,
      minCompactionLagMs: 3_600_000,
    })
    await c.admin.alterTopic(topic, { cleanupPolicy: 'delete' })
    await c.admin.alterTopic(topic, { cleanupPolicy: 'compact' })
    for (const restored of ['delete', 'compact']) {
      await c.admin.undoRemoval(topic)
      assert.equal((await c.admin.describeTopic(topic)).policy.cleanupPolicy, restored)
      await c.sleep(WINDOW_MS + 10_000)
      assert.deepEqual(await valuesOf(c.client, topic), values)
    }
    await c.admin.purgeRemoval(topic)
    assert.deepEqual(await pending(c), [])
  }))
