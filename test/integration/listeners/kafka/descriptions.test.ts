// What admin tools and clients are told about the cluster, producers, records and commits.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { utf8 } from '../../../../src/base/bytes.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../../../src/model/batch/encode.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { simCompute } from '../../../../src/sim/ports/compute.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { API_VERSIONS } from '../../../../src/wire/kafka/messages/api-versions.ts'
import { DESCRIBE_CLUSTER } from '../../../../src/wire/kafka/messages/describe-cluster.ts'
import { DESCRIBE_CONFIGS } from '../../../../src/wire/kafka/messages/describe-configs.ts'
import { DESCRIBE_PRODUCERS } from '../../../../src/wire/kafka/messages/describe-producers.ts'
import { DESCRIBE_QUORUM } from '../../../../src/wire/kafka/messages/describe-quorum.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { OFFSET_COMMIT } from '../../../../src/wire/kafka/messages/offset-commit.ts'
import { OFFSET_FETCH } from '../../../../src/wire/kafka/messages/offset-fetch.ts'
import {
  batchAt,
  first,
  locate,
  send,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { coordinatorFor } from '../../../support/kafka/raw-consumer.ts'
import { atLevel, KAFKA_CLUSTER, KAFKA_PORT } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { endOfEpoch } from './support.ts'

const groupId = 'g'

async function connectAll(cluster: Cluster): Promise<RawClient[]> {
  const { brokers } = await (await connectKafka(cluster)).call(METADATA, { topics: [] })
  return await Promise.all(brokers.map((broker) => connectKafka(cluster, broker)))
}

async function commit(
  cluster: Cluster,
  committedOffset: number,
  committedLeaderEpoch: number,
): Promise<void> {
  const coordinator = await coordinatorFor(cluster, {})
  const topics = [{ name: 't', partitions: [{ committedOffset, committedLeaderEpoch }] }]
  const response = await coordinator.call(OFFSET_COMMIT, { groupId, topics })
  assert.equal(first(first(response.topics).partitions).errorCode, 0)
}

async function committed(client: RawClient): Promise<number[]> {
  const { topics } = await client.call(OFFSET_FETCH, { groupId }, 7)
  const { committedOffset, committedLeaderEpoch } = first(first(topics).partitions)
  return [committedOffset, committedLeaderEpoch]
}

for (const featureLevel of [5, 6]) {
  const settings = atLevel(featureLevel)

  test(`ApiVersions and DescribeQuorum describe the cluster from every broker (level ${featureLevel})`, () =>
    simulate(KAFKA_CLUSTER, { settings }, async (cluster) => {
      const topics = [{ topicName: '__cluster_metadata', partitions: [{}] }]
      const leaders = new Set<number>()
      let complete = 0
      for (const client of await connectAll(cluster)) {
        const { supportedFeatures, finalizedFeatures } = await client.call(API_VERSIONS, {})
        const name = 'eastguard.version'
        const features = [name, 'transaction.version']
        const levelOf = (each: string): number => (each === name ? featureLevel : 2)
        assert.deepEqual(
          supportedFeatures,
          features.map((each) => ({
            name: each,
            minVersion: each === name ? 5 : 1,
            maxVersion: levelOf(each),
          })),
        )
        assert.deepEqual(
          finalizedFeatures,
          features.map((each) => ({
            name: each,
            maxVersionLevel: levelOf(each),
            minVersionLevel: levelOf(each),
          })),
        )
        const response = await client.call(DESCRIBE_QUORUM, { topics })
        const { leaderId, currentVoters, highWatermark } = first(first(response.topics).partitions)
        leaders.add(leaderId)
        assert.deepEqual(
          new Set(currentVoters.map(({ replicaId }) => replicaId)),
          new Set([1, 2, 3]),
        )
        assert.equal(response.nodes.length, 3)
        assert.ok(highWatermark > 0)
        if (currentVoters.every(({ logEndOffset }) => logEndOffset === highWatermark)) complete++
      }
      assert.deepEqual([leaders.size, complete], [1, 3])
    }))
}

test("a commit's leader epoch is returned by every broker", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await withTopic(cluster)
    await commit(cluster, 5, 3)
    for (const client of await connectAll(cluster))
      assert.deepEqual(await committed(client), [5, 3])
  }))

