// Postpones the compaction or the retention of topics that a backup is uploading. Otherwise segments
// could be replaced or dropped before the backup has them. A pause ends by itself unless it is renewed.

import type { NodeId, TopicId } from '../../model/ids.ts'
import type { TopicSummary } from '../../model/topic/summary.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { PAUSE_MS, type PauseMethod } from '../maintenance/topic-pauses.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { leaderOf } from './range-ends.ts'

const RENEW_MS = PAUSE_MS / 3

export class Pauses {
  private readonly clock: Clock
  private readonly calls: PeerCalls
  private readonly method: PauseMethod
  private readonly paused = new Map<TopicId, { leaders: ReadonlySet<NodeId>; timer: Timer }>()

  constructor(clock: Clock, calls: PeerCalls, method: PauseMethod) {
    this.clock = clock
    this.calls = calls
    this.method = method
  }

  /** Call it with each newer state of the topic, which may name other leaders. */
  pause({ topicId, active }: TopicSummary): void {
    const leaders = new Set(active.map(leaderOf))
    const known = this.paused.get(topicId)?.leaders
    if ([...leaders].some((leader) => known?.has(leader) !== true)) this.renew(topicId, leaders)
  }

  release(topicId: TopicId): void {
    this.paused.get(topicId)?.timer.cancel()
    this.paused.delete(topicId)
  }

  releaseAll(): void {
    for (const topicId of this.paused.keys()) this.release(topicId)
  }

  private renew(topicId: TopicId, leaders: ReadonlySet<NodeId>): void {
    this.release(topicId)
    // A lost pause costs only a repeated upload or cut.
    for (const leader of leaders)
      this.calls.call(leader, this.method, topicId, RENEW_MS).catch(() => {})
    const timer = this.clock.after(RENEW_MS, () => this.renew(topicId, leaders))
    this.paused.set(topicId, { leaders, timer })
  }
}
