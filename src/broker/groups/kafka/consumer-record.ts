// The stored form of a consumer group: format 2 of a Kafka group's record, from feature level 2 on.

import {
  ASSIGNORS,
  type ConsumerGroupSnapshot,
  topicNamer,
} from '../../../model/group/consumer-group.ts'
import type { GroupMember } from '../../../model/group/summary.ts'
import type { TopicId } from '../../../model/ids.ts'
import { decode, encode } from '../../../wire/kafka/codec.ts'
import type { KafkaReader, KafkaWriter } from '../../../wire/kafka/primitives.ts'

const PARTITIONS = { topicId: 'uuid', partitions: 'int32[]' } as const
const GRANTED = { ...PARTITIONS, epoch: 'int32' } as const
const RECORD = {
  groupEpoch: 'int32',
  assignmentEpoch: 'int32',
  topics: ['[]', { name: 'string', topicId: 'uuid', partitions: 'int32' }],
  subscriptions: [
    '[]',
    { topics: 'string[]', pattern: 'string', user: 'string', matches: 'string[]' },
  ],
  members: [
    '[]',
    {
      memberId: 'string',
      groupInstanceId: 'string?',
      rackId: 'string?',
      clientId: 'string',
      clientHost: 'string',
      sessionTimeoutMs: 'int32',
      rebalanceTimeoutMs: 'int32',
      assignor: 'string?',
      protocols: ['[]', { name: 'string', metadata: 'bytes' }],
      subscription: 'int32',
      epoch: 'int32',
      previousEpoch: 'int32',
      assigned: ['[]', GRANTED],
      revoking: ['[]', GRANTED],
      target: ['[]', PARTITIONS],
    },
  ],
} as const

export function writeConsumerGroup(w: KafkaWriter, snapshot: ConsumerGroupSnapshot): void {
  w.flexible = true
  encode(w, RECORD, 0, snapshot)
}

export function readConsumerGroup(r: KafkaReader): ConsumerGroupSnapshot {
  r.flexible = true
  const { topics, members, ...group } = decode(r, RECORD, 0)
  return {
    ...group,
    topics: topics.map((topic) => ({ ...topic, topicId: topic.topicId as TopicId })),
    members: members.map((member) => ({
      ...member,
      assignor: ASSIGNORS.find((name) => name === member.assignor) ?? null,
    })),
  }
}

/** The members as the SDK, the CLI and the console show them. */
export function consumerMembers(snapshot: ConsumerGroupSnapshot): GroupMember[] {
  const named = topicNamer(snapshot)
  return snapshot.members.map(({ memberId, groupInstanceId, clientId, assigned, revoking }) => ({
    memberId,
    clientId: groupInstanceId ?? clientId,
    assignment: named([...assigned, ...revoking]).map(({ topic, partitions }) => ({
      topic,
      partitions,
    })),
  }))
}
