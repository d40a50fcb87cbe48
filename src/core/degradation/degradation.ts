// Decides when this broker is degraded. The decision affects placement only, never safety.
//
//   normal ──slower than its peers, and within the minority──> degraded
//     ^                                                            │
//     └── a quiet period has passed, or too many brokers are out ──┘
//
// The quiet period doubles with each relapse.

import type { NodeId } from '../../model/ids.ts'
import { quietPeriodMs } from './quiet-period.ts'
import {
  findSlowness,
  isOverloaded,
  type Pattern,
  RESOURCES,
  type Reports,
  type Resource,
  type Slowness,
} from './slowness.ts'
import { DELAY_WINDOW_MS, QUIET_MS_MIN, STALL_WINDOW_MS, WARM_UP_MS } from './timings.ts'

/** A slow operation adds this multiple of its time to the wait, so rare ones only delay a return. */
const SETBACK_FACTOR = 30

export interface ClusterFacts {
  /** The live servers that may hold segments, this one and degraded ones included. */
  readonly members: number
  /** Those of the others that have declared themselves slow. */
  readonly degraded: readonly NodeId[]
  /** How many of the others are excluded. A slow broker is more useful, so it gives up its place. */
  readonly excluded: number
  /** The assumed cost of rolling the open segments that this broker leads or follows. */
  readonly rollsMs: number
}

export class Degradation {
  /** Why this broker is degraded; undefined if it is not. */
  cause: Slowness | undefined
  private readonly startedMs: number
  private quietMs = 0
  private returnAtMs = Number.NEGATIVE_INFINITY
  private updatedAtMs = Number.NEGATIVE_INFINITY
  private lastDelayAtMs = Number.NEGATIVE_INFINITY
  private judgedAtMs = Number.NEGATIVE_INFINITY
  private late = { atMs: Number.NEGATIVE_INFINITY, totalMs: 0 }
  private slowAtMs = Number.NEGATIVE_INFINITY
  /** Until then, the reports still contain the stalls of a fault that has ended. */
  private ignoresStallsUntilMs = Number.NEGATIVE_INFINITY
  /** When work or a start last explained delays. Delays count again once those have left their window. */
  private readonly excusedAtMs = new Map<Resource, number>()

  constructor(nowMs: number) {
    this.startedMs = nowMs
  }

  isWarmingUp(nowMs: number): boolean {
    return nowMs - this.startedMs < WARM_UP_MS
  }

  /** Whether the latest window had no delay. */
  isQuick(nowMs: number): boolean {
    return nowMs - this.lastDelayAtMs >= DELAY_WINDOW_MS
  }

  update(reports: Reports, cluster: ClusterFacts, nowMs: number): void {
    const places = Math.floor((cluster.members - 1) / 2) - cluster.excluded
    if (this.cause === undefined) {
      const found = this.find(reports, cluster, nowMs)
      if (found === undefined) return
      if (cluster.degraded.length < places) this.degrade(found, nowMs)
      // This broker had to return early and is still slow, so its fault has not ended.
      else if (nowMs < this.returnAtMs) this.returnAtMs = nowMs + this.quietMs
      return
    }
    // Brokers may decide at the same moment, so all use the same order.
    const self = reports.serverOf?.(reports.self) ?? reports.self
    const rank = cluster.degraded.filter((node) => node < self).length
    this.postponeIfSlow(reports, nowMs)
    const hasRecovered = nowMs >= this.returnAtMs
    if (rank < places && !hasRecovered) return
    if (hasRecovered) this.ignoresStallsUntilMs = this.slowAtMs + STALL_WINDOW_MS
    this.cause = undefined
  }

  private find(reports: Reports, { rollsMs }: ClusterFacts, nowMs: number): Slowness | undefined {
    let found: Slowness | undefined
    for (const resource of RESOURCES) {
      const isWarmingUp = resource === 'event loop' && this.isWarmingUp(nowMs)
      if (isWarmingUp || (reports.peers.size > 0 && isOverloaded(reports, resource)))
        this.excusedAtMs.set(resource, nowMs)
      const excusedMs = nowMs - (this.excusedAtMs.get(resource) ?? Number.NEGATIVE_INFINITY)
      if (excusedMs < DELAY_WINDOW_MS) continue
      const ignoresStalls = excusedMs < STALL_WINDOW_MS || nowMs < this.ignoresStallsUntilMs
      const patterns: Pattern[] = ignoresStalls ? ['steady'] : ['steady', 'intermittent']
      for (const pattern of patterns) found ??= findSlowness(reports, resource, pattern)
      // The rolls of a broker that leaves make the others' event loops late, so after a short delay
      // the brokers of a busy machine would leave in turn.
      if (resource === 'event loop' && found !== undefined && this.addLateTime(nowMs) < rollsMs)
        found = undefined
    }
    this.judgedAtMs = nowMs
    return found
  }

  /** Returns how long the event loop has been slow. The first report covers a whole window. */
  private addLateTime(nowMs: number): number {
    const isFirst = nowMs - this.late.atMs >= STALL_WINDOW_MS
    const addedMs = Math.min(DELAY_WINDOW_MS, nowMs - this.judgedAtMs)
    this.late = { atMs: nowMs, totalMs: isFirst ? DELAY_WINDOW_MS : this.late.totalMs + addedMs }
    return this.late.totalMs
  }

  private degrade(cause: Slowness, nowMs: number): void {
    // A broker that returned early, because too many were out, has not recovered and so cannot relapse.
    if (nowMs >= this.returnAtMs)
      this.quietMs = quietPeriodMs(this.quietMs, nowMs - this.returnAtMs, QUIET_MS_MIN)
    this.returnAtMs = nowMs + this.quietMs
    this.updatedAtMs = nowMs
    this.slowAtMs = nowMs
    this.lastDelayAtMs = nowMs
    this.cause = cause
  }

  private postponeIfSlow(reports: Reports, nowMs: number): void {
    // An operation stays in the reports for a whole window, so each update counts a part of it.
    const share = (nowMs - this.updatedAtMs) / DELAY_WINDOW_MS
    this.updatedAtMs = nowMs
    const slowMs = Math.max(
      ...RESOURCES.map((resource) => findSlowness(reports, resource, 'lasting')?.slowMs ?? 0),
    )
    if (slowMs === 0) return
    this.lastDelayAtMs = nowMs
    const setbackMs = SETBACK_FACTOR * slowMs * share
    this.returnAtMs = Math.min(nowMs + this.quietMs, this.returnAtMs + setbackMs)
    if (this.returnAtMs === nowMs + this.quietMs) this.slowAtMs = nowMs
  }
}
