// What Kafka clients are told about replicas and group coordinators.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OFFSETS_TOPIC } from '../../../../src/model/topic/system-topics.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { batchAt, first, poll, send, withTopic } from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'

async function replicasOf(client: RawClient, name: string): Promise<number[][]> {
  const { topics } = await client.call(METADATA, { topics: [{ name }] })
  const { replicaNodes, isrNodes, offlineReplicas } = first(first(topics).partitions)
  return [replicaNodes, isrNodes, offlineReplicas].map((ids) => ids.toSorted((a, b) => a - b))
}

test('while a broker is stopped, Metadata lists every replica and shrinks only the in-sync set [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, other } = await withTopic(cluster)
    await cluster.machineAt(other.host).broker.stop()
    await cluster.admin.createTopic('later', { policy: { partitions: 1, replicationFactor: 3 } })
    await cluster.sleep(5000)
    const alive = [1, 2, 3].filter((id) => id !== other.nodeId)
    for (const name of ['t', 'later'])
      assert.deepEqual(await replicasOf(leader, name), [[1, 2, 3], alive, [other.nodeId]])
  }))

test('Metadata shows a changed replication factor at once', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, node } = await withTopic(cluster, {
      replicationFactor: 2,
      minInsyncReplicas: 1,
    })
    await cluster.admin.alterTopic('t', { replicationFactor: 3 })
    assert.deepEqual(first(await replicasOf(leader, 't')), [1, 2, 3])
    await cluster.admin.alterTopic('t', { replicationFactor: 1 })
    assert.deepEqual(await replicasOf(leader, 't'), [[node.nodeId], [node.nodeId], []])
  }))

test('the leader checks the offset before it sends a consumer to its rack', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, other } = await withTopic(cluster)
    await send(leader, batchAt([1, 2, 3]))
    await cluster.admin.deleteRecords('t', 1, { partitions: [0] })
    // The call may have gone to another broker, which the leader follows a moment later.
    await cluster.sleep(100)
    const answers = []
    for (const offset of [0, 1, 3, 4]) {
      const { errorCode, preferredReadReplica } = await poll(leader, offset, {
        rackId: other.rack ?? '',
      })
      answers.push([errorCode, preferredReadReplica])
    }
    const [outOfRange, inRack] = [
      [KAFKA_ERROR.OFFSET_OUT_OF_RANGE, -1],
      [0, other.nodeId],
    ]
    assert.deepEqual(answers, [outOfRange, inRack, inRack, outOfRange])
  }))

test('coordinators are spread over the brokers, and stay while other topics come and go [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const admin = cluster.admin
    const client = await connectKafka(cluster)
    const coordinatorKeys = Array.from({ length: 300 }, (_, i) => `group-${i}`)
    const find = async (): Promise<number[]> =>
      (await client.call(FIND_COORDINATOR, { coordinatorKeys })).coordinators.map(
        ({ nodeId }) => nodeId,
      )
    const before = await find()
    for (const id of [1, 2, 3])
      assert.ok(before.filter((each) => each === id).length > 70, `broker ${id}`)
    await admin.alterTopic(OFFSETS_TOPIC, { mergeWindowMs: 1000 })
    const names = Array.from({ length: 30 }, (_, i) => `other-${i}`)
    for (const name of names) await admin.createTopic(name, { policy: { partitions: 1 } })
    const leaderOf = async (name: string): Promise<number> =>
      first(first((await client.call(METADATA, { topics: [{ name }] })).topics).partitions).leaderId
    for (const name of names) if ((await leaderOf(name)) !== 1) await admin.deleteTopic(name)
    await cluster.sleep(60_000)
    assert.deepEqual(await find(), before)
  }))
