// Decides which of the brokers that are down count as lost, and which are expected back. Every
// broker keeps this, and tells the others of clean stops, so a new shard leader continues the wait.

import type { SegmentTiming } from '../../core/segment/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerStorage } from '../../wire/peer/segments.ts'
import type { BrokerStatusTracker } from './broker-status-tracker.ts'

export class Absences {
  /** Down for longer than the repair delay. */
  lost: ReadonlySet<NodeId> = new Set()
  /** Stopped cleanly a short while ago, in a cluster without another failure. */
  expectedBack: ReadonlySet<NodeId> = new Set()
  private readonly brokers: BrokerStatusTracker
  private readonly timing: SegmentTiming
  private readonly stops = new Map<NodeId, { readonly boot: number; readonly atMs: number }>()

  constructor(brokers: BrokerStatusTracker, timing: SegmentTiming) {
    this.brokers = brokers
    this.timing = timing
  }

  /** Returns whether either set has changed. */
  refresh(nowMs: number): boolean {
    const { brokers, stops } = this
    for (const { node, boot, hasLeft } of brokers.all()) {
      if (boot > (stops.get(node)?.boot ?? boot)) stops.delete(node)
      if (hasLeft === true && !stops.has(node)) stops.set(node, { boot, atMs: nowMs })
    }
    const lost = brokers.downFor(this.timing.repairDelayMs, nowMs)
    const counts = (node: NodeId): boolean =>
      brokers.conditionOf(node).role !== 'removed' && !brokers.isReplaced(node)
    const hasFailure = [...lost].some((node) => counts(node) && !stops.has(node))
    const stopped = hasFailure ? [] : this.recentStops(nowMs).map(({ node }) => node)
    const expectedBack = new Set(stopped.filter(counts))
    const changed = !isSame(lost, this.lost) || !isSame(expectedBack, this.expectedBack)
    this.lost = lost
    this.expectedBack = expectedBack
    return changed
  }

  recentStops(nowMs: number): BrokerStorage['stopped'] {
    const { stoppedRepairDelayMs = 0 } = this.timing
    return [...this.stops]
      .map(([node, { boot, atMs }]) => ({ node, boot, forMs: Math.floor(nowMs - atMs) }))
      .filter(({ forMs }) => forMs < stoppedRepairDelayMs)
  }

  onReport(stopped: BrokerStorage['stopped'], nowMs: number): void {
    for (const { node, boot, forMs } of stopped) {
      if (
        boot > (this.stops.get(node)?.boot ?? -1) &&
        boot >= (this.brokers.conditionOf(node).boot ?? boot)
      )
        this.stops.set(node, { boot, atMs: nowMs - forMs })
    }
  }
}

function isSame(a: ReadonlySet<NodeId>, b: ReadonlySet<NodeId>): boolean {
  return a.size === b.size && [...a].every((node) => b.has(node))
}