test("a commit's leader epoch survives the loss of each broker, and still validates its offset", async () => {
  for (const stopped of [0, 1, 2]) {
    await simulate(KAFKA_CLUSTER, async (cluster) => {
      const { leader, epoch } = await withTopic(cluster)
      const clients = await connectAll(cluster)
      await send(leader, batchAt([1, 2]))
      await commit(cluster, 2, epoch)
      await cluster.admin.splitRange('t', 0)
      await cluster.brokers[stopped]?.stop()
      await cluster.sleep(5000)
      const survivor = await Promise.any(
        clients.map(async (client) => ({ client, found: await committed(client) })),
      )
      assert.deepEqual(survivor.found, [2, epoch])
      const { brokers } = await survivor.client.call(METADATA, { topics: [] })
      const now = await locate(cluster, first(brokers))
      assert.equal((await endOfEpoch(now.leader, epoch, now.epoch)).endOffset, 2)
    })
  }
})

test('an offset that a native client sets has no leader epoch', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster)
    await send(leader, batchAt([1, 2]))
    await commit(cluster, 1, 1)
    assert.doesNotMatch(JSON.stringify(await cluster.admin.describeGroup(groupId)), /leaderEpoch/)
    await cluster.admin.resetOffsets(groupId, 'latest', { topic: 't' })
    assert.deepEqual(await committed(leader), [2, -1])
  }))

test("DescribeProducers lists a partition's producers on its leader, also after a split", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await send((await withTopic(cluster)).leader, batchAt([1, 2, 3], 0))
    await cluster.admin.splitRange('t', 0)
    await cluster.sleep(1000)
    const producersOf = async (client: RawClient, partition: number): Promise<string> => {
      const { topics } = await client.call(DESCRIBE_PRODUCERS, {
        topics: [{ name: 't', partitionIndexes: [partition] }],
      })
      const { errorCode, activeProducers } = first(first(topics).partitions)
      const listed = activeProducers.map(
        (each) => `${each.producerId}/${each.producerEpoch}/${each.lastSequence}`,
      )
      return errorCode === 0 ? listed.join() : `error ${errorCode}`
    }
    const clients = await connectAll(cluster)
    const fromAll = async (partition: number): Promise<string[]> =>
      (await Promise.all(clients.map((client) => producersOf(client, partition)))).sort()
    assert.deepEqual(await fromAll(0), ['7/0/2', 'error 6', 'error 6'])
    assert.deepEqual(await fromAll(1), ['', 'error 6', 'error 6'])
    assert.deepEqual(await fromAll(2), ['error 3', 'error 3', 'error 3'])
  }))

test("a compressed batch is decompressed once, also for a compacted topic's check of its keys", (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster, { cleanupPolicy: 'compact' })
    const builder = new BatchBuilder()
    builder.append(utf8('k'), utf8('v'), [], 1)
    const compressedRecords = gzipSync(builder.records())
    const decompress = t.mock.method(simCompute, 'decompress')
    const batch = builder.finish({ ...NOT_IDEMPOTENT, codec: 'gzip', compressedRecords })
    assert.equal((await send(leader, batch)).errorCode, KAFKA_ERROR.NONE)
    assert.equal(decompress.mock.callCount(), 1)
  }))

test('a refused batch names its records without a key, up to a limit', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster, { cleanupPolicy: 'compact' })
    for (const isCompressed of [false, true]) {
      const refused = async (keys: readonly (string | null)[]): Promise<number[]> => {
        const builder = new BatchBuilder()
        for (const key of keys) builder.append(key === null ? null : utf8(key), utf8('v'), [], 1)
        const compressed = {
          codec: 'gzip',
          compressedRecords: gzipSync(builder.records()),
        } as const
        const { errorCode, recordErrors } = await send(
          leader,
          builder.finish({ ...NOT_IDEMPOTENT, ...(isCompressed && compressed) }),
        )
        assert.equal(errorCode, KAFKA_ERROR.INVALID_RECORD)
        return recordErrors.map(({ batchIndex }) => batchIndex)
      }
      assert.deepEqual(await refused(['a', null, '', null]), [1, 3])
      assert.equal((await refused(Array.from({ length: 5000 }, () => null))).length, 1000)
    }
  }))

test('a timestamp out of bounds in any record decides the error of its batch', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster, {
      cleanupPolicy: 'compact',
      timestampAfterMaxMs: 1000,
    })
    const builder = new BatchBuilder()
    builder.append(null, null, [], 1)
    for (const timestamp of [1, 2 ** 50]) builder.append(utf8('key'), null, [], timestamp)
    const { errorCode, recordErrors } = await send(leader, builder.finish())
    assert.deepEqual(
      [errorCode, ...recordErrors.map(({ batchIndex }) => batchIndex)],
      [KAFKA_ERROR.INVALID_TIMESTAMP, 0, 2],
    )
  }))

