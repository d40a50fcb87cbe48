// A batch to the former leader that the network delays is stored before later ones to the new leader.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import {
  batchAt,
  first,
  poll,
  send,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { assertStored, PipeliningProducer } from './pipelining-producer.ts'
import { afterMove, assertError, connectTo, delayed } from './support.ts'

const PARTITIONS = 8

/** A producer that has written to every partition, and does not know that they have all moved. */
async function staleProducer(cluster: Cluster, acks: number, software?: string) {
  const { node, other } = await withTopic(cluster, {
    partitions: PARTITIONS,
    ranges: 1,
    rangeMode: 'fixed',
    leaderRotation: 'round-robin',
    segmentEntries: PARTITIONS,
    retentionMs: -1,
  })
  const producer = new PipeliningProducer(cluster, { acks, software })
  await producer.refresh(node)
  for (let partition = 0; partition < PARTITIONS; partition++) producer.send(partition)
  await cluster.sleep(2000)
  await cluster.admin.alterTopic('t', { segmentEntries: 100_000 })
  return { producer, formerHost: node.host, other }
}

for (const [software, acks] of [
  ['confluent-kafka-python', -1],
  ['librdkafka', 0],
  [undefined, -1],
] as const) {
  test(`a batch of ${software ?? 'kafkajs'} with acks=${acks} keeps its place when it is delayed by 450 ms`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const { producer, formerHost, other } = await staleProducer(cluster, acks, software)
      delayed(cluster, formerHost, 450, () => producer.send(0))
      await producer.refresh(other)
      assert.notEqual(producer.leaderOf(0), formerHost)
      producer.send(0)
      await assertStored(cluster, producer)
    }))
}

test('a producer that awaits each batch waits for the network once, and not for each partition', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { producer, other } = await staleProducer(cluster, -1)
    await producer.refresh(other)
    const tookMs = await timed(cluster, async () => {
      for (let partition = 0; partition < PARTITIONS; partition++) {
        producer.send(partition)
        await producer.flush()
      }
    })
    assert.ok(tookMs >= 500 && tookMs < 1000, `${tookMs} ms`)
    await assertStored(cluster, producer)
  }))

test('a producer waits for the network again after the next move', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { producer, other } = await staleProducer(cluster, -1)
    await cluster.admin.alterTopic('t', { segmentEntries: 3 })
    // The fourth move returns to a broker at which the producer has waited before.
    for (let move = 1; move <= 4; move++) {
      const formerHost = producer.leaderOf(0) ?? assert.fail()
      delayed(cluster, formerHost, 300, () => producer.send(0))
      await producer.refresh(other)
      assert.notEqual(producer.leaderOf(0), formerHost)
      for (let i = 0; i < 2; i++) producer.send(0)
      await cluster.sleep(2000)
    }
    await assertStored(cluster, producer)
  }))

test('a producer waits for the network again when it learns of an earlier move in a later refresh', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { node, other } = await withTopic(cluster, {
      partitions: 6,
      ranges: 6,
      rangeMode: 'fixed',
      leaderRotation: 'round-robin',
      segmentEntries: 2,
      retentionMs: -1,
    })
    const producer = new PipeliningProducer(cluster, { acks: -1 })
    await producer.refresh(node)
    const later = first([1, 2, 3, 4, 5].filter((each) => producer.leaderOf(each) === node.host))
    const move = async (partition: number) => {
      for (let i = 0; i < 2; i++) producer.send(partition)
      await cluster.sleep(2000)
    }
    await move(0)
    await producer.refresh(other)
    await move(later)
    await cluster.admin.alterTopic('t', { segmentEntries: 100_000 })
    producer.send(0)
    await cluster.sleep(3000)
    delayed(cluster, node.host, 300, () => producer.send(later))
    await producer.refresh(other)
    assert.equal(producer.leaderOf(later), producer.leaderOf(0))
    producer.send(later)
    await producer.flush()
    assert.deepEqual(producer.problems, [])
  }))

test('a new producer does not wait for the network once the others have left the former leader', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leaderHost } = await afterMove(cluster)
    const firstSendMs = async () => {
      const client = await connectTo(cluster, leaderHost)
      return await timed(cluster, async () => assertError(await send(client, batchAt([1])), 'NONE'))
    }
    assert.ok((await firstSendMs()) >= 500)
    await cluster.sleep(60_000)
    assert.ok((await firstSendMs()) < 100, 'after a minute without a batch')
    await send(former, batchAt([1]))
    former.socket.end()
    await former.closed
    assert.ok((await firstSendMs()) < 100, 'after a disconnect')
  }))

for (const [which, sequence] of [
  ['first', 0],
  ['second', 1],
] as const) {
  test(`an idempotent producer gets no error when its ${which} batch is delayed by 450 ms`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const { former, formerHost, leader } = await afterMove(cluster)
      if (sequence > 0) await send(former, batchAt([0], 0))
      const answers = await Promise.all([
        delayed(cluster, formerHost, 450, () => send(former, batchAt([1], sequence))),
        send(leader, batchAt([2], sequence + 1)),
      ])
      for (const answer of answers) assertError(answer, 'NONE')
      assert.deepEqual(timestampsIn(await poll(leader, 1 + sequence)), [1, 2])
    }))
}

test('an idempotent producer does not wait for the network when no batch is missing', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, leader } = await afterMove(cluster)
    await send(former, batchAt([1], 0))
    const tookMs = await timed(cluster, async () =>
      assertError(await send(leader, batchAt([2], 1)), 'NONE'),
    )
    assert.ok(tookMs < 100, `${tookMs} ms`)
  }))
