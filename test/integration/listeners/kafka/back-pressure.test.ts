// A producer without idempotence that outruns the broker is slowed down. A refusal would make it
// send the batch again after later ones, or lose it with acks=0.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { batchAt, first, withTopic } from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { delayBrokerLinks } from '../../links.ts'
import { assertStored, PipeliningProducer } from './pipelining-producer.ts'

/** This setting also limits the produce queue. */
const SMALL_QUEUE = { unflushedBytesMax: MIB }
const VALUE_BYTES = 64 * 1024
const BATCHES = 128
/** Batches are queued during each roll. */
const ROLLING = { segmentEntries: 40, retentionMs: -1 }

for (const [title, acks, policy] of [
  ['with acks=all', -1, {}],
  ['with acks=0', 0, {}],
  ['to a compacted topic', 1, { cleanupPolicy: 'compact' }],
  ['through a former leader', -1, { leaderRotation: 'round-robin' }],
] as const) {
  test(`a burst ${title} that exceeds the produce queue is stored in order [long]`, () =>
    simulate(KAFKA_CLUSTER, { settings: SMALL_QUEUE }, async (cluster) => {
      const { node } = await withTopic(cluster, { ...ROLLING, ...policy })
      delayBrokerLinks(cluster, () => [40, 40])
      const producer = new PipeliningProducer(cluster, { acks, valueBytes: VALUE_BYTES })
      await producer.refresh(node)
      for (let i = 0; i < BATCHES; i++) producer.send(0, i % 16 === 15)
      await cluster.sleep(5000)
      await assertStored(cluster, producer)
    }))
}

test('such a burst leaves room in the produce queue for other producers', () =>
  simulate(KAFKA_CLUSTER, { settings: SMALL_QUEUE }, async (cluster) => {
    const { node } = await withTopic(cluster, ROLLING)
    delayBrokerLinks(cluster, () => [40, 40])
    const producer = new PipeliningProducer(cluster, { acks: -1, valueBytes: VALUE_BYTES })
    await producer.refresh(node)
    const other = await connectKafka(cluster, node)
    for (let i = 0; i < BATCHES; i++) producer.send(0)
    const answers = []
    for (let sequence = 0; sequence < 50; sequence++) {
      const records = [batchAt([1], sequence)]
      const topicData = [{ name: 't', partitionData: [{ index: 1, records }] }]
      answers.push(other.call(PRODUCE, { acks: -1, timeoutMs: 10_000, topicData }))
      await cluster.sleep(10)
    }
    const errors = (await Promise.all(answers)).map(
      ({ responses }) => first(first(responses).partitionResponses).errorMessage,
    )
    assert.deepEqual(errors.filter(Boolean), [])
  }))
