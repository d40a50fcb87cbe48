// Converts between a Kafka group's snapshot and its entry in the offset store.

import { assert } from '../../../base/assert.ts'
import { GROUP_PHASES, type GroupSnapshot, NEW_GROUP } from '../../../model/group/kafka-group.ts'
import type { SaveGroupRequest, StoredGroup } from '../../../model/group/offsets.ts'
import type { GroupMember } from '../../../model/group/summary.ts'
import { decode, encode } from '../../../wire/kafka/codec.ts'
import {
  CONSUMER_PROTOCOL_TYPE,
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
  encodeSubscription,
} from '../../../wire/kafka/consumer-protocol.ts'
import { KafkaReader, KafkaWriter } from '../../../wire/kafka/primitives.ts'

/** The first byte of a stored record. */
const FORMAT_VERSION = 1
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

export function toStored(snapshot: GroupSnapshot): Omit<SaveGroupRequest, 'group' | 'version'> {
  const w = new KafkaWriter().u8(FORMAT_VERSION)
  encode(w, RECORD, FORMAT_VERSION, { ...snapshot, phase: GROUP_PHASES.indexOf(snapshot.phase) })
  const isConsumer = snapshot.protocolType === CONSUMER_PROTOCOL_TYPE
  const members = snapshot.members.map(({ memberId, groupInstanceId, clientId, assignment }) => ({
    memberId,
    clientId: groupInstanceId ?? clientId,
    assignment: isConsumer ? decodeAssignment(assignment) : [],
  }))
  return { generation: snapshot.generationId, members, record: w.finish() }
}

export function fromStored(stored: StoredGroup | undefined): GroupSnapshot {
  if (stored === undefined || stored.record.length === 0) return NEW_GROUP
  const r = new KafkaReader(stored.record)
  assert(r.u8() === FORMAT_VERSION, 'a stored Kafka group has a known format')
  const record = decode(r, RECORD, FORMAT_VERSION)
  const phase = record.members.length === 0 ? 'Empty' : GROUP_PHASES[record.phase]
  assert(phase !== undefined, 'a stored Kafka group has a known phase')
  return { ...record, phase, generationId: stored.generation }
}

/** The topics that the members subscribe to, whether or not they have partitions of them. */
export function subscribedTopics(stored: StoredGroup): string[] {
  const { protocolType, members } = stored.kind === 'kafka' ? fromStored(stored) : NEW_GROUP
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return []
  return members.flatMap(({ protocols: [first] }) =>
    first ? decodeSubscription(first.metadata) : [],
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
