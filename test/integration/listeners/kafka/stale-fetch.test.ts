import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { OFFSET_FOR_LEADER_EPOCH } from '../../../../src/wire/kafka/messages/offset-for-leader-epoch.ts'
import { type RawClient, withKafkaCluster } from './client.ts'
import { batchAt, first, locate, poll, send, timestampsIn, withTopic } from './partition.ts'

async function endOfEpoch(client: RawClient, leaderEpoch: number): Promise<number> {
  const { topics } = await client.call(OFFSET_FOR_LEADER_EPOCH, {
    topics: [{ topic: 't', partitions: [{ leaderEpoch }] }],
  })
  return first(first(topics).partitions).endOffset
}

test('an old epoch includes the later records that a fetch just ahead of the question has returned', () =>
  withKafkaCluster(async (cluster) => {
    await withTopic(cluster, { segmentEntries: 1 })
    const { leader: consumer, epoch } = await locate(cluster)
    const { leader: producer } = await locate(cluster)
    await send(producer, batchAt([100]))
    await cluster.sleep(1000)
    const waiting = poll(consumer, 1, { currentLeaderEpoch: epoch, maxWaitMs: 5000 })
    await cluster.sleep(100)
    const end = endOfEpoch(consumer, epoch)
    await send(producer, batchAt([200, 300]))
    assert.deepEqual(timestampsIn(await waiting), [200, 300])
    assert.deepEqual([await end, await endOfEpoch(producer, epoch)], [3, 1])
    for (let i = 0; i < 2; i++) await poll(consumer, 3, { maxWaitMs: 0 })
    assert.equal(await endOfEpoch(consumer, epoch), 1)
    // As after a forced end: the consumer was beyond the end of its epoch before it fetched.
    assert.deepEqual(
      timestampsIn(await poll(consumer, 2, { currentLeaderEpoch: epoch })),
      [200, 300],
    )
    assert.equal(await endOfEpoch(consumer, epoch), 1)
  }))

test("a fetch that waits through a change of leader does not return the new leader's records", () =>
  withKafkaCluster(async (cluster) => {
    await withTopic(cluster, { segmentEntries: 1, leaderRotation: 'round-robin' })
    const { leader: consumer, epoch, node } = await locate(cluster)
    const waiting = poll(consumer, 0, {
      currentLeaderEpoch: epoch,
      minBytes: 10_000,
      maxWaitMs: 3000,
    })
    await send((await locate(cluster)).leader, batchAt([100]))
    await cluster.sleep(1000)
    const moved = await locate(cluster)
    assert.notEqual(moved.node.nodeId, node.nodeId)
    await send(moved.leader, batchAt([200]))
    const fetched = await waiting
    assert.deepEqual(
      [fetched.errorCode, timestampsIn(fetched)],
      [KAFKA_ERROR.FENCED_LEADER_EPOCH, []],
    )
  }))
