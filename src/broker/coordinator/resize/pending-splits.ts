// Splits the ranges of topics whose policy asks for more than they have (core/metadata/own-ranges.ts).
// It tracks only those topics.

import { EastGuardError } from '../../../base/errors.ts'
import { awaitsSplit, hasPendingSplits } from '../../../core/metadata/own-ranges.ts'
import type { Range, Topic } from '../../../core/metadata/types.ts'
import { backoffDelayMs } from '../../../core/segment/broker-backoff.ts'
import type { TopicId } from '../../../model/ids.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import { RESIZE_RETRY_MS_MIN } from '../timings.ts'
import type { ControlOptions } from '../types.ts'
import { JOBS_MAX, type Resizer } from './resizer.ts'

/** Leaves room for the autoscaler and for operators. */
const TOPICS_AT_ONCE = JOBS_MAX / 2

interface Progress {
  failures: number
  retryAtMs: number
}

export class PendingSplits {
  private readonly options: ControlOptions
  private readonly resizer: Resizer
  private readonly coordinates: (topicId: TopicId) => boolean
  private readonly topics = new Map<TopicId, Progress>()
  private running = 0

  constructor(
    options: ControlOptions,
    resizer: Resizer,
    coordinates: (topicId: TopicId) => boolean,
  ) {
    this.options = options
    this.resizer = resizer
    this.coordinates = coordinates
    options.ports.metrics.gauge(
      'eastguard_topics_awaiting_splits',
      'Topics that are getting a range per partition',
      () => this.topics.size,
    )
  }

  observe(topic: Topic): void {
    if (hasPendingSplits(topic) && !this.topics.has(topic.topicId))
      this.topics.set(topic.topicId, { failures: 0, retryAtMs: 0 })
  }

  tick(): void {
    for (const [topicId, progress] of this.topics) {
      if (this.running >= TOPICS_AT_ONCE) return
      if (this.now < progress.retryAtMs || !this.resizer.canStart(topicId)) continue
      const topic = ifPresent(this.options.metadata.topic(topicId))
      const range = topic && this.coordinates(topicId) ? nextRange(topic, progress) : undefined
      if (topic === undefined || range === undefined) this.topics.delete(topicId)
      else this.split(topic, range, progress)
    }
  }

  private get now(): number {
    return this.options.ports.clock.monotonic()
  }

  private split(topic: Topic, { range }: Range, progress: Progress): void {
    this.running++
    this.resizer.run(topic, { kind: 'split', range }).then(
      () => {
        this.running--
        progress.failures = 0
      },
      (error: unknown) => {
        this.running--
        if (!(error instanceof EastGuardError)) throw error
        const retryMs = backoffDelayMs(++progress.failures, RESIZE_RETRY_MS_MIN)
        progress.retryAtMs = this.now + retryMs
        const fields = { topic: topic.name, why: error.message, retryMs }
        this.options.ports.log.info('postponed a range split', fields)
      },
    )
  }
}

/** The oldest, because a split waits for a new leader. After a failure, another gets a turn. */
function nextRange(topic: Topic, { failures }: Progress): Range | undefined {
  const waiting = topic.ranges.filter((range) => awaitsSplit(topic, range))
  return waiting[failures % waiting.length]
}
