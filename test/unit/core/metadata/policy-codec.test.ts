import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteReader, ByteWriter, Truncated } from '../../../../src/base/cursor.ts'
import { readPolicy, writePolicy } from '../../../../src/core/metadata/codec/policy.ts'
import { policy } from './support.ts'

function encoded(partitions: number): Uint8Array {
  const w = new ByteWriter()
  writePolicy(w, policy({ partitions }))
  return w.finish()
}

test('a repeated policy is shared, but a truncated or overwritten one is parsed again', () => {
  const bytes = encoded(3)
  assert.equal(readPolicy(new ByteReader(bytes)), readPolicy(new ByteReader(encoded(3))))
  assert.throws(() => readPolicy(new ByteReader(bytes, 0, bytes.length - 1)), Truncated)
  bytes.set(encoded(4))
  assert.equal(readPolicy(new ByteReader(bytes)).partitions, 4)
})
