import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex, toHex } from '../../../src/base/bytes.ts'
import { ByteReader, ByteWriter, Truncated } from '../../../src/base/cursor.ts'
import * as s from '../../../src/base/schema.ts'

function encode<T>(schema: s.Schema<T>, value: T): string {
  const w = new ByteWriter()
  schema.write(w, value)
  return toHex(w.finish())
}

function decode<T>(schema: s.Schema<T>, hex: string): T {
  return schema.read(new ByteReader(fromHex(hex)))
}

test('a struct writes its fields in the order of the declaration, not of the value', () => {
  assert.equal(encode(s.struct({ a: s.u8, b: s.u16 }), { b: 2, a: 1 }), '010002')
})

test('an undefined field is left out of a decoded struct only if it is omittable', () => {
  const schema = s.struct({ kept: s.optional(s.u8), left: s.omittable(s.optional(s.u8)) })
  assert.deepEqual(decode(schema, '0000'), { kept: undefined })
  assert.deepEqual(decode(schema, '000107'), { kept: undefined, left: 7 })
})

test('a list is refused before any item is read if it exceeds its limit or the input', () => {
  const item = s.checked(s.u16, () => assert.fail('an item was read'))
  assert.throws(() => decode(s.list(item), '00000002000100'), /2 items declared, 3 bytes left/)
  const bounded = s.list(item, { max: [1, 'ports'] })
  assert.throws(() => decode(bounded, '0000000200010002'), /2 ports, at most 1 are allowed/)
})

test('a list of items without bytes cannot be declared, because no input would bound it', () => {
  assert.throws(() => s.list(s.empty), /bounds the length/)
})

test('a list that is too long for its one-byte count is not written', () => {
  const items = Array.from({ length: 256 }, () => 0)
  assert.throws(() => encode(s.list(s.u8, { count: s.u8 }), items), /fits in a byte/)
})

test('a union refuses an unknown tag, and cannot be declared with a tag twice', () => {
  const schema = s.union('kind', { ping: s.variant(3, { id: s.u8 }) })
  assert.deepEqual(decode(schema, '0309'), { kind: 'ping', id: 9 })
  assert.throws(() => decode(schema, '0409'), Truncated)
  assert.throws(() => s.union('kind', { a: s.variant(1, {}), b: s.variant(1, {}) }), /unique/)
})
