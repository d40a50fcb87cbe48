// The last stable offset while an open transaction begins in a segment that a former leader holds.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ABORT_INDEX } from '../../../../src/broker/forwarding/record-methods.ts'
import { PeerCalls } from '../../../../src/broker/rpc/peer-calls.ts'
import { topicId as asTopicId } from '../../../../src/model/ids.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { LIST_OFFSETS } from '../../../../src/wire/kafka/messages/list-offsets.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import {
  batchAt,
  first,
  locate,
  poll,
  send,
  splitOrMerge,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { allVia, RawTransaction } from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { connectWithTopic, write } from './session-consumer.ts'
import { assertError, stallCopies } from './support.ts'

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
  await write(former, 1, 10)
  const [range] = (await cluster.admin.describeTopic('t')).ranges
  const { nodeId } = cluster.broker(cluster.indexOf(range?.segments.at(-1)?.replicas[0]))
  await cluster.admin.setBrokerRole(nodeId, 'draining')
  await cluster.until(
    'the move',
    async () => (await locate(cluster)).node.host !== before.node.host,
  )
  await cluster.sleep(100)
  const { leader, node } = await locate(cluster)
  return { former, formerHost: before.node.host, leader, leaderHost: node.host, transaction }
}

async function damageOpenSegment(cluster: Cluster, machine = cluster.machine()) {
  const { topicId } = await cluster.admin.describeTopic('t')
  const replica = machine.internals.runtimes.get(asTopicId(topicId))?.replicaOf(0)
  assert.ok(replica?.log !== undefined)
  Object.assign(replica.log, { damage: 'a bit has flipped' })
  replica.state = undefined
  return replica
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
    const replica = await damageOpenSegment(cluster)
    assert.deepEqual(timestampsIn(await poll(client, 0, READ_COMMITTED)), [10, 20])
    assert.equal(replica.status, 'broken')
  }))

test('a fetch waits at the open transaction although a former leader holds the sealed segment', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    stallCopies(t)
    const { leader, formerHost, leaderHost, transaction } = await afterDrain(cluster)
    const { brokers } = await leader.call(METADATA, { topics: [] })
    const third = await connectKafka(
      cluster,
      first(brokers.filter(({ host }) => host !== formerHost && host !== leaderHost)),
    )
    const fetch = () => poll(third, 1, { ...READ_COMMITTED, maxWaitMs: 3000 })
    const fetched = await fetch()
    assert.deepEqual(
      [fetched.errorCode, fetched.lastStableOffset, timestampsIn(fetched)],
      [0, 1, []],
    )
    assert.equal(await transaction.end('commit', 5), 'NONE')
    assert.deepEqual(timestampsIn(await fetch()), [20, 30])
  }))

test('a search by time stops at the open transaction although a former leader holds the sealed segment', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    stallCopies(t)
    const { leader, transaction } = await afterDrain(cluster)
    const search = () => Promise.all([10, 20, 30].map((at) => offsetAt(leader, at)))
    assert.deepEqual(await search(), [0, -1, -1])
    assert.equal(await transaction.end('commit', 5), 'NONE')
    await cluster.sleep(1000)
    assert.deepEqual(await search(), [0, 1, 2])
  }))

test('a fetch that waits for the open transaction is refused when the leader loses its range state', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    stallCopies(t)
    const { former, leader, leaderHost } = await afterDrain(cluster)
    await send(leader, batchAt([40]))
    const waiting = poll(former, 2, { ...READ_COMMITTED, maxWaitMs: 3000 })
    await cluster.sleep(100)
    await damageOpenSegment(cluster, cluster.machineAt(leaderHost))
    const fetched = await waiting
    assert.deepEqual([fetched.lastStableOffset, timestampsIn(fetched)], [-1, []])
  }))

test('a former leader does not look up a last stable offset that it has just learnt or is polling for', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former } = await afterDrain(cluster)
    const { mock } = t.mock.method(PeerCalls.prototype, 'call')
    for (const offset of [0, 1, 1, 1])
      assert.equal(
        (await poll(former, offset, { ...READ_COMMITTED, maxWaitMs: 100 })).lastStableOffset,
        1,
      )
    assert.equal(
      mock.calls.filter((call) => call.arguments[1]?.name === ABORT_INDEX.name).length,
      0,
    )
  }))

test('a former leader serves the records before the open transaction without the new leader', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leaderHost } = await afterDrain(cluster)
    await poll(former, 0, READ_COMMITTED)
    cluster.machineAt(leaderHost).kill()
    const fetched = await poll(former, 0, READ_COMMITTED)
    assert.deepEqual([fetched.lastStableOffset, timestampsIn(fetched)], [1, [10]])
  }))

test('a failed lookup of the last stable offset does not affect a range on other brokers', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    stallCopies(t)
    const { former } = await afterDrain(cluster)
    await splitOrMerge(cluster)
    await cluster.sleep(100)
    const { ranges } = await cluster.admin.describeTopic('t')
    const [left, right] = ranges
      .filter(({ state }) => state === 'active')
      .map(({ segments }) => cluster.indexOf(segments.at(-1)?.replicas[0]))
    assert.notEqual(left, right)
    cluster.machine(right).kill()
    const topics = [{ topic: 't', partitions: [{ partition: 1, partitionMaxBytes: 1000 }] }]
    assertError(await poll(former, 0, { ...READ_COMMITTED, topics }), 'NOT_LEADER_OR_FOLLOWER')
    assert.ok((await timed(cluster, async () => assert.equal(await offsetAt(former, 10), 0))) < 100)
  }))
