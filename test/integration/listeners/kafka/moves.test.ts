// Planned leader moves cause no error, and keep the order of a producer without idempotence.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { ControlPlane } from '../../../../src/broker/control/control-plane.ts'
import { currentEpoch } from '../../../../src/listeners/kafka/epochs.ts'
import { shardOfName } from '../../../../src/model/cluster/shards.ts'
import type { Address } from '../../../../src/ports/streams.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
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
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { cutOff, delayBrokerLinks } from '../../links.ts'
import { assertStored, PipeliningProducer } from './pipelining-producer.ts'
import { assertError, listOffset, neverCountAsCutOff, sendWithin } from './support.ts'

const HOSTS = [0, 1, 2].map(brokerHost)
const ROTATING = { leaderRotation: 'round-robin', retentionMs: -1 } as const
const DEFAULT_DRAIN = { drainTimeoutMs: 10_000 }
const at = (host: string | undefined): Address => ({ host: host ?? '', port: 9092 })

/** Each roll moves the leader, and the links between brokers are slower than those of the client. */
async function writeThroughMoves(cluster: Cluster, seed: number): Promise<void> {
  const chance = prng(seed)
  const cleanupPolicy = seed % 2 === 0 ? 'compact' : 'delete'
  await withTopic(cluster, { ...ROTATING, segmentEntries: 150, cleanupPolicy })
  delayBrokerLinks(cluster, () => [1, 2 + chance.below(40)])
  const producer = new PipeliningProducer(cluster, { acks: [-1, 0, 1][seed % 3] ?? -1 })
  await producer.refresh(at(HOSTS[0]))
  const untilMs = cluster.now + 12_000
  const repeat = async (pauseMs: number, step: () => unknown): Promise<void> => {
    while (cluster.now < untilMs) {
      await cluster.sleep(1 + chance.below(pauseMs))
      await step()
    }
  }
  await Promise.all([
    repeat(16, () => producer.send(chance.below(2), chance.below(10) === 0)),
    repeat(seed % 4 === 0 ? 4000 : 150, () => producer.refresh(at(HOSTS[chance.below(3)]))),
    repeat(4000, () => splitOrMerge(cluster)),
  ])
  assert.ok(producer.switches >= 2, `${producer.switches} switches`)
  await assertStored(cluster, producer)
}

test('a pipelining producer keeps its order through moves, splits and merges [long]', async () => {
  for (let seed = 1; seed <= seedCount(120, 3); seed++) {
    await simulate(KAFKA_CLUSTER, { seed }, (cluster) => writeThroughMoves(cluster, seed)).catch(
      (cause: unknown) => {
        throw new Error(`seed ${seed} failed`, { cause })
      },
    )
  }
})

test('a merge does not return a partition to the leader that it has just left', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await withTopic(cluster)
    const admin = cluster.admin
    await admin.splitRange('t', 0)
    await admin.mergeRanges('t', 1, 2)
    const { ranges } = await admin.describeTopic('t')
    const [created = 0, split = 0, , merged = 0] = ranges.map(
      ({ segments }) => first(segments).openedAtMs,
    )
    assert.ok(split - created < 750, 'a new topic splits at once')
    assert.ok(merged - split >= 750, `the merge followed after ${merged - split} ms`)
  }))

test('a new leader that has not applied its move yet accepts the batch that a producer sends it', async () => {
  let lateLeaders = 0
  for (let seed = 1; lateLeaders === 0; seed++) {
    assert.ok(seed <= 10, 'every new leader was the first to apply its move')
    await simulate(KAFKA_CLUSTER, { seed }, async (cluster) => {
      const { leader } = await withTopic(cluster, { ...ROTATING, segmentEntries: 1 })
      const { topicId, ranges } = await cluster.admin.describeTopic('t')
      const next = cluster.indexOf(first(first(ranges).segments).replicas[1])
      const hasApplied = (broker: number): boolean => {
        const { topics } = cluster.broker(broker).shards.copies.of(shardOfName('t', 2)).current
        return currentEpoch(topics.get(topicId) ?? assert.fail('no topic'), 0) === 2
      }
      const client = await connectKafka(cluster, at(HOSTS[next]))
      for (const from of HOSTS)
        cluster.world.network.change(from, brokerHost(next), { latencyMs: [80, 80] })
      const sent = send(leader, batchAt([1]))
      await cluster.until(() => [0, 1, 2].some(hasApplied))
      if (!hasApplied(next)) lateLeaders++
      const { errorCode, baseOffset } = await send(client, batchAt([2]))
      assert.deepEqual([errorCode, baseOffset, (await sent).baseOffset], [0, 1, 0])
    })
  }
})

