// A search's results in bounded memory, against a sort of all matches.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { newestFirst, oldestFirst, type Place } from '../../../../src/model/search/place.ts'
import { inTimeOrder, type TimeOrder } from '../../../../src/model/search/time-order.ts'
import { fc } from '../../../support/fast-check.ts'

/** `times` has the timestamps of each partition. Every record has a size of 1. */
async function search(times: readonly (readonly number[])[], order: TimeOrder) {
  const all = times.flatMap((own, partition) =>
    own.map((timestamp, i) => ({ timestamp, partition, offset: 2 * i })),
  )
  const found: Place[] = []
  const counts = { read: 0, matched: 0, largest: 0 }
  const source = {
    async *read(spans: ReadonlyMap<number, { from: number; to: number }> | undefined) {
      const records = all.filter(({ partition, offset }) => {
        const span = spans?.get(partition)
        return (
          spans === undefined || (span !== undefined && span.from <= offset && offset < span.to)
        )
      })
      counts.read += records.length
      for (let at = 0; at < records.length; at += 7) yield records.slice(at, at + 7)
    },
    sizeOf: () => 1,
    detach: (record: Place) => record,
  }
  for await (const { records, matched } of inTimeOrder(source, order)) {
    found.push(...records)
    counts.matched = matched
    counts.largest = Math.max(counts.largest, records.length)
  }
  return { all, found, ...counts }
}

test('every match comes once and in order, whatever the timestamps and the memory', () =>
  fc.assert(
    fc.asyncProperty(
      fc.array(fc.array(fc.integer({ min: 0, max: 40 }), { maxLength: 300, size: 'max' }), {
        maxLength: 4,
      }),
      fc.constantFrom(oldestFirst, newestFirst),
      fc.oneof(fc.integer({ min: 1, max: 20 }), fc.integer({ min: 200, max: 1000 })),
      fc.option(fc.integer({ min: 1, max: 500 }), { nil: undefined }),
      fc.option(fc.record({ timestamp: fc.nat(40), partition: fc.nat(3), offset: fc.nat(99) }), {
        nil: undefined,
      }),
      async (times, compare, bytesMax, limit, after) => {
        const { all, found, matched, largest } = await search(times, {
          compare,
          bytesMax,
          limit,
          after,
        })
        const wanted = all.filter((each) => !after || compare(each, after) > 0).sort(compare)
        assert.deepEqual(found, wanted.slice(0, limit))
        assert.equal(matched, wanted.length)
        assert.ok(largest <= bytesMax)
      },
    ),
  ))

test('matches that fit are read once, and others about twice despite late records and equal times', async () => {
  const rising = Array.from({ length: 10_000 }, (_, i) => i)
  for (const own of [rising, [1e9, ...rising, 0], rising.map(() => 5)]) {
    const times = [own, own, own]
    const fitting = await search(times, { compare: oldestFirst, bytesMax: 40_000 })
    assert.equal(fitting.read, fitting.all.length)
    const { read, all, found } = await search(times, { compare: oldestFirst, bytesMax: 1000 })
    assert.deepEqual(found, fitting.found)
    assert.ok(read < 2.2 * all.length, `${read} reads`)
  }
})
