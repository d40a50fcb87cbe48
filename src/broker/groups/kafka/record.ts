// Converts between a Kafka group's snapshot and its entry in the offset store.

import { assert } from '../../../base/assert.ts'
import {
  type AnyGroupSnapshot,
  ASSIGNORS,
  type ConsumerGroupSnapshot,
  isConsumerGroup,
  topicNamer,
} from '../../../model/group/consumer-group.ts'
import {
  CONSUMER_PROTOCOL_TYPE,
  GROUP_PHASES,
  type GroupSnapshot,
  NEW_GROUP,
} from '../../../model/group/kafka-group.ts'
import type { SaveGroupRequest, StoredGroup } from '../../../model/group/offsets.ts'
import type { GroupMember } from '../../../model/group/summary.ts'
import type { TopicId } from '../../../model/ids.ts'
import { decode, encode } from '../../../wire/kafka/codec.ts'
import {
  assignedTopics,
  encodeAssignment,
  encodeSubscription,
  subscribedTopics,
} from '../../../wire/kafka/consumer-protocol.ts'
import { KafkaReader, KafkaWriter } from '../../../wire/kafka/primitives.ts'

/** The first byte of a stored record. */
const FORMAT_VERSION = 1
const CONSUMER_FORMAT = 2
const RECORD = {
  phase: 'int8',
  protocolType: 'string',
  protocolName: 'string',
  leader: 'string',
  members: [
    '[]',
    {
      memberId: 'string',
      groupInstanceId: 'string?',
      clientId: 'string',
      clientHost: 'string',
      sessionTimeoutMs: 'int32',
      rebalanceTimeoutMs: 'int32',
      protocols: ['[]', { name: 'string', metadata: 'bytes' }],
      assignment: 'bytes',
    },
  ],
} as const

const PARTITIONS = { topicId: 'uuid', partitions: 'int32[]' } as const
const GRANTED = { ...PARTITIONS, epoch: 'int32' } as const
/** The stored form of a consumer group. */
const CONSUMER_RECORD = {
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

export function toStored(snapshot: AnyGroupSnapshot): Omit<SaveGroupRequest, 'group' | 'version'> {
  if (isConsumerGroup(snapshot)) {
    const w = new KafkaWriter().u8(CONSUMER_FORMAT)
    writeConsumerGroup(w, snapshot)
    return {
      generation: snapshot.assignmentEpoch,
      members: consumerMembers(snapshot),
      record: w.finish(),
    }
  }
  const w = new KafkaWriter().u8(FORMAT_VERSION)
  encode(w, RECORD, FORMAT_VERSION, { ...snapshot, phase: GROUP_PHASES.indexOf(snapshot.phase) })
  const isConsumer = snapshot.protocolType === CONSUMER_PROTOCOL_TYPE
  const members = snapshot.members.map(({ memberId, groupInstanceId, clientId, assignment }) => ({
    memberId,
    clientId: groupInstanceId ?? clientId,
    assignment: isConsumer ? assignedTopics(assignment) : [],
  }))
  return { generation: snapshot.generationId, members, record: w.finish() }
}

export function fromStored(stored: StoredGroup | undefined): AnyGroupSnapshot {
  if (stored === undefined || stored.record.length === 0) return NEW_GROUP
  const r = new KafkaReader(stored.record)
  const format = r.u8()
  if (format === CONSUMER_FORMAT) return readConsumerGroup(r)
  assert(format === FORMAT_VERSION, 'a stored Kafka group has a known format')
  const record = decode(r, RECORD, FORMAT_VERSION)
  const phase = record.members.length === 0 ? 'Empty' : GROUP_PHASES[record.phase]
  assert(phase !== undefined, 'a stored Kafka group has a known phase')
  return { ...record, phase, generationId: stored.generation }
}

export function protocolOf({ record }: StoredGroup): 'classic' | 'consumer' {
  return record[0] === CONSUMER_FORMAT ? 'consumer' : 'classic'
}

/** The topics that the members subscribe to, whether or not they have partitions of them. */
export function topicsInUse(stored: StoredGroup): string[] {
  const snapshot = stored.kind === 'kafka' ? fromStored(stored) : NEW_GROUP
  if (isConsumerGroup(snapshot)) return snapshot.topics.map(({ name }) => name)
  const { protocolType, members } = snapshot
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return []
  return members.flatMap(({ protocols: [first] }) =>
    first ? subscribedTopics(first.metadata) : [],
  )
}

/** Presents a native group to Kafka's admin tools. */
export function fromNative(members: readonly GroupMember[]): GroupSnapshot {
  const name = 'eastguard'
  return {
    ...NEW_GROUP,
    phase: members.length > 0 ? 'Stable' : 'Empty',
    protocolType: CONSUMER_PROTOCOL_TYPE,
    protocolName: name,
    members: members.map(({ memberId, clientId, assignment }) => ({
      memberId,
      clientId,
      groupInstanceId: null,
      clientHost: '',
      sessionTimeoutMs: 0,
      rebalanceTimeoutMs: 0,
      protocols: [{ name, metadata: encodeSubscription(assignment.map(({ topic }) => topic)) }],
      assignment: encodeAssignment(assignment),
    })),
  }
}

function writeConsumerGroup(w: KafkaWriter, snapshot: ConsumerGroupSnapshot): void {
  w.flexible = true
  encode(w, CONSUMER_RECORD, 0, snapshot)
}

function readConsumerGroup(r: KafkaReader): ConsumerGroupSnapshot {
  r.flexible = true
  const { topics, members, ...group } = decode(r, CONSUMER_RECORD, 0)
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
function consumerMembers(snapshot: ConsumerGroupSnapshot): GroupMember[] {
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
