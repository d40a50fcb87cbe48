// Counts the segments of the shards that this broker leads by replica set. After a shard's first
// read, only the segments that have changed are counted again.

import type { ReplicaSet } from '../../core/margin/survey.ts'
import { isOffloaded } from '../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import { isHistory } from '../../core/segment/history.ts'
import type { TopicId } from '../../model/ids.ts'
import { rangeChanges, segmentChanges } from '../metadata/changed-segments.ts'

interface SizedSet extends ReplicaSet {
  /** Of the verified segments that need room to move. */
  readonly bytes: number
}

type Sets = Map<string, SizedSet>

interface Tally {
  readonly sets: Sets
  /** The version of each topic that `sets` includes. */
  readonly counted: Map<TopicId, Topic>
  readonly stale: Set<TopicId>
}

export class ReplicaSets {
  private readonly topicsOf: (shard: number) => ReadonlyMap<TopicId, Topic>
  private tallies = new Map<number, Tally>()

  constructor(topicsOf: (shard: number) => ReadonlyMap<TopicId, Topic>) {
    this.topicsOf = topicsOf
  }

  onChanged(changed: readonly TopicId[], shard: number): void {
    const tally = this.tallies.get(shard)
    if (tally === undefined) return
    for (const topicId of changed) {
      if (tally.counted.has(topicId) || this.topicsOf(shard).has(topicId)) tally.stale.add(topicId)
      else tally.stale.delete(topicId)
    }
  }

  /** Forgets all other shards. */
  read(shards: readonly number[]): readonly SizedSet[] {
    this.tallies = new Map(shards.map((shard) => [shard, this.refreshed(shard)]))
    const all: Sets = new Map()
    for (const { sets } of this.tallies.values()) for (const set of sets.values()) add(all, set)
    return [...all.values()]
  }

  private refreshed(shard: number): Tally {
    const topics = this.topicsOf(shard)
    const tally: Tally = this.tallies.get(shard) ?? {
      sets: new Map(),
      counted: new Map(),
      stale: new Set(topics.keys()),
    }
    for (const topicId of tally.stale) {
      const old = tally.counted.get(topicId)
      const topic = topics.get(topicId)
      const ranges =
        old?.policy.replicationFactor === topic?.policy.replicationFactor &&
        old?.policy.minInsyncReplicas === topic?.policy.minInsyncReplicas
          ? rangeChanges(topic, old)
          : [...rangeChanges(undefined, old), ...rangeChanges(topic, undefined)]
      const changes = ranges.flatMap(({ before, after }) => segmentChanges(after, before))
      for (const { before, after } of changes) {
        if (old && before) count(tally.sets, old, before, -1)
        if (topic && after) count(tally.sets, topic, after, 1)
      }
      if (topic === undefined) tally.counted.delete(topicId)
      else tally.counted.set(topicId, topic)
    }
    tally.stale.clear()
    return tally
  }
}

function count(sets: Sets, { policy }: Topic, segment: Segment, sign: 1 | -1): void {
  // These can be read without any replica.
  if (segment.endEntry === 0 || isOffloaded(segment)) return
  const { replicas } = segment
  const { replicationFactor } = policy
  add(sets, {
    replicas: [
      ...replicas.slice(0, replicationFactor).sort(),
      ...replicas.slice(replicationFactor).sort(),
    ],
    replicationFactor,
    minInsyncReplicas: segment.state === 'open' ? policy.minInsyncReplicas : 0,
    segments: sign,
    bytes: isHistory(segment) ? sign * (segment.bytes ?? 0) : 0,
  })
}

function add(sets: Sets, set: SizedSet): void {
  const key = `${set.replicationFactor} ${set.minInsyncReplicas} ${set.replicas.join()}`
  const segments = set.segments + (sets.get(key)?.segments ?? 0)
  if (segments === 0) sets.delete(key)
  else sets.set(key, { ...set, segments, bytes: set.bytes + (sets.get(key)?.bytes ?? 0) })
}
