// Where a job puts the records of split and merged ranges.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  hasPendingWork,
  isDirty,
  type Plan,
  planJobs,
} from '../../../../src/broker/compaction/plan.ts'
import type { Command } from '../../../../src/core/metadata/commands.ts'
import { rangeByNumber } from '../../../../src/core/metadata/lookup.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import type { Range, Topic } from '../../../../src/core/metadata/types.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { createTopic, given, placement, policy } from '../../../support/metadata.ts'

const NOW = { earliestMs: 2000, latestMs: 2000, uptimeMs: 2000 }
/** An output holds a quarter of this. */
const LIMIT = 4 * MIB

/**
 *   range 0 [1] ─┬─ range 1 [2 3 4] ─┬─ range 3 [5 open]
 *                └─ range 2 [2]     ─┘
 *
 * With `splitAgain`, range 3 [5 6] continues in ranges 4 and 5, both [7 open].
 */
function merged(retentionBytes: number, splitAgain = false): Topic {
  const state = emptyState()
  const create = createTopic({
    policy: policy({
      partitions: 2,
      cleanupPolicy: 'compact,delete',
      segmentBytes: MIB,
      retentionBytes,
    }),
  })
  const { topicId, timeMs } = create
  const topic = () => state.topics.get(topicId) as Topic
  const end = (range: number) => given(rangeByNumber(topic(), range) as Range, 1)
  const child = (range: number) => ({ range, ...placement() })
  const run = (command: Command) =>
    assert.ok(apply(state, command, state.appliedIndex + 1).result.ok)
  const common = { topicId, timeMs }
  const roll = (range: number) =>
    run({ kind: 'RollSegment', ...common, ...end(range), tailFrom: 1, placement: placement() })
  const split = (range: number, next: number) => {
    const children = { left: child(next), right: child(next + 1) }
    run({ kind: 'SplitRange', ...common, ...end(range), atPartition: 1, ...children })
  }
  run(create)
  split(0, 1)
  roll(1)
  roll(1)
  run({ kind: 'MergeRange', ...common, left: end(1), right: end(2), child: child(3) })
  roll(3)
  if (splitAgain) {
    split(3, 4)
    roll(4)
    roll(5)
  }
  return topic()
}

/** The only job, if each sealed segment is settled and has this size. */
function planOf(topic: Topic, bytes: number): Plan {
  const ranges = topic.ranges.map((range) => ({
    ...range,
    segments: range.segments.map((segment) =>
      segment.state === 'open' ? segment : { ...segment, bytes, digest: 'settled' },
    ),
  }))
  const active = ranges.filter(({ state }) => state === 'active')
  const plans = planJobs({ ...topic, ranges, active }, NOW)
  assert.equal(plans.length, 1)
  return plans[0] as Plan
}

/** The segment numbers of each range's outputs. */
function outputsOf({ ranges }: Plan): Record<number, number[]> {
  return Object.fromEntries(
    ranges.map(({ range, outputs }) => [range.range, outputs.map(({ segment }) => segment)]),
  )
}

test('under retention_bytes, the parents of a merged range keep their own outputs', () => {
  assert.deepEqual(outputsOf(planOf(merged(LIMIT), MIB / 2)), {
    0: [],
    1: [1, 3],
    2: [1],
    3: [5],
  })
})

test('while the parents of a merged range keep their outputs, so do its descendants', () => {
  assert.deepEqual(outputsOf(planOf(merged(LIMIT, true), MIB / 2)), {
    0: [],
    1: [1, 3],
    2: [1],
    3: [5],
    4: [7],
    5: [7],
  })
})

test('the records of both parents move once they fit into one output', () => {
  const fitting = Math.floor(MIB / 5)
  assert.deepEqual(outputsOf(planOf(merged(LIMIT), fitting)), { 0: [], 1: [], 2: [], 3: [1, 5] })
  assert.deepEqual(outputsOf(planOf(merged(LIMIT), fitting + 1))[2], [1])
})

test('without retention_bytes, the records of both parents move whatever their size', () => {
  assert.deepEqual(outputsOf(planOf(merged(-1), MIB / 2)), { 0: [], 1: [], 2: [], 3: [1, 3, 5] })
})

test('parents that have kept their outputs make no further job due', () => {
  const topic = merged(LIMIT)
  const ranges = topic.ranges.slice(1).map((range) => ({
    ...range,
    segments: range.segments.map((segment) =>
      segment.state === 'open'
        ? segment
        : { ...segment, generation: 10 * range.range + segment.segment },
    ),
  }))
  const checkpoints = (ranges.at(-1)?.segments.at(-1)?.firstOffsets ?? []).map((cleanOffset) => ({
    cleanOffset,
    tombstoneOffset: 0,
    tombstoneTimeMs: 0,
  }))
  const compaction = { nextGeneration: 100, jobs: [], checkpoints }
  const plan = planOf({ ...topic, ranges, compaction }, MIB)
  assert.deepEqual(outputsOf(plan), { 1: [2, 3, 4], 2: [2], 3: [5] })
  assert.equal(isDirty(plan) || hasPendingWork(plan, []), false)
})
