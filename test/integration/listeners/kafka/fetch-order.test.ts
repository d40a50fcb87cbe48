// The order in which a connection's fetches serve its partitions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { Cursor } from '../../../../src/broker/read/cursor.ts'
import { batchEndOffset, batchesIn } from '../../../../src/model/batch/decode.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { limitsWith } from '../../../support/broker/memory.ts'
import { locate, withTopic } from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER, kafkaListener, unsecured } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { Consumer, connectWithTopic, write } from './session-consumer.ts'
import { stallCopies } from './support.ts'

const ONE_BROKER = unsecured(1, { kafka: kafkaListener(0), metadataShards: 1 })
const BUSY = Array.from({ length: 12 }, (_, partition) => partition)
const QUIET = BUSY.length
const VALUE_BYTES = 2000

/** Each busy partition has one record, which the consumer reads again and again. */
async function replay(cluster: Cluster, usesSession: boolean) {
  const producer = await connectWithTopic(cluster, { partitions: QUIET + 1 })
  await cluster.client
    .producer({ codec: 'none' })
    .sendBatch(BUSY.map((partition) => ({ topic: 't', partition, value: 'v'.repeat(VALUE_BYTES) })))
  const consumer = new Consumer(await connectKafka(cluster), QUIET + 1, usesSession)
  /** Returns the partitions that got records. There is room for four busy ones. */
  const fetch = async (): Promise<number[]> => {
    const { listed } = await consumer.call({ maxBytes: 4.5 * VALUE_BYTES })
    return listed.flatMap(({ partitionIndex, records }) => {
      const last = batchesIn(records ?? EMPTY).at(-1)
      if (last === undefined) return []
      if (partitionIndex === QUIET) consumer.offsets.set(QUIET, batchEndOffset(last))
      return partitionIndex
    })
  }
  return { producer, consumer, fetch }
}

for (const [how, usesSession, settings] of [
  ['with a session', true, {}],
  ['without a session', false, {}],
  ['without memory for a session', true, { memory: limitsWith({ streams: 4096 }) }],
] as const) {
  test(`fetches ${how} serve every partition before they serve one again`, () =>
    simulate(ONE_BROKER, { settings }, async (cluster) => {
      const { producer, fetch } = await replay(cluster, usesSession)
      for (let round = 0; round < 4; round++) {
        await write(producer, QUIET, 1)
        const served = [...(await fetch()), ...(await fetch()), ...(await fetch())]
        assert.deepEqual(new Set(served), new Set([...BUSY, QUIET]))
      }
    }))

  test(`fetches ${how} serve every other partition while one is out of range`, () =>
    simulate(ONE_BROKER, { settings }, async (cluster) => {
      const { consumer, fetch } = await replay(cluster, usesSession)
      consumer.offsets.set(0, 100)
      const served: number[] = []
      for (let i = 0; i < 4; i++) served.push(...(await fetch()))
      assert.deepEqual(new Set(served), new Set(BUSY.slice(1)))
    }))

  test(`fetches ${how} serve the partitions behind those that are read and then refused`, () =>
    simulate(ONE_BROKER, { settings }, async (cluster) => {
      const client = await connectWithTopic(cluster)
      await cluster.client
        .producer({ codec: 'zstd' })
        .sendBatch(
          [0, 1].map((partition) => ({ topic: 't', partition, value: 'v'.repeat(VALUE_BYTES) })),
        )
      await write(client, 2, 10)
      const consumer = new Consumer(client, 3, usesSession)
      consumer.version = 9
      const fetch = () => consumer.fetch({ maxBytes: 1 })
      assert.deepEqual(await fetch(), { 0: 'UNSUPPORTED_COMPRESSION_TYPE', 1: [], 2: [] })
      await fetch()
      assert.deepEqual(Object.entries(await fetch()).at(-1), ['2', [10]])
    }))
}

for (const usesSession of [true, false]) {
  const how = usesSession ? 'with a session' : 'without a session'

  test(`${how}, a partition that the client drops and adds again goes to the back`, () =>
    simulate(ONE_BROKER, async (cluster) => {
      const { consumer, fetch } = await replay(cluster, usesSession)
      const buffered = await fetch()
      for (const partition of buffered) consumer.offsets.delete(partition)
      assert.deepEqual(await fetch(), [4, 5, 6, 7])
      for (const partition of buffered) consumer.offsets.set(partition, 0)
      assert.deepEqual(await fetch(), [8, 9, 10, 11])
    }))

  test(`${how}, paced partitions take turns, and a quiet one does not wait for their reads`, (t) =>
    simulate(ONE_BROKER, async (cluster) => {
      const { producer, fetch } = await replay(cluster, usesSession)
      t.mock.getter(Cursor.prototype, 'isPaced', function (this: Cursor) {
        return this.partition !== QUIET
      })
      for (let round = 0; round < 3; round++) {
        for (const partition of BUSY) assert.deepEqual(await fetch(), [partition])
        await write(producer, QUIET, 1)
        assert.deepEqual(await fetch(), [QUIET])
      }
    }))
}

test('a partition whose remote read times out does not starve the remote reads behind it', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    stallCopies(t)
    let current = await withTopic(cluster, { replicationFactor: 1, retentionMs: -1 })
    const firstHolder = cluster.machineAt(current.node.host)
    for (const partition of [0, 1]) {
      const { host } = current.node
      await write(current.leader, partition, 10)
      await cluster.admin.setBrokerRole(cluster.machineAt(host).nodeId ?? assert.fail(), 'draining')
      await cluster.until('the move', async () => (await locate(cluster)).node.host !== host)
      await cluster.sleep(100)
      current = await locate(cluster)
    }
    firstHolder.kill()
    const consumer = new Consumer(current.leader, 2)
    assert.deepEqual(await consumer.fetch(), {
      0: 'NOT_LEADER_OR_FOLLOWER',
      1: 'NOT_LEADER_OR_FOLLOWER',
    })
    assert.deepEqual(await consumer.fetch(), { 0: 'NOT_LEADER_OR_FOLLOWER', 1: [10] })
  }))
