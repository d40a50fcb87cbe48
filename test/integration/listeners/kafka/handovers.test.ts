// A consumer that changes to a new leader gets each record once, and waits no longer than that needs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ShardedLog } from '../../../../src/broker/metadata/sharded-log.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { JOIN_GROUP } from '../../../../src/wire/kafka/messages/join-group.ts'
import { SYNC_GROUP } from '../../../../src/wire/kafka/messages/sync-group.ts'
import {
  batchAt,
  locate,
  poll,
  send,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { coordinatorFor } from '../../../support/kafka/raw-consumer.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { delayBrokerLinks } from '../../links.ts'
import { afterMove, assertError } from './support.ts'

const hostsOf = ({ brokers }: Cluster): string[] => brokers.map(({ client }) => client.host)

/** The consumer takes `handlingMs` for record 0, and then gets records 1 and 2 from the former leader. */
async function withResponse(cluster: Cluster, handlingMs: number) {
  const moved = await afterMove(cluster)
  await poll(moved.former, 0)
  await cluster.sleep(handlingMs)
  const fetched = poll(moved.former, 1, { maxWaitMs: 5000 })
  await send(moved.leader, batchAt([1, 2]))
  assert.deepEqual(timestampsIn(await fetched), [1, 2])
  return moved
}

/** Fetches again at once after each response. Resolves with the times of those that had records. */
async function timesServed(cluster: Cluster, leader: RawClient, offset: number, forMs: number) {
  const startMs = cluster.now
  const times = []
  while (cluster.now - startMs < forMs) {
    const fetched = await poll(leader, offset, { maxWaitMs: 5000 })
    if (timestampsIn(fetched).length > 0) times.push(cluster.now - startMs)
  }
  return times
}

/** Takes the only member of a group through a rebalance. */
async function rebalance(coordinator: RawClient): Promise<void> {
  const join = {
    groupId: 'g',
    sessionTimeoutMs: 30_000,
    protocolType: 'consumer',
    protocols: [{ name: 'range' }],
  }
  const { memberId, generationId } = await coordinator.call(JOIN_GROUP, join, 3)
  assertError(
    await coordinator.call(SYNC_GROUP, { groupId: 'g', memberId, generationId }, 3),
    'NONE',
  )
}

for (const [where, offset] of [
  ['at the start', 1],
  ['in the middle', 2],
] as const) {
  test(`a consumer that rebalances ${where} of a former leader's response is served at once`, async () => {
    const isCoordinatorLeader = new Set()
    for (let seed = 1; isCoordinatorLeader.size < 2; seed++) {
      assert.ok(seed <= 20, 'the seeds cover a coordinator on the new leader and on another broker')
      await simulate(KAFKA_CLUSTER, { seed }, async (cluster) => {
        const coordinator = await coordinatorFor(cluster, {})
        const { leader, leaderHost } = await withResponse(cluster, 4000)
        isCoordinatorLeader.add(coordinator.socket.remote.host === leaderHost)
        assert.deepEqual(timestampsIn(await poll(leader, offset)), [])
        await rebalance(coordinator)
        assert.deepEqual(timestampsIn(await poll(leader, offset)), [1, 2])
        // The rebalance may have been another group's, and this consumer is still busy.
        assert.deepEqual(await timesServed(cluster, leader, offset, 5000), [])
        // A late report must not make that rebalance look like a new one.
        delayBrokerLinks(cluster, () => [20, 20])
        assert.deepEqual(await timesServed(cluster, leader, offset, 1000), [])
      })
    }
  })

  test(`a fast consumer that discards a response ${where} is served after about a second`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const { leader } = await withResponse(cluster, 10)
      const times = await timesServed(cluster, leader, offset, 1300)
      assert.ok(times.length === 1 && times.every((ms) => ms > 900), `served at ${times.join()}`)
    }))
}

test('a rebalance before the response does not end the wait for it', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leader } = await afterMove(cluster)
    await rebalance(await coordinatorFor(cluster, {}))
    await cluster.sleep(50)
    await poll(former, 0)
    assert.deepEqual(await timesServed(cluster, leader, 0, 5000), [])
  }))

test('a slow consumer gets no records from the new leader while it handles a response as slowly as before', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withResponse(cluster, 10_000)
    assert.deepEqual(await timesServed(cluster, leader, 1, 15_000), [])
    await send(leader, batchAt([3]))
    assert.deepEqual(timestampsIn(await poll(leader, 3)), [3])
  }))

