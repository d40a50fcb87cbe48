// Kafka requests about many partitions at once.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activeRange, rangesOf } from '../../../../src/listeners/kafka/topics.ts'
import type { TopicView } from '../../../../src/model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { DELETE_RECORDS } from '../../../../src/wire/kafka/messages/delete-records.ts'
import { DESCRIBE_TOPIC_PARTITIONS } from '../../../../src/wire/kafka/messages/describe-topic-partitions.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import type { RequestOf } from '../../../../src/wire/kafka/schema.ts'
import { numbers } from '../../../support/groups/records.ts'
import { first } from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'

const { NONE, OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC_OR_PARTITION, INVALID_REQUEST } = KAFKA_ERROR

test('DeleteRecords changes a topic once, and its partitions fail one by one', () =>
  simulate(KAFKA_CLUSTER, { settings: { autoBalance: false } }, async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 600, ranges: 3 } })
    const all = numbers(600)
    await cluster.client
      .producer()
      .sendBatch(all.map((partition) => ({ topic: 't', partition, value: 'v' })))
    const before = await cluster.admin.describeTopic('t')
    const topics = [...all, 600].map((partitionIndex) => ({
      name: 't',
      partitions: [{ partitionIndex, offset: [2, 1, -1][partitionIndex % 3] }],
    }))
    const response = await (await connectKafka(cluster)).call(DELETE_RECORDS, { topics })
    assert.deepEqual(
      first(response.topics).partitions.map(({ errorCode, lowWatermark }) => [
        errorCode,
        lowWatermark,
      ]),
      [
        ...all.map((i) => (i % 3 === 0 ? [OFFSET_OUT_OF_RANGE, -1] : [NONE, 1])),
        [UNKNOWN_TOPIC_OR_PARTITION, -1],
      ],
    )
    const after = await cluster.admin.describeTopic('t')
    assert.deepEqual(
      after.logStartOffsets,
      all.map((i) => Math.sign(i % 3)),
    )
    assert.equal(after.version, before.version + 1)
  }))

test('finding the ranges of every partition does not visit every range for each', () => {
  const count = 2000
  let visits = 0
  const rangeOf = (state: string, firstPartition: number, endPartition: number) => ({
    state,
    endPartition,
    get firstPartition() {
      visits++
      return firstPartition
    },
  })
  const parent = rangeOf('sealed', 0, 2)
  const active = Array.from({ length: count }, (_, i) => rangeOf('active', i, i + 1))
  const topic = { ranges: [parent, ...active.toReversed()] } as unknown as TopicView
  for (const [partition, range] of active.entries())
    assert.deepEqual(rangesOf(topic, partition), partition < 2 ? [parent, range] : [range])
  for (const partition of [-1, count]) assert.equal(activeRange(topic, partition), undefined)
  assert.ok(visits < 50 * count, `${visits} visits`)
})

test('the pages of DescribeTopicPartitions add up to what Metadata says', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    type Request = RequestOf<typeof DESCRIBE_TOPIC_PARTITIONS>
    const admin = cluster.admin
    const client = await connectKafka(cluster)
    // Raises the epochs of the next topic with this name.
    await admin.createTopic('b')
    await admin.deleteTopic('b')
    for (const [name, partitions] of Object.entries({ B: 2000, b: 4500, z: 1 }))
      await admin.createTopic(name, { policy: { partitions } })
    await admin.splitRange('b', 0)
    const absent = Array.from({ length: 250 }, (_, i) => `a${i}`)
    const named = ['z', 'b', 'b', 'B', ...absent].map((name) => ({ name }))
    const linesOf = (topics: typeof known): string[] =>
      topics.flatMap(({ name, partitions }) =>
        partitions.map((p) =>
          [name, p.partitionIndex, p.leaderId, p.leaderEpoch, p.isrNodes].join(),
        ),
      )
    const known = (
      await client.call(METADATA, { topics: ['B', 'b', 'z'].map((name) => ({ name })) })
    ).topics
    for (const topics of [named, []]) {
      const pages: (typeof known)[] = []
      let cursor: Request['cursor'] = null
      do {
        const request: Request = { topics, cursor, responsePartitionLimit: 1e6 }
        const page = await client.call(DESCRIBE_TOPIC_PARTITIONS, request)
        pages.push(page.topics)
        cursor = page.nextCursor
      } while (cursor !== null)
      assert.deepEqual(
        pages.map((page) => linesOf(page).length),
        [2000, 2000, 2000, 501],
      )
      assert.deepEqual(linesOf(pages.flat()), linesOf(known))
      const unknown = pages
        .flat()
        .filter(({ errorCode }) => errorCode === UNKNOWN_TOPIC_OR_PARTITION)
      assert.equal(unknown.length, topics === named ? absent.length : 0)
    }
    for (const cursor of [{ topicName: 'c' }, { topicName: 'b', partitionIndex: -1 }]) {
      const { topics } = await client.call(DESCRIBE_TOPIC_PARTITIONS, { topics: named, cursor })
      assert.equal(first(topics).errorCode, INVALID_REQUEST)
    }
  }))

test('fetches with room for one batch serve every partition, whichever way the client rotates them', () =>
  simulate(KAFKA_CLUSTER, { brokers: 1 }, async (cluster) => {
    const all = [0, 1, 2]
    await cluster.admin.createTopic('t', { policy: { partitions: all.length } })
    await cluster.client
      .producer()
      .sendBatch(all.map((partition) => ({ topic: 't', partition, value: 'v' })))
    for (const clientStep of [0, 1, 2]) {
      const client = await connectKafka(cluster)
      const served = new Set<number>()
      for (let i = 0; i < 9; i++) {
        const partitions = all.map((at) => ({
          partition: (at + i * clientStep) % all.length,
          fetchOffset: 0,
          partitionMaxBytes: 1,
        }))
        const request = {
          maxWaitMs: 1000,
          minBytes: 1,
          maxBytes: 1,
          topics: [{ topic: 't', partitions }],
        }
        const { responses } = await client.call(FETCH, request, 12)
        const withRecords = first(responses).partitions.filter(({ records }) => records?.length)
        assert.deepEqual(
          [withRecords.length, first(first(responses).partitions).errorCode],
          [1, NONE],
        )
        served.add(first(withRecords).partitionIndex)
      }
      assert.equal(served.size, all.length, `with a step of ${clientStep}`)
    }
  }))
