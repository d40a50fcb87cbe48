// Starts the repair of each damaged copy that a check finds, and counts it once however many
// checks see it.

import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import { rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Segment } from '../../core/metadata/types.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Counter, Metrics } from '../../ports/metrics.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { RangeContext } from '../range/context.ts'

type DamageTrackerDeps = Pick<RangeContext, 'damaged' | 'log' | 'metadata' | 'nodeId' | 'store'>

const REFRESH_MS = 1000

export class DamageTracker {
  private readonly context: DamageTrackerDeps
  private readonly unrepaired = new Map<string, SegmentKey>()
  private readonly found: Counter
  private readonly repaired: Counter
  private readonly refresher: PeriodicTask

  constructor(scope: Scope, context: DamageTrackerDeps, metrics: Metrics) {
    this.context = context
    this.found = metrics.counter('eastguard_scrub_damaged_total', 'Damaged segment copies found')
    this.repaired = metrics.counter(
      'eastguard_scrub_repaired_total',
      'Damaged segment copies that were repaired',
    )
    metrics.gauge(
      'eastguard_scrub_unrepaired_segments',
      'Damaged segment copies that are not repaired yet',
      () => this.unrepaired.size,
    )
    const schedule = { intervalMs: REFRESH_MS, repeatWhile: () => this.unrepaired.size > 0 }
    this.refresher = new PeriodicTask(scope, schedule, () => this.refresh())
  }

  /** Acts on the result of a verification. Returns what is wrong with the copy, if anything. */
  report(key: SegmentKey): string | undefined {
    const { store, log, metadata } = this.context
    const damage = this.damageOf(key)
    if (damage === undefined) return this.problemOf(key)
    if (!this.unrepaired.has(keyText(key))) {
      this.unrepaired.set(keyText(key), key)
      this.found.add(1)
      const topic = ifPresent(metadata.topic(key.topicId))?.name
      log.error('the scrub found a damaged segment', { topic, ...key, damage })
      this.refresher.start()
    }
    // A copy is marked as damaged only if another replica exists. A sole copy stays in service,
    // because its other records are still readable.
    if (this.hasOtherReplicas(key)) {
      store.find(key)?.verifier.markDamaged()
      this.context.damaged(key)
    }
    return damage
  }

  hasOtherReplicas(key: SegmentKey): boolean {
    return (this.assigned(key)?.replicas.length ?? 0) > 1
  }

  /** The copy is complete and undamaged, or this broker no longer has to hold it. */
  isResolved(key: SegmentKey): boolean {
    return this.damageOf(key) === undefined && this.missingEntries(key) === 0
  }

  /**
   * Describes the entries that the copy lacks. They are not reported until the segment has a
   * digest, because a replica may trail a segment that was only just sealed.
   */
  private problemOf(key: SegmentKey): string | undefined {
    const missing = this.missingEntries(key)
    const settling = this.assigned(key)?.digest === '' && this.hasOtherReplicas(key)
    return missing === 0 || settling ? undefined : `the copy lacks ${missing} of its entries`
  }

  private damageOf(key: SegmentKey): string | undefined {
    if (this.assigned(key) === undefined) return undefined
    const log = this.context.store.find(key)
    return log?.verifier.fault?.message ?? log?.damage
  }

  private missingEntries(key: SegmentKey): number {
    const localEnd = this.context.store.find(key)?.durableEnd ?? 0
    return Math.max(0, (this.assigned(key)?.endEntry ?? 0) - localEnd)
  }

  /** The segment's metadata, if this broker is one of its replicas. */
  private assigned(key: SegmentKey): Segment | undefined {
    const topic = ifPresent(this.context.metadata.topic(key.topicId))
    const range = topic === undefined ? undefined : rangeByNumber(topic, key.range)
    const segment = range === undefined ? undefined : segmentByNumber(range, key.segment)
    return segment?.replicas.includes(this.context.nodeId) === true ? segment : undefined
  }

  /** Brings the metrics up to date. */
  refresh(): void {
    for (const [text, key] of this.unrepaired) {
      if (!this.isResolved(key)) continue
      this.unrepaired.delete(text)
      if (this.assigned(key) !== undefined) this.repaired.add(1)
    }
  }
}
