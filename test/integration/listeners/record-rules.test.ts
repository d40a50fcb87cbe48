// The timestamp bounds and the limit for a decompressed record, on each protocol.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../../src/model/batch/encode.ts'
import { setLogAppendTime } from '../../../src/model/batch/validate.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { outcomeOf } from '../../support/access.ts'
import { ConfigClient } from '../../support/kafka/config-client.ts'
import { locate, send, withTopic } from '../../support/kafka/partition.ts'
import { KAFKA_CLUSTER, unsecured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { HttpClient } from './http/client.ts'

const HOUR = 3_600_000
const BOUNDS = { partitions: 1, timestampBeforeMaxMs: 2 * HOUR, timestampAfterMaxMs: HOUR }
const INVALID_TIMESTAMP = 32
const { NONE, INVALID_RECORD } = KAFKA_ERROR

/** A record with a value of up to 57 bytes has a size of 6 bytes more. */
function batchOf(timestamps: readonly number[], gzip: boolean, valueBytes: number = 1): Uint8Array {
  const builder = new BatchBuilder()
  for (const timestamp of timestamps)
    builder.append(null, new Uint8Array(valueBytes), [], timestamp)
  if (!gzip) return builder.finish()
  const compressedRecords = gzipSync(builder.records())
  return builder.finish({ ...NOT_IDEMPOTENT, codec: 'gzip', compressedRecords })
}

for (const gzip of [false, true]) {
  const kind = gzip ? 'compressed' : 'uncompressed'

  test(`one timestamp outside the bounds fails a whole ${kind} Kafka batch`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const { leader } = await withTopic(cluster)
      const topic = new ConfigClient(leader)
      const now = Math.floor(cluster.world.clock.wall())
      const write = async (timestamp: number): Promise<number[]> => {
        const { errorCode, baseOffset } = await send(leader, batchOf([now, timestamp, now], gzip))
        return [errorCode, baseOffset]
      }
      assert.deepEqual(await write(now + 1000 * HOUR), [NONE, 0], 'there is no default bound')
      const bounds = {
        'message.timestamp.before.max.ms': String(2 * HOUR),
        'message.timestamp.after.max.ms': String(HOUR),
      }
      await topic.replace(bounds)
      assert.deepEqual(
        await Promise.all(
          [1.1, 0.9, -2.1, -1.9].map((hours) => write(now + Math.round(hours * HOUR))),
        ),
        [
          [INVALID_TIMESTAMP, -1],
          [NONE, 3],
          [INVALID_TIMESTAMP, -1],
          [NONE, 6],
        ],
      )
      assert.deepEqual(await write(-1), [NONE, 9])
      const claimsAppendTime = batchOf([now], gzip)
      setLogAppendTime(claimsAppendTime, now + 2 * HOUR)
      assert.equal((await send(leader, claimsAppendTime)).errorCode, INVALID_TIMESTAMP)
      await topic.replace({ ...bounds, 'message.timestamp.type': 'LogAppendTime' })
      assert.deepEqual(await write(1), [NONE, 12])
    }))
}

test('the bounds hold after the leader has failed', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { node, other } = await withTopic(cluster, BOUNDS)
    await cluster.machineAt(node.host).broker.stop()
    await cluster.sleep(10_000)
    const { leader } = await locate(cluster, other)
    assert.equal((await send(leader, batchOf([1], true))).errorCode, INVALID_TIMESTAMP)
  }))

test('max.decompressed.message.bytes limits each record of a compressed Kafka batch', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster)
    await new ConfigClient(leader).replace({ 'max.decompressed.message.bytes': '50' })
    const write = async (gzip: boolean, valueBytes: number): Promise<number> =>
      (await send(leader, batchOf([1, 1], gzip, valueBytes))).errorCode
    assert.deepEqual(
      [await write(true, 44), await write(true, 45), await write(false, 45)],
      [NONE, INVALID_RECORD, NONE],
    )
  }))

test('the SDK reports a refused record, and its next record takes the next offset', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await withTopic(cluster, { ...BOUNDS, maxDecompressedRecordBytes: 5000 })
    let offset = 0
    for (const codec of ['none', 'gzip'] as const) {
      const producer = cluster.client.producer({ codec })
      const record = { topic: 't', value: 'v'.repeat(4000) }
      assert.equal(await outcomeOf(producer.send({ ...record, timestamp: 1 })), 'INVALID_TIMESTAMP')
      assert.equal((await producer.send(record)).offset, offset++)
      if (codec === 'none') continue
      const large = producer.send({ topic: 't', value: 'v'.repeat(5000) })
      assert.equal(await outcomeOf(large), 'RECORD_TOO_LARGE')
      assert.equal((await producer.send(record)).offset, offset++)
    }
  }))

test('HTTP cannot write outside the bounds, through any broker', () =>
  simulate(unsecured(3, WITH_HTTP), async (c) => {
    await c.connect().admin().createTopic('t', { policy: BOUNDS })
    for (const broker of [0, 1, 2]) {
      const write = (record: object) =>
        new HttpClient(c, {}, broker).send('POST /v1/topics/t/records', { records: [record] })
      const { status, outcome } = await write({ value: 'v', timestamp: 1 })
      assert.deepEqual([status, outcome], [400, 'INVALID_TIMESTAMP'])
      assert.equal((await write({ value: 'v' })).outcome, 'ok')
    }
  }))
