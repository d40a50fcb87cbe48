import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LastRecords } from '../../../src/model/last-records.ts'

test('the last N records are found in every log of up to eight offsets', () => {
  const all = [2, 3, 4, 5, 6, 7, 8, 9]
  for (let present = 0; present < 256; present++) {
    const records = all.filter((_, i) => (present >> i) & 1)
    for (let count = 1; count <= 9; count++) {
      const search = new LastRecords(2, 10, count)
      while (search.span !== undefined) {
        for (const offset of records) search.add(offset, offset + 1)
        search.finishSpan()
      }
      assert.deepEqual(
        records.filter((offset) => offset >= search.start),
        records.slice(-count),
      )
    }
  }
})
