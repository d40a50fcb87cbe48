import assert from 'node:assert/strict'
import { test } from 'node:test'
import snappy from 'snappy'
import { concatBytes, putU16, putU32, utf8 } from '../../../../src/base/bytes.ts'
import { CODECS } from '../../../../src/base/compression/codecs.ts'
import { isXerialFrame } from '../../../../src/base/compression/snappy.ts'
import type { FilterOptions } from '../../../../src/broker/common/filter-messages.ts'
import { ChunkBuffer } from '../../../../src/broker/compaction/chunk-buffer.ts'
import { PartitionCleaner } from '../../../../src/broker/compaction/cleaner.ts'
import { filterHandler } from '../../../../src/broker/compaction/filter-handler.ts'
import { seededHash } from '../../../../src/broker/compaction/key-map.ts'
import {
  batchEndOffset,
  LOG_APPEND_TIME,
  readRecords,
  recordsSection,
  type StoredRecord,
} from '../../../../src/model/batch/decode.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import {
  attributes,
  BATCH_HEADER_BYTES,
  BATCH_PREFIX_BYTES,
  baseOffset,
  batchCodec,
  batchCrcMatches,
  placeBatch,
} from '../../../../src/model/batch/header.ts'
import { holeBatch, isHole } from '../../../../src/model/batch/hole.ts'
import { setLogAppendTime } from '../../../../src/model/batch/validate.ts'
import { simCompute } from '../../../../src/sim/ports/compute.ts'
import { simWorker } from '../../../../src/sim/ports/worker.ts'
import { withByte } from '../../../support/batches.ts'
import { fc } from '../../../support/fast-check.ts'
import { seedCount } from '../../../support/seed-count.ts'

type Log = readonly Uint8Array[]

const buffer = new ChunkBuffer()
const endOf = (log: Log): number => Math.max(0, ...log.map(batchEndOffset))
const holesOf = (log: Log): number[][] =>
  log.filter(isHole).map((hole) => [baseOffset(hole), batchEndOffset(hole)])

function recordsOf(log: Log): StoredRecord[] {
  return log
    .filter((batch) => !isHole(batch))
    .flatMap((batch) =>
      readRecords(batch).map((record) => ({
        ...record,
        type: attributes(batch) & LOG_APPEND_TIME,
      })),
    )
}

async function pass(
  log: Log,
  from: number,
  { collide = false, ...given }: Partial<FilterOptions> & { collide?: boolean },
): Promise<{ log: Log; cleanOffset: number; reads: number[] }> {
  const handler = filterHandler(simCompute, collide ? () => () => 7 : seededHash)
  const worker = simWorker({ nextTurn: (run) => run() }, handler)
  const options = {
    partition: 0,
    memoryBytes: 1024,
    hashSeed: 1,
    dirtyFrom: from,
    dirtyEnd: endOf(log),
    logStart: 0,
    tombstoneHorizon: 0,
    batchBytes: 200,
    ...given,
  }
  const reads: number[] = []
  const cleaner = new PartitionCleaner(worker, buffer, options, async (offset) => {
    reads.push(offset)
    return log.filter((batch) => batchEndOffset(batch) > offset).slice(0, 2)
  })
  const output: Uint8Array[] = []
  await cleaner.mapKeys()
  await cleaner.copy(0, endOf(log), 1, { add: async (_, batch) => void output.push(batch) })
  assert.ok(output.every(batchCrcMatches))
  assert.deepEqual([...output.map(baseOffset), endOf(log)], [0, ...output.map(batchEndOffset)])
  return { log: output, cleanOffset: cleaner.state.cleanOffset, reads }
}

const bytes = fc.option(fc.uint8Array(), { freq: 3 })
const record = fc.record({
  key: fc.option(fc.constantFrom('', 'a', 'b', 'ab', 'ba', 'abc', 'x'.repeat(150)).map(utf8)),
  value: bytes,
  headers: fc.array(fc.record({ key: fc.string(), value: bytes }), { maxLength: 2 }),
  timestamp: fc.integer({ min: -1, max: 2 ** 45 }),
})
const logs = fc.array(fc.tuple(fc.array(record), fc.boolean())).map((batches) => {
  const log: Uint8Array[] = []
  for (const [records, logAppendTime] of batches) {
    const builder = new BatchBuilder()
    for (const { key, value, headers, timestamp } of records)
      builder.append(key, value, headers, timestamp)
    const batch = records.length === 0 ? holeBatch(3) : builder.finish()
    if (logAppendTime) setLogAppendTime(batch, log.length)
    placeBatch(batch, endOf(log), 1)
    log.push(batch)
  }
  return log
})

