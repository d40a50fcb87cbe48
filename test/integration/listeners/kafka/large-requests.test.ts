// Kafka requests that are served in parts, or only up to a limit.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ShardedLog } from '../../../../src/broker/metadata/sharded-log.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { gzipBatch } from '../../../support/batches.ts'
import { batchOf } from '../../../support/broker/raw-client.ts'
import { numbers } from '../../../support/groups/records.ts'
import { first } from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { connectAnew } from '../../auth/kafka-support.ts'
import { createTopic, withListeners } from '../memory/broker.ts'

async function produce(client: RawClient, count: number, batch: Uint8Array) {
  const partitionData = Array.from({ length: count }, () => ({ records: [batch] }))
  const request = { acks: -1, timeoutMs: 10_000, topicData: [{ name: 't', partitionData }] }
  return first((await client.call(PRODUCE, request)).responses).partitionResponses
}

test('the batches of a large Produce are stored in order, before those of the next request', () =>
  withListeners({}, async (cluster) => {
    await createTopic(cluster)
    const client = await connectAnew(cluster)
    const batch = batchOf(['x'])
    const results = await Promise.all([produce(client, 5000, batch), produce(client, 1, batch)])
    assert.deepEqual(
      results.flat().map(({ baseOffset }) => baseOffset),
      numbers(5001),
    )
  }))

test('a Produce that decompresses too much stores its first batches, and the rest can be retried', (t) =>
  withListeners({}, async (cluster) => {
    await createTopic(cluster)
    const { memory } = cluster.broker()
    Object.assign(memory.limits, { decompressedBytes: 16 })
    const decompress = t.mock.method(memory.decompression, 'run')
    const codes = (await produce(await connectAnew(cluster), 50, gzipBatch())).map(
      ({ errorCode }) => errorCode,
    )
    const stored = decompress.mock.callCount()
    assert.ok(stored >= 4 && stored < 10, `${stored} batches of 16 bytes were decompressed`)
    const { NONE, REQUEST_TIMED_OUT } = KAFKA_ERROR
    assert.deepEqual(codes, [
      ...Array(stored).fill(NONE),
      ...Array(50 - stored).fill(REQUEST_TIMED_OUT),
    ])
  }))

test('a Metadata request creates at most 1,000 topics, and a retry creates the rest [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const topics = Array.from({ length: 1003 }, (_, i) => ({ name: `t${i}` }))
    const failures = async (): Promise<number[]> => {
      const response = await client.call(METADATA, { topics, allowAutoTopicCreation: true })
      return response.topics.map(({ errorCode }) => errorCode).filter((code) => code !== 0)
    }
    assert.deepEqual(await failures(), Array(3).fill(KAFKA_ERROR.LEADER_NOT_AVAILABLE))
    assert.deepEqual(await failures(), [])
  }))

test('Metadata for many topics waits at most a second for shards without a leader', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const topics = Array.from({ length: 450 }, (_, i) => ({ name: `t${i}` }))
    await client.call(CREATE_TOPICS, {
      topics: topics.map(({ name }) => ({ name, numPartitions: 1, replicationFactor: 1 })),
    })
    t.mock.method(ShardedLog.prototype, 'readBarrier', () => cluster.sleep(2000))
    const beganMs = cluster.now
    const response = await client.call(METADATA, { topics })
    assert.ok(cluster.now - beganMs < 1200)
    assert.equal(response.topics.filter(({ partitions }) => partitions.length === 1).length, 450)
  }))
