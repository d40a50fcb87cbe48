// The segments whose files are being removed. A segment that is recreated under the same key waits
// for the removal before it creates its file.

import type { TopicId } from '../model/ids.ts'
import { keyText, type SegmentKey } from '../model/segment/key.ts'

export class PendingRemovals {
  private readonly byTopic = new Map<TopicId, Map<string, Promise<unknown>>>()

  /** Returns `work`. */
  track(keys: readonly SegmentKey[], work: Promise<void>): Promise<void> {
    for (const key of keys) {
      const text = keyText(key)
      const own = this.byTopic.get(key.topicId) ?? new Map<string, Promise<unknown>>()
      const over = Promise.allSettled([own.get(text), work]).then(() => {
        if (own.get(text) !== over) return
        own.delete(text)
        if (own.size === 0) this.byTopic.delete(key.topicId)
      })
      this.byTopic.set(key.topicId, own.set(text, over))
    }
    return work
  }

  /** Resolves when the segment's removals have ended, in whatever way. */
  get(key: SegmentKey): Promise<unknown> | undefined {
    return this.byTopic.get(key.topicId)?.get(keyText(key))
  }

  ofTopic(topicId: TopicId): Iterable<Promise<unknown>> {
    return this.byTopic.get(topicId)?.values() ?? []
  }

  hasTopic(topicId: TopicId): boolean {
    return this.byTopic.has(topicId)
  }
}
