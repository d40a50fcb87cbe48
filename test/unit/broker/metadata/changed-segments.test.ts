import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { changedSegments, rangeChanges } from '../../../../src/broker/metadata/changed-segments.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import type { Topic } from '../../../../src/core/metadata/types.ts'
import { randomCommand } from '../../../support/metadata.ts'

function without<T>(items: readonly T[] = [], others: readonly T[] = []): T[] {
  return items.filter((item) => !others.includes(item))
}

function segmentsOf(topic: Topic | undefined) {
  return topic?.ranges.flatMap(({ segments }) => segments)
}

test('the diff of two versions of a topic matches a full comparison', () => {
  const random = prng(1)
  const state = emptyState()
  let earlier = new Map(state.topics)
  for (let index = 1; index <= 3000; index++) {
    apply(state, randomCommand(state, random), index)
    if (random.below(4) > 0) continue
    for (const topicId of new Set([...earlier.keys(), ...state.topics.keys()])) {
      const [old, topic] = [earlier.get(topicId), state.topics.get(topicId)]
      const changes = rangeChanges(topic, old)
      const added = changes.flatMap(({ after }) => after ?? [])
      const removed = changes.flatMap(({ before }) => before ?? [])
      assert.deepEqual(added, without(topic?.ranges, old?.ranges))
      assert.deepEqual(removed, without(old?.ranges, topic?.ranges))
      if (topic === undefined) continue
      const segments = Array.from(changedSegments(topic, old), ({ segment }) => segment)
      assert.deepEqual(segments, without(segmentsOf(topic), segmentsOf(old)))
    }
    earlier = new Map(state.topics)
  }
})
