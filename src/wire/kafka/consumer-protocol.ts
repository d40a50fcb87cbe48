// The subscriptions and assignments that consumers embed in group requests. Later versions only
// append fields, so an earlier version reads them all.

import { EMPTY } from '../../base/bytes.ts'
import { Truncated } from '../../base/cursor.ts'
import type { EmbeddedAssignment, EmbeddedSubscription } from '../../model/group/kafka-group.ts'
import type { GroupMember } from '../../model/group/summary.ts'
import { decode, encode } from './codec.ts'
import { KafkaReader, KafkaWriter } from './primitives.ts'
import type { Decoded, StructSchema } from './schema.ts'

const TOPIC_PARTITIONS = { topic: 'string', partitions: 'int32[]' } as const
const SUBSCRIBED_TOPICS = { version: 'int16', topics: 'string[]' } as const
const SUBSCRIPTION = {
  ...SUBSCRIBED_TOPICS,
  userData: 'bytes?',
  owned: ['[] 1+', TOPIC_PARTITIONS],
  generation: 'int32 2+',
  rackId: 'string? 3+',
} as const
const ASSIGNED_TOPICS = { version: 'int16', topics: ['[]', TOPIC_PARTITIONS] } as const
const ASSIGNMENT = { ...ASSIGNED_TOPICS, userData: 'bytes?' } as const
const VERSION_MAX = 3

type Topics = GroupMember['assignment']

/** Empty if unreadable: a custom assignor may use any format. */
export function assignedTopics(bytes: Uint8Array): Topics {
  return valid(tryDecode(bytes, ASSIGNED_TOPICS)?.topics ?? [])
}

/** Empty if unreadable. */
export function subscribedTopics(bytes: Uint8Array): readonly string[] {
  return tryDecode(bytes, SUBSCRIBED_TOPICS)?.topics ?? []
}

export function decodeAssignment(bytes: Uint8Array): EmbeddedAssignment | undefined {
  if (bytes.length === 0) return { topics: [], hasUserData: false }
  const found = tryDecode(bytes, ASSIGNMENT)
  return found && { topics: valid(found.topics), hasUserData: (found.userData?.length ?? 0) > 0 }
}

export function decodeSubscription(bytes: Uint8Array): EmbeddedSubscription | undefined {
  const found = tryDecode(bytes, SUBSCRIPTION)
  return found && { topics: found.topics, owned: valid(found.owned), rackId: found.rackId }
}

/** With a `subscription`, in its version. */
export function encodeAssignment(topics: Topics, subscription?: Uint8Array): Uint8Array {
  const w = new KafkaWriter()
  const version = subscription === undefined ? 0 : versionOf(subscription)
  encode(w, ASSIGNMENT, version, { version, topics, userData: subscription ? null : EMPTY })
  return w.finish()
}

function versionOf([high = 0, low = 0]: Uint8Array): number {
  return Math.min(high * 256 + low, VERSION_MAX)
}

function valid(topics: Topics): Topics {
  return topics.filter(({ partitions }) => partitions.every((partition) => partition >= 0))
}

function tryDecode<S extends StructSchema>(bytes: Uint8Array, schema: S): Decoded<S> | undefined {
  try {
    return decode(new KafkaReader(bytes), schema, versionOf(bytes))
  } catch (error) {
    if (error instanceof Truncated) return undefined
    throw error
  }
}

export function encodeSubscription(topics: readonly string[]): Uint8Array {
  const w = new KafkaWriter()
  encode(w, SUBSCRIPTION, 0, { topics, userData: EMPTY })
  return w.finish()
}
