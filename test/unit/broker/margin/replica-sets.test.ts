import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReplicaSets } from '../../../../src/broker/margin/replica-sets.ts'
import type { Segment, Topic } from '../../../../src/core/metadata/types.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import { node, policy, topic } from '../../../support/metadata.ts'

test('a survey reads only the segments that have changed, and agrees with a full count', () => {
  let reads = 0
  const sealed = (segment: number, broker: number = segment % 3) =>
    ({
      segment,
      state: 'sealed',
      replicas: [node(broker)],
      get endEntry() {
        reads++
        return 1
      },
    }) as unknown as Segment
  const topics = new Map<Topic['topicId'], Topic>()
  const sets = new ReplicaSets(() => topics)
  const readsAfter = (segments: readonly Segment[], changes: Partial<TopicPolicy> = {}) => {
    topics.set(topic(1), {
      policy: policy(changes),
      ranges: [{ range: 0, segments }],
    } as unknown as Topic)
    const expected = new ReplicaSets(() => topics).read([0])
    reads = 0
    sets.onChanged([topic(1)], 0)
    assert.deepEqual(new Set(sets.read([0])), new Set(expected))
    return reads
  }
  const first = Array.from({ length: 1000 }, (_, i) => sealed(i))
  assert.equal(readsAfter(first), 1000)
  const later = [...first.with(500, sealed(500, 7)).slice(2), sealed(1000)]
  assert.equal(readsAfter(later), 5)
  assert.equal(readsAfter(later, { retentionMs: 1 }), 0)
  assert.equal(readsAfter(later, { replicationFactor: 5 }), 2 * later.length)
})
