// Coordinator state for one shard and term. Indexes the leaders of open segments, so that expired
// leases are found without scanning segments.

import { openOf } from '../../core/metadata/lookup.ts'
import type { Range, Topic } from '../../core/metadata/types.ts'
import type { LeaseGrantor } from '../../core/segment/lease-grantor.ts'
import { MetadataLagDetector } from '../../core/segment/metadata-lag-detector.ts'
import type { SegmentTiming } from '../../core/segment/types.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { rangeChanges } from '../metadata/changed-segments.ts'

interface LeaderLease {
  /** Number of open segments that the broker leads. */
  count: number
  /** When it became a leader. Its grace period starts no earlier. */
  readonly sinceMs: number
  expired: boolean
}

interface LedShardOptions {
  readonly shard: number
  readonly term: number
  /** All topics of the shard. */
  readonly topics: Iterable<Topic>
  readonly grantor: LeaseGrantor
  /** Must not precede this broker's election. */
  readonly nowMs: number
  /** How much longer the previous coordinator may grant leases. */
  readonly rivalLeaseMs: number
}

export class LedShard {
  readonly shard: number
  readonly term: number
  /** When this broker began to coordinate the shard. */
  readonly sinceMs: number
  readonly rivalGrantsEndMs: number
  readonly metadataLag: MetadataLagDetector = new MetadataLagDetector()
  private readonly grantor: LeaseGrantor
  private readonly leading = new Map<NodeId, LeaderLease>()
  /** The version of each topic that the index includes. */
  private readonly topics = new Map<TopicId, Topic>()

  constructor({ shard, term, topics, grantor, nowMs, rivalLeaseMs }: LedShardOptions) {
    this.rivalGrantsEndMs = nowMs + rivalLeaseMs
    this.shard = shard
    this.term = term
    this.sinceMs = nowMs
    this.grantor = grantor
    grantor.onElected(shard, nowMs)
    for (const topic of topics) this.onTopicChanged(topic.topicId, topic, nowMs)
  }

  /** Updates the index and returns the previous version. `topic` is undefined after a deletion. */
  onTopicChanged(topicId: TopicId, topic: Topic | undefined, nowMs: number): Topic | undefined {
    const old = this.topics.get(topicId)
    if (topic === undefined) this.topics.delete(topicId)
    else this.topics.set(topicId, topic)
    const changes = rangeChanges(topic, old)
    // Add before removing, so that a continuing leader keeps its state.
    for (const node of changes.flatMap(({ after }) => leaderOf(after))) this.count(node, nowMs)
    for (const node of changes.flatMap(({ before }) => leaderOf(before))) this.uncount(node)
    return old
  }

  private count(node: NodeId, nowMs: number): void {
    const leading = this.leading.get(node)
    if (leading !== undefined) leading.count++
    else this.leading.set(node, { count: 1, sinceMs: nowMs, expired: false })
  }

  private uncount(node: NodeId): void {
    const leading = this.leading.get(node)
    if (leading !== undefined && --leading.count === 0) this.leading.delete(node)
  }

  /** Start of the broker's current lease period. */
  confirmedMs(node: NodeId): number {
    const { sinceMs = 0 } = this.leading.get(node) ?? {}
    return Math.max(sinceMs, this.grantor.lastConfirmedMs(this.shard, node))
  }

  /** Restarts all lease periods after a process pause, during which renewals were missed. */
  onResumed(nowMs: number): void {
    this.grantor.onElected(this.shard, nowMs)
    this.metadataLag.clear()
  }

  get hasLeases(): boolean {
    return this.leading.size > 0
  }

  isLeaseExpired(node: NodeId): boolean {
    return this.leading.get(node)?.expired ?? false
  }

  /** Whether an unexpired lease was last confirmed before `ms`. */
  hasLeaseOlderThan(ms: number): boolean {
    for (const [node, { expired }] of this.leading) {
      if (!expired && this.confirmedMs(node) < ms) return true
    }
    return false
  }

  /** Checks all leases. Returns whether any has expired since the last check. */
  expireLeases(nowMs: number, { leaseGraceMs }: SegmentTiming): boolean {
    let found = false
    for (const [node, leading] of this.leading) {
      const expired = nowMs - this.confirmedMs(node) >= leaseGraceMs
      if (expired && !leading.expired) found = true
      leading.expired = expired
    }
    return found
  }
}

/** Empty unless the range is active. */
function leaderOf(range: Range | undefined): readonly NodeId[] {
  return (range && openOf(range)?.replicas.slice(0, 1)) ?? []
}
