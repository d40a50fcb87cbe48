import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { recentAscii, recentUuid } from '../../../../src/wire/kafka/recent-texts.ts'

test('texts and ids are decoded correctly when they repeat and when they share a slot', () => {
  const random = prng(75)
  const below = (limit: number): number => random.below(limit)
  const samples = Array.from({ length: 6000 }, () =>
    Buffer.from(Array.from({ length: 18 }, () => (below(2) === 0 ? 0 : 96 + below(34)))),
  )
  for (let i = 0; i < 30_000; i++) {
    const bytes = samples[below(i % 2 === 0 ? 20 : samples.length)] as Buffer
    const text = bytes.subarray(1, 1 + below(6))
    const expected = text.every((byte) => byte < 128) ? text.toString() : undefined
    assert.equal(recentAscii(bytes, 1, 1 + text.length), expected)
    assert.equal(recentUuid(bytes, 2), bytes.toString('hex', 2))
  }
  assert.equal(recentUuid(new Uint8Array(16), 0), '0'.repeat(32))
})
