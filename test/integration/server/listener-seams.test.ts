// Clients that can reach only a named listener, while their data and coordinators move.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardClient } from '../../../src/client/client.ts'
import type { Address } from '../../../src/ports/streams.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { FIND_COORDINATOR } from '../../../src/wire/kafka/messages/find-coordinator.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { readValues } from '../../support/client/read.ts'
import { first } from '../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../support/kafka/raw-client.ts'
import { allVia, RawTransaction } from '../../support/kafka/raw-transaction.ts'
import { simulate } from '../../support/simulate.ts'
import {
  at,
  NAMED_KAFKA_PORT,
  named,
  outside,
  outsideClient,
  withNamed,
} from './named-listeners.ts'

const FIVE = [0, 1, 2, 3, 4]

function withFive(
  body: (cluster: Cluster, client: EastGuardClient) => Promise<void>,
): Promise<void> {
  const settingsOf = (broker: number) => ({ ...named(broker), defaultReplicationFactor: 3 })
  return simulate(withNamed(settingsOf), async (cluster) => {
    for (const broker of [3, 4]) await cluster.start(broker, { settings: settingsOf(broker) })
    await cluster.sleep(20_000)
    const strays: string[] = []
    await body(cluster, outsideClient(cluster, strays))
    assert.deepEqual(strays, [])
  })
}

function valuesOf(client: EastGuardClient, topic: string): Promise<string[]> {
  return readValues(client, topic, { onOpenTransaction: 'stop' })
}

async function leaderOf(cluster: Cluster, client: EastGuardClient, topic: string): Promise<number> {
  const { ranges } = await client.admin().describeTopic(topic)
  const leader = ranges.findLast(({ firstPartition }) => firstPartition === 0)?.segments.at(-1)
    ?.replicas[0]
  return cluster.indexOf(leader)
}

function brokerAt({ host, port }: Address): number {
  assert.equal(port, 443)
  return FIVE.find((broker) => outside(broker) === host) ?? assert.fail(host)
}

test("a Kafka transaction stays on its listener through a split and its coordinator's fail-over [long]", () =>
  withFive(async (cluster, client) => {
    await client.admin().createTopic('t', { policy: { partitions: 2, replicationFactor: 3 } })
    let seed = 0
    const viaSeed = () => connectKafka(cluster, at(seed, NAMED_KAFKA_PORT))
    const coordinator = async (): Promise<number> => {
      const request = { keyType: 1, coordinatorKeys: ['x'] }
      const found = first((await (await viaSeed()).call(FIND_COORDINATOR, request)).coordinators)
      // The first request creates the topic of transactions.
      return found.errorCode === KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE
        ? cluster.sleep(100).then(coordinator)
        : brokerAt(found)
    }
    const leader = async (): Promise<number> => {
      const { brokers, topics } = await (await viaSeed()).call(METADATA, {
        topics: [{ name: 't' }],
      })
      const { leaderId } = first(first(topics).partitions)
      return brokerAt(first(brokers.filter(({ nodeId }) => nodeId === leaderId)))
    }
    const via = (find: () => Promise<number>): Pick<RawClient, 'call'> => ({
      call: async (...args) =>
        (await connectKafka(cluster, at(await find(), NAMED_KAFKA_PORT))).call(...args),
    })
    const connections = { ...allVia(via(coordinator), 't', cluster.sleep), leader: via(leader) }
    const producer = await RawTransaction.start(connections, 'x')
    assert.deepEqual([await producer.addPartition(), await producer.produce(9)], ['NONE', 'NONE'])
    await client.admin().splitRange('t', 0)
    const failed = await coordinator()
    cluster.kill(failed)
    seed = (failed + 1) % FIVE.length
    await cluster.sleep(20_000)
    assert.notEqual(await coordinator(), failed)
    assert.equal(await producer.produce(9), 'NONE')
    assert.deepEqual(await valuesOf(client, 't'), [])
    assert.equal(await producer.end('commit', 3), 'NONE')
    await cluster.sleep(1000)
    assert.deepEqual(await valuesOf(client, 't'), ['value', 'value'])
  }))

test("an SDK transaction stays on its listener through a split and its leader's fail-over", () =>
  withFive(async (cluster, client) => {
    await client.admin().createTopic('t', { policy: { partitions: 2, replicationFactor: 3 } })
    await client.producer({ transactionalId: 'x' }).transaction(async (transaction) => {
      const send = (value: string) => transaction.send({ topic: 't', partition: 0, value })
      await send('first')
      await client.admin().splitRange('t', 0)
      await send('split')
      cluster.kill(await leaderOf(cluster, client, 't'))
      await send('failed over')
    })
    await cluster.sleep(1000)
    assert.deepEqual(await valuesOf(client, 't'), ['first', 'split', 'failed over'])
  }))

test('a reader stays on its listener over moved segments, after compaction and retention [long]', () =>
  withFive(async (cluster, client) => {
    const admin = client.admin()
    const policy = { partitions: 1, replicationFactor: 2, segmentEntries: 2, retentionMs: 90_000 }
    await admin.createTopic('t', { policy: { ...policy, cleanupPolicy: 'compact,delete' } })
    const producer = client.producer()
    const send = async (...keys: string[]): Promise<void> => {
      for (const key of keys) await producer.send({ topic: 't', key, value: key })
    }
    await send('expired', 'expired')
    await cluster.sleep(100_000)
    await send('a', 'b')
    const drained = cluster.brokers[await leaderOf(cluster, client, 't')] ?? assert.fail()
    await admin.setBrokerRole(drained.nodeId, 'draining')
    await cluster.sleep(10_000)
    await send('a', 'c')
    await admin.compactTopic('t')
    assert.notEqual(cluster.brokers[await leaderOf(cluster, client, 't')], drained)
    assert.deepEqual(await valuesOf(client, 't'), ['b', 'a', 'c'])
  }))
