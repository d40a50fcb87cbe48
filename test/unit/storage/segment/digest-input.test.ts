import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { type Entry, withStrictIds } from '../../../../src/model/segment/entry.ts'
import { segmentRefOf } from '../../../../src/model/segment/key.ts'
import { buildBlock } from '../../../../src/storage/segment/block.ts'
import { digestInput } from '../../../../src/storage/segment/digest-input.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { digestOf } from '../../../support/storage/digest.ts'
import { KEY, Model } from '../../../support/storage/segments.ts'

async function bodyOf(entries: readonly Entry[]): Promise<Buffer> {
  const { buffers, header } = await buildBlock(segmentRefOf(KEY), entries, 4096, async () => {})
  return Buffer.concat(buffers).subarray(header.headerBytes)
}

test('stored entries give the released digest, whatever their sizes and high watermarks', async () => {
  for (let seed = 1; seed <= seedCount(500, 15); seed++) {
    const random = prng(seed)
    const model = new Model()
    const entries = Array.from({ length: 1 + random.below(300) }, () => {
      const bytes = random.below([300_000, 30_000][random.below(100)] ?? 2000)
      const highWatermark = Math.floor(random.float() * 2 ** random.below(54))
      const entry = { ...model.make(random.below(5), bytes), highWatermark }
      return random.below(4) === 0 ? withStrictIds(entry) : entry
    })
    const from = random.below(entries.length)
    const end = entries.length - random.below(2)
    const body = await bodyOf(entries)
    const before = Buffer.from(body)
    const hash = createHash('sha256')
    for (const part of digestInput(body, from, end)) hash.update(part)
    assert.equal(hash.digest('hex'), digestOf(entries.slice(from, end)), `seed ${seed}`)
    assert.ok(body.equals(before))
  }
})

test('a hash call covers over a hundred single records', async () => {
  const body = await bodyOf(new Model().makeMany(1000, 870, 12))
  assert.ok([...digestInput(body, 0, 1000)].length < 10)
})
