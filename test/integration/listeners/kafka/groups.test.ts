import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { encodeAssignment } from '../../../../src/wire/kafka/consumer-protocol.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { DELETE_GROUPS } from '../../../../src/wire/kafka/messages/delete-groups.ts'
import { DESCRIBE_GROUPS } from '../../../../src/wire/kafka/messages/describe-groups.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { HEARTBEAT } from '../../../../src/wire/kafka/messages/heartbeat.ts'
import { JOIN_GROUP } from '../../../../src/wire/kafka/messages/join-group.ts'
import { LEAVE_GROUP } from '../../../../src/wire/kafka/messages/leave-group.ts'
import { LIST_GROUPS } from '../../../../src/wire/kafka/messages/list-groups.ts'
import { OFFSET_COMMIT } from '../../../../src/wire/kafka/messages/offset-commit.ts'
import { OFFSET_DELETE } from '../../../../src/wire/kafka/messages/offset-delete.ts'
import { OFFSET_FETCH } from '../../../../src/wire/kafka/messages/offset-fetch.ts'
import { SYNC_GROUP } from '../../../../src/wire/kafka/messages/sync-group.ts'
import type { ApiSchema } from '../../../../src/wire/kafka/schema.ts'
import type { RawClient } from '../../../support/kafka/raw-client.ts'
import { coordinatorFor } from '../../../support/kafka/raw-consumer.ts'
import { allVia, RawTransaction } from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { delayBrokerLinks } from '../../links.ts'
import { assertError, connectTo } from './support.ts'

const groupId = 'g'
const JOIN = {
  groupId,
  sessionTimeoutMs: 30_000,
  protocolType: 'consumer',
  protocols: [{ name: 'range' }],
}
const assignment = encodeAssignment([{ topic: 't', partitions: [0, 1] }])
const OUTSIDER = { groupId, memberId: '', generationId: -1 }
type Member = typeof OUTSIDER

function atMost(version: number, { versions: [min, max] }: ApiSchema): number {
  return Math.max(min, Math.min(version, max))
}

function setUp(cluster: Cluster): Promise<RawClient> {
  return coordinatorFor(cluster, { t: 2, other: 2 })
}

async function join(client: RawClient, version: number = 9): Promise<Member> {
  let joined = await client.call(JOIN_GROUP, JOIN, version)
  if (version >= 4) {
    assertError(joined, 'MEMBER_ID_REQUIRED')
    joined = await client.call(JOIN_GROUP, { ...JOIN, memberId: joined.memberId }, version)
  }
  const { memberId, generationId } = joined
  const member = { groupId, memberId, generationId }
  const synced = await client.call(
    SYNC_GROUP,
    {
      ...member,
      protocolType: 'consumer',
      protocolName: 'range',
      assignments: [{ memberId, assignment }],
    },
    atMost(version, SYNC_GROUP),
  )
  assert.deepEqual([...synced.assignment], [...assignment])
  return member
}

async function commit(
  client: RawClient,
  member: Member,
  committedOffset: number,
  version: number = 8,
): Promise<number | undefined> {
  const request = {
    ...member,
    generationIdOrMemberEpoch: member.generationId,
    topics: [{ name: 't', partitions: [{ committedOffset }] }],
  }
  return (await client.call(OFFSET_COMMIT, request, atMost(version, OFFSET_COMMIT))).topics[0]
    ?.partitions[0]?.errorCode
}

async function committed(
  client: RawClient,
  name: string = 't',
  version: number = 8,
): Promise<number[]> {
  const request = { groupId, topics: [{ name, partitionIndexes: [0, 1] }] }
  const response = await client.call(
    OFFSET_FETCH,
    { ...request, groups: [request] },
    atMost(version, OFFSET_FETCH),
  )
  return (response.groups[0] ?? response).topics.flatMap(({ partitions }) =>
    partitions.map(({ committedOffset }) => committedOffset),
  )
}

test('a member joins, commits and leaves at every API version', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await setUp(cluster)
    for (let version = 0; version <= 9; version++) {
      const describeVersion = atMost(version, DESCRIBE_GROUPS)
      const state = async (): Promise<unknown> =>
        (await client.call(DESCRIBE_GROUPS, { groups: [groupId] }, describeVersion)).groups[0]
          ?.groupState
      assert.equal(await state(), version === 0 ? 'Dead' : 'Empty')
      const member = await join(client, version)
      assert.equal(await state(), 'Stable')
      assert.equal((await client.call(HEARTBEAT, member, atMost(version, HEARTBEAT))).errorCode, 0)
      assert.equal(await commit(client, member, 100 - version, version), 0)
      assert.equal(
        await commit(client, { ...member, generationId: 0 }, 1),
        KAFKA_ERROR.ILLEGAL_GENERATION,
      )
      assert.equal(await commit(client, OUTSIDER, 1), KAFKA_ERROR.UNKNOWN_MEMBER_ID)
      assert.deepEqual(await committed(client, 't', version), [100 - version, -1])
      await client.call(LEAVE_GROUP, { ...member, members: [member] }, atMost(version, LEAVE_GROUP))
    }
  }))

