// The streams of one connection, against a stub broker with no topics.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { type BrokerApi, requestContext } from '../../../../src/broker/api.ts'
import type { ResponseWriter } from '../../../../src/listeners/native/response-writer.ts'
import { StreamHandler } from '../../../../src/listeners/native/stream-handler.ts'
import { topicId } from '../../../../src/model/ids.ts'
import { clientMemory } from '../../../support/broker/memory.ts'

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
