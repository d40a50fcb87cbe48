import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteReader, ByteWriter, Truncated } from '../../../../src/base/cursor.ts'
import { decodeCommand, encodeCommand } from '../../../../src/core/metadata/command-codec.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import { POLICY } from '../../../../src/core/metadata/policy-codec.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/metadata/snapshot.ts'
import { createTopic, policy, topic } from '../../../support/metadata.ts'

const bytes = (lines: readonly string[]) => Buffer.from(lines.join(''), 'hex')

// Written by release 0.0.1.
const CREATE_TOPIC_1 = bytes([
  '0101aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa100066576656e747300000000000000020000000000000000010000',
  '00000000000100000000000000010200000000240c8400ffffffffffffffff000000004000000000000000000f',
  '4240000000000036ee800000000000100000010000000101000000000000000000000000000000010000000000',
  '00000000000000000003e8',
])
const ALTER_TOPIC_1 = bytes(['0301aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa11040ffffffffffffffff02'])
const SNAPSHOT_4 = bytes([
  '00040000000000000001000000000000000100000000010000000000000001aaaaaaaaaaaaaaaaaaaaaaaaaaaa',
  'aaa100066576656e74730000000000000002000000000000000001000000000000000100000000000000010200',
  '000000240c8400ffffffffffffffff000000004000000000000000000f4240000000000036ee80000000000010',
  '00000100000000000003e800000000000000010000000100000000000200000000000000000000000000000000',
  '000000010000000000000000000000020000000000000000000000010000000000000001ffffffffffffffff01',
  '00000000000000000000000000000001000000020000000000000000000000000000000000000000000003e800',
  '0000000000000000000000',
])

test('metadata commands and snapshots with the policy encoding of release 0.0.1 are decoded', () => {
  const create = createTopic({ policy: policy({ partitions: 2 }) })
  assert.deepEqual(decodeCommand(CREATE_TOPIC_1), create)
  assert.deepEqual(decodeCommand(ALTER_TOPIC_1), {
    kind: 'AlterTopic',
    topicId: topic(1),
    changes: { retentionMs: -1, tier: 'critical' },
  })
  const state = emptyState()
  apply(state, create, 1)
  assert.deepEqual(decodeSnapshot(SNAPSHOT_4), state)
})

test('the producer expiry of an older topic is set once and kept by snapshots', () => {
  const state = decodeSnapshot(SNAPSHOT_4)
  const set = (producerIdExpiryMs: number) => {
    const command = encodeCommand({
      kind: 'AlterTopic',
      topicId: topic(1),
      changes: { producerIdExpiryMs },
    })
    return apply(state, decodeCommand(command), state.appliedIndex + 1).result.ok
  }
  assert.deepEqual([set(5000), set(5000), set(9000)], [true, true, false])
  const restored = decodeSnapshot(encodeSnapshot(state)).topics.get(topic(1))
  assert.equal(restored?.policy.producerIdExpiryMs, 5000)
})

test('creating a topic with ifNotExists succeeds even if the default producer expiry differs', () => {
  const state = emptyState()
  apply(state, createTopic({ policy: policy({ producerIdExpiryMs: 5000 }) }), 1)
  const again = createTopic({
    policy: policy({ producerIdExpiryMs: 9000 }),
    ifNotExists: true,
    creationToken: '',
  })
  assert.equal(apply(state, again, 2).result.ok, true)
})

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
