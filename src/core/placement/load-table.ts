// The replicas and write rate of every active range, with running totals per broker. Rates belong
// to ranges, so a move changes the totals at once instead of after the next measurement.

import type { NodeId } from '../../model/ids.ts'

export interface RangeLoad {
  /** Replicas of the open segment, leader first. */
  readonly replicas: readonly NodeId[]
  /** Bytes written per second. */
  readonly rate: number
  /** Whether the topic has `leader_rotation: round-robin`. */
  readonly rotates: boolean
  /** The name of its topic, if its leader coordinates groups. Load does not move such a range. */
  readonly coordinates?: string | undefined
}

export interface BrokerTotals {
  /** Open segments held, as leader or follower, and their write rate. */
  held: number
  heldRate: number
  led: number
  /** Ranges led and their write rate, without ranges whose leadership rotates. */
  stickyLed: number
  stickyLedRate: number
}

const NO_LOAD: BrokerTotals = { held: 0, heldRate: 0, led: 0, stickyLed: 0, stickyLedRate: 0 }

export class LoadTable {
  private readonly ranges = new Map<string, RangeLoad>()
  private readonly coordinating = new Set<string>()
  private readonly totals = new Map<NodeId, BrokerTotals>()

  get size(): number {
    return this.ranges.size
  }

  ids(): IterableIterator<string> {
    return this.ranges.keys()
  }

  coordinatingIds(): Iterable<string> {
    return this.coordinating
  }

  get(id: string): RangeLoad | undefined {
    return this.ranges.get(id)
  }

  of(node: NodeId): Readonly<BrokerTotals> {
    return this.totals.get(node) ?? NO_LOAD
  }

  set(id: string, range: RangeLoad): void {
    this.count(this.ranges.get(id), -1)
    this.ranges.set(id, range)
    if (range.coordinates !== undefined) this.coordinating.add(id)
    this.count(range, 1)
  }

  /** Does nothing for an unknown range. */
  update(id: string, changes: Partial<RangeLoad>): void {
    const range = this.ranges.get(id)
    if (range === undefined) return
    const { replicas = range.replicas, rate = range.rate, rotates = range.rotates } = changes
    this.set(id, { replicas, rate, rotates, coordinates: range.coordinates })
  }

  delete(id: string): void {
    this.count(this.ranges.get(id), -1)
    this.ranges.delete(id)
    this.coordinating.delete(id)
  }

  private count(range: RangeLoad | undefined, sign: 1 | -1): void {
    if (range === undefined) return
    for (const [at, node] of range.replicas.entries()) {
      const known = this.totals.get(node)
      const totals = known ?? { ...NO_LOAD }
      totals.held += sign
      totals.heldRate += sign * range.rate
      if (at === 0) totals.led += sign
      if (at === 0 && !range.rotates) {
        totals.stickyLed += sign
        totals.stickyLedRate += sign * range.rate
      }
      if (totals.held === 0) this.totals.delete(node)
      else if (known === undefined) this.totals.set(node, totals)
    }
  }
}
