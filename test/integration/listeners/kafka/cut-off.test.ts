// A broker that has lost its peers, but not its clients.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KafkaNode } from '../../../../src/listeners/kafka/brokers.ts'
import { shardOfTopic } from '../../../../src/model/cluster/shards.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import type { LinkConditions } from '../../../../src/sim/ports/links.ts'
import { brokerHost, CLUSTER_PORT, DATA_PORT } from '../../../../src/sim/settings.ts'
import { requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { DESCRIBE_CLUSTER } from '../../../../src/wire/kafka/messages/describe-cluster.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { HEARTBEAT } from '../../../../src/wire/kafka/messages/heartbeat.ts'
import { INIT_PRODUCER_ID } from '../../../../src/wire/kafka/messages/init-producer-id.ts'
import { JOIN_GROUP } from '../../../../src/wire/kafka/messages/join-group.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import {
  batchAt,
  first,
  poll,
  produceRequest,
  send,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { statusAt } from '../../../support/probes.ts'
import { FIVE_VOTERS, KAFKA_CLUSTER, KAFKA_PORT } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { cutOff, reconnect } from '../../links.ts'
import { at, NAMED_KAFKA_PORT, named, outside, withNamed } from '../../server/named-listeners.ts'
import { sendWithin } from './support.ts'

/** By then a broker knows that it is cut off, and gossip has declared its peers dead. */
const KNOWN_MS = 10_000
const ABOUT_TOPIC = { topics: [{ name: 't' }] }

function connectAt(cluster: Cluster, host: string): Promise<RawClient> {
  return connectKafka(cluster, { host, port: KAFKA_PORT })
}

/**
 * Behaves as librdkafka and kafkajs do: it asks for metadata where it is connected, and tries the
 * next broker of the last response only when that connection is closed.
 */
async function untilDone(
  cluster: Cluster,
  seed: string,
  attempt: (leader: RawClient) => Promise<boolean>,
): Promise<void> {
  let known: readonly Pick<KafkaNode, 'host'>[] = [{ host: seed }]
  const untilMs = cluster.now + 3 * KNOWN_MS
  for (let host = seed; cluster.now < untilMs; ) {
    const client = await connectAt(cluster, host)
    try {
      for (; cluster.now < untilMs; await cluster.sleep(100)) {
        const { brokers, topics } = await client.call(METADATA, ABOUT_TOPIC)
        known = brokers
        const leaderId = first(topics).partitions[0]?.leaderId
        const leader = brokers.find(({ nodeId }) => nodeId === leaderId)?.host
        if (leader === host && (await attempt(client))) return
        if (leader === undefined || leader === host) continue
        if (await attempt(await connectAt(cluster, leader)).catch(() => false)) return
      }
    } catch {
      host = known[(known.findIndex((each) => each.host === host) + 1) % known.length]?.host ?? seed
    }
  }
  assert.fail('the client has found no leader that serves it')
}

async function writes(leader: RawClient): Promise<boolean> {
  return (await send(leader, batchAt([2], 0))).errorCode === KAFKA_ERROR.NONE
}

for (const [when, afterMs] of [
  ['at the cut', 0],
  ['later', 2 * KNOWN_MS],
] as const) {
  test(`a producer and a consumer that start ${when} leave a leader that is cut off`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const { node } = await withTopic(cluster)
      cutOff(cluster, node.host)
      await cluster.sleep(afterMs)
      const reads = async (leader: RawClient): Promise<boolean> =>
        timestampsIn(await poll(leader, 0, { maxWaitMs: 500 })).length > 0
      const both = (): Promise<unknown> =>
        Promise.all([writes, reads].map((attempt) => untilDone(cluster, node.host, attempt)))
      const tookMs = await timed(cluster, both)
      assert.ok(tookMs < (afterMs === 0 ? 8000 : 5000), `${tookMs} ms`)
    }))
}

test('a batch without a sequence that is in flight at the cut waits 15 s, and then its connection closes', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { node, leader } = await withTopic(cluster)
    cutOff(cluster, node.host)
    await cluster.sleep(2500)
    const sent = sendWithin(leader, batchAt([1]), 30_000)
    const tookMs = await timed(cluster, () => assert.rejects(sent, /closed the connection/))
    assert.ok(tookMs >= 15_000 && tookMs < 16_100, `${tookMs} ms`)
  }))

