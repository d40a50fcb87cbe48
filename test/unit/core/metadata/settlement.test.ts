// Settlement of a sealed segment (confirming that every replica is complete), and decoding of logs
// and snapshots that predate replication.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeCommand, encodeCommand } from '../../../../src/core/metadata/command-codec.ts'
import { openOf } from '../../../../src/core/metadata/lookup.ts'
import { emptyState } from '../../../../src/core/metadata/machine.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/metadata/snapshot.ts'
import type { MetadataState, Range, Segment } from '../../../../src/core/metadata/types.ts'
import {
  createTopic,
  given,
  node,
  placement,
  policy,
  refused,
  rollAt,
  run,
  topic,
} from '../../../support/metadata.ts'

function withTopic(): MetadataState {
  const state = emptyState()
  assert.ok(run(state, createTopic({ policy: policy({ partitions: 2 }) })).ok)
  return state
}

function onlyRange(state: MetadataState): Range {
  const range = state.topics.get(topic(1))?.ranges[0]
  assert.ok(range)
  return range
}

function sealedOne(state: MetadataState): Segment | undefined {
  return onlyRange(state).segments[0]
}

function roll(state: MetadataState, entries: number, tailFrom: number, token: string = 'next') {
  const end = given(onlyRange(state), entries)
  return run(state, { ...rollAt(end, token), tailFrom })
}

function settle(digest: string, segment: number = 1) {
  return { kind: 'SettleSegment', topicId: topic(1), range: 0, segment, digest } as const
}

test('a replica cannot be dropped from a sealed segment until the segment is settled', () => {
  const state = withTopic()
  roll(state, 3, 1)
  const at = { kind: 'ReassignSegment', topicId: topic(1), range: 0, segment: 1, seen: [] } as const
  assert.ok(run(state, { ...at, change: 'add', replica: node(2) }).ok)
  const drop = { ...at, change: 'drop', replica: node(1) } as const
  refused(run(state, drop), 'METADATA_CONFLICT')
  run(state, settle('digest'))
  assert.ok(run(state, drop).ok)
})

test('a roll records which replicas hold the uncommitted tail, and settling replaces that with a digest', () => {
  const state = withTopic()
  roll(state, 5, 3)
  const tail = { from: 3, holders: [node(1)], token: 'next' }
  assert.deepEqual([sealedOne(state)?.tail, sealedOne(state)?.digest], [tail, ''])
  assert.ok(run(state, settle('digest')).ok)
  const settled = sealedOne(state)
  assert.deepEqual([settled?.tail, settled?.digest], [undefined, 'digest'])
  assert.deepEqual(run(state, settle('digest')).ok && sealedOne(state), settled)
  refused(run(state, settle('another')), 'METADATA_CONFLICT')
  assert.equal(sealedOne(state)?.digest, 'digest')
})

test('settling a segment requires that it is sealed and that a digest is given', () => {
  const state = withTopic()
  refused(run(state, settle('digest')), 'METADATA_CONFLICT')
  roll(state, 1, 1)
  refused(run(state, settle('')), 'INTERNAL')
  refused(run(state, settle('digest', 2)), 'METADATA_CONFLICT')
  refused(run(state, settle('digest', 3)), 'METADATA_CONFLICT')
  assert.ok(run(state, settle('digest')).ok)
})

test('a roll is refused if its tail is out of bounds or has no token; an empty tail is omitted', () => {
  const state = withTopic()
  refused(roll(state, 2, 3), 'INTERNAL')
  refused(roll(state, 2, -1), 'INTERNAL')
  refused(roll(state, 2, 1, ''), 'INTERNAL')
  assert.ok(roll(state, 2, 2).ok)
  assert.equal(sealedOne(state)?.tail, undefined)
})

test('a version 1 RollSegment command decodes with an empty tail', () => {
  const bytes = Buffer.from(ROLL_1, 'hex')
  const command = decodeCommand(bytes)
  assert.ok(command.kind === 'RollSegment')
  assert.deepEqual([command.endEntry, command.tailFrom], [3, 3])
  assert.deepEqual(command.nextOffsets, [3, 3])
  assert.deepEqual(command.placement, placement('t'))
})

test('a version 1 ReassignSegment command, without expected replicas, applies unconditionally', () => {
  const state = withTopic()
  roll(state, 3, 1)
  const command = decodeCommand(Buffer.from(REASSIGN_1, 'hex'))
  assert.ok(command.kind === 'ReassignSegment')
  assert.deepEqual([command.change, command.replica, command.seen], ['add', node(2), []])
  assert.ok(run(state, command).ok)
  assert.deepEqual(sealedOne(state)?.replicas, [node(1), node(2)])
})

