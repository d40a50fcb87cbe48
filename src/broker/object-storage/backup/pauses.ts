// Postpones the compaction or the retention of topics that a backup is uploading. Otherwise segments
// could be replaced or dropped before the backup has them. A pause ends by itself unless it is renewed.

import type { NodeId, TopicId } from '../../../model/ids.ts'
import type { TopicSummary } from '../../../model/topic/summary.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'
import { PAUSE_MS } from '../../maintenance/topic-pauses.ts'

const RENEW_MS = PAUSE_MS / 3
const TOPICS_PER_CALL = 1000

type Send = (node: NodeId, topicIds: readonly TopicId[], timeoutMs: number) => Promise<unknown>

export class Pauses {
  private readonly clock: Clock
  private readonly send: Send
  /** All replicas of the open segments, because a roll or a fail-over can make any of them the leader. */
  private readonly paused = new Map<TopicId, ReadonlySet<NodeId>>()
  private timer: Timer | undefined

  constructor(clock: Clock, send: Send) {
    this.clock = clock
    this.send = send
  }

  /** Call it with each newer state of a topic, which may name other replicas. */
  pause(topics: readonly TopicSummary[]): void {
    const changed: TopicId[] = []
    for (const { topicId, active } of topics) {
      const nodes = active.flatMap(({ segments }) => segments.at(-1)?.replicas ?? [])
      const known = this.paused.get(topicId)
      if (nodes.every((node) => known?.has(node))) continue
      this.paused.set(topicId, new Set(nodes))
      changed.push(topicId)
    }
    this.renew(changed)
  }

  release(topicId: TopicId): void {
    this.paused.delete(topicId)
  }

  releaseAll(): void {
    this.paused.clear()
    this.timer?.cancel()
    this.timer = undefined
  }

  private renew(topicIds: readonly TopicId[]): void {
    const byNode = new Map<NodeId, TopicId[]>()
    for (const topicId of topicIds) {
      for (const node of this.paused.get(topicId) ?? []) {
        if (!byNode.has(node)) byNode.set(node, [])
        byNode.get(node)?.push(topicId)
      }
    }
    for (const [node, all] of byNode) {
      // A lost pause costs only a repeated upload or cut.
      for (let at = 0; at < all.length; at += TOPICS_PER_CALL)
        this.send(node, all.slice(at, at + TOPICS_PER_CALL), RENEW_MS).catch(() => {})
    }
    if (this.paused.size === 0) return
    this.timer ??= this.clock.after(RENEW_MS, () => {
      this.timer = undefined
      this.renew([...this.paused.keys()])
    })
  }
}