test('group administration and invalid group requests get the same error codes as in Kafka', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await setUp(cluster)
    const codes = (topics: readonly { partitions: readonly { errorCode: number }[] }[]): number[] =>
      topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode))
    const remove = async (): Promise<unknown> =>
      (await client.call(DELETE_GROUPS, { groupsNames: [groupId] })).results[0]?.errorCode
    assertError(await client.call(FIND_COORDINATOR, { key: 'x', keyType: 2 }, 2), 'INVALID_REQUEST')
    assertError(await client.call(JOIN_GROUP, { ...JOIN, groupId: '' }), 'INVALID_GROUP_ID')
    assert.equal(await remove(), KAFKA_ERROR.GROUP_ID_NOT_FOUND)
    const partitions = [
      { committedOffset: 5 },
      { partitionIndex: 1, committedMetadata: 'x'.repeat(4097) },
      { partitionIndex: 2 },
    ]
    const mixed = await client.call(OFFSET_COMMIT, {
      groupId,
      topics: [
        { name: 'other', partitions },
        { name: 'missing', partitions: [{}] },
      ],
    })
    const unknown = KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION
    assert.deepEqual(codes(mixed.topics), [
      0,
      KAFKA_ERROR.OFFSET_METADATA_TOO_LARGE,
      unknown,
      unknown,
    ])
    assert.deepEqual(await committed(client, 'other'), [5, -1])

    const member = await join(client)
    for (const { host } of cluster.machines) {
      const isCoordinator = host === client.socket.remote.host
      const other = await connectTo(cluster, host)
      assert.equal(
        (await other.call(HEARTBEAT, member)).errorCode,
        isCoordinator ? 0 : KAFKA_ERROR.NOT_COORDINATOR,
      )
      assert.equal(
        (await other.call(LIST_GROUPS, { statesFilter: ['STABLE'] })).groups.length,
        isCoordinator ? 1 : 0,
      )
      assert.deepEqual((await other.call(LIST_GROUPS, { statesFilter: ['Empty'] })).groups, [])
    }
    const deleted = await client.call(OFFSET_DELETE, {
      groupId,
      topics: ['t', 'other'].map((name) => ({ name, partitions: [{}] })),
    })
    assert.deepEqual(codes(deleted.topics), [KAFKA_ERROR.GROUP_SUBSCRIBED_TO_TOPIC, 0])
    assert.deepEqual(await committed(client, 'other'), [-1, -1])
    assert.equal(await remove(), KAFKA_ERROR.NON_EMPTY_GROUP)
    await client.call(LEAVE_GROUP, member, 0)
    assert.equal(await remove(), 0)
  }))

test('the SDK describes and resets a Kafka group, and an empty group can switch protocols', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await setUp(cluster)
    await cluster.client
      .producer()
      .sendBatch(['a', 'b', 'c'].map((value) => ({ topic: 't', partition: 0, value })))
    const member = await join(client)
    await commit(client, member, 1)
    const { kind, lag, partitions } = await cluster.admin.describeGroup(groupId)
    assert.deepEqual([kind, lag, partitions[1]?.memberId], ['kafka', 2, member.memberId])
    await assert.rejects(cluster.admin.resetOffsets(groupId, 'earliest'), { code: 'GROUP_ACTIVE' })
    await client.call(LEAVE_GROUP, member, 0)
    await cluster.admin.resetOffsets(groupId, { offset: 2 }, { topic: 't', partitions: [0] })
    assert.deepEqual(await committed(client), [2, -1])

    const consumer = cluster.client.consumer({ group: groupId, topic: 't' })
    for await (const { offset } of consumer) {
      assert.equal(offset, 2)
      await consumer.commit([{ topic: 't', partition: 0, offset: 3 }])
      assertError(await client.call(JOIN_GROUP, JOIN, 3), 'INCONSISTENT_GROUP_PROTOCOL')
      assert.equal(
        (await client.call(DESCRIBE_GROUPS, { groups: [groupId] })).groups[0]?.members.length,
        1,
      )
      break
    }
    await consumer.close()
    const next = await join(client)
    assert.equal((await committed(client))[0], 3)
    assert.equal(await commit(client, next, 0), 0)
  }))

