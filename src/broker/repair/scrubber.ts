// Scrubbing reads stored segments and verifies their checksums, so that damage is repaired while
// other replicas are still healthy. This file schedules background passes and serves requested
// ones.

import { getU32 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { ScrubStatus } from '../../model/segment/scrub.ts'
import type { Random } from '../../ports/random.ts'
import { throwIfStopped } from '../common/errors.ts'
import type { BrokerOptions, BrokerPorts } from '../common/options.ts'
import type { RangeContext } from '../range/context.ts'
import { DamageTracker } from './damage-tracker.ts'
import { FileChecker } from './file-checker.ts'
import { type ScrubEnv, type ScrubOrder, ScrubPass, type UploadsOf } from './scrub-pass.ts'
import { FIRST_SCRUB_MS_MAX, SCRUB_POLL_TIMEOUT_MS } from './timings.ts'

type ScrubberDeps = Pick<
  RangeContext,
  'budget' | 'clock' | 'damaged' | 'log' | 'metadata' | 'nodeId' | 'store'
>

const REQUESTED_MAX = 16

export class Scrubber {
  readonly files: FileChecker
  private readonly env: ScrubEnv
  private readonly uploadsOf: UploadsOf
  private readonly requested = new Map<string, ScrubPass>()
  private lastCompletedMs = 0

  constructor(
    scope: Scope,
    context: ScrubberDeps,
    { scrub }: Pick<BrokerOptions, 'scrub'>,
    { metrics, random }: Pick<BrokerPorts, 'metrics' | 'random'>,
    repairProgress: () => number,
    uploadsOf: UploadsOf,
  ) {
    const tracker = new DamageTracker(scope, context, metrics)
    const counters = {
      bytes: metrics.counter('eastguard_scrub_bytes_total', 'Bytes verified by the scrub'),
      segments: metrics.counter('eastguard_scrub_segments_total', 'Segment copies checked'),
      unchecked: metrics.counter(
        'eastguard_scrub_unchecked_total',
        'Segment files that the scrub could not open',
      ),
    }
    metrics.gauge(
      'eastguard_scrub_last_completed_timestamp_seconds',
      'When the last scrub of all topics ended; 0 if none has since the broker started',
      () => Math.floor(this.lastCompletedMs / 1000),
    )
    this.env = { context, tracker, scope, counters, repairProgress }
    this.uploadsOf = uploadsOf
    this.files = new FileChecker(scope, context, tracker)
    if (scrub !== undefined && scrub.intervalMs > 0) this.runPeriodically(scrub.intervalMs, random)
  }

  private runPeriodically(intervalMs: number, random: Random): void {
    const { scope, context } = this.env
    const fraction = (): number => getU32(random.bytes(4), 0) / 2 ** 32
    let startAt: number | undefined
    let lastPassMs: number | undefined
    const task = new PeriodicTask(scope, { intervalMs }, () => {
      const nowMs = context.clock.wall()
      // The progress of a pass is not stored. It starts at a random position, so that frequent
      // restarts do not always leave the same segments unchecked.
      startAt ??= fraction()
      const order = { newSinceMs: lastPassMs ?? nowMs - intervalMs, startAt }
      lastPassMs = nowMs
      return scope.track(this.run(new ScrubPass(this.env), undefined, order))
    })
    task.runWithin((Math.min(intervalMs, FIRST_SCRUB_MS_MAX) * (1 + fraction())) / 2)
  }

  /** The status of a requested pass; undefined if the id is unknown or has expired. */
  poll(scrubId: string): ScrubStatus | undefined {
    const pass = this.requested.get(scrubId)
    return pass === undefined || pass.cancelled ? undefined : this.renew(pass).status()
  }

  /** Starts a pass over one topic or all, unless one with this id exists. */
  start(scrubId: string, topic: Topic | undefined): ScrubStatus {
    throwIfStopped(this.env.scope)
    const existing = this.poll(scrubId)
    if (existing !== undefined) return existing
    for (const [id, { cancelled, phase }] of this.requested) {
      const full = this.requested.size >= REQUESTED_MAX
      if (cancelled || (full && phase === 'done')) this.requested.delete(id)
    }
    if (this.requested.size >= REQUESTED_MAX) {
      const message = `the broker already runs ${REQUESTED_MAX} scrubs, which is the limit`
      throw new EastGuardError('NOT_READY', message, { hint: 'wait for one of them to finish' })
    }
    const pass = this.renew(new ScrubPass(this.env, this.uploadsOf))
    this.requested.set(scrubId, pass)
    void this.env.scope.track(this.run(pass, topic, { newSinceMs: Infinity, startAt: 0 }))
    return pass.status()
  }

  private renew(pass: ScrubPass): ScrubPass {
    pass.expiresAtMs = this.env.context.clock.monotonic() + SCRUB_POLL_TIMEOUT_MS
    return pass
  }

  private async run(pass: ScrubPass, topic: Topic | undefined, order: ScrubOrder): Promise<void> {
    const { metadata, log, clock } = this.env.context
    try {
      await pass.run(topic === undefined ? [...metadata.localTopics().values()] : [topic], order)
    } catch (error) {
      if (!pass.cancelled) log.error('a scrub failed', { topic: topic?.name, err: error })
      pass.expiresAtMs = Number.NEGATIVE_INFINITY
      return
    }
    if (topic === undefined) this.lastCompletedMs = clock.wall()
    const { segmentsDone: segments, bytesRead: bytes, damaged, repaired, unchecked } = pass.status()
    const counts = { segments, bytes, damaged, repaired, unchecked }
    log.info('a scrub finished', { topic: topic?.name, ...counts })
  }
}
