import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { prng } from '../../../../src/base/prng.ts'
import { hashId } from '../../../../src/broker/range/deduplication.ts'
import {
  ID_ENTRY_BYTES,
  IdQueue,
  STRICT_ENTRY_BYTES,
} from '../../../../src/core/producers/id-queue.ts'

const keyOf = (n: number): string => hashId(utf8(`${n}`))

test('a long queue grows and expires without copying its ids, and frees the expired ones', () => {
  const queue = new IdQueue(ID_ENTRY_BYTES)
  const buffers = new Set<ArrayBufferLike>()
  for (let n = 0; n < 30_000; n++) {
    queue.push(keyOf(n), n, n + 20_000)
    queue.expire(n)
    if (n % 100 === 0) for (const { buffer } of queue.parts) buffers.add(buffer)
  }
  const bytesOf = (all: ArrayBufferLike[]): number =>
    all.reduce((sum, each) => sum + each.byteLength, 0)
  assert.ok(bytesOf([...buffers]) < 30_000 * 40)
  assert.ok(bytesOf(queue.parts.map(({ buffer }) => buffer)) < 20_000 * 38)
})

test('a queue finds exactly its unexpired ids while it grows, shrinks and is decoded', () => {
  const rng = prng(1)
  let queue = new IdQueue(STRICT_ENTRY_BYTES)
  let [first, end] = [0, 0]
  for (let round = 0; round < 200; round++) {
    for (let left = rng.below(2 ** rng.below(13)); left > 0; left--, end++)
      queue.push(keyOf(end), end, end + 1, 2 * end)
    first = Math.min(end, first + rng.below(2 ** rng.below(14)))
    assert.equal(queue.sizeAt(first), end - first)
    queue.expire(first)
    for (const n of [first - 1, first, first + rng.below(end - first + 1), end - 1, end]) {
      const expected = n >= first && n < end ? { offset: n, valueHash: 2 * n } : undefined
      assert.deepEqual(queue.find(keyOf(n), 0), expected)
    }
    const copy = new IdQueue(STRICT_ENTRY_BYTES, queue.size)
    for (const part of queue.parts) copy.load(part)
    assert.deepEqual([copy.size, copy.checksum], [end - first, queue.checksum])
    if (rng.below(10) === 0) queue = copy
  }
})
