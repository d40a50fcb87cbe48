import assert from 'node:assert/strict'
import { test } from 'node:test'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import { replicateSegments } from '../../../../src/core/metadata/restored-segments.ts'
import { withRange } from '../../../../src/core/metadata/topic.ts'
import type { Range, Segment, Topic } from '../../../../src/core/metadata/types.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import { createTopic, node, topic } from '../../../support/metadata.ts'

const REPLICAS = [node(1), node(2)]
const UPLOAD = {
  id: `r${'0'.repeat(16)}`,
  parts: 1,
  bytes: 9,
  maxTimestamp: 0,
  hasTransactions: false,
}

function replicasAfter(changes: Partial<Segment>, policy: Partial<TopicPolicy> = {}): number {
  const state = emptyState()
  apply(state, createTopic({}), 1)
  const created = state.topics.get(topic(1)) as Topic
  const range = created.ranges[0] as Range
  const segment = { ...(range.segments[0] as Segment), replicas: [], upload: UPLOAD, ...changes }
  const before = {
    ...withRange(created, { ...range, segments: [segment] }),
    policy: { ...created.policy, ...policy },
  }
  const step = replicateSegments(before, {
    kind: 'ReplicateSegments',
    topicId: before.topicId,
    range: range.range,
    segments: [segment.segment],
    replicas: REPLICAS,
  })
  return (step.topic ?? before).ranges[0]?.segments[0]?.replicas.length ?? assert.fail()
}

test('only a restored segment without replicas gets them, and only if the policy keeps local copies', () => {
  assert.equal(replicasAfter({}), 2)
  assert.equal(replicasAfter({}, { remoteStorage: 'enabled', cleanupPolicy: 'compact' }), 2)
  assert.equal(replicasAfter({ replicas: [node(3)] }), 1)
  assert.equal(replicasAfter({ upload: { ...UPLOAD, id: '0'.repeat(16) } }), 0)
  assert.equal(replicasAfter({}, { remoteStorage: 'enabled' }), 0)
  assert.equal(replicasAfter({}, { localRetentionBytes: 0 }), 0)
})
