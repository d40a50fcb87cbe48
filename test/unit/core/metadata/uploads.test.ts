import assert from 'node:assert/strict'
import { test } from 'node:test'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import { replicateSegments } from '../../../../src/core/metadata/restored-segments.ts'
import { withRange } from '../../../../src/core/metadata/topic.ts'
import type { Range, Segment, Topic } from '../../../../src/core/metadata/types.ts'
import { forgetUploads } from '../../../../src/core/metadata/uploads.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import { createTopic, node, randomRun, topic } from '../../../support/metadata.ts'

const [A, B, C] = ['a', 'b', 'c'].map((digit) => digit.repeat(32)) as [NodeId, NodeId, NodeId]
const UPLOAD = { id: '0'.repeat(16), parts: 1, bytes: 9, maxTimestamp: 0, hasTransactions: false }

/** Whether a topic with two replicas forgets the upload of a segment on these brokers. */
function forgets(replicas: NodeId[], seen: object = {}, policy: object = {}): boolean {
  const state = emptyState()
  randomRun(state, 1, 20, () => {})
  const [any] = state.topics.values() as unknown as [Topic]
  const range = any.ranges[0] as Range
  const segment = { ...(range.segments[0] as Segment), replicas, upload: UPLOAD }
  const topic = {
    ...withRange(any, { ...range, segments: [segment] }),
    policy: { ...any.policy, replicationFactor: 2, remoteStorage: 'disabled', ...policy },
  } as Topic
  const step = forgetUploads(topic, {
    kind: 'ForgetUploads',
    topicId: topic.topicId,
    range: range.range,
    segments: [{ segment: segment.segment, uploadId: UPLOAD.id, replicas, ...seen }],
  })
  return (step.topic ?? topic).ranges[0]?.segments[0]?.upload === undefined
}

test('an upload is forgotten only with a full, unchanged set of replicas and without tiering', () => {
  assert.equal(forgets([A, B]), true)
  assert.equal(forgets([A]), false)
  assert.equal(forgets([]), false)
  assert.equal(forgets([A, B], { replicas: [A, C] }), false)
  assert.equal(forgets([A, B], { uploadId: '1'.repeat(16) }), false)
  assert.equal(forgets([A, B], {}, { remoteStorage: 'enabled' }), false)
})

const REPLICAS = [node(1), node(2)]
const RESTORED = { ...UPLOAD, id: `r${UPLOAD.id}` }

function replicasAfter(changes: Partial<Segment>, policy: Partial<TopicPolicy> = {}): number {
  const state = emptyState()
  apply(state, createTopic({}), 1)
  const created = state.topics.get(topic(1)) as Topic
  const range = created.ranges[0] as Range
  const segment = { ...(range.segments[0] as Segment), replicas: [], upload: RESTORED, ...changes }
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
  assert.equal(replicasAfter({ upload: UPLOAD }), 0)
  assert.equal(replicasAfter({}, { remoteStorage: 'enabled' }), 0)
  assert.equal(replicasAfter({}, { localRetentionBytes: 0 }), 0)
})
