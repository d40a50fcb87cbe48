// Postpones the compaction or the retention of topics that a backup is uploading. Otherwise segments
// could be replaced or dropped before the backup has them. A pause ends by itself unless it is renewed.

import { PeriodicTask } from '../../../base/periodic-task.ts'
import type { Scope } from '../../../base/scope.ts'
import type { NodeId, TopicId } from '../../../model/ids.ts'
import type { TopicSummary } from '../../../model/topic/summary.ts'
import { PAUSE_RENEW_MS } from '../timings.ts'

const TOPICS_PER_CALL = 1000

type Send = (node: NodeId, topicIds: readonly TopicId[], timeoutMs: number) => Promise<unknown>

export class Pauses {
  private readonly renewal: PeriodicTask
  private readonly send: Send
  /**
   * The brokers that get each topic's pause request. They are all replicas of its open segments,
   * because a roll or a fail-over can make any of them the leader.
   */
  private readonly paused = new Map<TopicId, ReadonlySet<NodeId>>()

  constructor(scope: Scope, send: Send) {
    const schedule = { intervalMs: PAUSE_RENEW_MS, repeatWhile: () => this.paused.size > 0 }
    this.renewal = new PeriodicTask(scope, schedule, () => this.renew([...this.paused.keys()]))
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
    if (this.paused.size > 0) this.renewal.start()
  }

  release(topicId: TopicId): void {
    this.paused.delete(topicId)
  }

  releaseAll(): void {
    this.paused.clear()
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
      // A failed call is ignored, because a missed pause only makes the backup repeat an upload or
      // its cut.
      for (let at = 0; at < all.length; at += TOPICS_PER_CALL)
        this.send(node, all.slice(at, at + TOPICS_PER_CALL), PAUSE_RENEW_MS).catch(() => {})
    }
  }
}