test('a busy producer that stays with one broker gets no error when the leader returns and leaves again [long]', async () => {
  for (const seed of [1, 2]) {
    await simulate(KAFKA_CLUSTER, { seed }, async (cluster) => {
      const { node } = await withTopic(cluster, { ...ROTATING, segmentEntries: 600 })
      delayBrokerLinks(cluster, () => [8, 25])

      const producer = new PipeliningProducer(cluster, {
        acks: -1,
        software: seed === 1 ? 'librdkafka' : undefined,
      })
      await producer.refresh(node)
      for (let i = 0; i < 2600; i++) {
        producer.send(0)
        await cluster.sleep(10)
      }
      await assertStored(cluster, producer)
    })
  }
})

test('a new leader waits for the batches that the old one has not read yet', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { world } = cluster
    const { node } = await withTopic(cluster, { ...ROTATING, segmentEntries: 40 })
    // The second 39 batches take longer to arrive than a new leader allows for the network.
    const producer = new PipeliningProducer(cluster, { acks: -1, valueBytes: 5000 })
    await producer.refresh(node)
    for (let i = 0; i < 40; i++) producer.send(0)
    await cluster.sleep(1000)
    world.network.change('client', node.host, { bytesPerMs: 100 })
    for (let i = 0; i < 39; i++) producer.send(0)
    await producer.refresh(at(HOSTS.find((host) => host !== node.host)))
    assert.equal(producer.switches, 2)
    producer.send(0)
    await assertStored(cluster, producer)
  }))

test('a stopping broker stores what a producer with acks=0 sent before it saw the close [long]', () =>
  simulate(KAFKA_CLUSTER, { settings: DEFAULT_DRAIN }, async (cluster) => {
    const { world, brokers } = cluster
    const { node, other } = await withTopic(cluster, { retentionMs: -1 })
    const producer = new PipeliningProducer(cluster, { acks: 0 })
    await producer.refresh(node)
    world.network.change(node.host, 'client', { latencyMs: [100, 100] })
    let isStopped = false
    void cluster.sleep(200).then(async () => {
      await brokers[HOSTS.indexOf(node.host)]?.stop()
      isStopped = true
    })
    for (let ms = 0; ms < 30_000; ms += 5) {
      if (isStopped) break
      producer.send(0)
      await cluster.sleep(5)
    }
    await producer.refresh(other)
    assert.notEqual(producer.leaderOf(0), node.host)
    producer.send(0)
    await assertStored(cluster, producer)
  }))

test('a stopping broker forwards until a producer has refreshed its metadata by age', () =>
  simulate(KAFKA_CLUSTER, { settings: DEFAULT_DRAIN }, async (cluster) => {
    const { node, other } = await withTopic(cluster, { retentionMs: -1 })
    const producer = new PipeliningProducer(cluster, { acks: -1 })
    await producer.refresh(node)
    producer.send(0)
    await producer.flush()
    const stopped = cluster.brokers[HOSTS.indexOf(node.host)]?.stop()
    await cluster.sleep(5000)
    producer.send(0)
    await producer.refresh(other)
    producer.send(0)
    await stopped
    assert.deepEqual(producer.sent, [3])
    await assertStored(cluster, producer)
  }))

test('for librdkafka, a former leader forwards only the batches without a producer id', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const policy = { ...ROTATING, segmentEntries: 2, timestampType: 'log_append' } as const
    const { leader: former, other, node } = await withTopic(cluster, policy)
    await former.identifyAs('librdkafka')
    const refused = await send(
      await (await connectKafka(cluster, other)).identifyAs('librdkafka'),
      batchAt([1]),
    )
    assert.deepEqual(
      [refused.errorCode, refused.currentLeader.leaderId],
      [KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER, -1],
    )
    for (const time of [1, 2]) await send(former, batchAt([time]))
    await cluster.sleep(1000)
    const { leader, node: moved } = await locate(cluster)
    assert.notEqual(moved.nodeId, node.nodeId)
    const redirected = await send(former, batchAt([3], 0))
    assert.deepEqual(
      [redirected.errorCode, redirected.currentLeader.leaderId],
      [KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER, moved.nodeId],
    )
    const damaged = batchAt([3]).fill(9, 17, 21)
    const [bad, good] = await Promise.all([send(former, damaged), send(former, batchAt([3]))])
    assert.deepEqual(
      [bad.errorCode, good.errorCode, good.baseOffset],
      [KAFKA_ERROR.CORRUPT_MESSAGE, 0, 2],
    )
    assert.deepEqual(timestampsIn(await poll(leader, 2)), [good.logAppendTimeMs])
  }))

