// The order in which a connection's fetches serve its partitions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { Cursor } from '../../../../src/broker/read/cursor.ts'
import { batchEndOffset, batchesIn } from '../../../../src/model/batch/decode.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { limitsWith } from '../../../support/broker/memory.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { kafkaListener, unsecured } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { Consumer, connectWithTopic, write } from './session-consumer.ts'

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
