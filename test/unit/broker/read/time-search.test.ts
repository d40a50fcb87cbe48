import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DecompressionBudget } from '../../../../src/base/compression/budget.ts'
import { CODECS } from '../../../../src/base/compression/codecs.ts'
import { outputLimitError } from '../../../../src/base/compression/refusal.ts'
import { TimeSearch } from '../../../../src/broker/read/time-search.ts'
import { nodeCompute } from '../../../../src/io/compute/node-compute.ts'
import { collectGarbage } from '../../../../src/io/garbage.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../../../src/model/batch/encode.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { withMaxTimestamp } from '../../../support/batches.ts'

function newSearch(
  nextTurn: (run: () => void) => void = queueMicrotask,
  budget = new DecompressionBudget(),
): TimeSearch {
  return new TimeSearch({ compute: nodeCompute, clock: { nextTurn } }, budget)
}

async function largeBatch(codec: (typeof CODECS)[number]): Promise<Uint8Array> {
  const builder = new BatchBuilder()
  builder.append(null, new Uint8Array(9 * MIB), [], 1)
  builder.append(null, null, [], 2)
  const compressedRecords = await nodeCompute.compress(codec, builder.records())
  return builder.finish({ ...NOT_IDEMPOTENT, codec, compressedRecords })
}

for (const codec of CODECS) {
  test(`a timestamp lookup finds a record in a large batch with codec ${codec}`, async () => {
    assert.deepEqual(await newSearch().inBatch(await largeBatch(codec), 2, 0), {
      offset: 1,
      timestamp: 2,
    })
  })
}

test('a batch counts against the decompression limit only if its max timestamp is overstated [long]', async () => {
  const search = newSearch()
  const batch = withMaxTimestamp(await largeBatch('gzip'), 99)
  for (let i = 0; i < 30; i++) assert.equal((await search.inBatch(batch, 2, 0))?.offset, 1)
  for (let i = 0; i < 29; i++) assert.equal(await search.inBatch(batch, 50, 0), undefined)
  await assert.rejects(search.inBatch(batch, 50, 0), /decompression limit of 256 MiB/)
})

for (const [which, limitMib, failures] of [
  ['one batch', 9, 6],
  ['the second batch', 12, 4],
] as const) {
  test(`lookups keep no batch in memory after ${which} has exceeded the limit`, async () => {
    const search = newSearch(queueMicrotask, new DecompressionBudget(limitMib * MIB))
    const batch = await largeBatch('gzip')
    const copies: WeakRef<Uint8Array>[] = []
    const seek = () => {
      const copy = batch.slice()
      copies.push(new WeakRef(copy))
      return search.inBatch(copy, 2, 0, true)
    }
    // The first three wait for the budget, and the others begin past the limit.
    const results = [
      ...(await Promise.allSettled([seek(), seek(), seek()])),
      ...(await Promise.allSettled([seek(), seek(), seek()])),
    ]
    await new Promise(setImmediate)
    collectGarbage('all')
    assert.equal(copies.filter((copy) => copy.deref() !== undefined).length, 0)
    const errors = results.flatMap((result) => (result.status === 'rejected' ? result.reason : []))
    assert.deepEqual(
      errors.map(({ code }) => code),
      Array(failures).fill('DECODE_FAILED'),
    )
  })
}

test('a timestamp lookup over many records yields to the event loop', async () => {
  const builder = new BatchBuilder()
  for (let i = 0; i < 50_000; i++) builder.append(null, null, [], i)
  let turns = 0
  const search = newSearch((run) => {
    turns++
    run()
  })
  assert.equal((await search.inBatch(builder.finish(), 49_999, 0))?.offset, 49_999)
  assert.equal(turns, 2)
})

test('concurrent decompressions stay within the shared memory budget', async () => {
  const budget = new DecompressionBudget()
  let reserved = 0
  let peak = 0
  const work = async (maxBytes: number): Promise<void> => {
    reserved += maxBytes
    peak = Math.max(peak, reserved)
    await new Promise((resolve) => setImmediate(resolve))
    reserved -= maxBytes
    if (maxBytes < 200 * MIB) throw outputLimitError(200 * MIB, maxBytes)
  }
  await Promise.all(Array.from({ length: 32 }, () => budget.run(work)))
  assert.equal(peak, (256 + 4 * 8) * MIB)
})
