// Assigns partitions with a consistent-hash ring. Each member computes the same result locally.
// A partition goes to the next subscriber clockwise that has room, so the subscribers of a topic
// differ by at most one partition.

import { utf8 } from '../../base/bytes.ts'
import { countWhere } from '../../base/collections/binary-search.ts'
import { GROUP_MEMBERS_MAX, type GroupMember } from '../../model/group/membership.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import type { TopicId } from '../../model/ids.ts'
import { murmur2 } from '../../model/topic/partitioner.ts'

const VIRTUAL_NODES = 20

/** The partitions that `memberId` should own. */
export function assignedTo(
  memberId: number,
  members: ReadonlyMap<number, GroupMember>,
): TopicPartition[] {
  const topics = new Map<TopicId, { name: string; count: number; subscribers: Set<GroupMember> }>()
  for (const { topicId, name } of members.get(memberId)?.topics ?? [])
    topics.set(topicId, { name, count: 0, subscribers: new Set() })
  for (const member of members.values()) {
    if (member.replaced) continue
    for (const { topicId, partitions } of member.topics) {
      const topic = topics.get(topicId)
      if (topic === undefined) continue
      topic.count = Math.max(topic.count, partitions)
      topic.subscribers.add(member)
    }
  }
  return [...topics].flatMap(([topicId, { name, count, subscribers }]) =>
    assignTopic(name, count, [...subscribers]).flatMap((owner, partition) =>
      owner === memberId ? [{ topicId, partition }] : [],
    ),
  )
}

/** The member id for each partition. */
function assignTopic(name: string, count: number, subscribers: GroupMember[]): number[] {
  const nodes = subscribers
    .map(({ memberId, profile }) => ({
      memberId,
      seed: murmur2(utf8(profile.instanceId || profile.consumerId)),
      load: 0,
    }))
    .sort((a, b) => a.seed - b.seed || a.memberId - b.memberId)
  // A token holds its position and its node's index in one number, which sorts natively.
  const ring = new Float64Array(nodes.length * VIRTUAL_NODES)
  for (const [index, { seed }] of nodes.entries())
    for (let i = 0; i < VIRTUAL_NODES; i++)
      ring[index * VIRTUAL_NODES + i] = position(seed, i) + index
  ring.sort()
  const share = Math.floor(count / nodes.length)
  let remainder = count % nodes.length
  const topicSeed = murmur2(utf8(name))
  return Array.from({ length: count }, (_, partition) => {
    for (let at = firstAtOrAfter(ring, position(topicSeed, partition)); ; at++) {
      const node = nodes[(ring[at % ring.length] as number) % GROUP_MEMBERS_MAX]
      if (node === undefined || node.load >= share + Math.sign(remainder)) continue
      if (++node.load > share) remainder--
      return node.memberId
    }
  })
}

/** The `n`th ring position of `seed`, mixed with the MurmurHash3 finaliser. */
function position(seed: number, n: number): number {
  let hash = seed ^ Math.imul(n + 1, 0x9e3779b1)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return ((hash ^ (hash >>> 16)) >>> 0) * GROUP_MEMBERS_MAX
}

function firstAtOrAfter(ring: Float64Array, value: number): number {
  return countWhere(ring.length, (i) => (ring[i] as number) < value)
}
