// Kafka's retention.bytes, with a busy partition beside a quiet one.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { topicId as asTopicId } from '../../../../src/model/ids.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { CREATE_PARTITIONS } from '../../../../src/wire/kafka/messages/create-partitions.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { readAll } from '../../../support/client/read.ts'
import { ConfigClient, DELETE, SET } from '../../../support/kafka/config-client.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, warningsIn } from '../../../support/simulate.ts'

const topic = 't'
const NAME = 'retention.bytes'
const LIMIT = { [NAME]: '400000' }
const RECORD_BYTES = 50_000
/** The limit, and at most one segment of 256 KiB more. */
const [KEPT_MIN, KEPT_MAX] = [8, 14]

/** Writes 100 small records to one partition and 2.5 MB to another. Returns how many remain of each. */
async function crowd(cluster: Cluster, quiet: number, busy: number) {
  await using producer = cluster.client.producer()
  await producer.sendBatch(
    Array.from({ length: 100 }, (_, i) => ({ topic, partition: quiet, key: `${i}`, value: 'v' })),
  )
  await cluster.sleep(3000)
  for (let i = 0; i < 50; i++)
    await producer.send({ topic, partition: busy, key: `${i}`, value: 'x'.repeat(RECORD_BYTES) })
  await cluster.sleep(5000)
  const kept = { quiet: 0, busy: 0 }
  for (const record of await readAll(cluster.client, topic, { partitions: [quiet, busy] }))
    kept[record.partition === quiet ? 'quiet' : 'busy']++
  return kept
}

async function assertIsolated(cluster: Cluster, quiet: number, busy: number): Promise<void> {
  const kept = await crowd(cluster, quiet, busy)
  assert.equal(kept.quiet, 100)
  assert.ok(kept.busy >= KEPT_MIN && kept.busy <= KEPT_MAX, `${kept.busy} records remain`)
  assert.equal(warningsOf(cluster), 0)
}

function warningsOf(cluster: Cluster): number {
  return warningsIn(cluster).filter((text) => text.startsWith('retention.bytes has emptied')).length
}

for (const cleanup of ['delete', 'compact,delete']) {
  test(`each partition of a topic created with the limit keeps its own amount (${cleanup}) [long]`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const configs = new ConfigClient(await connectKafka(cluster))
      await configs.create({ ...LIMIT, 'segment.ms': '1000', 'cleanup.policy': cleanup })
      await assert.rejects(cluster.admin.mergeRanges(topic, 0, 1), { code: 'RANGE_FIXED' })
      await cluster.brokers[2]?.stop()
      await assertIsolated(cluster, 0, 1)
    }))
}

test('added partitions keep their own amounts, also if the limit was unset meanwhile [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const configs = new ConfigClient(client)
    await configs.create({ [NAME]: '9000000', 'segment.ms': '1000' })
    await configs.edit([[DELETE, NAME]])
    await client.call(CREATE_PARTITIONS, { topics: [{ name: topic, count: 5 }] })
    await configs.edit([[SET, NAME, LIMIT[NAME]]])
    await cluster.admin.addPartitions(topic, 10)
    assert.equal((await configs.explicit())[NAME], LIMIT[NAME])
    await assertIsolated(cluster, 3, 4)
    await assertIsolated(cluster, 8, 9)
  }))

test('a topic that has a range per partition gets the limit per partition later [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const policy = { partitions: 3, ranges: 3, segmentMs: 1000 }
    await cluster.admin.createTopic(topic, { policy })
    await new ConfigClient(await connectKafka(cluster)).edit([[SET, NAME, LIMIT[NAME]]])
    await assertIsolated(cluster, 0, 1)
  }))

test('partitions get their own ranges up to a count, and only for a real limit', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const rangesOf = async (name: string) => (await cluster.admin.describeTopic(name)).ranges.length
    const assignments = [0, 1].map((partitionIndex) => ({ partitionIndex, brokerIds: [2] }))
    for (const [name, value, shape, ranges] of [
      ['most', '1', { numPartitions: 256 }, 256],
      ['more', '-1', { numPartitions: 257 }, 1],
      ['none', '-1', { numPartitions: 2 }, 1],
      ['huge', '9223372036854775807', { numPartitions: 2 }, 1],
      ['pinned', '0', { numPartitions: -1, replicationFactor: -1, assignments }, 2],
    ] as const) {
      const configs = [{ name: NAME, value }]
      await client.call(CREATE_TOPICS, {
        topics: [{ name, replicationFactor: 1, configs, ...shape }],
      })
      assert.equal(await rangesOf(name), ranges, name)
    }
  }))

test('a limit that more than 256 partitions would share is refused, unless it is unchanged', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const refusal = /at most 256 partitions/
    const create = async (name: string, numPartitions: number): Promise<string> => {
      const configs = [{ name: NAME, value: LIMIT[NAME] }]
      const topics = [{ name, numPartitions, replicationFactor: 1, configs }]
      return (await client.call(CREATE_TOPICS, { topics })).topics[0]?.errorMessage ?? ''
    }
    assert.match(await create('wide', 300), refusal)
    await create('grown', 2)
    for (const validateOnly of [true, false]) {
      const topics = [{ name: 'grown', count: 300 }]
      const { results } = await client.call(CREATE_PARTITIONS, { topics, validateOnly })
      assert.match(results[0]?.errorMessage ?? '', refusal)
    }

    const policy = { partitions: 300, retentionBytes: 300 * Number(LIMIT[NAME]) }
    await cluster.admin.createTopic(topic, { policy })
    const configs = new ConfigClient(client)
    assert.equal(await configs.edit([[SET, NAME, '500000']]), KAFKA_ERROR.INVALID_CONFIG)
    assert.equal((await configs.explicit())[NAME], LIMIT[NAME])
    await configs.replace({ ...LIMIT, 'retention.ms': '5000000' })
    assert.equal((await configs.explicit())['retention.ms'], '5000000')
  }))

test('a limit that an earlier release stored is shared, and warns once when it empties a partition, but not when age does [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const configs = new ConfigClient(await connectKafka(cluster))
    await configs.create()
    const { topicId } = await cluster.admin.describeTopic(topic)
    const changes = {
      retentionBytes: 3 * Number(LIMIT[NAME]),
      kafkaConfigs: { [NAME]: LIMIT[NAME] },
    }
    await cluster.machine(0).internals.parts.metadata.propose({
      kind: 'AlterTopic',
      topicId: asTopicId(topicId),
      changes,
    })
    assert.equal((await crowd(cluster, 0, 1)).quiet, 0)
    assert.equal(warningsOf(cluster), 1)
    await configs.edit([[SET, 'retention.ms', '1000']])
    await cluster.sleep(8000)
    const { logStartOffsets } = await cluster.admin.describeTopic(topic)
    assert.deepEqual([logStartOffsets, warningsOf(cluster)], [[100, 50, 0], 1])
  }))

test('the native limit is for the whole topic, even with a range per partition', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const policy = { partitions: 3, ranges: 3, segmentMs: 1000, retentionBytes: 1_200_000 }
    await cluster.admin.createTopic(topic, { policy })
    const { quiet, busy } = await crowd(cluster, 0, 1)
    assert.ok(busy * RECORD_BYTES >= policy.retentionBytes)
    assert.deepEqual([quiet, warningsOf(cluster)], [0, 0])
  }))