test('a client leaves both of two brokers that are cut off together from three', () =>
  simulate(KAFKA_CLUSTER, FIVE_VOTERS, async (cluster) => {
    const { node, other } = await withTopic(cluster)
    const minority = [node.host, other.host]
    const majority = cluster.machines.map(({ host }) => host).filter((h) => !minority.includes(h))
    for (const host of minority) cutOff(cluster, host, majority)
    await cluster.sleep(KNOWN_MS)
    const { brokers, controllerId } = await (await connectAt(cluster, other.host)).call(
      METADATA,
      {},
    )
    assert.ok(majority.includes(first(brokers.filter((b) => b.nodeId === controllerId)).host))
    assert.ok((await timed(cluster, () => untilDone(cluster, other.host, writes))) < 6000)
  }))

test('a client leaves a minority that has the quorum of other shards than that of its topic', () =>
  simulate(
    KAFKA_CLUSTER,
    { brokers: 5, warmUpMs: 20_000, settings: { metadataShards: 16 } },
    async (cluster) => {
      const { node } = await withTopic(cluster)
      const topic = await cluster.admin.describeTopic('t')
      const shard = shardOfTopic(topic.topicId, 16)
      const coordinator = cluster.indexOf(cluster.broker().shards.leaderOf(shard)?.node)
      const voters = cluster.broker(coordinator).shards.view(shard)?.members.voters ?? []
      const replicas = topic.ranges[0]?.segments.at(-1)?.replicas ?? []
      const spare = cluster.machines.filter(
        ({ broker: { nodeId }, host }) => host !== node.host && !voters.includes(nodeId),
      )
      const fellow = spare.find(({ broker }) => !replicas.includes(broker.nodeId)) ?? first(spare)
      const minority = [node.host, fellow.host]
      const majority = cluster.machines.map(({ host }) => host).filter((h) => !minority.includes(h))
      for (const host of minority) cutOff(cluster, host, majority)
      await cluster.sleep(KNOWN_MS)
      assert.equal(
        await statusAt(cluster, cluster.machines.indexOf(fellow), '/readyz/connected'),
        200,
      )
      const fromBoth = () => Promise.all(minority.map((host) => untilDone(cluster, host, writes)))
      assert.ok((await timed(cluster, fromBoth)) < 30_000)
    },
  ))

test('from the cut on, a broker lists all brokers and the leaders that it knew', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { node, other } = await withTopic(cluster)
    cutOff(cluster, other.host)
    for (const untilMs = cluster.now + KNOWN_MS; cluster.now < untilMs; await cluster.sleep(100)) {
      const client = await connectAt(cluster, other.host)
      assert.equal((await client.call(DESCRIBE_CLUSTER, {})).brokers.length, 3)
      const { brokers, topics } = await client.call(METADATA, ABOUT_TOPIC)
      const { errorCode, leaderId } = first(first(topics).partitions)
      assert.deepEqual([brokers.length, errorCode, leaderId], [3, KAFKA_ERROR.NONE, node.nodeId])
      client.socket.destroy()
    }
  }))

test('a broker with a quorum stops listing one that is cut off', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    cutOff(cluster, brokerHost(2))
    await cluster.sleep(KNOWN_MS)
    const { brokers } = await (await connectKafka(cluster)).call(METADATA, {})
    assert.deepEqual(brokers.map(({ host }) => host).sort(), [brokerHost(0), brokerHost(1)])
  }))

test('a broker that is cut off is neither controller nor coordinator, until the network heals', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { node } = await withTopic(cluster)
    const controller = async (): Promise<number> =>
      (await (await connectAt(cluster, node.host)).call(DESCRIBE_CLUSTER, {})).controllerId
    cutOff(cluster, node.host)
    await cluster.sleep(KNOWN_MS)
    assert.notEqual(await controller(), node.nodeId)
    for (const frame of [
      requestFrame(PRODUCE, 9, produceRequest(batchAt([1]))),
      requestFrame(FIND_COORDINATOR, 3, { key: 'x', keyType: 1 }),
    ])
      assert.equal(await (await connectAt(cluster, node.host)).exchange(frame), undefined)
    const client = await connectAt(cluster, node.host)
    const find = async (): Promise<number> =>
      (await client.call(FIND_COORDINATOR, { key: 'g' }, 3)).errorCode
    assert.equal(await find(), KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE)
    await cluster.sleep(3000)
    await assert.rejects(find(), /closed the connection/)
    reconnect(cluster, node.host)
    await cluster.sleep(KNOWN_MS)
    assert.equal(await controller(), node.nodeId)
    assert.equal(await writes(await connectAt(cluster, node.host)), true)
  }))

test('a client that connects again at once has a second in which to try another broker', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    cutOff(cluster, brokerHost(0))
    await cluster.sleep(KNOWN_MS)
    const handshakeMs = (ports = cluster.ports): Promise<number> =>
      timed(cluster, async () => (await connectKafka(cluster, undefined, ports)).identifyAs('any'))
    assert.ok((await handshakeMs()) < 100)
    await assert.rejects(writes(await connectKafka(cluster)), /closed the connection/)
    assert.ok((await handshakeMs(cluster.clientPorts())) < 100, 'other hosts do not wait')
    const tookMs = await handshakeMs()
    assert.ok(tookMs > 1500 && tookMs < 3100, `${tookMs} ms`)
  }))

