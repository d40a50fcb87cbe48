// Computes a group's target assignment. Both assignors give each partition to exactly one member that
// subscribes to its topic.

import { assert } from '../../../base/assert.ts'
import { appendTo, getOrAdd } from '../../../base/collections/maps.ts'
import type { AssignorName, SubscribedTopic } from '../../../model/group/consumer-group.ts'
import { keyOf, type PartitionKey, partitionOf } from './partition-keys.ts'

export interface Assignee {
  /** Orders the members for `range`. */
  readonly name: string
  /** Members with equal subscriptions should share one list, which saves time. */
  readonly topics: readonly SubscribedTopic[]
  readonly previous: Iterable<PartitionKey>
}

interface Share extends Assignee {
  readonly keys: Set<PartitionKey>
}

/** The topics that have the same subscribers. */
interface Pool {
  readonly shares: readonly Share[]
  readonly topics: SubscribedTopic[]
}

/** With differing subscriptions, a move in one pool can allow another in the next. */
const PASSES_MAX = 10

/** Returns the partitions of each member, in the order of `members`. */
export function assign(assignor: AssignorName, members: readonly Assignee[]): Set<PartitionKey>[] {
  const shares = members.map((member) => ({ ...member, keys: new Set<PartitionKey>() }))
  const pools = poolsOf(shares)
  if (assignor === 'range') pools.forEach(assignRanges)
  else assignUniformly(pools)
  const given = shares.reduce((sum, { keys }) => sum + keys.size, 0)
  const subscribed = pools
    .flatMap(({ topics }) => topics)
    .reduce((sum, { partitions }) => sum + partitions, 0)
  assert(given === subscribed, 'each subscribed partition is in one target')
  return shares.map(({ keys }) => keys)
}

function poolsOf(shares: readonly Share[]): Pool[] {
  const bySubscription = new Map<readonly SubscribedTopic[], Share[]>()
  for (const share of shares) appendTo(bySubscription, share.topics, share)
  const subscribers = [...bySubscription.values()]
  const byTopic = new Map<string, { topic: SubscribedTopic; indexes: number[] }>()
  for (const [index, topics] of [...bySubscription.keys()].entries()) {
    for (const topic of topics) {
      const entry = getOrAdd(byTopic, topic.topicId, () => ({ topic, indexes: [] }))
      entry.indexes.push(index)
    }
  }
  const pools = new Map<string, Pool>()
  for (const { topic, indexes } of byTopic.values()) {
    const key = indexes.join()
    const pool = pools.get(key) ?? {
      shares: indexes.flatMap((i) => subscribers[i] ?? []),
      topics: [],
    }
    pools.set(key, pool)
    pool.topics.push(topic)
  }
  return [...pools.values()]
}

/** Consecutive partitions, so that topics of equal size give a member the same partition numbers. */
function assignRanges({ shares, topics }: Pool): void {
  const ordered = shares.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  for (const { topicId, partitions } of topics) {
    let next = 0
    for (const [index, { keys }] of ordered.entries()) {
      if (next === partitions) break
      const end = next + Math.ceil((partitions - next) / (ordered.length - index))
      while (next < end) keys.add(keyOf(topicId, next++))
    }
  }
}

/** Keeps the previous owners, and then moves only as many partitions as an even load needs. */
function assignUniformly(pools: readonly Pool[]): void {
  const previous = new Map<PartitionKey, Share>()
  for (const share of new Set(pools.flatMap(({ shares }) => shares)))
    for (const key of share.previous) previous.set(key, share)
  // A pool with few members has the least choice, so it goes first.
  const states = pools
    .toSorted((a, b) => a.shares.length - b.shares.length)
    .map((pool) => keepPrevious(pool, previous))
  for (const { held, free } of states) {
    const receivers = leastLoaded([...held.keys()])
    for (const key of free) give(held, receivers.next().value, key)
  }
  for (let pass = 0; pass < PASSES_MAX; pass++)
    if (!states.map(({ held }) => balance(held)).includes(true)) return
}

/** Each member's partitions within one pool. */
type Held = Map<Share, PartitionKey[]>

function keepPrevious(
  { shares, topics }: Pool,
  previous: ReadonlyMap<PartitionKey, Share>,
): { held: Held; free: PartitionKey[] } {
  const held: Held = new Map(shares.map((share) => [share, []]))
  const free: PartitionKey[] = []
  for (const { topicId, partitions } of topics) {
    for (let partition = 0; partition < partitions; partition++) {
      const key = keyOf(topicId, partition)
      const owner = previous.get(key)
      if (owner !== undefined && held.has(owner)) give(held, owner, key)
      else free.push(key)
    }
  }
  return { held, free }
}

function give(held: Held, share: Share, key: PartitionKey): void {
  share.keys.add(key)
  appendTo(held, share, key)
}

/** Returns whether it moved a partition. */
function balance(held: Held): boolean {
  const receivers = leastLoaded([...held.keys()])
  const donors = [...held]
    .filter(([, keys]) => keys.length > 0)
    .sort(([a], [b]) => b.keys.size - a.keys.size)
  const sorted = new Set<Share>()
  let receiver = receivers.next().value
  for (let level = donors[0]?.[0].keys.size ?? 0; level >= receiver.keys.size + 2; level--) {
    for (const [donor, keys] of donors) {
      if (keys.length === 0) continue
      if (donor.keys.size < level || level < receiver.keys.size + 2) break
      // Giving away the highest partition numbers spreads each topic over the members.
      if (!sorted.has(donor)) keys.sort((a, b) => partitionOf(a) - partitionOf(b))
      sorted.add(donor)
      const key = keys.pop() as PartitionKey
      donor.keys.delete(key)
      give(held, receiver, key)
      receiver = receivers.next().value
    }
  }
  return sorted.size > 0
}

/** Yields a member with the fewest partitions. It must get one before the next is requested. */
function* leastLoaded(shares: Share[]): Generator<Share, never> {
  const loads = shares.sort((a, b) => a.keys.size - b.keys.size).map(({ keys }) => keys.size)
  for (let level = loads[0] ?? 0; ; level++)
    for (let at = 0; (loads[at] ?? Infinity) <= level; at++) yield shares[at] as Share
}
