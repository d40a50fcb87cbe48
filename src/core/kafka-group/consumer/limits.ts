// Whether a consumer group fits the offset store, once every partition is assigned and committed.
// Refusing a member here is better than failing the group's saves and commits later.

import type { Refusal } from '../../../model/group/consumer-group.ts'
import { GROUP_BYTES_MAX } from '../../../model/group/offsets.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { MEMBERS_MAX, PROFILE_BYTES_MAX } from '../members.ts'
import type { SharedSubscription, TopicLookup } from './subscriptions.ts'

const PARTITIONS_MAX = 20_000
/** The rest is for the metadata of commits. */
const STORED_BYTES_MAX = GROUP_BYTES_MAX - MIB / 8
/** A description lists each member's subscription in full. */
const DESCRIBED_BYTES_MAX = 16 * MIB

// Stored sizes, without names.
const MEMBER_BYTES = 64
const TOPIC_BYTES = 24
/** For each topic of which a member has partitions. */
const MEMBER_TOPIC_BYTES = 48
/** With its committed offset. */
const PARTITION_BYTES = 58

export interface GroupSize {
  readonly members: number
  readonly profileBytes: number
  readonly subscriptions: readonly Pick<
    SharedSubscription,
    'key' | 'topics' | 'matches' | 'members'
  >[]
}

export function sizeRefusal(size: GroupSize, lookUp: TopicLookup): Refusal | undefined {
  const message = exceededLimit(size, lookUp)
  return message === undefined ? undefined : { status: 'GROUP_MAX_SIZE_REACHED', message }
}

function exceededLimit(
  { members, profileBytes, subscriptions }: GroupSize,
  lookUp: TopicLookup,
): string | undefined {
  if (members > MEMBERS_MAX) return `a group may have ${MEMBERS_MAX} members`
  const keyBytes = sum(subscriptions, ({ key }) => key.length)
  const describedBytes = sum(subscriptions, (each) => each.key.length * each.members)
  if (profileBytes + keyBytes > PROFILE_BYTES_MAX || describedBytes > DESCRIBED_BYTES_MAX)
    return "the members' ids and subscriptions are too long; use patterns, or several groups"
  let partitions = 0
  // The ids are stored once more for the admin calls.
  let bytes = 2 * profileBytes + keyBytes + MEMBER_BYTES * members
  for (const { matches } of subscriptions) bytes += sum(matches, ({ length }) => length + 2)
  for (const name of new Set(
    subscriptions.flatMap(({ topics, matches }) => topics.concat(matches)),
  )) {
    const count = lookUp(name)?.partitions ?? 0
    if (count === 0) continue
    partitions += count
    bytes += TOPIC_BYTES + name.length + count * PARTITION_BYTES
    bytes += Math.min(count, members) * (MEMBER_TOPIC_BYTES + name.length)
  }
  if (partitions > PARTITIONS_MAX)
    return `the subscribed topics have ${partitions} partitions, and a group may have ${PARTITIONS_MAX}`
  if (bytes <= STORED_BYTES_MAX) return undefined
  return `the group would need ${bytes} bytes, and may have ${STORED_BYTES_MAX}; divide its topics among several groups`
}

function sum<T>(items: readonly T[], valueOf: (item: T) => number): number {
  return items.reduce((total, item) => total + valueOf(item), 0)
}
