import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteReader, ByteWriter, Truncated } from '../../../../src/base/cursor.ts'
import { POLICY } from '../../../../src/core/metadata/policy-codec.ts'
import { policy } from '../../../support/metadata.ts'

function encoded(partitions: number): Uint8Array {
  const w = new ByteWriter()
  POLICY.write(w, policy({ partitions }))
  return w.finish()
}

test('the policy decoder reuses a repeated policy, but parses truncated or changed bytes again', () => {
  const bytes = encoded(3)
  assert.equal(POLICY.read(new ByteReader(bytes)), POLICY.read(new ByteReader(encoded(3))))
  assert.throws(() => POLICY.read(new ByteReader(bytes, 0, bytes.length - 1)), Truncated)
  bytes.set(encoded(4))
  assert.equal(POLICY.read(new ByteReader(bytes)).partitions, 4)
})