test('a version 2 metadata snapshot decodes to the state that the same commands produce today', () => {
  const state = emptyState()
  run(state, { kind: 'AddNode', nodeId: node(1) })
  run(state, createTopic({ policy: policy({ partitions: 2 }) }))
  assert.ok(roll(state, 3, 3, 't').ok)
  const old = decodeSnapshot(Buffer.from(SNAPSHOT_2, 'hex'))
  assert.deepEqual(encodeSnapshot(old), encodeSnapshot(state))
  assert.equal(openOf(onlyRange(old))?.segment, 2)
})

/** Bytes as version 1 of the commands and version 2 of the snapshot were written. */
const ROLL_1: string = [
  '0501aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa1000000000000000000000001000000000000000000000003000000020000',
  '0000000000030000000000000003010000000000000000000000000000000100017400086469676573742d7400000000',
  '00000005',
].join('')
const REASSIGN_1: string = [
  '0901aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa10000000000000000000000010000000000000000000000000000000002',
].join('')
const SNAPSHOT_2: string = [
  '000200000000000000030000000000000001000000000200000001000000000000000000000000000000010000000100',
  '00000001aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa100066576656e74730000000000000002000000000000000001000000',
  '000000000100000000000000010200000000240c8400ffffffffffffffff000000004000000000000000000f42400000',
  '00000036ee8000000000001000000100000000000003e800000000000000020000000100000000000200000000000000',
  '000000000000000000000000010000000000000000000000020000000000000000000000020000000000000001000000',
  '000000000301000000000000000000000000000000010000000200000000000000000000000000000000000000000000',
  '03e800000000000000000000000000000002ffffffffffffffff01000000000000000000000000000000010000000200',
  '00000000000003000000000000000300000000000000050000000000017400086469676573742d74',
].join('')

test('the size of a settled segment is kept by the log and by snapshots', () => {
  const state = withTopic()
  roll(state, 3, 3)
  assert.ok(run(state, decodeCommand(encodeCommand({ ...settle('d'), bytes: 2 ** 33 }))).ok)
  assert.equal(sealedOne(decodeSnapshot(encodeSnapshot(state)))?.bytes, 2 ** 33)
})

test('older SettleSegment commands and snapshots decode without a segment size', () => {
  const command = '1001aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa1000000000000000000000001000164'
  const snapshot = [
    '00030000000000000003000000000000000100000000010000000000000001aaaaaaaaaaaaaaaaaaaaaaaaaaaaaa',
    'a100066576656e747300000000000000020000000000000000010000000000000001000000000000000102000000',
    '00240c8400ffffffffffffffff000000004000000000000000000f4240000000000036ee80000000000010000001',
    '00000000000003e80000000000000003000000010000000000020000000000000000000000000000000000000001',
    '00000000000000000000000200000000000000000000000200000000000000010000000000000003010000000000',
    '0000000000000000000001000000020000000000000000000000000000000000000000000003e800000000000000',
    '00000164000000000000000002ffffffffffffffff01000000000000000000000000000000010000000200000000',
    '00000003000000000000000300000000000000050000000000046e657874000b6469676573742d6e657874000000',
  ].join('')
  const state = withTopic()
  roll(state, 3, 3)
  assert.deepEqual(decodeCommand(Buffer.from(command, 'hex')), settle('d'))
  run(state, settle('d'))
  assert.deepEqual(decodeSnapshot(Buffer.from(snapshot, 'hex')), state)
})

test('a roll with a digest settles its segment, and gives it the replicas that the range regains', () => {
  const state = emptyState()
  const three = policy({ partitions: 2, replicationFactor: 3, minInsyncReplicas: 1 })
  run(state, createTopic({ policy: three, placement: [placement('', [node(1)])] }))
  const contents = { digest: 'digest', bytes: 300 }
  const rollOnto = (numbers: readonly number[], tailFrom: number = 3) =>
    run(state, {
      ...rollAt(given(onlyRange(state), 3)),
      tailFrom,
      placement: placement('next', numbers.map(node)),
      contents,
    })
  refused(rollOnto([1], 2), 'INTERNAL')
  for (const numbers of [[2, 1], [1, 3, 4], [1]]) assert.ok(rollOnto(numbers).ok)
  const sealed = onlyRange(state).segments.slice(0, -1)
  assert.deepEqual(
    sealed.map(({ replicas }) => replicas),
    [
      [1, 2],
      [2, 1],
      [1, 3, 4],
    ].map((numbers) => numbers.map(node)),
  )
  for (const { digest, bytes } of sealed) assert.deepEqual({ digest, bytes }, contents)
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state)), state)
})
