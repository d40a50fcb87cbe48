// The replicas and write rates of active ranges, with running totals per broker. Rates belong to
// ranges, so a move changes the totals at once instead of after the next measurement.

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

export interface BrokerLoads {
  of(node: NodeId): Readonly<BrokerTotals>
}

export const NO_LOAD: Readonly<BrokerTotals> = {
  held: 0,
  heldRate: 0,
  led: 0,
  stickyLed: 0,
  stickyLedRate: 0,
}

/** `a + weight * b`. */
export function addTotals(a: BrokerTotals, b: BrokerTotals, weight: number = 1): BrokerTotals {
  return {
    held: a.held + weight * b.held,
    heldRate: a.heldRate + weight * b.heldRate,
    led: a.led + weight * b.led,
    stickyLed: a.stickyLed + weight * b.stickyLed,
    stickyLedRate: a.stickyLedRate + weight * b.stickyLedRate,
  }
}

/** Totals per broker. They are negative where more was taken away than added. */
export class LoadTotals implements BrokerLoads {
  private readonly totals = new Map<NodeId, BrokerTotals>()

  of(node: NodeId): Readonly<BrokerTotals> {
    return this.totals.get(node) ?? NO_LOAD
  }

  set(node: NodeId, totals: BrokerTotals): void {
    this.totals.set(node, addTotals(NO_LOAD, totals))
  }

  scale(factor: number): void {
    for (const [node, totals] of this.totals)
      this.totals.set(node, addTotals(NO_LOAD, totals, factor))
  }

  /** `before` is undefined for a new range, and `after` for one that has ended. */
  change(before: RangeLoad | undefined, after: RangeLoad | undefined): void {
    if (before !== undefined) this.count(before, -1)
    if (after !== undefined) this.count(after, 1)
  }

  private count(range: RangeLoad, sign: 1 | -1): void {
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
      if (known === undefined) this.totals.set(node, totals)
    }
  }
}

export class LoadTable implements BrokerLoads {
  private readonly ranges = new Map<string, RangeLoad>()
  private readonly coordinating = new Set<string>()
  private readonly totals = new LoadTotals()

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
    return this.totals.of(node)
  }

  set(id: string, range: RangeLoad): void {
    this.totals.change(this.ranges.get(id), range)
    this.ranges.set(id, range)
    if (range.coordinates !== undefined) this.coordinating.add(id)
  }

  /** Does nothing for an unknown range. */
  update(id: string, changes: Partial<RangeLoad>): void {
    const range = this.ranges.get(id)
    if (range === undefined) return
    const { replicas = range.replicas, rate = range.rate, rotates = range.rotates } = changes
    this.set(id, { replicas, rate, rotates, coordinates: range.coordinates })
  }

  delete(id: string): void {
    this.totals.change(this.ranges.get(id), undefined)
    this.ranges.delete(id)
    this.coordinating.delete(id)
  }
}
