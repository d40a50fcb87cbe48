import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, EMPTY } from '../../../../src/base/bytes.ts'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { FetchSession } from '../../../../src/listeners/kafka/fetch-session.ts'
import type { KafkaClientSession } from '../../../../src/listeners/kafka/handler.ts'
import { fetchRecords } from '../../../../src/listeners/kafka/handlers/fetch.ts'
import { batchEndOffset, batchesIn } from '../../../../src/model/batch/decode.ts'
import { baseOffset, placeBatch, recordCount } from '../../../../src/model/batch/header.ts'
import { emptyBatch } from '../../../../src/model/batch/sparse.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { decode } from '../../../../src/wire/kafka/codec.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { decodeHeader } from '../../../../src/wire/kafka/frame.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { KafkaReader } from '../../../../src/wire/kafka/primitives.ts'
import { clientMemory } from '../../../support/broker/memory.ts'
import { batchAt, first } from '../../../support/kafka/partition.ts'

/** Fetches offset 10 of a log in which `after` follows the lost offsets below 15. */
async function fetchLost(...after: Uint8Array[]): Promise<number[][]> {
  const segments = [{ segment: 1, replicas: ['self'], firstOffsets: [0] }]
  const topic = { ranges: [{ state: 'active', firstPartition: 0, endPartition: 1, segments }] }
  const end = Math.max(15, ...after.map(batchEndOffset))
  const reader = {
    offset: 10,
    logStart: 0,
    highWatermark: () => end,
    committedEnd: () => end,
    watch() {},
    unwatch() {},
    seek: (offset: number) => void (reader.offset = offset),
    advance: (entries: Entry[]) => reader.seek(batchEndOffset(entries.at(-1)?.batch ?? EMPTY)),
    async next() {
      const { offset } = reader
      if (offset < 15)
        throw new EastGuardError('RECORDS_LOST', 'lost', { detail: { nextOffset: 15 } })
      if (!after.some((batch) => baseOffset(batch) === offset))
        throw new EastGuardError('DAMAGED', 'missing')
      return after
        .filter((batch) => baseOffset(batch) === offset)
        .map((batch) => ({
          batch,
          baseOffset: offset,
          recordCount: batchEndOffset(batch) - offset,
        }))
    },
  }
  const broker = {
    identity: { nodeId: 'self' },
    topics: { local: () => topic },
    records: {
      transactionBounds: () => undefined,
      openReader: () => reader,
      observeFetch() {},
    },
  }
  const ports = { clock: new SimClock() }
  const memory = clientMemory()
  const session = {
    broker,
    client: {},
    context: {},
    ports,
    memory,
    fetches: new FetchSession({ context: {}, memory, ports } as never),
    cutOff: { onRecords() {} },
    pacer: { waitMs: 0, onEntries() {}, onResponse() {} },
    delay() {},
  } as unknown as KafkaClientSession
  const request = requestFrame(FETCH, 4, {
    topics: [{ topic: 't', partitions: [{ fetchOffset: 10 }] }],
  })
  const header = decodeHeader(request.subarray(4))
  const frame = await new Promise<readonly Uint8Array[]>((send, fail) =>
    fetchRecords.run(fetchRecords.decode(header), session, header, { send, fail }),
  )
  const { responses } = decode(new KafkaReader(concatBytes(frame), 8), FETCH.response, 4)
  const { errorCode, highWatermark, records } = first(first(responses).partitions)
  if (errorCode !== 0) return [[errorCode]]
  assert.equal(highWatermark, end)
  return batchesIn(records ?? EMPTY).map((batch) => [
    baseOffset(batch),
    batchEndOffset(batch),
    recordCount(batch),
  ])
}

test('a fetch inside lost records gets the next record', async () => {
  const batch = batchAt([1])
  placeBatch(batch, 18, 1)
  assert.deepEqual(await fetchLost(emptyBatch(15, 18), batch), [[18, 19, 1]])
})

test('a log that ends in lost and compacted records ends with one empty batch', async () => {
  assert.deepEqual(await fetchLost(), [[10, 15, 0]])
  assert.deepEqual(await fetchLost(emptyBatch(15, 18), emptyBatch(18, 20)), [[10, 20, 0]])
})

test('a fetch returns the storage error that follows a gap in the offsets', async () => {
  assert.deepEqual(await fetchLost(emptyBatch(18, 20)), [[KAFKA_ERROR.KAFKA_STORAGE_ERROR]])
})
