import assert from 'node:assert/strict'
import { test } from 'node:test'
import { segmentRefOf } from '../../../../src/model/segment/key.ts'
import { buildBlock } from '../../../../src/storage/segment/block.ts'
import { KEY, Model } from '../../../support/storage/segments.ts'

const MIB = 1024 * 1024

/** How often the builder yields for batches of this size, each in its own partition. */
async function turnsFor(batches: number, bytes: number): Promise<number> {
  const model = new Model()
  const entries = Array.from({ length: batches }, (_, partition) => model.make(partition, bytes))
  let turns = 0
  const { header } = await buildBlock(segmentRefOf(KEY), entries, 0, async () => {
    turns++
  })
  assert.equal(header.entryCount, batches)
  return turns
}

test('building a block of a few large batches yields every 2 MiB', async () => {
  assert.equal(await turnsFor(1, MIB), 0)
  assert.equal(await turnsFor(9, MIB), 4)
})

test('building a block of small batches yields every 256 entries', async () => {
  assert.equal(await turnsFor(600, 100), 2)
})
