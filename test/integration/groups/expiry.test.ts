// How long the offsets of idle groups and of dropped topics stay, and the alerts on lag beside them.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RetryAfter } from '../../../src/client/run/retry-after.ts'
import { listsBytes } from '../../../src/model/group/progress-codec.ts'
import { MIB } from '../../../src/model/topic/policy.ts'
import { groupPartition, OFFSETS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { encodeAssignment, encodeSubscription } from '../../../src/wire/kafka/consumer-protocol.ts'
import { JOIN_GROUP } from '../../../src/wire/kafka/messages/join-group.ts'
import { OFFSET_COMMIT } from '../../../src/wire/kafka/messages/offset-commit.ts'
import { SYNC_GROUP } from '../../../src/wire/kafka/messages/sync-group.ts'
import { resetOffsets } from '../../../src/wire/native/groups.ts'
import { addUser, connectionOf, groupGrant, login, topicGrant } from '../../support/access.ts'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { numbers } from '../../support/groups/records.ts'
import type { RawClient } from '../../support/kafka/raw-client.ts'
import { coordinatorFor } from '../../support/kafka/raw-consumer.ts'
import { atLevel, KAFKA_CLUSTER, secured } from '../../support/setups.ts'
import { alertOf, simulate } from '../../support/simulate.ts'
import { crashBroker, createFilled, ONE_BROKER, startApp, writeEach } from './support.ts'

const RETENTION_MS = 20_000
const SHORT = { settings: { offsetsRetentionMs: RETENTION_MS }, deadlineMs: 2_000_000 }
const ONE_KAFKA = { ...KAFKA_CLUSTER, brokers: 1 }

function groupsOfOnePartition(count: number): string[] {
  const groups = numbers(400).map((i) => `g${i}`)
  return groups.filter((group) => groupPartition(group) === 0).slice(0, count)
}

async function names(c: Cluster): Promise<string[]> {
  return (await c.admin.listGroups()).map(({ group }) => group)
}

async function committedTopics(c: Cluster): Promise<string[]> {
  const { partitions } = await c.admin.describeGroup('g')
  const committed = partitions.filter((each) => each.committed !== null)
  return [...new Set(committed.map(({ topic }) => topic))].sort()
}

async function commitAsKafka(
  client: RawClient,
  groupId: string,
  topic: string,
  { partitions = 1, committedMetadata = '' } = {},
): Promise<void> {
  const each = (_: unknown, partitionIndex: number) => ({
    partitionIndex,
    committedOffset: 1,
    committedMetadata,
  })
  const topics = [{ name: topic, partitions: Array.from({ length: partitions }, each) }]
  const request = { groupId, memberId: '', generationId: -1, topics }
  const answer = await client.call(OFFSET_COMMIT, request, 8)
  assert.equal(answer.topics[0]?.partitions[0]?.errorCode, 0, groupId)
}

async function removeRecords(c: Cluster, topic: string): Promise<void> {
  await c.admin.alterTopic(topic, { retentionMs: '2160ms' })
  while ((await c.admin.describeTopic(topic)).logStartOffsets[0] === 0) await c.sleep(100)
}

test('a paused group resumes at its commit, also after a restart of its coordinator', () =>
  simulate(ONE_BROKER, SHORT, async (c) => {
    await createFilled(c, 't', 1, 2)
    await startApp(c, { stopAtEnd: true }).ended
    await writeEach(c, 't', 1, 1)
    await c.sleep(3 * RETENTION_MS)
    await crashBroker(c)
    await c.sleep(3 * RETENTION_MS)
    const app = startApp(c, { stopAtEnd: true, from: 'latest' })
    await app.ended
    assert.deepEqual(app.seen, ['t:0:2'])
  }))

test('an idle group expires once retention has passed its commits in all its topics', () =>
  simulate(ONE_KAFKA, SHORT, async (c) => {
    const kafka = await coordinatorFor(c, { t: 2, long: 1 })
    for (const topic of ['t', 'long']) await writeEach(c, topic, 1, 3)
    await commitAsKafka(kafka, 'kafka', 't')
    for (const group of ['sdk', 'both'])
      await c.admin.resetOffsets(group, 'earliest', { topic: 't' })
    await c.admin.resetOffsets('both', 'earliest', { topic: 'long' })
    await c.admin.resetOffsets('caught-up', 'latest', { topic: 't' })
    await c.sleep(3 * RETENTION_MS)
    assert.deepEqual(await names(c), ['both', 'caught-up', 'kafka', 'sdk'])
    await removeRecords(c, 't')
    await c.admin.resetOffsets('recent', { offset: 3 }, { topic: 't', partitions: [0] })
    await c.sleep(RETENTION_MS / 4)
    assert.deepEqual(await names(c), ['both', 'caught-up', 'recent'])
  }))

test('a write that lacks room evicts the longest idle groups, and raises an alert [long]', () =>
  simulate(ONE_KAFKA, SHORT, async (c) => {
    const kafka = await coordinatorFor(c, { t: 200 })
    const groups = groupsOfOnePartition(9)
    const large = { partitions: 200, committedMetadata: 'x'.repeat(4090) }
    const oldestFirst = groups.slice(0, 6).reverse()
    for (const group of oldestFirst) {
      await commitAsKafka(kafka, group, 't', large)
      await c.sleep(100)
    }
    await c.sleep(2 * RETENTION_MS)
    assert.equal((await names(c)).length, 6)
    assert.equal(await alertOf(c, 'GroupsEvicted'), undefined)
    for (const group of groups.slice(6)) await commitAsKafka(kafka, group, 't', large)
    assert.deepEqual(await names(c), [...oldestFirst.slice(2), ...groups.slice(6)].sort())
    assert.match((await alertOf(c, 'GroupsEvicted')) ?? '', /2 idle groups/)
    await c.sleep(RETENTION_MS / 4)
    assert.deepEqual(await names(c), [...oldestFirst.slice(3), ...groups.slice(6)].sort())
  }))

test('a crowded progress table evicts no group whose removal would not relieve it', () =>
  simulate(ONE_BROKER, SHORT, async (c) => {
    await createFilled(c, 't', 1, 2)
    const [plain = '', small = '', ...large] = groupsOfOnePartition(6)
    const commit = async (group: string, records: number): Promise<void> => {
      const owner = await claimAll(c.client, 't', group)
      assert.deepEqual(await owner.commit(0, waitingAt(numbers(records))), ['stored'])
    }
    await c.admin.resetOffsets(plain, 'earliest', { topic: 't' })
    await commit(small, 1)
    await c.sleep(2 * RETENTION_MS)
    const records = Math.floor((1.4 * MIB) / listsBytes(waitingAt([0])))
    for (const group of large) await commit(group, records)
    await c.sleep(RETENTION_MS / 2)
    assert.deepEqual(await names(c), [plain, small, ...large].sort())
    await c.sleep(RETENTION_MS)
    assert.deepEqual(await names(c), [plain, ...large.slice(1)].sort())
  }))

/** Crowds an offsets partition with seven groups, of which the first to be created is used last. */
async function crowdPartition(c: Cluster): Promise<string[]> {
  const kafka = await coordinatorFor(c, { t: 200 })
  const groups = groupsOfOnePartition(7)
  const oldestFirst = groups.slice().reverse()
  for (const group of groups) await commitAsKafka(kafka, group, 't')
  for (const group of oldestFirst) {
    await commitAsKafka(kafka, group, 't', { partitions: 200, committedMetadata: 'x'.repeat(4090) })
    await c.sleep(10)
  }
  return oldestFirst
}

test('after a long outage, groups are evicted only a whole period later, the longest idle first', () =>
  simulate(ONE_KAFKA, SHORT, async (c) => {
    const oldestFirst = await crowdPartition(c)
    c.kill(0)
    await c.sleep(2 * RETENTION_MS)
    await c.start(0)
    await c.sleep(RETENTION_MS * 0.9)
    assert.equal((await names(c)).length, 7)
    await c.sleep(RETENTION_MS * 0.6)
    assert.deepEqual(await names(c), oldestFirst.slice(1).sort())
  }))

test('groups that were idle before a restart give way at once, the longest idle first', () =>
  simulate(ONE_KAFKA, SHORT, async (c) => {
    const kafka = await coordinatorFor(c, { t: 200 })
    const [last = '', ...groups] = groupsOfOnePartition(7)
    const large = { partitions: 200, committedMetadata: 'x'.repeat(4090) }
    for (const group of groups) await commitAsKafka(kafka, group, 't')
    const oldestFirst = groups.slice().reverse()
    for (const group of oldestFirst) await commitAsKafka(kafka, group, 't', large)
    await c.sleep(2 * RETENTION_MS)
    await c.admin.splitRange(OFFSETS_TOPIC, 0)
    await c.sleep(1000)
    await crashBroker(c)
    await commitAsKafka(await coordinatorFor(c, {}), last, 't', large)
    await c.sleep(RETENTION_MS / 2)
    assert.deepEqual(await names(c), [...oldestFirst.slice(1), last].sort())
  }))

test('a group that returns after a long pause keeps the offsets of a topic whose member is late', () =>
  simulate(ONE_BROKER, SHORT, async (c) => {
    for (const topic of ['t', 'late']) await createFilled(c, topic, 1, 2)
    await startApp(c, { topics: ['t', 'late'], stopAtEnd: true }).ended
    await c.sleep(3 * RETENTION_MS)
    startApp(c)
    await c.sleep(RETENTION_MS / 2)
    assert.deepEqual(await committedTopics(c), ['late', 't'])
  }))

test("a running group's offsets for a dropped topic expire, across a restart of the coordinator", () =>
  simulate(ONE_BROKER, SHORT, async (c) => {
    for (const topic of ['t', 'dropped', 'back']) await createFilled(c, topic, 1, 2)
    await startApp(c, { topics: ['t', 'dropped', 'back'], stopAtEnd: true }).ended
    startApp(c)
    await c.sleep(RETENTION_MS * 0.6)
    await crashBroker(c)
    await startApp(c, { topic: 'back', stopAtEnd: true }).ended
    assert.deepEqual(await committedTopics(c), ['back', 'dropped', 't'])
    await c.sleep(RETENTION_MS * 0.6)
    assert.deepEqual(await committedTopics(c), ['back', 't'])
  }))

test('below feature level 6, the offsets of a dropped topic stay', () =>
  simulate(ONE_BROKER, SHORT, { settings: atLevel(5) }, async (c) => {
    for (const topic of ['t', 'dropped']) await createFilled(c, topic, 1, 2)
    await startApp(c, { topics: ['t', 'dropped'], stopAtEnd: true }).ended
    startApp(c)
    await c.sleep(2 * RETENTION_MS)
    assert.deepEqual(await committedTopics(c), ['dropped', 't'])
    assert.ok(c.logs.every(({ message }) => !message.includes('expiring offsets')))
  }))

test('the offsets of a topic to which no Kafka member subscribes expire', () =>
  simulate(ONE_KAFKA, SHORT, async (c) => {
    const kafka = await coordinatorFor(c, { t: 1, unassigned: 1, dropped: 1 })
    for (const topic of ['t', 'unassigned', 'dropped']) await commitAsKafka(kafka, 'g', topic)
    const protocols = [{ name: 'range', metadata: encodeSubscription(['t', 'unassigned']) }]
    const join = { groupId: 'g', sessionTimeoutMs: 300_000, protocolType: 'consumer', protocols }
    const { memberId, generationId } = await kafka.call(JOIN_GROUP, join, 3)
    const assignments = [
      { memberId, assignment: encodeAssignment([{ topic: 't', partitions: [0] }]) },
    ]
    await kafka.call(SYNC_GROUP, { groupId: 'g', memberId, generationId, assignments }, 3)
    await c.sleep(RETENTION_MS * 1.5)
    assert.deepEqual(await committedTopics(c), ['t', 'unassigned'])
  }))

/** Writes 300 records with distinct keys in each of eight minutes. */
async function writeForMinutes(c: Cluster, topic: string): Promise<void> {
  const producer = c.client.producer()
  for (let minute = 0; minute < 8; minute++) {
    await producer.sendBatch(
      Array.from({ length: 300 }, (_, i) => ({ topic, key: `${minute}-${i}`, value: 'v' })),
    )
    await c.sleep(60_000)
  }
}

test('a waiting record, a dropped topic and a long idle group raise no alert on lag [long]', () =>
  simulate(ONE_BROKER, SHORT, { settings: { offsetsRetentionMs: 480_000 } }, async (c) => {
    for (const topic of ['t', 'other']) await createFilled(c, topic, 1, 1)
    await c.admin.resetOffsets('abandoned', 'earliest', { topic: 't' })
    await c.sleep(240_000)
    await startApp(c, { topics: ['t', 'other'], stopAtEnd: true }).ended
    startApp(c, { topic: 'other' })
    await c.admin.resetOffsets('stopped', 'earliest', { topic: 't' })
    void c.client.consumer({ group: 'worker', topic: 't' }).run({
      nonBlockingRetries: true,
      eachRecord({ offset }) {
        if (offset === 0) throw new RetryAfter(600_000)
      },
    })
    await writeForMinutes(c, 't')
    const alerts = (await c.admin.listAlerts()).map(({ name, subject }) => `${name} ${subject}`)
    assert.deepEqual(alerts, ['LagGrowing stopped'])
    const metrics = await c.machine().metrics.render()
    assert.match(metrics, /group_unfinished_records\{group="worker"\} 1\n/)
    assert.match(metrics, /group_lag_records\{group="worker"\} 2401\n/)
  }))

test('a member beside one of the other kind is told to stop the others first', () =>
  simulate(ONE_KAFKA, async (c) => {
    const kafka = await coordinatorFor(c, { t: 1 })
    const protocols = [{ name: 'range' }]
    const join = { groupId: 'g', sessionTimeoutMs: 30_000, protocolType: 'consumer', protocols }
    const { memberId, generationId } = await kafka.call(JOIN_GROUP, join, 3)
    await kafka.call(SYNC_GROUP, { groupId: 'g', memberId, generationId, assignments: [] }, 3)
    const error = (await startApp(c).ended) as { code: string; hint: string }
    assert.equal(error.code, 'GROUP_ACTIVE')
    assert.match(error.hint, /stop .* first/)

    startApp(c, { group: 'sdk' })
    await c.sleep(2000)
    await kafka.call(JOIN_GROUP, { ...join, groupId: 'sdk' }, 3)
    const line = c.logs.find(({ message }) => message === 'could not save a Kafka group')
    assert.match(String(line?.fields['err']), /stop .* first/)
  }))

test("a user that lacks room loses its own idle groups, and not another user's older ones [long]", () =>
  simulate(secured(1), SHORT, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 200 } })
    const { topicId } = await c.admin.describeTopic('t')
    const [other = '', ...own] = groupsOfOnePartition(5)
    const commit = async (user: string, group: string): Promise<void> => {
      const metadata = 'x'.repeat(4090)
      const offsets = numbers(200).map((partition) => ({ topicId, partition, offset: 0, metadata }))
      const request = { group, kind: 'native', offsets } as const
      await connectionOf(c, login(user), 0).request(resetOffsets, request, 5000)
    }
    await addUser(c, 'other', topicGrant('consume', 't'), groupGrant('consume', other))
    await addUser(
      c,
      'busy',
      topicGrant('consume', 't'),
      ...own.map((g) => groupGrant('consume', g)),
    )
    await commit('other', other)
    for (const group of own.slice(0, 2)) await commit('busy', group)
    await c.sleep(2 * RETENTION_MS)
    for (const group of own.slice(2)) await commit('busy', group)
    assert.deepEqual(await names(c), [other, ...own.slice(1)].sort())
  }))

test('the mark of a dropped topic survives a snapshot of the offsets', () =>
  simulate(ONE_BROKER, SHORT, async (c) => {
    for (const topic of ['t', 'dropped']) await createFilled(c, topic, 1, 2)
    await startApp(c, { topics: ['t', 'dropped'], stopAtEnd: true }).ended
    startApp(c)
    await c.sleep(RETENTION_MS * 0.5)
    await c.admin.splitRange(OFFSETS_TOPIC, 0)
    await c.sleep(1000)
    await crashBroker(c)
    assert.deepEqual(await committedTopics(c), ['dropped', 't'])
    await c.sleep(RETENTION_MS * 0.65)
    assert.deepEqual(await committedTopics(c), ['t'])
  }))
