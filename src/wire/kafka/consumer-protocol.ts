// The subscriptions and assignments that consumers embed in group requests. Later versions only
// append fields, so version 0 reads them all.

import { Truncated } from '../../base/cursor.ts'
import type { GroupMember } from '../../model/group/summary.ts'
import { decode, encode } from './codec.ts'
import { KafkaReader, KafkaWriter } from './primitives.ts'

export const CONSUMER_PROTOCOL_TYPE = 'consumer'

const SUBSCRIBED_TOPICS = { version: 'int16', topics: 'string[]' } as const
const SUBSCRIPTION = { ...SUBSCRIBED_TOPICS, userData: 'bytes' } as const
const ASSIGNMENT = {
  version: 'int16',
  topics: ['[]', { topic: 'string', partitions: 'int32[]' }],
} as const

/** Empty if unreadable: a custom assignor may use any format. */
export function decodeAssignment(bytes: Uint8Array): GroupMember['assignment'] {
  if (bytes.length === 0) return []
  try {
    const { topics } = decode(new KafkaReader(bytes), ASSIGNMENT, 0)
    return topics.filter(({ partitions }) => partitions.every((partition) => partition >= 0))
  } catch (error) {
    if (error instanceof Truncated) return []
    throw error
  }
}

/** The subscribed topics. Empty if unreadable. */
export function decodeSubscription(bytes: Uint8Array): readonly string[] {
  try {
    return decode(new KafkaReader(bytes), SUBSCRIBED_TOPICS, 0).topics
  } catch (error) {
    if (error instanceof Truncated) return []
    throw error
  }
}

export function encodeAssignment(topics: GroupMember['assignment']): Uint8Array {
  const w = new KafkaWriter()
  encode(w, ASSIGNMENT, 0, { topics })
  const userDataBytes = 0
  return w.i32(userDataBytes).finish()
}

export function encodeSubscription(topics: readonly string[]): Uint8Array {
  const w = new KafkaWriter()
  encode(w, SUBSCRIPTION, 0, { topics })
  return w.finish()
}
