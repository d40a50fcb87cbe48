import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ShardedLog } from '../../../../src/broker/metadata/sharded-log.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'

test('Metadata for many topics waits at most a second for shards without a leader', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { world } = cluster
    const client = await connectKafka(cluster)
    const topics = Array.from({ length: 450 }, (_, i) => ({ name: `t${i}` }))
    await client.call(CREATE_TOPICS, {
      topics: topics.map(({ name }) => ({ name, numPartitions: 1, replicationFactor: 1 })),
    })
    t.mock.method(ShardedLog.prototype, 'readBarrier', () => cluster.sleep(2000))
    const beganMs = world.clock.monotonic()
    const response = await client.call(METADATA, { topics })
    assert.ok(world.clock.monotonic() - beganMs < 1200)
    assert.equal(response.topics.filter(({ partitions }) => partitions.length === 1).length, 450)
  }))
