// The topics whose compaction or retention a running backup has postponed on this broker.

import * as z from 'zod'
import type { TopicId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import { JSON_TOPIC_ID, json } from '../rpc/json.ts'
import type { PeerMethod } from '../rpc/method.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'

export const PAUSE_MS = 15_000
export type PauseMethod = PeerMethod<TopicId, null>

const PAUSE = { request: json(JSON_TOPIC_ID), response: json(z.null()) }
/** The topic is compacted only on request or for `max_compaction_lag_ms`. */
export const PAUSE_COMPACTION: PauseMethod = { name: 'compaction.pause', ...PAUSE }
/** Its segments are dropped only if the disk is full. Needs feature level 3. */
export const PAUSE_RETENTION: PauseMethod = { name: 'retention.pause', ...PAUSE }

export class TopicPauses {
  private readonly clock: Clock
  /** Monotonic end times, the earliest first. */
  private readonly untilMs = new Map<TopicId, number>()

  constructor(clock: Clock, calls: PeerCalls, method: PauseMethod) {
    this.clock = clock
    calls.register(method, (topicId) => {
      this.untilMs.delete(topicId)
      this.untilMs.set(topicId, clock.monotonic() + PAUSE_MS)
      return null
    })
  }

  /** Until the backup renews the pause. */
  end(topicId: TopicId): void {
    this.untilMs.delete(topicId)
  }

  has(topicId: TopicId): boolean {
    for (const [each, untilMs] of this.untilMs) {
      if (untilMs > this.clock.monotonic()) break
      this.untilMs.delete(each)
    }
    return this.untilMs.has(topicId)
  }
}
