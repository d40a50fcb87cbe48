// The epochs of group members are offsets in the assignments topic, and the offsets topic refuses
// lower ones than it has seen. Members can join again, so that topic always restarts far ahead.

import { assert } from '../../../base/assert.ts'
import type { TopicId } from '../../../model/ids.ts'
import { ASSIGNMENTS_TOPIC } from '../../../model/topic/system-topics.ts'
import type { CommandOf } from '../commands.ts'
import { openOf } from '../lookup.ts'
import { putTopic } from '../machine.ts'
import { createTopic } from '../topics.ts'
import type { MetadataState, Topic } from '../types.ts'

/** Gives it the shape of the offsets topic. Created on demand instead, it would start at offset 0. */
export function recreateAssignments(state: MetadataState, offsets: Topic, topicId: TopicId): void {
  const placement = offsets.active.map((range) => ({
    replicas: openOf(range)?.replicas ?? [],
    token: '',
    stateDigest: '',
  }))
  const { topic } = createTopic(state, {
    kind: 'CreateTopic',
    name: ASSIGNMENTS_TOPIC,
    topicId,
    // An earlier recovery may have left fewer replicas than the minimum.
    policy: { ...offsets.policy, ranges: 1, minInsyncReplicas: 1 },
    placement,
    creationToken: '',
    ifNotExists: false,
    system: true,
    timeMs: offsets.createdAtMs,
  })
  assert(topic !== undefined, 'the policy and replicas of one system topic suit another')
  putTopic(state, { ...topic, policy: offsets.policy })
}

/** The log may be of any age, but has had fewer records than there were milliseconds. */
export function withLaterEpochs(command: CommandOf<'RecoverTopic'>): CommandOf<'RecoverTopic'> {
  const open = command.open.map((each) => ({
    ...each,
    offset: each.offset + Math.floor(command.timeMs),
  }))
  return { ...command, open }
}