test('negative committed offsets are returned unchanged, and the SDK reads -2 as the log start', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await setUp(cluster)
    for (const partition of [0, 1])
      await cluster.client
        .producer()
        .sendBatch(['a', 'b', 'c'].map((value) => ({ topic: 't', partition, value })))
    await cluster.admin.deleteRecords('t', 1, { partitions: [0] })
    const member = await join(client)
    for (const offset of [-1001, -2, -1]) {
      assert.equal(await commit(client, member, offset), 0)
      assert.equal((await committed(client))[0], offset)
    }
    await client.call(LEAVE_GROUP, member, 0)
    const partitions = [-2, -1].map((committedOffset, partitionIndex) => ({
      partitionIndex,
      committedOffset,
      committedMetadata: 'reset',
    }))
    await client.call(OFFSET_COMMIT, { groupId, topics: [{ name: 't', partitions }] })
    const all = await client.call(OFFSET_FETCH, { groupId, topics: null }, 7)
    assert.deepEqual(
      all.topics[0]?.partitions.map((each) => [each.committedOffset, each.metadata]),
      [
        [-2, 'reset'],
        [-1, 'reset'],
      ],
    )
    const described = await cluster.admin.describeGroup(groupId)
    assert.deepEqual([described.partitions.map((each) => each.committed), described.lag], [[1], 2])
    const seen: string[] = []
    const options = { group: groupId, topic: 't', from: 'latest', stopAtEnd: true } as const
    for await (const { partition, offset } of cluster.client.consumer(options))
      seen.push(`${partition}:${offset}`)
    assert.deepEqual(seen, ['0:1', '0:2'])
    assert.deepEqual(await committed(client), [3, 3])
  }))

for (const [action, attempt] of Object.entries({
  'be deleted': async (client: RawClient) =>
    (await client.call(DELETE_GROUPS, { groupsNames: [groupId] })).results[0]?.errorCode,
  'have its offsets set': (client: RawClient) => commit(client, OUTSIDER, 1),
  'have its offsets deleted': async (client: RawClient) => {
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0 }] }]
    const response = await client.call(OFFSET_DELETE, { groupId, topics })
    return response.topics[0]?.partitions[0]?.errorCode
  },
})) {
  test(`a group can ${action} as soon as its last session has expired`, () =>
    simulate(KAFKA_CLUSTER, { settings: { defaultReplicationFactor: 3 } }, async (cluster) => {
      const client = await setUp(cluster)
      await commit(client, await join(client), 0)
      await cluster.sleep(JOIN.sessionTimeoutMs - 1000)
      delayBrokerLinks(cluster, () => [50, 50])
      const state = async (): Promise<string | undefined> =>
        (await client.call(DESCRIBE_GROUPS, { groups: [groupId] })).groups[0]?.groupState
      while ((await state()) !== 'Empty') await cluster.sleep(5)
      assert.equal(await attempt(client), KAFKA_ERROR.NONE)
    }))
}

test('a drained coordinator serves its members on, unless they can look for the new one [long]', () =>
  simulate(KAFKA_CLUSTER, { brokers: 4 }, async (cluster) => {
    const client = await setUp(cluster)
    const find = () => client.call(FIND_COORDINATOR, { key: groupId }, 0)
    const former = await find()
    const member = await join(client)
    const commitAt = async (committedOffset: number): Promise<number | undefined> => {
      const topics = [{ name: 't', partitions: [{ committedOffset, committedLeaderEpoch: 1 }] }]
      const request = { ...member, generationIdOrMemberEpoch: member.generationId, topics }
      return (await client.call(OFFSET_COMMIT, request)).topics[0]?.partitions[0]?.errorCode
    }
    const committed = async (): Promise<unknown[]> => {
      const groups = [{ groupId, memberId: member.memberId, topics: null }]
      const [found] =
        (await client.call(OFFSET_FETCH, { groups })).groups[0]?.topics[0]?.partitions ?? []
      return [found?.committedOffset, found?.committedLeaderEpoch]
    }
    await cluster.admin.setBrokerRole(cluster.machineAt(former.host).broker.nodeId, 'draining')
    for (let offset = 0, left = 5; left > 0; offset++) {
      assert.deepEqual(
        [await commitAt(offset), (await client.call(HEARTBEAT, member)).errorCode],
        [0, 0],
      )
      assert.deepEqual(await committed(), [offset, 1])
      if ((await find()).nodeId !== former.nodeId) left--
    }
    const via = allVia(client, 't', cluster.sleep)
    const producer = await RawTransaction.start(via, 'tx')
    assert.deepEqual(
      [await producer.commitOffset(groupId, 77, 5), await producer.end('commit', 5)],
      ['NONE', 'NONE'],
    )
    await cluster.sleep(500)
    assert.deepEqual(await committed(), [77, -1])
    assert.equal((await client.call(LEAVE_GROUP, member, 1)).errorCode, 0)
    assert.equal(await commitAt(1), KAFKA_ERROR.UNKNOWN_MEMBER_ID)
    const next = await join(client)
    await client.identifyAs('apache-kafka-java')
    assertError(await client.call(HEARTBEAT, next), 'NOT_COORDINATOR')
  }))
