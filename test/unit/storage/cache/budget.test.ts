import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CacheBudget } from '../../../../src/storage/cache/budget.ts'
import { TailCache } from '../../../../src/storage/cache/tail.ts'

const PLACE = { topicIdBytes: new Uint8Array(16), range: 0, segment: 0 }

import { batchOf } from '../../../support/storage/segments.ts'

function entry(entryNumber: number): Parameters<TailCache['push']>[0] {
  const spot = { entryNumber, partition: 0, baseOffset: entryNumber, recordCount: 1, logTimeMs: 0 }
  const batch = batchOf(100, 1, 0, 1)
  return { ...spot, highWatermark: 0, leastKeyHash: 0, greatestKeyHash: 1, batch }
}

test("segments that are added and removed leave no bytes in the cache's budget and few in its queue", () => {
  const budget = new CacheBudget(1024 * 1024)
  const stays = new TailCache(budget, PLACE, 0)
  stays.push(entry(0))
  budget.onFlushed(stays, 1, budget.unflushedBytes)
  const { bytes } = budget
  for (let i = 0; i < 20_000; i++) {
    const tail = new TailCache(budget, PLACE, 0)
    tail.push(entry(0))
    budget.onFlushed(tail, 1, budget.unflushedBytes)
    tail.clear(1)
  }
  assert.ok(budget.waiting < 2000, `${budget.waiting} blocks wait for eviction`)
  assert.deepEqual([budget.bytes, budget.unflushedBytes], [bytes, 0])
  assert.equal(stays.end, 1)
})
