import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BATCH_HEADER_BYTES } from '../../../src/model/batch/header.ts'
import { expandingBatch, gzipBatch, withByte, withMaxTimestamp } from '../../support/batches.ts'
import { withTopic } from '../../support/broker/lone-broker.ts'
import { batchOf, slotOf } from '../../support/broker/raw-client.ts'

test('a batch with a wrong record length or offset delta is refused and consumes no offset', () =>
  withTopic({}, async (_cluster, client, topic) => {
    for (const [at, message] of [
      [0, /record length is 10/],
      [3, /offset delta is 10/],
    ] as const) {
      const batch = withByte(batchOf(['a', 'b']), BATCH_HEADER_BYTES + at, 20)
      const [result] = await client.produce([slotOf(topic, 0, batch)])
      assert.equal(result?.error, 'CORRUPT_BATCH')
      assert.match(result.message, message)
    }
    assert.equal(await client.send(topic, 0, 'c'), 0)
  }))

test('a timestamp lookup skips neither a batch with max timestamp -1 nor an undecodable batch', () =>
  withTopic({}, async (cluster, client, topic) => {
    await client.produce([slotOf(topic, 0, withMaxTimestamp(batchOf(['a', 'b']), -1))])
    const undecodable = gzipBatch((records) => records)
    await client.produce([slotOf(topic, 0, undecodable)])
    assert.deepEqual(await cluster.machine().internals.partitions.findOffset(topic, 0, 1001), {
      offset: 1,
      timestamp: 1001,
    })
    assert.deepEqual(await cluster.machine().internals.partitions.findOffset(topic, 0, 2001), {
      offset: 2,
      timestamp: -1,
    })
  }))

test('a seek over 32 batches of 200 MiB stops at the decompression limit [long]', () =>
  withTopic({ partitions: 32 }, async (cluster, client, topic) => {
    const batch = expandingBatch(200)
    for (let i = 0; i < 32; i++) await client.produce([slotOf(topic, i, batch)])
    const sdk = cluster.client
    const consumer = sdk.consumer({ topic: 't', from: { timestampMs: 2001 } })
    await assert.rejects(consumer[Symbol.asyncIterator]().next(), {
      code: 'DECODE_FAILED',
      message: /seek by time .* the broker's decompression limit/,
    })
    assert.deepEqual(await cluster.machine().internals.partitions.findOffset(topic, 0, 2001), {
      offset: 1,
      timestamp: 2001,
    })
  }))
