import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { ALTER_CONFIGS } from '../../../../src/wire/kafka/messages/alter-configs.ts'
import { CREATE_PARTITIONS } from '../../../../src/wire/kafka/messages/create-partitions.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { DELETE_TOPICS } from '../../../../src/wire/kafka/messages/delete-topics.ts'
import { DESCRIBE_CONFIGS } from '../../../../src/wire/kafka/messages/describe-configs.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../../src/wire/kafka/messages/incremental-alter-configs.ts'
import { LIST_CONFIG_RESOURCES } from '../../../../src/wire/kafka/messages/list-config-resources.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { ConfigClient, documentedBrokerConfigs } from '../../../support/kafka/config-client.ts'
import { batchOfSize, first, poll, send, withTopic } from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { assertError } from './support.ts'

test('CreateTopics explains each invalid setting, and validateOnly creates nothing', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    for (const [topic, code, message] of [
      [{ name: 'a b' }, KAFKA_ERROR.INVALID_TOPIC_EXCEPTION, /'a b'/],
      [{ numPartitions: 0 }, KAFKA_ERROR.INVALID_PARTITIONS, /partition count/],
      [{ replicationFactor: 4 }, KAFKA_ERROR.INVALID_REPLICATION_FACTOR, /3 brokers/],
      [
        { assignments: [{ brokerIds: [4] }] },
        KAFKA_ERROR.INVALID_REPLICA_ASSIGNMENT,
        /no broker 4/,
      ],
      [
        { configs: [{ name: 'retention.ms', value: '-2' }] },
        KAFKA_ERROR.INVALID_CONFIG,
        /^retention\.ms is '-2'/,
      ],
      [
        { configs: [{ name: 'x'.repeat(32_767), value: '1' }] },
        KAFKA_ERROR.INVALID_CONFIG,
        /config 'xx/,
      ],
      [{ configs: [{ name: 'flush.ms', value: '1' }] }, KAFKA_ERROR.NONE, /^$/],
    ] as const) {
      const { topics } = await client.call(CREATE_TOPICS, {
        validateOnly: true,
        topics: [{ name: 't', numPartitions: -1, replicationFactor: -1, ...topic }],
      })
      assert.equal(first(topics).errorCode, code)
      assert.match(first(topics).errorMessage ?? '', message)
    }
    assert.deepEqual(await cluster.admin.listTopics(), [])
  }))

test('retention.bytes is per partition, and only AlterConfigs resets other keys', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const retention = async (): Promise<number[]> => {
      const { policy } = await cluster.admin.describeTopic('t')
      return [policy.retentionBytes, policy.retentionMs]
    }
    const configs = [
      { name: 'retention.bytes', value: '2000000' },
      { name: 'retention.ms', value: '9223372036854775807' },
    ]
    await client.call(CREATE_TOPICS, {
      topics: [{ name: 't', numPartitions: 2, replicationFactor: 3, configs }],
    })
    assert.deepEqual(await retention(), [4_000_000, Number.MAX_SAFE_INTEGER])
    await client.call(CREATE_PARTITIONS, { topics: [{ name: 't', count: 5 }] })
    const resources = [
      { resourceType: 2, resourceName: 't', configs: [{ name: 'retention.ms', value: '5000' }] },
    ]
    await client.call(INCREMENTAL_ALTER_CONFIGS, { resources })
    assert.deepEqual(await retention(), [10_000_000, 5000])
    await client.call(ALTER_CONFIGS, { resources })
    assert.deepEqual(await retention(), [-1, 5000])
  }))

test('a failed CreatePartitions leaves retention.bytes as it was', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    await cluster.admin.createTopic('t', {
      policy: {
        partitions: 2,
        replicationFactor: 3,
        minInsyncReplicas: 3,
        retentionBytes: 4_000_000,
      },
    })
    const grow = async (): Promise<number[]> => {
      const { results } = await client.call(CREATE_PARTITIONS, {
        topics: [{ name: 't', count: 5 }],
      })
      const { policy } = await cluster.admin.describeTopic('t')
      return [first(results).errorCode, policy.partitions, policy.retentionBytes]
    }
    await cluster.broker(2).stop()
    await cluster.sleep(5000)
    for (let attempt = 0; attempt < 2; attempt++)
      assert.deepEqual(await grow(), [KAFKA_ERROR.NOT_ENOUGH_REPLICAS, 2, 4_000_000])
    await cluster.admin.alterTopic('t', { minInsyncReplicas: 2 })
    assert.deepEqual(await grow(), [KAFKA_ERROR.NONE, 5, 10_000_000])
    assert.deepEqual(await grow(), [KAFKA_ERROR.INVALID_PARTITIONS, 5, 10_000_000])
  }))

test('Metadata auto-creates a topic only if allowed, and reports a deleted topic id as unknown', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const topics = [{ name: 't' }]
    const absent = await client.call(METADATA, { topics, allowAutoTopicCreation: false })
    assert.equal(first(absent.topics).errorCode, KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION)
    const byId = {
      topics: [{ topicId: first((await client.call(METADATA, { topics })).topics).topicId }],
    }
    assert.equal(first((await client.call(METADATA, byId)).topics).name, 't')
    assert.equal((await client.call(METADATA, { topics: [] }, 0)).topics.length, 1)
    assert.equal((await client.call(METADATA, { topics: [] }, 1)).topics.length, 0)
    await client.call(DELETE_TOPICS, byId)
    assert.equal(
      first((await client.call(METADATA, byId)).topics).errorCode,
      KAFKA_ERROR.UNKNOWN_TOPIC_ID,
    )
  }))

const transactions = { timeoutMsMax: 5000, idExpiryMs: 2 ** 34 }

test('a listed broker describes every config that the manual maps', () =>
  simulate(KAFKA_CLUSTER, { settings: { transactions } }, async (cluster) => {
    const client = await connectKafka(cluster)
    const { configResources } = await client.call(LIST_CONFIG_RESOURCES, { resourceTypes: [4] })
    assert.equal(configResources.length, 3)
    const { results } = await client.call(DESCRIBE_CONFIGS, { resources: configResources })
    const values = new Map(
      results.flatMap(({ configs }) => configs.map(({ name, value }) => [name, value])),
    )
    const documented = documentedBrokerConfigs()
    assert.ok(documented.length > 15)
    assert.deepEqual(
      documented.filter((name) => !values.has(name)),
      [],
    )
    assert.equal(values.get('advertised.listeners'), `PLAINTEXT://${brokerHost(0)}:9092`)
    assert.equal(values.get('transaction.max.timeout.ms'), '5000')
    assert.equal(values.get('transactional.id.expiration.ms'), '2147483647')
  }))

test("a topic stored with a limit of 1 MiB takes Kafka's largest default batch, unless Kafka set it [long]", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster, { maxMessageBytes: 1_048_576 })
    const assertLargest = async (bytes: number): Promise<void> => {
      const { errorCode, baseOffset } = await send(leader, batchOfSize(bytes))
      assert.equal(errorCode, KAFKA_ERROR.NONE)
      assert.equal((await poll(leader, baseOffset)).records?.length, bytes)
      assertError(await send(leader, batchOfSize(bytes + 1)), 'MESSAGE_TOO_LARGE')
    }
    await assertLargest(1_048_588)
    await new ConfigClient(leader).replace({ 'max.message.bytes': '1048576' })
    await assertLargest(1_048_576)
    await new ConfigClient(leader).replace({})
    await assertLargest(1_048_588)
  }))
