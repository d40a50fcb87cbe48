// Local segments indexed by topic and key, so that deleting a topic needs no full scan.

import type { TopicId } from '../model/ids.ts'
import { keyText, type SegmentKey } from '../model/segment/key.ts'
import type { StoredSegment } from './segment/types.ts'

export class SegmentMap {
  private readonly byTopic = new Map<TopicId, Map<string, StoredSegment>>()

  get(key: SegmentKey): StoredSegment | undefined {
    return this.byTopic.get(key.topicId)?.get(keyText(key))
  }

  set(segment: StoredSegment): void {
    const { key } = segment
    const own = this.byTopic.get(key.topicId) ?? new Map<string, StoredSegment>()
    this.byTopic.set(key.topicId, own.set(keyText(key), segment))
  }

  delete(key: SegmentKey): void {
    const own = this.byTopic.get(key.topicId)
    own?.delete(keyText(key))
    if (own?.size === 0) this.byTopic.delete(key.topicId)
  }

  /** Returns a copy, so the caller may modify the map while iterating. */
  ofTopic(topicId: TopicId): readonly StoredSegment[] {
    return [...(this.byTopic.get(topicId)?.values() ?? [])]
  }

  hasTopic(topicId: TopicId): boolean {
    return this.byTopic.has(topicId)
  }

  topics(): Iterable<TopicId> {
    return this.byTopic.keys()
  }

  *all(): Generator<StoredSegment> {
    for (const own of this.byTopic.values()) yield* own.values()
  }
}
