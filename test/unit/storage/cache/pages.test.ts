import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import { CacheBudget } from '../../../../src/storage/cache/budget.ts'
import { TailCache } from '../../../../src/storage/cache/tail.ts'

const PLACE = { topicIdBytes: new Uint8Array(16), range: 0, segment: 0 }

const MIB = 1024 * 1024
const PATTERN = Uint8Array.from({ length: 128 * 1024 }, (_, i) => i % 251)

/** Appends an entry, then commits and flushes it. */
function append(budget: CacheBudget, tail: TailCache, bytes: number): Entry {
  const n = tail.end
  const position = { entryNumber: n, partition: 3, baseOffset: 2 ** 40 + 2 * n, recordCount: 2 }
  const fields = {
    logTimeMs: 2 ** 41 + n,
    highWatermark: n >> 1,
    leastKeyHash: 7,
    greatestKeyHash: 0xffff_ffff,
  }
  const entry = { ...position, ...fields, batch: PATTERN.subarray(n, n + bytes) }
  tail.push(entry)
  tail.commit(n + 1)
  budget.onFlushed(tail, n + 1, budget.unflushedBytes)
  return entry
}

test('entries read from the cache stay intact when their pages are recycled', () => {
  const budget = new CacheBudget(MIB)
  const segments = [0, 1, 2].map(() => ({
    tail: new TailCache(budget, PLACE, 0),
    written: [] as Entry[],
  }))
  const reads: [readonly Entry[] | undefined, Entry][] = []
  for (let i = 0; i < 600; i++) {
    for (const [s, { tail, written }] of segments.entries()) {
      written.push(append(budget, tail, [70, 4096, 900, 20_000, 9001][(i + s) % 5] as number))
      const wanted = written[tail.start + ((i * 31) % (tail.end - tail.start))] as Entry
      reads.push([tail.read(3, wanted.baseOffset + 1, 1, tail.end), wanted])
    }
  }
  for (const [read, wanted] of reads) assert.deepEqual(read, [wanted])
  assert.ok(budget.pages.residentBytes <= MIB)
  for (const { tail } of segments) tail.clear(tail.end)
  assert.equal(budget.pages.idleBytes, budget.pages.residentBytes)
  assert.equal(budget.bytes, 0)
})

test('the cache copies large batches only to use pages that would otherwise be idle', () => {
  const budget = new CacheBudget(8 * MIB)
  const tail = new TailCache(budget, PLACE, 0)
  assert.equal(append(budget, tail, 100_000), tail.slice(0, 1)[0])
  for (let i = 0; i < 2000; i++) append(budget, tail, 8000)
  for (let i = 0; i < 200; i++) {
    assert.deepEqual([append(budget, tail, 100_000)], tail.slice(tail.end - 1, tail.end))
  }
  assert.ok(budget.pages.residentBytes > 7 * MIB)
  assert.ok(budget.pages.idleBytes < 2 * MIB)
})

test('the cache does not keep a frame alive for a batch that is a small part of it', () => {
  const budget = new CacheBudget(8 * MIB)
  const tail = new TailCache(budget, PLACE, 0)
  const entry = append(budget, tail, 40_000)
  const [cached] = tail.slice(0, 1)
  assert.deepEqual(cached, entry)
  assert.notEqual(cached?.batch.buffer, PATTERN.buffer)
})
