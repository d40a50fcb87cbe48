// A topic that is deleted and created again continues above its earlier leader epochs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { batchEndOffset, batchesIn } from '../../../../src/model/batch/decode.ts'
import { leaderEpoch as epochOfBatch } from '../../../../src/model/batch/header.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { OFFSET_FOR_LEADER_EPOCH } from '../../../../src/wire/kafka/messages/offset-for-leader-epoch.ts'
import { batchAt, first, locate, poll, send, withTopic } from '../../../support/kafka/partition.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { assertError, connectTo, listOffset } from './support.ts'

/** Resolves with the last epoch of the deleted topic. */
async function rollAndDelete(cluster: Cluster): Promise<number> {
  const { leader } = await withTopic(cluster, { segmentEntries: 1, retentionMs: -1 })
  for (const time of [1, 2, 3]) await send(leader, batchAt([time]))
  await cluster.sleep(1000)
  const { epoch } = await locate(cluster)
  await cluster.admin.deleteTopic('t')
  return epoch
}

test('a consumer of the deleted topic is fenced, and sent to the start of the new one', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    assert.deepEqual([await rollAndDelete(cluster), await rollAndDelete(cluster)], [4, 8])
    const { leader, epoch } = await withTopic(cluster)
    assert.equal(epoch, 9)
    await send(leader, batchAt([1, 2, 3, 4]))
    assertError(await poll(leader, 3, { currentLeaderEpoch: 8 }), 'FENCED_LEADER_EPOCH')
    const ends = await leader.call(OFFSET_FOR_LEADER_EPOCH, {
      topics: [
        {
          topic: 't',
          partitions: [7, 9].map((leaderEpoch) => ({ leaderEpoch, currentLeaderEpoch: 9 })),
        },
      ],
    })
    assert.deepEqual(
      first(ends.topics).partitions.map((each) => [each.leaderEpoch, each.endOffset]),
      [
        [7, 0],
        [9, 4],
      ],
    )
    const { records } = await poll(leader, 0, { currentLeaderEpoch: 9 })
    assert.deepEqual(batchesIn(records ?? EMPTY).map(epochOfBatch), [9])
    assert.equal((await listOffset(leader, -1)).leaderEpoch, 9)
    const { ranges } = await cluster.admin.describeTopic('t')
    assert.equal(first(first(ranges).segments).segment, 1)
  }))

test('brokers that did not see the deletion report the same epoch, also in a listing [long]', () =>
  simulate(KAFKA_CLUSTER, { brokers: 9 }, async (cluster) => {
    const last = await rollAndDelete(cluster)
    const clients = await Promise.all(cluster.machines.map(({ host }) => connectTo(cluster, host)))
    const named = { topics: [{ name: 't' }], allowAutoTopicCreation: false }
    // Their views now cover the name, and so apply its creation themselves.
    for (const client of clients) await client.call(METADATA, named)
    await withTopic(cluster)
    for (const client of clients) {
      for (const request of [named, { topics: null }]) {
        const { topics } = await client.call(METADATA, request)
        const { partitions } = first(topics.filter(({ name }) => name === 't'))
        assert.equal(first(partitions).leaderEpoch, last + 1)
      }
    }
  }))

test('a consumer that keeps its topic id and then its offset is led to the start of the new topic', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader: consumer, epoch } = await withTopic(cluster)
    const fetch = async (topicId: string, currentLeaderEpoch = epoch) => {
      const partitions = [{ fetchOffset: 2, currentLeaderEpoch, partitionMaxBytes: 1000 }]
      const { responses } = await consumer.call(FETCH, { topics: [{ topicId, partitions }] })
      const { errorCode, records } = first(first(responses).partitions)
      return [errorCode, batchesIn(records ?? EMPTY).map(batchEndOffset)]
    }
    const deleted = (await cluster.admin.describeTopic('t')).topicId
    await send(consumer, batchAt([1, 2]))
    assert.deepEqual(await fetch(deleted), [0, []])
    await cluster.admin.deleteTopic('t')
    await cluster.sleep(100)
    assert.deepEqual(await fetch(deleted), [KAFKA_ERROR.UNKNOWN_TOPIC_ID, []])
    await send((await withTopic(cluster)).leader, batchAt([1, 2, 3]))
    assert.deepEqual(await fetch(deleted), [0, []])
    assert.deepEqual(await fetch((await cluster.admin.describeTopic('t')).topicId), [0, [0]])
    assert.deepEqual(await fetch(deleted, -1), [0, [0]])
    await cluster.sleep(30_000)
    assert.deepEqual(await fetch(deleted), [KAFKA_ERROR.UNKNOWN_TOPIC_ID, []])
  }))