test('a consumer that is much slower than before is offered its records ever more rarely', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withResponse(cluster, 10)
    const times = await timesServed(cluster, leader, 1, 12_000)
    assert.deepEqual(
      times.map((ms) => Math.floor(ms / 1000)),
      [1, 3, 7],
      `served at ${times.join()}`,
    )
  }))

test('a fetch that is served although the consumer may be busy does not wait for more bytes', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withResponse(cluster, 10)
    await poll(leader, 1)
    await cluster.sleep(1500)
    const tookMs = await timed(cluster, async () => {
      const fetched = await poll(leader, 1, { maxWaitMs: 5000, minBytes: 2 ** 20 })
      assert.deepEqual(timestampsIn(fetched), [1, 2])
    })
    assert.ok(tookMs < 20, `${tookMs} ms`)
  }))

test("a consumer's first response is waited for during 6 s", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leader } = await afterMove(cluster)
    assert.deepEqual(timestampsIn(await poll(former, 0)), [0])
    const times = await timesServed(cluster, leader, 0, 7000)
    assert.deepEqual(
      times.map((ms) => Math.floor(ms / 1000)),
      [6],
    )
  }))

test('a new leader holds a partition again when the consumer begins a long-delayed response', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leader } = await afterMove(cluster)
    await send(leader, batchAt([1, 2]))
    assert.deepEqual(timestampsIn(await poll(former, 1)), [1, 2])
    await cluster.sleep(7000)
    await poll(leader, 1)
    assert.deepEqual(timestampsIn(await poll(leader, 2)), [])
    await send(leader, batchAt([3]))
    assert.deepEqual(timestampsIn(await poll(leader, 3)), [3])
  }))

test('of two fetches of one offset from a former leader and the new one, only the first gets records', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, formerHost, leader } = await afterMove(cluster)
    await poll(former, 0)
    await send(leader, batchAt([1]))
    for (const host of hostsOf(cluster))
      cluster.world.network.change(formerHost, host, { latencyMs: [40, 40] })
    await cluster.sleep(400)
    const answers = await Promise.all([
      poll(former, 1),
      cluster.sleep(5).then(() => poll(leader, 1)),
    ])
    assert.deepEqual(answers.map(timestampsIn), [[1], []])
  }))

test('after a crash, a retried fetch does not repeat the records of a newer one, and a seek does', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader: former, node, other } = await withTopic(cluster, { retentionMs: -1 })
    await send(former, batchAt([1]))
    cluster.machineAt(node.host).kill()
    await cluster.sleep(6000)
    const { leader } = await locate(cluster, other)
    const fetched = await Promise.all([poll(leader, 0), poll(leader, 0)])
    assert.deepEqual(fetched.map(timestampsIn), [[1], []])
    assert.deepEqual(fetched[1].errorCode, KAFKA_ERROR.NONE)
    assert.deepEqual(timestampsIn(await poll(leader, 0)), [1])
  }))

test("a former leader's long poll ends when its consumer fetches from the new leader", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leader } = await afterMove(cluster)
    const waiting = poll(former, 1, { maxWaitMs: 60_000 })
    await cluster.sleep(100)
    await poll(leader, 1)
    await cluster.sleep(1000)
    await send(leader, batchAt([1]))
    assert.deepEqual([await waiting, await poll(leader, 1)].map(timestampsIn), [[], [1]])
  }))

test('a fetch that reaches the new leader seconds late does not repeat what the former one has delivered', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leader } = await withResponse(cluster, 10_000)
    // The consumer goes on with its other partitions there, while it logs in to the new leader.
    await poll(former, 0, { topics: [{ topic: 't', partitions: [{ partition: 1 }] }] })
    await cluster.sleep(5000)
    const times = await timesServed(cluster, leader, 1, 1300)
    assert.ok(times.length === 1 && times.every((ms) => ms > 900), `served at ${times.join()}`)
  }))

test("a broker whose metadata is late waits for the leader's response, but not for good", (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, other } = await withTopic(cluster, { retentionMs: -1 })
    await send(leader, batchAt([0]))
    await cluster.sleep(1000)
    t.mock.method(ShardedLog.prototype, 'readBarrier', () => cluster.sleep(700))
    assert.deepEqual(timestampsIn(await poll(leader, 0)), [0])
    const [firstMs = 0] = await timesServed(cluster, await connectKafka(cluster, other), 0, 8000)
    assert.ok(firstMs > 6000, `served at ${firstMs}`)
  }))

test('of two first fetches at once, from a former leader and the new one, only one gets records', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leader } = await afterMove(cluster)
    const answers = await Promise.all([poll(former, 0), poll(leader, 0)])
    assert.deepEqual(answers.flatMap(timestampsIn), [0])
  }))