test('a coordinator that is cut off tells members and transactional producers to find another', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const anyBroker = await connectKafka(cluster)
    const find = (keyType: number) =>
      cluster.until('there is a coordinator', async () => {
        const found = await anyBroker.call(FIND_COORDINATOR, { key: 'g', keyType }, 3)
        return found.errorCode === KAFKA_ERROR.NONE && found
      })
    await find(1)
    const { host } = await find(0)
    const client = await connectAt(cluster, host)
    const protocols = [{ name: 'range' }]
    const join = { groupId: 'g', sessionTimeoutMs: 30_000, protocolType: 'consumer', protocols }
    const { memberId, generationId, errorCode } = await client.call(JOIN_GROUP, join, 3)
    assert.equal(errorCode, KAFKA_ERROR.NONE)
    cutOff(cluster, host)
    await cluster.sleep(KNOWN_MS)
    const beat = await client.call(HEARTBEAT, { groupId: 'g', memberId, generationId })
    assert.equal(beat.errorCode, KAFKA_ERROR.NOT_COORDINATOR)
    const tookMs = await timed(cluster, async () => {
      const init = { transactionalId: 'g', transactionTimeoutMs: 10_000 }
      const response = await client.call(INIT_PRODUCER_ID, init)
      assert.equal(response.errorCode, KAFKA_ERROR.NOT_COORDINATOR)
    })
    assert.ok(tookMs < 5000, `${tookMs} ms`)
  }))

test('a survivor without a quorum serves stored records to a slow reader on one connection', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { node, leader } = await withTopic(cluster)
    for (let i = 0; i < 10; i++) await send(leader, batchAt([i]))
    for (const machine of cluster.machines) if (machine.host !== node.host) machine.powerOff()
    await cluster.sleep(KNOWN_MS)
    const client = await connectAt(cluster, node.host)
    for (let offset = 0; offset < 10; offset++) {
      const { topics } = await client.call(METADATA, ABOUT_TOPIC)
      assert.equal(first(first(topics).partitions).leaderId, node.nodeId)
      assert.deepEqual(timestampsIn(await poll(client, offset, { maxBytes: 1 })), [offset])
      await client.call(FIND_COORDINATOR, { key: 'g' }, 3)
      await cluster.sleep(KNOWN_MS)
    }
  }))

test('while two brokers are cut from each other but reach a third, both lead clients to all', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { node, other } = await withTopic(cluster)
    cutOff(cluster, node.host, [other.host])
    await cluster.sleep(3 * KNOWN_MS)
    for (const { host } of cluster.machines) {
      assert.equal((await (await connectAt(cluster, host)).call(METADATA, {})).brokers.length, 3)
      assert.ok((await timed(cluster, () => untilDone(cluster, host, writes))) < 6000, host)
    }
  }))

function changeLinksOf(cluster: Cluster, host: string, change: Partial<LinkConditions>): void {
  for (const other of cluster.machines.filter((machine) => machine.host !== host)) {
    cluster.world.network.change(host, other.host, change)
    cluster.world.network.change(other.host, host, change)
  }
}

for (const [what, change, status] of [
  ['UDP is not cut off', { dropsDatagrams: true }, 200],
  ['TCP is cut off', { droppedPorts: [CLUSTER_PORT, DATA_PORT] }, 503],
] as const) {
  test(`a broker that loses only ${what}, and leads clients to all brokers`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const { host } = (await withTopic(cluster)).node
      const broker = cluster.machines.indexOf(cluster.machineAt(host))
      changeLinksOf(cluster, host, change)
      await cluster.sleep(3 * KNOWN_MS)
      assert.equal(await statusAt(cluster, broker, '/readyz/connected'), status)
      assert.equal((await (await connectAt(cluster, host)).call(METADATA, {})).brokers.length, 3)
      assert.ok((await timed(cluster, () => untilDone(cluster, host, writes))) < 1000)
    }))
}

test("a broker that is cut off lists the other brokers' addresses for a named listener", () =>
  simulate(withNamed(named), async (cluster) => {
    cutOff(cluster, brokerHost(0))
    await cluster.sleep(3 * KNOWN_MS)
    const client = await connectKafka(cluster, at(0, NAMED_KAFKA_PORT))
    const { brokers } = await client.call(METADATA, {})
    assert.deepEqual(brokers.map(({ host }) => host).sort(), [0, 1, 2].map(outside))
  }))