test("Metadata does not create a topic with the name of one of Kafka's internal ones", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const names = [
      '__consumer_offsets',
      '__transaction_state',
      '__share_group_state',
      '__cluster_metadata',
      '__own',
    ]
    const { topics } = await (await connectKafka(cluster)).call(METADATA, {
      topics: names.map((name) => ({ name })),
    })
    assert.deepEqual(
      topics.map(({ errorCode }) => errorCode),
      [3, 3, 3, 3, 0],
    )
    assert.equal((await cluster.admin.listTopics()).length, 1)
  }))

test('DescribeCluster lists a crashed or stopped broker as fenced, but only on request', () =>
  simulate(KAFKA_CLUSTER, { brokers: 5 }, async (cluster) => {
    const client = await connectKafka(cluster, { host: brokerHost(0), port: KAFKA_PORT })
    const listed = async (includeFencedBrokers: boolean): Promise<string[]> => {
      const { brokers } = await client.call(DESCRIBE_CLUSTER, { includeFencedBrokers }, 2)
      return brokers
        .map(({ host, port, rack, isFenced }) => `${host}:${port} ${rack} ${isFenced}`)
        .sort()
    }
    const rows = (brokers: number[], isFenced: boolean): string[] =>
      brokers.map(brokerHost).map((host) => `${host}:${KAFKA_PORT} ${host} ${isFenced}`)
    await cluster.machineAt(brokerHost(3)).stop()
    cluster.machineAt(brokerHost(4)).kill()
    await cluster.until(async () => (await listed(false)).length === 3)
    assert.deepEqual(await listed(false), rows([0, 1, 2], false))
    assert.deepEqual(await listed(true), [...rows([0, 1, 2], false), ...rows([3, 4], true)])
  }))

test('a fetch beyond the end of its last epoch is told at once where that epoch ends', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, epoch: old } = await withTopic(cluster, { segmentEntries: 2, retentionMs: -1 })
    for (const timestamp of [0, 1, 2]) await send(leader, batchAt([timestamp]))
    const { epoch: current } = await locate(cluster)
    assert.equal(current, old + 1)
    const fetchAt = async (
      fetchOffset: number,
      lastFetchedEpoch: number,
      currentLeaderEpoch = current,
    ) => {
      const partitions = [
        { fetchOffset, lastFetchedEpoch, currentLeaderEpoch, partitionMaxBytes: 1000 },
      ]
      const request = { minBytes: 1, maxWaitMs: 5000, topics: [{ topic: 't', partitions }] }
      const startMs = cluster.now
      const fetched = first(first((await leader.call(FETCH, request, 12)).responses).partitions)
      const { errorCode, highWatermark, divergingEpoch } = fetched
      assert.deepEqual([errorCode, highWatermark], [0, 3])
      const isAtOnce = cluster.now - startMs < 100
      return [divergingEpoch.epoch, divergingEpoch.endOffset, timestampsIn(fetched), isAtOnce]
    }
    assert.deepEqual(await fetchAt(2, old), [-1, -1, [2], true])
    assert.deepEqual(await fetchAt(3, old), [old, 2, [], true])
    assert.deepEqual(await fetchAt(99, old), [old, 2, [], true])
    assert.deepEqual(await fetchAt(3, current), [-1, -1, [], false])
    // Clients that do not track the epochs of records.
    assert.deepEqual(await fetchAt(3, old, old), [-1, -1, [], false])
    assert.deepEqual(await fetchAt(2, 0), [-1, -1, [2], true])
  }))

test("a broker's configs include its rack", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { brokers } = await (await connectKafka(cluster)).call(METADATA, { topics: [] })
    assert.equal(brokers.length, 3)
    for (const broker of brokers) {
      const resourceName = String(broker.nodeId)
      const resources = [{ resourceType: 4, resourceName, configurationKeys: ['broker.rack'] }]
      const { results } = await (await connectKafka(cluster, broker)).call(DESCRIBE_CONFIGS, {
        resources,
      })
      assert.deepEqual(
        first(results).configs.map(({ value }) => value),
        [broker.host],
      )
    }
  }))
