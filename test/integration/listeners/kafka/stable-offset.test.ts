// The last stable offset while an open transaction begins in a segment that a former leader holds.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { topicId as asTopicId } from '../../../../src/model/ids.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { LIST_OFFSETS } from '../../../../src/wire/kafka/messages/list-offsets.ts'
import {
  batchAt,
  first,
  locate,
  poll,
  send,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { allVia, RawTransaction } from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { connectWithTopic } from './session-consumer.ts'
import { assertError } from './support.ts'

const READ_COMMITTED = { isolationLevel: 1 }

/** The sealed segment has the timestamps 10, 20 and 30. The second is in an open transaction. */
async function afterDrain(cluster: Cluster) {
  const before = await withTopic(cluster, { replicationFactor: 1, retentionMs: -1 })
  const former = before.leader
  const coordinator: Pick<RawClient, 'call'> = {
    async call(...args) {
      const found = await (await connectKafka(cluster)).call(
        FIND_COORDINATOR,
        { key: 'id', keyType: 1 },
        1,
      )
      return await (await connectKafka(cluster, found)).call(...args)
    },
  }
  const via = { ...allVia(former, 't', cluster.sleep), coordinator }
  const transaction = await RawTransaction.start(via, 'id', 200_000)
  await send(former, batchAt([10]))
  assert.equal(await transaction.produce(12, 20), 'NONE')
  await send(former, batchAt([30]))
  const [range] = (await cluster.admin.describeTopic('t')).ranges
  const { nodeId } = cluster.broker(cluster.indexOf(range?.segments.at(-1)?.replicas[0]))
  await cluster.admin.setBrokerRole(nodeId, 'draining')
  await cluster.until(
    'the move',
    async () => (await locate(cluster)).node.host !== before.node.host,
  )
  await cluster.sleep(100)
  const { leader, node } = await locate(cluster)
  return { former, leader, leaderHost: node.host, transaction }
}

async function offsetAt(client: RawClient, timestamp: number): Promise<number> {
  const request = { ...READ_COMMITTED, topics: [{ name: 't', partitions: [{ timestamp }] }] }
  const found = first(first((await client.call(LIST_OFFSETS, request)).topics).partitions)
  assertError(found, 'NONE')
  return found.offset
}

test('a read_committed fetch from the former or the new leader stops and waits at the open transaction', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leader, transaction } = await afterDrain(cluster)
    for (const client of [leader, former]) {
      for (const offset of [0, 1, 2, 3]) {
        const fetched = await poll(client, offset, READ_COMMITTED)
        assert.deepEqual(
          [
            fetched.errorCode,
            fetched.lastStableOffset,
            fetched.highWatermark,
            timestampsIn(fetched),
          ],
          [0, 1, 3, offset === 0 ? [10] : []],
        )
      }
    }
    const waiting = poll(former, 1, { ...READ_COMMITTED, maxWaitMs: 20_000 })
    await cluster.sleep(5000)
    assert.equal(await transaction.end('commit', 5), 'NONE')
    assert.ok((await timed(cluster, () => waiting)) < 1000)
    const fetched = await waiting
    assert.deepEqual([fetched.lastStableOffset, timestampsIn(fetched).slice(0, 2)], [4, [20, 30]])
  }))

test('a former leader reports no last stable offset to a read_uncommitted fetch', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leader } = await afterDrain(cluster)
    const fetched = await poll(former, 0)
    assert.deepEqual([fetched.lastStableOffset, timestampsIn(fetched)], [-1, [10, 20, 30]])
    assert.equal((await poll(leader, 0)).lastStableOffset, 1)
  }))

test('a read_committed ListOffsets finds nothing past the open transaction on either broker', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leader } = await afterDrain(cluster)
    for (const client of [former, leader]) {
      const found = await Promise.all([-1, -2, 10, 20, 30].map((at) => offsetAt(client, at)))
      assert.deepEqual(found, [1, 0, 0, -1, -1])
    }
  }))

test('a former leader that cannot learn the last stable offset refuses a read_committed fetch', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leaderHost } = await afterDrain(cluster)
    cluster.machineAt(leaderHost).kill()
    assertError(await poll(former, 2, READ_COMMITTED), 'NOT_LEADER_OR_FOLLOWER')
  }))

test('a former leader that has seen the transaction end serves the sealed segment without the new leader', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leaderHost, transaction } = await afterDrain(cluster)
    assert.equal(await transaction.end('commit', 5), 'NONE')
    const read = async () => timestampsIn(await poll(former, 2, READ_COMMITTED))
    await cluster.until('the marker', async () => (await read()).length > 0)
    cluster.machineAt(leaderHost).kill()
    assert.deepEqual(await read(), [30])
  }))

test('a sole replica whose open segment is damaged serves its sealed ones to read_committed fetches', () =>
  simulate(KAFKA_CLUSTER, { brokers: 1 }, async (cluster) => {
    const client = await connectWithTopic(cluster, { segmentEntries: 2 })
    for (const timestamp of [10, 20, 30]) await send(client, batchAt([timestamp]))
    const { topicId } = await cluster.admin.describeTopic('t')
    const replica = cluster.machine().internals.runtimes.get(asTopicId(topicId))?.replicaOf(0)
    assert.ok(replica?.log !== undefined)
    Object.assign(replica.log, { damage: 'a bit has flipped' })
    replica.state = undefined
    assert.deepEqual(timestampsIn(await poll(client, 0, READ_COMMITTED)), [10, 20])
    assert.equal(replica.status, 'broken')
  }))
