// Sealed segments that wait for a reconciler, by rank and then in order of arrival.

import { getOrAdd } from '../../base/collections/maps.ts'
import type { SealedSegmentReconciler } from '../../core/segment/sealed-segment-reconciler.ts'
import type { TopicId } from '../../model/ids.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { LedShard } from './led-shard.ts'

export interface UnhealthySegment {
  readonly key: SegmentKey
  /** The lowest goes first. */
  readonly rank: number
  /** 0 if the segment is not verified, or has no live copy. */
  readonly bytes: number
  /** Whether it counts against the limit on large copies. */
  readonly isLarge: boolean
}

export interface WaitingSegment extends UnhealthySegment {
  readonly led: LedShard
  /** Kept after a stall, because a new one would have the replicas read their copies again. */
  readonly reconciler?: SealedSegmentReconciler
}

export class WaitingSegments {
  size = 0
  bytes = 0
  private readonly byRank = new Map<number, Set<WaitingSegment>>()
  private readonly byTopic = new Map<TopicId, Map<string, WaitingSegment>>()

  /** Infinity if no segment waits. */
  get firstRank(): number {
    return Math.min(...this.byRank.keys())
  }

  add(segment: WaitingSegment): void {
    const { key, rank, bytes } = segment
    this.delete(key)
    getOrAdd(this.byTopic, key.topicId, () => new Map()).set(keyText(key), segment)
    getOrAdd(this.byRank, rank, () => new Set()).add(segment)
    this.size++
    this.bytes += bytes
  }

  take(): WaitingSegment | undefined {
    const [first] = this.byRank.get(this.firstRank) ?? []
    if (first !== undefined) this.delete(first.key)
    return first
  }

  hasTopic(topicId: TopicId): boolean {
    return this.byTopic.has(topicId)
  }

  delete(key: SegmentKey): void {
    const ofTopic = this.byTopic.get(key.topicId)
    const segment = ofTopic?.get(keyText(key))
    if (ofTopic === undefined || segment === undefined) return
    ofTopic.delete(keyText(key))
    if (ofTopic.size === 0) this.byTopic.delete(key.topicId)
    const ofRank = this.byRank.get(segment.rank)
    ofRank?.delete(segment)
    if (ofRank?.size === 0) this.byRank.delete(segment.rank)
    this.size--
    this.bytes -= segment.bytes
  }

  deleteTopic(topicId: TopicId): void {
    for (const { key } of this.byTopic.get(topicId)?.values() ?? []) this.delete(key)
  }

  deleteShard(led: LedShard): void {
    for (const [topicId, segments] of this.byTopic) {
      const [first] = segments.values()
      if (first?.led === led) this.deleteTopic(topicId)
    }
  }
}
