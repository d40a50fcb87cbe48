// Manual assignments, reassignments and elections on three brokers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { ALTER_PARTITION_REASSIGNMENTS } from '../../../../src/wire/kafka/messages/alter-partition-reassignments.ts'
import { CREATE_PARTITIONS } from '../../../../src/wire/kafka/messages/create-partitions.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { ELECT_LEADERS } from '../../../../src/wire/kafka/messages/elect-leaders.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import {
  batchAt,
  first,
  locate,
  poll,
  send,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER, setDiskFull, WITH_RESERVE } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { cutOff } from '../../links.ts'

type Lists = readonly (readonly number[] | null)[]

async function placement(client: RawClient, name: string = 't'): Promise<Lists> {
  const { topics } = await client.call(METADATA, {
    topics: [{ name }],
    allowAutoTopicCreation: false,
  })
  return first(topics).partitions.map(({ replicaNodes }) => replicaNodes)
}

async function create(
  client: RawClient,
  name: string,
  lists: Lists,
  changes: object = {},
): Promise<number> {
  const assignments = lists
    .map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds: brokerIds ?? [] }))
    .reverse()
  const topics = [{ name, numPartitions: -1, replicationFactor: -1, assignments, ...changes }]
  return first((await client.call(CREATE_TOPICS, { topics })).topics).errorCode
}

async function grow(client: RawClient, count: number, lists: Lists): Promise<number> {
  const assignments = lists.map((brokerIds) => ({ brokerIds: brokerIds ?? [] }))
  return first(
    (await client.call(CREATE_PARTITIONS, { topics: [{ name: 't', count, assignments }] })).results,
  ).errorCode
}

async function reassign(
  client: RawClient,
  lists: Lists,
  allowReplicationFactorChange: boolean = true,
): Promise<string[]> {
  const partitions = lists.map((replicas, partitionIndex) => ({ partitionIndex, replicas }))
  const { responses } = await client.call(ALTER_PARTITION_REASSIGNMENTS, {
    allowReplicationFactorChange,
    topics: [{ name: 't', partitions }],
  })
  return first(responses).partitions.map(({ errorCode, errorMessage }) =>
    errorCode === 0 ? 'ok' : `${errorCode} ${errorMessage}`,
  )
}

test('a manual assignment is the first placement of every partition', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const lists = [
      [3, 1],
      [1, 2],
      [1, 2],
      [2, 3],
    ]
    assert.equal(await create(client, 't', lists), 0)
    assert.deepEqual(await placement(client), lists)
    const added = [
      [2, 1],
      [2, 1],
      [3, 2],
    ]
    assert.equal(await grow(client, 7, added), 0)
    assert.deepEqual(await placement(client), [...lists, ...added])
    await cluster.sleep(500)
    const { leader, node } = await locate(cluster)
    assert.deepEqual([node.nodeId, (await send(leader, batchAt([1]))).errorCode], [3, 0])
  }))

test('a topic whose partitions are all assigned alike is one range that can split', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const lists = [
      [2, 3, 1],
      [2, 3, 1],
    ]
    assert.equal(await create(client, 't', lists), 0)
    assert.deepEqual(await placement(client), lists)
    const { policy } = await cluster.admin.describeTopic('t')
    assert.deepEqual([policy.rangeMode, policy.ranges, policy.replicationFactor], ['auto', 1, 3])
  }))

test('an invalid assignment changes nothing', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const invalid = KAFKA_ERROR.INVALID_REPLICA_ASSIGNMENT
    assert.equal(await create(client, 't', [[1, 2]]), 0)
    for (const last of [[], [1], [1, 1], [1, 4], [1, 2, 3]]) {
      assert.equal(await create(client, 'other', [[1, 2], last]), invalid)
      assert.equal(await grow(client, 3, [[1, 2], last]), invalid)
    }
    assert.equal(await grow(client, 3, [[1, 2]]), invalid)
    assert.equal(
      await create(client, 'other', [[1]], { numPartitions: 1 }),
      KAFKA_ERROR.INVALID_REQUEST,
    )
    const tooMany = Array.from({ length: 1001 }, (_, at) => [1 + (at % 3)])
    assert.equal(await create(client, 'other', tooMany), invalid)
    assert.deepEqual([await placement(client), await placement(client, 'other')], [[[1, 2]], []])
  }))

test('an assigned broker that is down is left out, if enough others remain', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    await cluster.broker(2).stop()
    await cluster.sleep(5000)
    const up = (await client.call(METADATA, { topics: [] })).brokers.map(({ nodeId }) => nodeId)
    const down = first([1, 2, 3].filter((id) => !up.includes(id)))
    assert.equal(await create(client, 'other', [[down]]), KAFKA_ERROR.INVALID_REPLICA_ASSIGNMENT)
    assert.equal(await create(client, 't', [[down, ...up]]), 0)
    const { topics } = await client.call(METADATA, { topics: [{ name: 't' }] })
    assert.deepEqual(first(first(topics).partitions).isrNodes, up)
    assert.equal((await cluster.admin.describeTopic('t')).policy.replicationFactor, 3)
  }))

