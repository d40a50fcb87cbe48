// The topics whose compaction or retention a running backup has postponed on this broker.

import * as z from 'zod'
import type { TopicId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import { JSON_TOPIC_ID, json } from '../rpc/json.ts'
import type { PeerMethod } from '../rpc/method.ts'

export const PAUSE_MS = 15_000
/** Backups can follow each other without a break. After this long, the next one must let a check go ahead. */
export const POSTPONEMENT_MS_MAX = 3_600_000

interface PauseRequest {
  readonly backupId: string
  readonly topicIds: readonly TopicId[]
}
type PauseMethod = PeerMethod<PauseRequest, null>

const response = json(z.null())
const PAUSE = {
  request: json(z.object({ backupId: z.string(), topicIds: z.array(JSON_TOPIC_ID).readonly() })),
  response,
}
/** The topics are compacted only on request or for `max_compaction_lag_ms`. */
export const PAUSE_COMPACTION: PauseMethod = { name: 'compaction.pauseTopics', ...PAUSE }
/** Their segments are dropped only if the disk is full. */
export const PAUSE_RETENTION: PauseMethod = { name: 'retention.pause', ...PAUSE }

/** Times are monotonic. */
interface Pause {
  readonly backupId: string
  readonly untilMs: number
  /** The time of the first of the checks that were postponed in a row, and the backup of the last. */
  postponed: { readonly sinceMs: number; readonly backupId: string } | undefined
}

export class TopicPauses {
  private readonly clock: Pick<Clock, 'monotonic'>
  /** The least recently renewed first. */
  private readonly pauses = new Map<TopicId, Pause>()

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.clock = clock
  }

  renew({ backupId, topicIds }: PauseRequest): null {
    const nowMs = this.clock.monotonic()
    for (const [topicId, { untilMs }] of this.pauses) {
      if (untilMs + POSTPONEMENT_MS_MAX > nowMs) break
      this.pauses.delete(topicId)
    }
    for (const topicId of topicIds) {
      const { postponed } = this.pauses.get(topicId) ?? {}
      this.pauses.delete(topicId)
      this.pauses.set(topicId, { backupId, untilMs: nowMs + PAUSE_MS, postponed })
    }
    return null
  }

  /** Until the backup renews the pause. */
  end(topicId: TopicId): void {
    this.pauses.delete(topicId)
  }

  /** Whether to postpone the check that is about to run. */
  postponesCheck(topicId: TopicId): boolean {
    const pause = this.pauses.get(topicId)
    if (pause === undefined) return false
    const nowMs = this.clock.monotonic()
    const { backupId, untilMs } = pause
    const earlier = pause.postponed ?? { sinceMs: nowMs, backupId }
    const isOverdue =
      earlier.backupId !== backupId && nowMs - earlier.sinceMs >= POSTPONEMENT_MS_MAX
    pause.postponed = nowMs < untilMs && !isOverdue ? { ...earlier, backupId } : undefined
    return pause.postponed !== undefined
  }
}
