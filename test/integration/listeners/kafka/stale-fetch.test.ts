import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import {
  batchAt,
  locate,
  poll,
  send,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import type { RawClient } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { endOfEpoch } from './support.ts'

async function endOf(client: RawClient, leaderEpoch: number): Promise<number> {
  return (await endOfEpoch(client, leaderEpoch)).endOffset
}

test('an old epoch includes the later records that a fetch just ahead of the question has returned', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await withTopic(cluster, { segmentEntries: 1 })
    const { leader: consumer, epoch } = await locate(cluster)
    const { leader: producer } = await locate(cluster)
    await send(producer, batchAt([100]))
    await cluster.sleep(1000)
    await send(producer, batchAt([200, 300]))
    const waiting = poll(consumer, 1, { currentLeaderEpoch: epoch, maxWaitMs: 5000 })
    const end = endOf(consumer, epoch)
    assert.deepEqual(timestampsIn(await waiting), [200, 300])
    assert.deepEqual([await end, await endOf(producer, epoch)], [3, 1])
    for (let i = 0; i < 2; i++) await poll(consumer, 3, { maxWaitMs: 0 })
    assert.equal(await endOf(consumer, epoch), 1)
    // As after a forced end: the consumer was beyond the end of its epoch before it fetched.
    assert.deepEqual(
      timestampsIn(await poll(consumer, 2, { currentLeaderEpoch: epoch })),
      [200, 300],
    )
    assert.equal(await endOf(consumer, epoch), 1)
  }))

test("a fetch that waits through a change of leader does not return the new leader's records", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await withTopic(cluster, { segmentEntries: 1, leaderRotation: 'round-robin' })
    const { leader: consumer, epoch, node } = await locate(cluster)
    await consumer.identifyAs('librdkafka')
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

test("a consumer's validation of its position does not wait for its long poll", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, epoch } = await withTopic(cluster)
    for (const delayMs of [0, 100]) {
      const startMs = cluster.now
      const waiting = poll(leader, 0, { maxWaitMs: 5000 })
      if (delayMs > 0) await cluster.sleep(delayMs)
      assert.equal(await endOf(leader, epoch), 0)
      assert.ok(cluster.now - startMs < delayMs + 50)
      assert.equal((await waiting).errorCode, 0)
    }
  }))