test('a reassignment of all partitions changes the replication factor and keeps the records [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster, { replicationFactor: 1 })
    await send(leader, batchAt([1, 2]))
    for (const lists of [
      [
        [1, 2, 3],
        [3, 2, 1],
      ],
      [
        [1, 2],
        [2, 3],
      ],
    ]) {
      assert.deepEqual(await reassign(leader, lists), ['ok', 'ok'])
      // Terraform waits for this.
      assert.deepEqual(
        (await placement(leader)).map((listed) => listed?.length),
        lists.map(({ length }) => length),
      )
      await cluster.sleep(60_000)
      const { ranges } = await cluster.admin.describeTopic('t')
      const sealed = ranges.flatMap(({ segments }) => segments.slice(0, -1))
      assert.deepEqual(
        new Set(sealed.map(({ replicas }) => replicas.length)),
        new Set([first(lists).length]),
      )
    }
    assert.deepEqual(timestampsIn(await poll((await locate(cluster)).leader, 0)), [1, 2])
  }))

test('any other reassignment is refused with its reason', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster, { replicationFactor: 2, minInsyncReplicas: 2 })
    const current = first(await placement(leader)) ?? []
    const moved = [first(current), 6 - current.reduce((sum, id) => sum + id)]
    const all = [1, 2, 3]
    for (const [lists, reason] of [
      [[current, current.toReversed()], /^ok,ok$/],
      [[moved, current], /^39 the cluster places replicas itself.*,ok$/],
      [[all], /^39 a topic has one replication factor/],
      [[all, current], /^39 a topic has one replication factor.*,ok$/],
      [[all, [1]], /^39 a topic has one.*,39 a topic has one/],
      [[all, [1, 2, 4]], /,39 there is no broker 4;/],
      [[all, all, all], /,3 the topic has no such partition$/],
      [[[1], [1]], /^38 min.insync.replicas is 2/],
      [[null], /^85 /],
    ] as const)
      assert.match((await reassign(leader, lists)).join(), reason)
    assert.match((await reassign(leader, [all, all], false)).join(), /^38 .* does not allow/)
    await cluster.admin.alterTopic('t', { replicationMode: 'auto' })
    assert.match((await reassign(leader, [[1], [1]])).join(), /^38 .*replication_mode is auto/)
  }))

test('a reassignment cannot choose the broker for a missing replica', () =>
  simulate(KAFKA_CLUSTER, { settings: WITH_RESERVE }, async (cluster) => {
    const policy = { partitions: 1, replicationFactor: 2, minInsyncReplicas: 1 }
    const { leader, node } = await withTopic(cluster, policy)
    for (const host of [0, 1, 2].map(brokerHost)) setDiskFull(cluster, host, host !== node.host)
    for (const time of [1, 2, 3]) {
      await cluster.sleep(2000)
      await send(leader, batchAt([time]))
    }
    const { ranges } = await cluster.admin.describeTopic('t')
    assert.equal(first(ranges).segments.at(-1)?.replicas.length, 1)
    const listed = first(await placement(leader)) ?? []
    const moved = [node.nodeId, 6 - listed.reduce((sum, id) => sum + id)]
    assert.deepEqual(await reassign(leader, [listed]), ['ok'])
    assert.match(first(await reassign(leader, [moved])), /^39 the cluster places replicas itself/)
  }))

test('ElectLeaders reports the partitions that have no leader', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    assert.equal(await create(client, 't', [[1], [2], [3]]), 0)
    const elect = async (request: object): Promise<string[]> => {
      const { replicaElectionResults: results } = await client.call(ELECT_LEADERS, request)
      return results.flatMap(({ partitionResult }) =>
        partitionResult.map(({ partitionId, errorCode }) => `${partitionId} ${errorCode}`),
      )
    }
    assert.deepEqual(await elect({ topicPartitions: [{ topic: 't', partitions: [0, 3] }] }), [
      '0 84',
      '3 3',
    ])
    assert.deepEqual(await elect({}), [])
    cutOff(cluster, brokerHost(2))
    await cluster.sleep(15_000)
    const { topics } = await client.call(METADATA, { topics: [{ name: 't' }] })
    const lost = first(topics).partitions.findIndex(({ leaderId }) => leaderId === -1)
    assert.deepEqual(await elect({}), [`${lost} 80`])
    assert.deepEqual(await elect({ electionType: 1 }), [`${lost} 83`])
  }))
