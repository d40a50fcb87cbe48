// Shorthand for Kafka requests about partition 0 of the topic `t`.

import assert from 'node:assert/strict'
import { EMPTY, utf8 } from '../../../src/base/bytes.ts'
import type { KafkaNode } from '../../../src/listeners/kafka/brokers.ts'
import { batchesIn, readRecords } from '../../../src/model/batch/decode.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../../src/model/batch/encode.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import type { Address } from '../../../src/ports/streams.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { FETCH } from '../../../src/wire/kafka/messages/fetch.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../../src/wire/kafka/messages/produce.ts'
import type { Decoded, Encodable, Item } from '../../../src/wire/kafka/schema.ts'
import { connectKafka, RawClient } from './raw-client.ts'

type Produced = Item<Item<Decoded<typeof PRODUCE.response>['responses']>['partitionResponses']>
type Fetched = Item<Item<Decoded<typeof FETCH.response>['responses']>['partitions']>

export function first<T>(items: readonly T[]): T {
  return items[0] ?? assert.fail('the list is empty')
}

/** One record per timestamp. With `sequence`, the batch is from the idempotent producer 7. */
export function batchAt(timestamps: readonly number[], sequence?: number): Uint8Array {
  const builder = new BatchBuilder()
  for (const timestamp of timestamps) builder.append(null, utf8('value'), [], timestamp)
  return builder.finish(
    sequence === undefined
      ? NOT_IDEMPOTENT
      : { producerId: 7, producerEpoch: 0, baseSequence: sequence },
  )
}

/** One record, in a batch of exactly this size. */
export function batchOfSize(bytes: number, timestamp: number = 1): Uint8Array {
  const withValue = (length: number): Uint8Array => {
    const builder = new BatchBuilder()
    builder.append(null, new Uint8Array(length), [], timestamp)
    return builder.finish()
  }
  const guess = bytes - 100
  const batch = withValue(guess + bytes - withValue(guess).length)
  assert.equal(batch.length, bytes)
  return batch
}

export function produceRequest(
  batch: Uint8Array,
  acks: number = -1,
): Encodable<typeof PRODUCE.request> {
  return {
    acks,
    timeoutMs: 10_000,
    topicData: [{ name: 't', partitionData: [{ records: [batch] }] }],
  }
}

export async function send(
  client: Pick<RawClient, 'call'>,
  batch: Uint8Array,
  acks: number = -1,
): Promise<Produced> {
  const { responses } = await client.call(PRODUCE, produceRequest(batch, acks))
  return first(first(responses).partitionResponses)
}

export async function poll(
  client: Pick<RawClient, 'call'>,
  fetchOffset: number,
  options: Encodable<typeof FETCH.request> & { currentLeaderEpoch?: number } = {},
): Promise<Fetched> {
  const partitions = [
    { fetchOffset, partitionMaxBytes: 2 ** 20, currentLeaderEpoch: options.currentLeaderEpoch },
  ]
  const { responses } = await client.call(
    FETCH,
    { minBytes: 1, topics: [{ topic: 't', partitions }], ...options },
    12,
  )
  return first(first(responses).partitions)
}

export function timestampsIn({ records }: Fetched): number[] {
  return batchesIn(records ?? EMPTY).flatMap((batch) =>
    readRecords(batch).map(({ timestamp }) => timestamp),
  )
}

/** Connects to the partition's leader, and names another broker. */
export async function locate(
  cluster: Cluster,
  via?: Address,
): Promise<{ leader: RawClient; node: KafkaNode; other: KafkaNode; epoch: number }> {
  const { brokers, topics } = await (await connectKafka(cluster, via)).call(METADATA, {
    topics: [{ name: 't' }],
  })
  const { leaderId, leaderEpoch: epoch } = first(first(topics).partitions)
  const node = first(brokers.filter((broker) => broker.nodeId === leaderId))
  return {
    leader: await connectKafka(cluster, node),
    node,
    other: first(brokers.filter((broker) => broker !== node)),
    epoch,
  }
}

export async function withTopic(
  cluster: Cluster,
  policy: Partial<TopicPolicy> = {},
): ReturnType<typeof locate> {
  await cluster.admin.createTopic('t', {
    policy: { partitions: 2, replicationFactor: 3, ...policy },
  })
  await cluster.sleep(500)
  return await locate(cluster)
}

export async function splitOrMerge(cluster: Cluster): Promise<void> {
  const admin = cluster.admin
  const [left, right] = (await admin.describeTopic('t')).ranges.filter(
    ({ state }) => state === 'active',
  )
  if (right === undefined) await admin.splitRange('t', left?.range ?? 0)
  else await admin.mergeRanges('t', left?.range ?? 0, right.range)
}
