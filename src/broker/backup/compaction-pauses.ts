// Postpones the compaction of the topics that a backup is uploading. Otherwise a busy topic's segments
// could be replaced faster than they are uploaded. A pause ends by itself unless it is renewed.

import { lastSegment } from '../../core/metadata/topic.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { isCompacted } from '../../model/topic/policy.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { PAUSE, PAUSE_MS, STATUS_MS } from '../compaction/methods.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'

const RENEW_MS = PAUSE_MS / 3

export class CompactionPauses {
  private readonly clock: Clock
  private readonly calls: PeerCalls
  private readonly paused = new Map<TopicId, { topic: Topic; timer: Timer }>()

  constructor(clock: Clock, calls: PeerCalls) {
    this.clock = clock
    this.calls = calls
  }

  /** Call it with each newer state of the topic, which may name other leaders. */
  pause(topic: Topic): void {
    const known = this.paused.get(topic.topicId)
    if (known !== undefined) known.topic = topic
    else if (isCompacted(topic.policy)) this.renew(topic)
  }

  release(topicId: TopicId): void {
    this.paused.get(topicId)?.timer.cancel()
    this.paused.delete(topicId)
  }

  releaseAll(): void {
    for (const topicId of this.paused.keys()) this.release(topicId)
  }

  private renew(topic: Topic): void {
    const leaders = new Set(topic.active.map((range) => lastSegment(range).replicas[0] as NodeId))
    // A lost pause costs only a repeated upload.
    for (const leader of leaders)
      this.calls.call(leader, PAUSE, topic.topicId, STATUS_MS).catch(() => {})
    const entry = { topic, timer: this.clock.after(RENEW_MS, () => this.renew(entry.topic)) }
    this.paused.set(topic.topicId, entry)
  }
}
