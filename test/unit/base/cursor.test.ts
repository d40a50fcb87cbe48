import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ByteReader, ByteWriter, Truncated } from '../../../src/base/cursor.ts'
import { fc } from '../../support/fast-check.ts'

const ASCII = fc.string({ unit: 'binary-ascii', minLength: 1, maxLength: 20 })

describe('a length-prefixed string', () => {
  it('round-trips at any length, with or without non-ASCII characters', () => {
    for (let length = 0; length < 140; length++) {
      for (const last of ['', '\x7f', '\x80', '€']) {
        const text = 'a'.repeat(length) + last
        const reader = new ByteReader(new ByteWriter().u8(1).text(text).u8(2).finish())
        assert.deepEqual([reader.u8(), reader.text(), reader.u8()], [1, text, 2])
      }
    }
  })

  it('keeps a leading byte order mark', () => {
    const text = '\ufeffbegins'
    const bytes = new ByteWriter().text(text).finish()
    assert.equal(new ByteReader(bytes).text(), text)
  })

  it("is written as UTF-8, whatever its length and the buffer's capacity", () => {
    const text = fc.string({ unit: fc.oneof(ASCII, fc.string({ unit: 'binary' })), maxLength: 200 })
    fc.assert(
      fc.property(text, fc.integer({ min: 1, max: 80 }), (text, capacity) => {
        const utf8 = new TextEncoder().encode(text)
        const bytes = new ByteWriter(capacity).u8(7).text(text).u8(9).finish()
        assert.deepEqual([...bytes], [7, utf8.length >> 8, utf8.length & 0xff, ...utf8, 9])
      }),
    )
  })
})

describe('ByteReader.u53', () => {
  it('rejects negative values and values of 2^53 or more', () => {
    const read = (value: number): number =>
      new ByteReader(new ByteWriter().i64(value).finish()).u53()
    assert.equal(read(Number.MAX_SAFE_INTEGER), Number.MAX_SAFE_INTEGER)
    assert.equal(read(0), 0)
    assert.throws(() => read(-1), Truncated)
    assert.throws(() => read(2 ** 53), Truncated)
  })
})

describe('ByteWriter.truncate', () => {
  it('discards only the bytes after the given length, and cannot extend the buffer', () => {
    const w = new ByteWriter(1).u16(0x0102).u32(7)
    w.truncate(2)
    assert.deepEqual([...w.u8(3).finish()], [1, 2, 3])
    assert.throws(() => w.truncate(4), RangeError)
  })
})
