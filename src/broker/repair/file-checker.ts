// Looks for deleted and truncated segment files before a topic is described. No file is read.

import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import type { Scope } from '../../base/scope.ts'
import { waitAtMost } from '../../base/timing.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { TopicId } from '../../model/ids.ts'
import type { SegmentLog } from '../../storage/types.ts'
import type { RangeContext } from '../range/context.ts'
import type { DamageTracker } from './damage-tracker.ts'
import { FILE_CHECK_WAIT_MS_MAX } from './timings.ts'

type FileCheckerDeps = Pick<RangeContext, 'clock' | 'log' | 'store'>

/** A topic is not checked again for this multiple of the time that its last check took. */
const COOLDOWN_FACTOR = 10

export class FileChecker {
  private readonly context: FileCheckerDeps
  private readonly tracker: DamageTracker
  private readonly lanes = new PrioritySemaphore(1)
  private readonly running = new Map<TopicId, Promise<void>>()
  private readonly nextCheckMs = new WeakMap<Topic, number>()
  private readonly scope: Scope

  constructor(scope: Scope, context: FileCheckerDeps, tracker: DamageTracker) {
    this.scope = scope
    this.context = context
    this.tracker = tracker
  }

  async check(topic: Topic): Promise<void> {
    const { clock } = this.context
    const { topicId } = topic
    if (clock.monotonic() < (this.nextCheckMs.get(topic) ?? 0)) return
    const work =
      this.running.get(topicId) ??
      this.lanes.run(() => this.checkTopic(topic)).finally(() => this.running.delete(topicId))
    this.running.set(topicId, this.scope.track(work))
    await waitAtMost(clock, FILE_CHECK_WAIT_MS_MAX, work)
  }

  private async checkTopic(topic: Topic): Promise<void> {
    const { store, clock } = this.context
    const startMs = clock.monotonic()
    for (const key of store.keys(topic.topicId)) {
      if (this.scope.stopped) return
      const log = store.find(key)
      if (log !== undefined && log.damage === undefined) await this.checkFile(log)
    }
    const now = clock.monotonic()
    this.nextCheckMs.set(topic, now + COOLDOWN_FACTOR * (now - startMs))
  }

  private async checkFile({ key, verifier }: SegmentLog): Promise<void> {
    try {
      await verifier.verify()
    } catch (error) {
      this.context.log.warn('a segment file could not be checked', { ...key, err: error })
    }
    if (verifier.fault !== undefined && !this.scope.stopped) this.tracker.report(key)
  }
}
