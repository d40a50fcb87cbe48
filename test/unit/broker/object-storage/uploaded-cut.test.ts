import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { uploadedCut } from '../../../../src/broker/object-storage/format/uploaded-cut.ts'
import { topicFault } from '../../../../src/core/metadata/invariants.ts'
import { activeOf, needsUpload, segmentsOf } from '../../../../src/core/metadata/lookup.ts'
import { emptyState } from '../../../../src/core/metadata/machine.ts'
import type { Segment, Topic } from '../../../../src/core/metadata/types.ts'
import { randomRun } from '../../../support/metadata.ts'

const UPLOAD = { id: '0'.repeat(16), parts: 1, bytes: 9, maxTimestamp: 0, hasTransactions: false }

function withUploads(topic: Topic, isUploaded: () => boolean): Topic {
  const uploaded = (segment: Segment): Segment =>
    needsUpload(segment) && isUploaded()
      ? { ...segment, digest: 'digest', tail: undefined, upload: UPLOAD }
      : segment
  const ranges = topic.ranges.map((range) => ({ ...range, segments: range.segments.map(uploaded) }))
  return { ...topic, ranges, active: activeOf(ranges) }
}

function checkPartition(topic: Topic, cut: Topic, partition: number): void {
  const all = segmentsOf(topic, partition)
  const kept = segmentsOf(cut, partition)
  const missing = all.findIndex(({ segment }) => segment.state === 'open' || needsUpload(segment))
  const places = (segments: typeof all) => segments.map(({ firstOffset }) => firstOffset)
  assert.deepEqual(places(kept), places(all.slice(0, kept.length)))
  assert.ok(kept.length <= missing + 1)
  // Only the other parent of a merge can end a partition earlier.
  if (all.every(({ range }) => range.parents.length < 2)) assert.equal(kept.length, missing + 1)
  const start = Math.min(topic.logStartOffsets[partition] ?? 0, kept.at(-1)?.firstOffset ?? 0)
  assert.equal(cut.logStartOffsets[partition], start)
}

test('the uploaded part of any topic is valid, and has each partition up to its first missing upload', () => {
  const seen = { reopened: 0, added: 0 }
  for (let seed = 0; seed < 400; seed++) {
    const state = emptyState()
    const chance = prng(seed)
    randomRun(state, seed, 200, () => {
      if (chance.below(10) > 0) return
      for (const plain of state.topics.values()) {
        const topic = withUploads(plain, () => chance.below(4) > 0)
        const cut = uploadedCut(topic)
        assert.equal(topicFault(cut), undefined, `seed ${seed}`)
        for (const partition of topic.logStartOffsets.keys()) checkPartition(topic, cut, partition)
        if (cut.ranges.length < topic.ranges.length) seen.reopened++
        if (cut.nextRange > topic.nextRange) seen.added++
      }
    })
  }
  assert.ok(seen.reopened > 0 && seen.added > 0, JSON.stringify(seen))
})
