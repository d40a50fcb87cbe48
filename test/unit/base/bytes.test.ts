import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  concatBytes,
  equalBytes,
  fromHex,
  getI16,
  getI32,
  getI64,
  getU16,
  getU32,
  putI64,
  putU16,
  putU32,
  toHex,
} from '../../../src/base/bytes.ts'
import { fc } from '../../support/fast-check.ts'

describe('integer encoding', () => {
  it('is big-endian and matches DataView', () => {
    fc.assert(
      fc.property(fc.maxSafeInteger(), fc.nat(0xffff_ffff), fc.nat(0xffff), (i64, u32, u16) => {
        const view = new DataView(new ArrayBuffer(14))
        view.setBigInt64(0, BigInt(i64))
        view.setUint32(8, u32)
        view.setUint16(12, u16)
        const b = new Uint8Array(14)
        putI64(b, 0, i64)
        putU32(b, 8, u32)
        putU16(b, 12, u16)
        assert.deepEqual(b, new Uint8Array(view.buffer))
        assert.equal(getI64(b, 0), i64)
        assert.equal(getU32(b, 8), u32)
        assert.equal(getI32(b, 8), view.getInt32(8))
        assert.equal(getU16(b, 12), u16)
        assert.equal(getI16(b, 12), view.getInt16(12))
      }),
    )
  })
})

describe('hexadecimal text', () => {
  it('matches the encoding by Buffer and round-trips', () => {
    fc.assert(
      fc.property(fc.uint8Array(), (bytes) => {
        const text = Buffer.from(bytes).toString('hex')
        assert.equal(toHex(bytes), text)
        assert.deepEqual(fromHex(text), bytes)
        assert.deepEqual(fromHex(text.toUpperCase()), bytes)
      }),
    )
  })

  it('is rejected if it has an odd length or a non-hexadecimal character', () => {
    for (const text of ['0', '0g', ' 0', '0x', '0ä', 'é0', '-1', '00 0']) {
      assert.throws(() => fromHex(text), RangeError, text)
    }
  })
})

it('byte arrays are compared and concatenated as Buffer does it', () => {
  fc.assert(
    fc.property(fc.uint8Array(), fc.uint8Array(), (a, b) => {
      assert.equal(equalBytes(a, b), Buffer.compare(a, b) === 0)
      assert.ok(equalBytes(concatBytes([a, b]), Buffer.concat([a, b])))
    }),
  )
})
