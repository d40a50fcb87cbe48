// Ordered forwarding with full disks, retention and many partitions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import {
  batchAt,
  first,
  locate,
  poll,
  send,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { KAFKA_CLUSTER, setDiskFull, WITH_RESERVE } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { assertStored, PipeliningProducer } from './pipelining-producer.ts'
import { assertError } from './support.ts'

const HOSTS = [0, 1, 2].map(brokerHost)

test('a former leader whose disk is full goes on forwarding', () =>
  simulate(KAFKA_CLUSTER, { settings: WITH_RESERVE }, async (cluster) => {
    const { leader, node, other } = await withTopic(cluster, { retentionMs: -1 })
    const producer = new PipeliningProducer(cluster, { acks: -1 })
    await producer.refresh(node)
    producer.send(0)
    await producer.flush()
    setDiskFull(cluster, node.host, true)
    await cluster.sleep(2000)
    // A broker reports its full disk once it has refused a write.
    assertError(await send(leader, batchAt([1])), 'KAFKA_STORAGE_ERROR')
    await cluster.sleep(2000)
    assert.notEqual((await locate(cluster, other)).node.host, node.host)
    for (let i = 0; i < 50; i++) producer.send(0)
    await producer.refresh(other)
    assert.equal(producer.switches, 2)
    for (let i = 0; i < 50; i++) producer.send(0)
    await assertStored(cluster, producer)
  }))

test('forwarded batches fail as direct ones do while all disks are full, and are not stored later', () =>
  simulate(KAFKA_CLUSTER, { settings: WITH_RESERVE }, async (cluster) => {
    const policy = { leaderRotation: 'round-robin', segmentEntries: 1, retentionMs: -1 } as const
    const { leader: former, node } = await withTopic(cluster, policy)
    await send(former, batchAt([1]))
    await cluster.sleep(1000)
    await cluster.admin.alterTopic('t', { segmentEntries: 1000 })
    for (const host of HOSTS) setDiskFull(cluster, host, true)
    await cluster.sleep(5000)
    const moved = await locate(cluster)
    assert.notEqual(moved.node.host, node.host)
    const refused = await Promise.all(
      [former, former, moved.leader].map((client) => send(client, batchAt([2]))),
    )
    assert.deepEqual(
      refused.map(({ errorCode }) => errorCode),
      Array(3).fill(KAFKA_ERROR.KAFKA_STORAGE_ERROR),
    )
    for (const host of HOSTS) setDiskFull(cluster, host, false)
    await cluster.sleep(10_000)
    assert.equal((await send(former, batchAt([3]))).baseOffset, 1)
    assert.deepEqual(timestampsIn(await poll((await locate(cluster)).leader, 1)), [3])
  }))

test('forwarding keeps the order while retention removes the segments of earlier leaders [long]', () =>
  simulate(KAFKA_CLUSTER, { settings: { retentionCheckMs: 200 } }, async (cluster) => {
    const { node } = await withTopic(cluster, {
      leaderRotation: 'round-robin',
      segmentEntries: 100,
      retentionMs: 1000,
    })
    const producer = new PipeliningProducer(cluster, { acks: -1 })
    for (let i = 0; i < 1500; i++) {
      if (i % 350 === 0) await producer.refresh(node)
      producer.send(0)
      await cluster.sleep(10)
    }
    await producer.flush()
    // The producer compares each acknowledged offset with the record's position.
    assert.deepEqual(producer.problems, [])
    assert.ok(producer.switches >= 2)
    const { logStartOffsets } = await cluster.admin.describeTopic('t')
    assert.ok(first(logStartOffsets) >= 1000, `the log starts at ${first(logStartOffsets)}`)
  }))

test('a producer to many partitions keeps its order through a split and a stopping broker [long]', () =>
  simulate(KAFKA_CLUSTER, { settings: { drainTimeoutMs: 10_000 } }, async (cluster) => {
    const partitions = seedCount(1024, 128)
    const { node, other } = await withTopic(cluster, { partitions, retentionMs: -1 })
    const producer = new PipeliningProducer(cluster, { acks: -1 })
    const sendRounds = async (count: number): Promise<void> => {
      for (let round = 0; round < count; round++) {
        for (let partition = 0; partition < partitions; partition++) producer.send(partition)
        await cluster.sleep(100)
      }
    }
    await producer.refresh(node)
    await Promise.all([sendRounds(5), cluster.admin.splitRange('t', 0)])
    const stopped = cluster.brokers[HOSTS.indexOf(node.host)]?.stop()
    await sendRounds(10)
    await Promise.all([sendRounds(5), producer.refresh(other)])
    assert.ok(producer.switches >= partitions / 2, `${producer.switches} switches`)
    await stopped
    await assertStored(cluster, producer)
  }))
