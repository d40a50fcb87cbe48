import assert from 'node:assert/strict'
import { test } from 'node:test'
import { trimTopic } from '../../../../src/broker/object-storage/format/topic-cut.ts'
import { planRestore } from '../../../../src/broker/object-storage/restore/restore-plan.ts'
import { requirementOf } from '../../../../src/core/metadata/command-codec.ts'
import type { CommandOf } from '../../../../src/core/metadata/commands.ts'
import { stateFault } from '../../../../src/core/metadata/invariants.ts'
import { endOffsetsOf, isObsolete, rangeByNumber } from '../../../../src/core/metadata/lookup.ts'
import { emptyState } from '../../../../src/core/metadata/machine.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/metadata/snapshot.ts'
import type { Range, Topic } from '../../../../src/core/metadata/types.ts'
import { dropOf } from '../../../support/metadata/random-compaction.ts'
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

const topicId = topic(1)

/** Range 0 has offsets 0 to 9 of two partitions. Range 2 has three sealed segments of five more each. */
function separated() {
  const state = emptyState()
  const current = (): Topic => state.topics.get(topicId) ?? assert.fail()
  const range = (number: number): Range => rangeByNumber(current(), number) ?? assert.fail()
  run(state, createTopic({ policy: policy({ partitions: 2, cleanupPolicy: 'compact,delete' }) }))
  const separate = {
    kind: 'SeparatePartitions',
    topicId,
    changes: {},
    seen: current().policy,
  } as const
  assert.ok(run(state, separate).ok)
  const [left, right] = [
    { range: 1, ...placement() },
    { range: 2, ...placement() },
  ]
  const end = given(range(0), 10)
  const split = {
    kind: 'SplitRange',
    topicId,
    ...end,
    atPartition: 1,
    left,
    right,
    timeMs: 2,
  } as const
  refused(run(state, split), 'RANGE_FIXED')
  assert.ok(run(state, { ...split, isPending: true }).ok)
  for (let i = 0; i < 3; i++) run(state, rollAt(given(range(2), 5)))
  const drop = (belowSegment: number): CommandOf<'DropSegments'> => ({
    ...dropOf(current(), range(2), belowSegment),
    scope: 'range',
  })
  for (const command of [separate, { ...split, isPending: true as const }, drop(3)])
    assert.equal(requirementOf(command).level, 4)
  return { state, current, range, drop }
}

test("a range's drops leave its parent's end and the other partitions as they are", () => {
  const { state, current, range, drop } = separated()
  refused(run(state, dropOf(current(), range(2), 3)), 'METADATA_CONFLICT')
  for (const [belowSegment, start] of [
    [3, 15],
    [3, 15],
    [4, 20],
    [9, 25],
  ] as const) {
    assert.ok(run(state, drop(belowSegment)).ok)
    assert.deepEqual(current().logStartOffsets, [0, start])
    assert.deepEqual(endOffsetsOf(current(), range(0), 0), [10, 10])
    assert.ok(isObsolete(current(), { topicId, range: 2, segment: 2 }))
    assert.equal(stateFault(state), undefined)
  }
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state)).topics.get(topicId), current())
  run(state, { ...dropOf(current(), range(0), 2), scope: 'partition' })
  run(state, drop(9))
  assert.deepEqual([current().logStartOffsets, range(2).segments.length], [[10, 25], 1])
})

test('a compaction cannot commit after its input has become a boundary segment', () => {
  const { state, drop } = separated()
  const span = { firstPartition: 0, endPartition: 2 }
  run(state, { kind: 'BeginCompaction', topicId, ...span, outputs: 1, owner: node(1) })
  run(state, drop(4))
  const contents = { endEntry: 1, bytes: 1, digest: 'a', replicas: [node(1)], firstOffsets: [10] }
  const outputs = [{ segment: 2, generation: 1, openedAtMs: 2, ...contents }]
  const replacements = [{ range: 2, inputs: [2], outputs }]
  const commit = { topicId, generation: 1, replacements, checkpoints: [] }
  refused(run(state, { kind: 'CommitCompaction', ...commit }), 'METADATA_CONFLICT')
})

test("a backup neither lowers the log start into a boundary segment's offsets nor combines it", () => {
  const { state, current, range, drop } = separated()
  run(state, drop(3))
  const trimmed = trimTopic(current(), { ends: [10, 25], logStarts: [0, 0] })
  assert.deepEqual(trimmed.logStartOffsets, [0, 15])
  const planned = planRestore(current(), 1).segments.filter((one) => one.range === range(2))
  assert.deepEqual(
    planned.map(({ from, to }) => [from, to]),
    [
      [0, 1],
      [1, 3],
    ],
  )
})