test('a former leader that cannot reach the new one tells the producer to look for it', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader: former, node } = await withTopic(cluster, { ...ROTATING, segmentEntries: 1 })
    await send(former, batchAt([1]))
    await cluster.sleep(1000)
    cutOff(cluster, node.host)
    const startMs = cluster.now
    const answers = await Promise.all([2, 3].map((time) => send(former, batchAt([time]))))
    assert.deepEqual(
      answers.map(({ errorCode }) => errorCode),
      [KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER, KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER],
    )
    assert.ok(cluster.now - startMs < 10_000)
  }))

/** The leader's batches still reach its followers. Returns a function that ends the fault. */
function dropMessagesTo({ world }: Cluster, leader: Address): () => void {
  const others = HOSTS.filter((host) => host !== leader.host)
  for (const host of others) world.network.cut(host, leader.host)
  return () => {
    for (const host of others) world.network.heal(host, leader.host)
  }
}

for (const [which, delayMs] of [
  ['appended', 0],
  ['queued', 2500],
] as const) {
  test(`a leader that is without a lease for 10 s stores its ${which} batches once, without an error`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const { leader, node } = await withTopic(cluster, { retentionMs: -1 })
      await leader.identifyAs('librdkafka')
      await send(leader, batchAt([1]))
      const heal = dropMessagesTo(cluster, node)
      await cluster.sleep(delayMs)
      const answers = [2, 3].map((time) => sendWithin(leader, batchAt([time]), 30_000))
      await cluster.sleep(12_000 - delayMs)
      heal()
      const results = await Promise.all(answers)
      assert.deepEqual(
        results.map(({ errorCode, baseOffset }) => [errorCode, baseOffset]),
        [
          [0, 1],
          [0, 2],
        ],
      )
    }))
}

test('a former leader waits as long for the lease of the new one', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader: former } = await withTopic(cluster, { ...ROTATING, segmentEntries: 1 })
    await former.identifyAs('librdkafka')
    await send(former, batchAt([1]))
    await cluster.sleep(1000)
    // A network fault would also keep the forwarded batches from the leader.
    const leased = t.mock.method(ControlPlane.prototype, 'leased', () => false)
    const answer = sendWithin(former, batchAt([2]), 30_000)
    await cluster.sleep(12_000)
    leased.mock.restore()
    const { errorCode, baseOffset } = await answer
    assert.deepEqual([errorCode, baseOffset], [0, 1])
  }))

test('a leader that stays without a lease sends the producer away before its time-out', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    neverCountAsCutOff(t)
    const { leader, node } = await withTopic(cluster, {})
    await send(leader, batchAt([1]))
    dropMessagesTo(cluster, node)
    assertError(await sendWithin(leader, batchAt([2]), 30_000), 'NOT_LEADER_OR_FOLLOWER')
  }))

test('a roll that keeps its leader fences no reader, and a move does', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, other, epoch } = await withTopic(cluster, {
      segmentEntries: 1,
      retentionMs: -1,
    })
    const follower = await connectKafka(cluster, other)
    for (const client of [leader, follower]) await client.identifyAs('apache-kafka-java')
    for (const time of [1, 2]) await send(leader, batchAt([time]))
    await cluster.sleep(1000)
    assert.equal((await locate(cluster)).epoch, epoch + 2)
    const old = { currentLeaderEpoch: epoch }
    for (const client of [leader, follower])
      assert.deepEqual(timestampsIn(await poll(client, 1, old)), [2])
    assert.equal((await listOffset(leader, -1, epoch)).offset, 2)

    await cluster.admin.alterTopic('t', { leaderRotation: 'round-robin' })
    await send(leader, batchAt([3]))
    await cluster.sleep(1000)
    assertError(await poll(leader, 1, old), 'FENCED_LEADER_EPOCH')
  }))

test('a reader that knows of a roll before the leader has applied it gets no error', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { world, sleep } = cluster
    const { leader, node, other } = await withTopic(cluster, { segmentEntries: 1, retentionMs: -1 })
    for (const host of HOSTS.filter((each) => each !== node.host))
      world.network.change(host, node.host, { latencyMs: [80, 80] })
    const sent = send(await connectKafka(cluster, node), batchAt([1]))
    for (let epoch = 1; epoch === 1; await sleep(5)) {
      epoch = (await locate(cluster, other)).epoch
      assert.equal((await poll(leader, 0, { currentLeaderEpoch: epoch })).errorCode, 0)
    }
    await sent
  }))