test('compaction agrees with a plain map, in several passes and when all hashes collide [long]', () =>
  fc.assert(
    fc.asyncProperty(
      logs,
      fc.constantFrom(64, 128, 4096),
      fc.boolean(),
      async (log, budget, collide) => {
        const keys = { memoryBytes: budget, collide }
        const all = recordsOf(log)
        const newest = new Map(all.map(({ key, offset }) => [key?.join(), offset]))
        const expected = all.filter(
          ({ key, offset }) => key === null || newest.get(key.join()) === offset,
        )
        let state = { log: log as Log, cleanOffset: 0 }
        while (state.cleanOffset < endOf(log)) {
          const from = state.cleanOffset
          state = await pass(state.log, from, keys)
          assert.ok(state.cleanOffset > from)
        }
        assert.deepEqual(recordsOf(state.log), expected)
        state = await pass(state.log, state.cleanOffset, { ...keys, tombstoneHorizon: 20 })
        assert.deepEqual(
          recordsOf(state.log),
          expected.filter(
            ({ key, value, offset }) =>
              key === null || value !== null || offset >= Math.min(20, endOf(log) - 1),
          ),
        )
        assert.deepEqual(holesOf(state.log), holesOf(log))
      },
    ),
    { numRuns: seedCount(2000) },
  ))

function oneRecord(): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(utf8('k'), utf8('v'))
  return builder.finish()
}

test('a compaction gap wider than a batch can span is covered by several batches', async () => {
  const batch = oneRecord()
  placeBatch(batch, 2 ** 33, 1)
  const { log } = await pass([batch], 2 ** 33, { logStart: 2 ** 33 })
  assert.deepEqual(recordsOf(log), recordsOf([batch]))
})

test('an undecodable batch stops compaction with an error that gives its partition and offset', () =>
  assert.rejects(pass([withByte(oneRecord(), 22, 1)], 0, {}), {
    code: 'DECODE_FAILED',
    message: /partition 0, offset 0/,
  }))

test('compaction reads records before the oldest surviving record only once', async () => {
  const log = Array.from({ length: 6 }, oneRecord)
  for (const [offset, batch] of log.entries()) placeBatch(batch, offset, 1)
  assert.deepEqual((await pass(log, 0, {})).reads, [0, 2, 4, 5])
})

test('compaction keeps the codec and snappy framing of each record', async () => {
  const log: Uint8Array[] = []
  const encodings = [...CODECS, 'unframed', 'none', 'unframed', 'snappy'] as const
  for (const [offset, encoding] of encodings.entries()) {
    const builder = new BatchBuilder()
    builder.append(utf8(`${offset}`), utf8(`value ${offset}`.repeat(offset ** 5)))
    const plain = builder.finish()
    const records =
      encoding === 'unframed'
        ? snappy.compressSync(Buffer.from(recordsSection(plain)))
        : await simCompute.compress(encoding, recordsSection(plain))
    const batch = concatBytes([plain.subarray(0, BATCH_HEADER_BYTES), records])
    putU32(batch, 8, batch.length - BATCH_PREFIX_BYTES)
    putU16(batch, 21, CODECS.indexOf(encoding === 'unframed' ? 'snappy' : encoding))
    placeBatch(batch, offset, 1)
    log.push(batch)
  }
  const open = async (batch: Uint8Array): Promise<unknown[]> => {
    const codec = batchCodec(batch) ?? 'none'
    const records = await simCompute.decompress(codec, recordsSection(batch), 2 ** 20)
    return [codec, isXerialFrame(recordsSection(batch)), readRecords(batch, records)]
  }
  const output = (await pass(log, 0, { batchBytes: 2 ** 20 })).log
  assert.deepEqual(await Promise.all(output.map(open)), await Promise.all(log.map(open)))
})
