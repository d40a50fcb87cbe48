// The streams of one connection, against a stub broker with no topics.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { type BrokerApi, requestContext } from '../../../../src/broker/api.ts'
import type { ResponseWriter } from '../../../../src/listeners/native/response-writer.ts'
import { StreamHandler } from '../../../../src/listeners/native/stream-handler.ts'
import { batchesIn } from '../../../../src/model/batch/decode.ts'
import { SparseBatchBuilder } from '../../../../src/model/batch/sparse.ts'
import { topicId } from '../../../../src/model/ids.ts'
import { readConsumeData } from '../../../../src/wire/native/consume-data.ts'
import { clientMemory } from '../../../support/broker/memory.ts'

test('a batch with gaps ends its frame, so that SDK 0.0.1 gets its end offset', async () => {
  const ends = [1, 10, 20, 21, 22]
  const entries = ends.map((end, i) => {
    const baseOffset = ends[i - 1] ?? 0
    const builder = new SparseBatchBuilder(baseOffset)
    builder.append(
      { offset: end - 1, timestamp: 0, logAppendTime: false, fields: new Uint8Array(3) },
      100,
    )
    return {
      baseOffset,
      recordCount: end - baseOffset,
      batch: builder.finish(end, 1, 'none', builder.records()),
    }
  })
  const reader = {
    offset: 22,
    logStart: 0,
    highWatermark: () => 22,
    committedEnd: () => 22,
    offsetError: () => undefined,
    next: () => entries,
    advance: () => {},
  }
  const parts: Uint8Array[] = []
  const broker = {
    records: { openReader: () => reader, newReadPacer() {} },
  } as unknown as BrokerApi
  const writer = {
    push: (part: Uint8Array) => parts.push(part),
    waitingBytes: 0,
  } as unknown as ResponseWriter
  const partitions = [{ topicId: topicId('ab'.repeat(16)), partition: 0, offset: 0 }]
  await new StreamHandler(broker, writer, requestContext(), clientMemory()).open(1, {
    creditBytes: 1,
    keySpan: undefined,
    partitions,
  })
  const frames: string[] = []
  for (let rest = Buffer.concat(parts.slice(1)); rest.length > 0; ) {
    const end = 4 + rest.readUInt32BE(0)
    const { batches, nextOffset } = readConsumeData(rest.subarray(4, end))
    frames.push(`${batchesIn(batches).length} up to ${nextOffset}`)
    rest = rest.subarray(end)
  }
  assert.deepEqual(frames, ['2 up to 10', '1 up to 20', '2 up to 22'])
})

test('streamed partitions are limited per connection, and closing streams frees capacity [long]', async () => {
  const unknown = new EastGuardError('UNKNOWN_TOPIC', 'there is no such topic')
  const broker = {
    records: { openReader: () => unknown, newReadPacer() {} },
  } as unknown as BrokerApi
  const outbox = { push: () => {}, blocked: false } as unknown as ResponseWriter
  const streams = new StreamHandler(broker, outbox, requestContext(), clientMemory())
  const one = { topicId: topicId('ab'.repeat(16)), partition: 0, offset: 0 }
  const open = (requestId: number, count: number): Promise<void> => {
    const partitions = Array.from({ length: count }, () => one)
    return streams.open(requestId, { creditBytes: 1, keySpan: undefined, partitions })
  }
  await open(1, 150_000)
  await open(2, 50_000)
  await assert.rejects(open(3, 1), {
    code: 'TOO_MANY_REQUESTS',
    message:
      '200000 partitions are streamed on this connection and 1 more were requested; the limit is 200000',
  })
  streams.close(2)
  streams.close(2)
  await open(3, 50_000)
  await assert.rejects(open(4, 1), { code: 'TOO_MANY_REQUESTS' })
})
