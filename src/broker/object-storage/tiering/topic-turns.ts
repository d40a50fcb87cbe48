// Gives topics turns at some work, a few topics at a time. A topic gets its next turn when it changes,
// at the next periodic pass, or after a back-off if its turn failed.

import { assert } from '../../../base/assert.ts'
import type { EastGuardError } from '../../../base/errors.ts'
import { LogRateLimiter } from '../../../base/limits/log-rate-limiter.ts'
import { backoffMs } from '../../../base/timing.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { TopicId } from '../../../model/ids.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { BrokerPorts } from '../../common/options.ts'
import { asBrokerError } from '../store/store-connection.ts'

const TOPICS_AT_ONCE = 8
const RETRY_MS_MIN = 500
const RETRY_MS_MAX = 30_000
const LOG_INTERVAL_MS = 60_000
const LOGGED_KINDS_MAX = 16

interface Work {
  readonly passMs: number
  /** Logged after a failed turn. */
  readonly failure: string
  /** Undefined if this broker has no such work for the topic. */
  topicOf(topicId: TopicId): Topic | undefined
  /** `failures` counts the turns that have failed in a row. */
  turn(topic: Topic, failures: number): Promise<void>
}

interface Tracked {
  isRunning: boolean
  hasChanged: boolean
  failures: number
  retry: Timer | undefined
  /** Set from a failed turn until one succeeds. */
  failingSinceMs: number | undefined
}

export class TopicTurns {
  stopped = false
  private readonly ports: BrokerPorts
  private readonly work: Work
  private readonly tracked = new Map<TopicId, Tracked>()
  private readonly queue = new Set<TopicId>()
  private readonly logged = new LogRateLimiter(LOG_INTERVAL_MS, LOGGED_KINDS_MAX)
  private running = 0
  private timer: Timer | undefined
  private isScheduled = false

  constructor(ports: BrokerPorts, work: Work) {
    this.ports = ports
    this.work = work
  }

  start(topicIds: Iterable<TopicId>): void {
    for (const topicId of topicIds) this.onTopicChanged(topicId)
    this.schedulePass()
  }

  stop(): void {
    this.stopped = true
    this.timer?.cancel()
    for (const { retry } of this.tracked.values()) retry?.cancel()
  }

  /** Each topic that has such work, and how long its turns have been failing. */
  *topics(): Generator<{ readonly topic: Topic; readonly failingMs: number }> {
    const nowMs = this.ports.clock.monotonic()
    for (const [topicId, { failingSinceMs = nowMs }] of this.tracked) {
      const topic = this.work.topicOf(topicId)
      if (topic !== undefined) yield { topic, failingMs: nowMs - failingSinceMs }
    }
  }

  onTopicChanged(topicId: TopicId): void {
    if (this.work.topicOf(topicId) === undefined) {
      this.tracked.get(topicId)?.retry?.cancel()
      this.tracked.delete(topicId)
      this.queue.delete(topicId)
      return
    }
    const tracked = this.tracked.get(topicId) ?? {
      isRunning: false,
      hasChanged: false,
      failures: 0,
      retry: undefined,
      failingSinceMs: undefined,
    }
    this.tracked.set(topicId, tracked)
    this.enqueue(topicId, tracked)
  }

  private schedulePass(): void {
    this.timer = this.ports.clock.after(this.work.passMs, () => {
      for (const [topicId, tracked] of this.tracked) this.enqueue(topicId, tracked)
      this.schedulePass()
    })
  }

  private enqueue(topicId: TopicId, tracked: Tracked): void {
    if (tracked.isRunning) tracked.hasChanged = true
    else if (tracked.retry === undefined) this.queue.add(topicId)
    this.schedule()
  }

  private schedule(): void {
    if (this.isScheduled || this.queue.size === 0) return
    this.isScheduled = true
    this.ports.clock.nextTurn(() => {
      this.isScheduled = false
      for (const topicId of this.queue) {
        if (this.stopped || this.running === TOPICS_AT_ONCE) return
        this.queue.delete(topicId)
        void this.run(topicId)
      }
    })
  }

  private async run(topicId: TopicId): Promise<void> {
    const [topic, tracked] = [this.work.topicOf(topicId), this.tracked.get(topicId)]
    if (topic === undefined || tracked === undefined) return
    assert(!tracked.isRunning, 'a topic has one turn at a time')
    this.running++
    tracked.isRunning = true
    tracked.hasChanged = false
    const error = await this.work.turn(topic, tracked.failures).catch(asBrokerError)
    this.running--
    tracked.isRunning = false
    this.schedule()
    if (this.stopped || this.tracked.get(topicId) !== tracked) return
    if (error !== undefined) return this.onFailure(topic, tracked, error)
    tracked.failures = 0
    tracked.failingSinceMs = undefined
    // A turn that achieves something changes the topic, which asks for the next turn.
    if (tracked.hasChanged) this.enqueue(topicId, tracked)
  }

  private onFailure({ topicId, name }: Topic, tracked: Tracked, error: EastGuardError): void {
    const { clock, log } = this.ports
    const nowMs = clock.monotonic()
    tracked.failingSinceMs ??= nowMs
    if (this.logged.next(error.code, nowMs) !== undefined)
      log.warn(this.work.failure, { topic: name, why: error.message })
    tracked.retry = clock.after(backoffMs(++tracked.failures, RETRY_MS_MIN, RETRY_MS_MAX), () => {
      tracked.retry = undefined
      this.enqueue(topicId, tracked)
    })
  }
}
