// Gives topics turns at some work, a few topics at a time. A topic gets its next turn when it changes,
// at the next periodic pass, or after a back-off if its turn failed.

import { LogRateLimiter } from '../../../base/limits/log-rate-limiter.ts'
import { PrioritySemaphore } from '../../../base/limits/priority-semaphore.ts'
import { repeat } from '../../../base/periodic-task.ts'
import type { Scope } from '../../../base/scope.ts'
import { nextTurn } from '../../../base/timing.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { TopicId } from '../../../model/ids.ts'
import type { BrokerPorts } from '../../common/options.ts'
import { RecurringJob } from '../jobs/runner.ts'
import { FAILURE_LOG_MS, TRANSFER_RETRY_MS_MAX, TRANSFER_RETRY_MS_MIN } from '../timings.ts'

const TOPICS_AT_ONCE = 8
const LOGGED_KINDS_MAX = 16

interface Work {
  readonly passMs: number
  /** The message that is logged after a failed turn. */
  readonly failure: string
  /** Undefined if this broker has no such work for the topic. */
  topicOf(topicId: TopicId): Topic | undefined
  /** `failures` counts the turns that have failed in a row. */
  turn(topic: Topic, failures: number): Promise<void>
}

interface Dependencies {
  readonly scope: Scope
  readonly ports: BrokerPorts
}

export class TopicTurns {
  private readonly deps: Dependencies
  private readonly work: Work
  private readonly jobs = new Map<TopicId, { readonly scope: Scope; readonly job: RecurringJob }>()
  private readonly slots = new PrioritySemaphore(TOPICS_AT_ONCE)
  private readonly logged = new LogRateLimiter(FAILURE_LOG_MS, LOGGED_KINDS_MAX)

  constructor(deps: Dependencies, work: Work) {
    this.deps = deps
    this.work = work
  }

  start(topicIds: Iterable<TopicId>): void {
    for (const topicId of topicIds) this.onTopicChanged(topicId)
    repeat(this.deps.scope, { intervalMs: this.work.passMs }, () => {
      for (const { job } of this.jobs.values()) job.wake()
    })
  }

  /** Yields each topic that has such work, and how long its turns have been failing. */
  *topics(): Generator<{ readonly topic: Topic; readonly failingMs: number }> {
    for (const [topicId, { job }] of this.jobs) {
      const topic = this.work.topicOf(topicId)
      if (topic !== undefined) yield { topic, failingMs: job.failingMs }
    }
  }

  /** A turn that achieves something changes the topic, and so asks for the next turn. */
  onTopicChanged(topicId: TopicId): void {
    const topic = this.work.topicOf(topicId)
    const known = this.jobs.get(topicId)
    if (topic !== undefined) return (known?.job ?? this.add(topic)).wake()
    void known?.scope.stop()
    this.jobs.delete(topicId)
  }

  private add({ topicId, name }: Topic): RecurringJob {
    const { clock, log } = this.deps.ports
    const scope = this.deps.scope.child()
    const job = new RecurringJob(scope, {
      intervalMs: Infinity,
      retryMsMin: TRANSFER_RETRY_MS_MIN,
      retryMsMax: TRANSFER_RETRY_MS_MAX,
      run: (failures) =>
        this.slots.run(async () => {
          // Most turns find nothing to do. Without this, a pass would block the event loop until its end.
          await nextTurn(clock)
          const topic = scope.stopped ? undefined : this.work.topicOf(topicId)
          if (topic !== undefined) await this.work.turn(topic, failures)
        }),
      onFailure: ({ code, message: why }) => {
        if (this.logged.next(code, clock.monotonic()) !== undefined)
          log.warn(this.work.failure, { topic: name, why })
      },
    })
    this.jobs.set(topicId, { scope, job })
    return job
  }
}
