import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { Encoder } from '@toondepauw/node-zstd'
import { compressFrameSync } from 'lz4-napi'
import snappy from 'snappy'
import { xxh32 } from '../../../src/base/checksum.ts'
import { prepareLz4 } from '../../../src/base/compression/lz4.ts'
import { openZstd } from '../../../src/base/compression/zstd.ts'
import { prng } from '../../../src/base/prng.ts'
import { limitedCompute } from '../../../src/io/compute/limited-compute.ts'
import { nodeCompute } from '../../../src/io/compute/node-compute.ts'
import type { Compute } from '../../../src/ports/compute.ts'
import { simCompute } from '../../../src/sim/ports/compute.ts'
import { computeSuite, refused } from '../../support/ports/compute.suite.ts'

const SIDES: readonly (readonly [string, Compute])[] = [
  ['native', nodeCompute],
  ['simulated', simCompute],
]

const FRAMES = ['one', 'two'].map((text) => new Encoder(3).encodeSync(Buffer.from(text)))
const SKIPPABLE = Buffer.from('502a4d1801000000ff', 'hex')

test('the zstd decoder is given one frame at a time', () => {
  const pieces = openZstd(Buffer.concat([SKIPPABLE, ...FRAMES]), 2 ** 20)
  assert.deepEqual([pieces.next().value, pieces.next(Buffer.from('one')).value], FRAMES)
})

for (const [name, compute] of SIDES) {
  computeSuite(name, compute)

  test(`${name} compute: every zstd frame is decoded, also after a skippable frame`, async () => {
    const content = await compute.decompress('zstd', Buffer.concat([SKIPPABLE, ...FRAMES]), 2 ** 20)
    assert.equal(Buffer.from(content).toString(), 'onetwo')
  })

  test(`${name} compute: snappy is written with Java's framing, and also read without it`, async () => {
    const content = prng(1).bytes(100_000)
    const framed = Buffer.from(await compute.compress('snappy', content))
    assert.equal(framed.subarray(1, 7).toString(), 'SNAPPY')
    // Blocks of 32 KiB, each with its length in front.
    assert.equal(framed.subarray(20, 20 + framed.readUInt32BE(16)).length, framed.readUInt32BE(16))
    const raw = snappy.compressSync(Buffer.from(content))
    assert.ok(Buffer.from(await compute.decompress('snappy', raw, 100_000)).equals(content))
  })

  test(`${name} compute: many small zstd frames are decoded with an exact size limit`, async () => {
    // One record per frame makes as many blocks as a client that flushes after each.
    const record = Buffer.from('a record of some length, like the others before it. '.repeat(20))
    const frames = Array.from({ length: 100 }, () => new Encoder(3).encodeSync(record))
    const whole = Buffer.concat(frames)
    const bound = 100 * record.length
    const back = await compute.decompress('zstd', whole, bound)
    assert.equal(back.length, bound)
    await refused(compute.decompress('zstd', whole, bound - 1))
  })

  test(`${name} compute: a zstd frame of many small blocks is decoded with an exact size limit`, async () => {
    const { frame, length } = zstdFrameOfSmallBlocks(12)
    assert.ok(length < 12 * 128 * 1024)
    const back = await compute.decompress('zstd', frame, length)
    assert.equal(back.length, length)
    await refused(compute.decompress('zstd', frame, length - 1))
  })

  test(`${name} compute: an lz4 frame that declares large blocks is decoded, unless its header is damaged`, async () => {
    for (const length of [0, 10, 65_535, 65_536, 65_537, 262_144, 262_145, 1_100_000]) {
      const content = Buffer.alloc(length, 'some text that repeats ')
      const frame = declaringLargestBlocks(compressFrameSync(content))
      assert.deepEqual(Buffer.from(await compute.decompress('lz4', frame, length)), content)
      if (length > 0) await refused(compute.decompress('lz4', frame, length - 1))
      frame[6] = (frame[6] as number) ^ 1
      await refused(compute.decompress('lz4', frame, length))
    }
  })

  test(`${name} compute: bytes after an lz4 frame or a gzip member are refused`, async () => {
    const lz4 = compressFrameSync(Buffer.from('text'))
    await refused(compute.decompress('lz4', Buffer.concat([lz4, lz4]), 1000))
    const gzip = gzipSync('text')
    await refused(compute.decompress('gzip', Buffer.concat([gzip, Buffer.from('zz')]), 1000))
  })
}

test('the lz4 decoder is told the smallest block size that holds the content', () => {
  const sizeCodes = [10, 65_536, 65_537, 262_145, 1_100_000].map((length) => {
    const frame = declaringLargestBlocks(compressFrameSync(Buffer.alloc(length)))
    const sizeCode = (prepareLz4(frame, length)[5] as number) >> 4
    assert.equal(frame[5], 0x70)
    return sizeCode
  })
  assert.deepEqual(sizeCodes, [4, 4, 5, 6, 7])
})

test("a broker's decompressions leave one of the four pool threads free", async () => {
  let running = 0
  let most = 0
  const compute = limitedCompute({
    ...simCompute,
    async decompress(_codec, bytes) {
      most = Math.max(most, ++running)
      await new Promise(setImmediate)
      running--
      return bytes
    },
  })
  await Promise.all(Array.from({ length: 5 }, () => compute.decompress('gzip', SKIPPABLE, 100)))
  assert.equal(most, 3)
})

/** As the Go clients do. */
function declaringLargestBlocks(frame: Buffer): Buffer {
  assert.equal((frame[4] as number) & 0x08, 0, 'the header has no content size')
  frame[5] = 0x70
  frame[6] = xxh32(frame.subarray(4, 6)) >>> 8
  return frame
}

/** Compressed blocks that hold far less than a block may, as encoders make them that split or flush often. */
function zstdFrameOfSmallBlocks(count: number): { frame: Buffer; length: number } {
  const parts: Buffer[] = [Buffer.from([0x28, 0xb5, 0x2f, 0xfd, 0, 0x38])]
  let length = 0
  for (let i = 0; i < count; i++) {
    const content = Buffer.from(`block ${i} `.repeat(5000))
    const encoded = new Encoder(3).encodeSync(content)
    // magic 4, descriptor 1, window 1; one block; checksum if the descriptor says so.
    assert.equal((encoded[4] as number) & 0xe3, 0)
    const check = ((encoded[4] as number) & 4) !== 0 ? 4 : 0
    const block = Buffer.from(encoded.subarray(6, encoded.length - check))
    assert.equal(block.readUIntLE(0, 3) & 7, 5, 'one compressed block')
    if (i < count - 1) block[0] = (block[0] as number) & 0xfe
    parts.push(block)
    length += content.length
  }
  return { frame: Buffer.concat(parts), length }
}
