// Keeps brokers that place replicas from the same stale totals from all choosing one idle broker.
//
// Each of the n brokers assumes that the others do as it does, so its own recent placements count
// n times. It therefore fills an nth of any gap. An nth is often less than one replica, so a random
// amount below n is added to each broker's count. A broker that is short of d replicas then gets
// about d from all brokers together, however many of them place before its next report.
//
// A coordinator that has more than an nth of the ranges fills that larger share of a gap. If it has
// them all, no other broker places, and it uses the totals as they are.

import type { NodeId } from '../../model/ids.ts'
import { addTotals, type BrokerLoads, LoadTotals, type RangeLoad } from './load-table.ts'
import { tieBreakHash } from './segment-placement.ts'

/** The random part of a write rate, as a fraction of the mean. */
const RATE_NOISE = 0.5
/** Placements fade in steps of at least this fraction of their half-life. */
const FADE_STEP = 0.1

export class RecentPlacements {
  private readonly placed = new LoadTotals()
  private fadedMs = Number.NEGATIVE_INFINITY

  /** `before` is undefined for a new range. */
  record(before: RangeLoad | undefined, after: RangeLoad): void {
    this.placed.change(before, after)
  }

  /** Placements lose weight as reports come to include them. */
  fade(nowMs: number, halfLifeMs: number): void {
    const halfLives = (nowMs - this.fadedMs) / halfLifeMs
    if (Math.abs(halfLives) < FADE_STEP) return
    this.placed.scale(0.5 ** Math.max(0, halfLives))
    this.fadedMs = nowMs
  }

  /**
   * The loads of `nodes` by which to place one range. `salt` seeds the random part. `weight` is how
   * many placements `reported` is assumed to lack for each one that was recorded here.
   */
  adjust(
    reported: BrokerLoads,
    nodes: readonly NodeId[],
    salt: string,
    weight: number = nodes.length,
  ): BrokerLoads {
    const loads = new LoadTotals()
    for (const node of nodes) loads.set(node, reported.of(node))
    const meanRate = nodes.reduce((sum, node) => sum + loads.of(node).heldRate, 0) / nodes.length
    for (const node of nodes) {
      const totals = addTotals(loads.of(node), this.placed.of(node), weight)
      const noise = tieBreakHash(salt, node) / 2 ** 32
      totals.held += noise * weight
      totals.heldRate += (noise * RATE_NOISE * meanRate * weight) / nodes.length
      loads.set(node, totals)
    }
    return loads
  }
}
