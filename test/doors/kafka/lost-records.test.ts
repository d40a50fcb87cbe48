import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, EMPTY, toHex } from '../../../src/base/bytes.ts'
import { EastGuardError } from '../../../src/base/errors.ts'
import type { Session } from '../../../src/doors/kafka/handler.ts'
import { HANDLERS } from '../../../src/doors/kafka/requests.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { decode } from '../../../src/wire/kafka/codec.ts'
import { emptyBatch } from '../../../src/wire/kafka/empty-batch.ts'
import { decodeHeader } from '../../../src/wire/kafka/frame.ts'
import { FETCH } from '../../../src/wire/kafka/messages/fetch.ts'
import { KafkaReader } from '../../../src/wire/kafka/primitives.ts'
import { requestFrame } from './client.ts'
import { first } from './partition.ts'

test('a fetch inside lost records gets an empty batch that ends after them', async () => {
  const segments = [{ segment: 1, replicas: ['self'] }]
  const topic = { ranges: [{ state: 'active', firstPartition: 0, endPartition: 1, segments }] }
  const reader = {
    logStart: 0,
    highWatermark: () => 20,
    unwatch() {},
    next: () =>
      Promise.reject(new EastGuardError('RECORDS_LOST', 'lost', { detail: { nextOffset: 15 } })),
  }
  const broker = {
    identity: { nodeId: 'self' },
    topics: { local: () => topic },
    records: { openReader: () => reader, observeFetch() {} },
  }
  const session = { broker, ports: { clock: new SimClock() }, delay() {} } as unknown as Session
  const request = requestFrame(FETCH, 4, {
    topics: [{ topic: 't', partitions: [{ fetchOffset: 10 }] }],
  })
  const frame = await HANDLERS.get(FETCH.key)?.run(session, decodeHeader(request.subarray(4)))
  const { responses } = decode(new KafkaReader(concatBytes(frame ?? []), 8), FETCH.response, 4)
  const { errorCode, highWatermark, records } = first(first(responses).partitions)
  assert.deepEqual(
    [errorCode, highWatermark, toHex(records ?? EMPTY)],
    [0, 20, toHex(emptyBatch(10, 15))],
  )
})
