import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32c as native } from '@node-rs/crc32'
import { xxh32 as nativeXxh32 } from '@node-rs/xxhash'
import { utf8 } from '../../../src/base/bytes.ts'
import {
  crc32c,
  crc32cJoined,
  crc32cOf,
  useNativeChecksums,
  xxh32,
} from '../../../src/base/checksum.ts'
import { fc } from '../../support/fast-check.ts'

test('CRC32C matches the test vectors of RFC 3720', () => {
  assert.equal(crc32c(utf8('123456789')), 0xe3069283)
  assert.equal(crc32c(new Uint8Array(32)), 0x8a9136aa)
  assert.equal(crc32c(new Uint8Array(32).fill(0xff)), 0x62a8ab43)
  assert.equal(crc32c(new Uint8Array(0)), 0)
})

test('table-driven CRC32C matches the native one, whether computed at once or incrementally', () => {
  fc.assert(
    fc.property(
      fc.uint8Array({ maxLength: 600 }),
      fc.nat(600),
      fc.nat(600),
      fc.integer({ min: 0, max: 0xffff_ffff }),
      (bytes, a, b, seed) => {
        const from = Math.min(a, b, bytes.length)
        const to = Math.min(Math.max(a, b), bytes.length)
        const expected = native(bytes.subarray(from, to), seed)
        assert.equal(crc32cOf(bytes, from, to, seed), expected)
        const middle = (from + to) >>> 1
        const half = crc32cOf(bytes, from, middle, seed)
        assert.equal(crc32cOf(bytes, middle, to, half), expected)
      },
    ),
  )
})

test('the CRC32C of two joined spans follows from the checksum of each', () => {
  const bytes = Buffer.alloc(3_000_000, 'the quick brown fox')
  fc.assert(
    fc.property(fc.nat(100), fc.nat(bytes.length - 100), fc.nat(), (a, b, seed) => {
      const [first, second] = [bytes.subarray(0, a), bytes.subarray(a, a + b)]
      const joined = crc32cJoined(crc32c(first, seed), crc32c(second), b)
      assert.equal(joined, native(bytes.subarray(0, a + b), seed))
    }),
  )
})

test('without the addons, checksums of any length and alignment match the native ones', () => {
  useNativeChecksums({ crc32c: () => undefined, xxh32: () => undefined })
  const contents = fc.oneof(
    fc.uint8Array({ maxLength: 70, size: 'max' }),
    fc.uint8Array({ maxLength: 5000, size: 'max' }),
    fc.nat(100_000).map((length) => new Uint8Array(length).fill(0xff)),
  )
  fc.assert(
    fc.property(contents, fc.nat(7), fc.nat(0xffff_ffff), (content, skipped, seed) => {
      const bytes = content.subarray(skipped)
      assert.equal(crc32c(bytes, seed), native(bytes, seed))
      assert.equal(xxh32(bytes), nativeXxh32(bytes, 0))
    }),
    { numRuns: 1000 },
  )
})

test('the addons are loaded once, for the first long input', (t) => {
  const addons = { crc32c: t.mock.fn(() => () => 1), xxh32: t.mock.fn(() => () => 2) }
  const loads = (): number[] => [addons.crc32c.mock.callCount(), addons.xxh32.mock.callCount()]
  useNativeChecksums(addons)
  t.after(() => useNativeChecksums({ crc32c: () => undefined, xxh32: () => undefined }))
  for (const checksum of [crc32c, xxh32]) checksum(new Uint8Array(10))
  assert.deepEqual(loads(), [0, 0])
  const long = new Uint8Array(1000)
  assert.deepEqual([crc32c(long), crc32c(long), xxh32(long), xxh32(long)], [1, 1, 2, 2])
  assert.deepEqual(loads(), [1, 1])
})
