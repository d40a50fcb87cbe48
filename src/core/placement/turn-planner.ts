// Decides from the brokers' totals which busy broker may move ranges next. That broker chooses among
// its own ranges, in own-moves.ts. Only one has a turn at a time, and it gets current totals, so
// every move lowers the imbalance.
//
// After the brokers have changed, the busiest go first, until the load is even or none finds a move.
// From then on a broker gets a turn only for a gap that is large and lasts, because clients notice
// every move.

import { getOrAdd } from '../../base/collections/maps.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerLoads } from './load-table.ts'
import { COOLDOWN_MS, LASTING_MS, movesPerRound } from './move-limits.ts'
import { type StripeBroker, Striping } from './striping.ts'

export interface Turn {
  readonly node: NodeId
  readonly movesMax: number
  /** If set, a move must relieve one of these brokers and narrow a large gap. */
  readonly overloaded: readonly NodeId[] | undefined
}

export class TurnPlanner {
  private isEveningOut = true
  /** Ranges that each broker has examined in this pass since it last found a move. */
  private readonly examined = new Map<NodeId, number>()
  private readonly largeSinceMs = new Map<NodeId, number>()
  private passStartMs = Number.NEGATIVE_INFINITY
  private movedMs = Number.NEGATIVE_INFINITY

  onBrokersChanged(): void {
    this.isEveningOut = true
    this.examined.clear()
    this.largeSinceMs.clear()
  }

  next(loads: BrokerLoads, brokers: readonly StripeBroker[], nowMs: number): Turn | undefined {
    const striping = new Striping(loads, brokers)
    const gaps = striping.isEven() ? [] : striping.gaps()
    const movesMax = movesPerRound(brokers.reduce((sum, { node }) => sum + loads.of(node).led, 0))
    const hasMore = (node: NodeId): boolean => (this.examined.get(node) ?? 0) < loads.of(node).held
    if (this.isEveningOut) {
      const busy = gaps.find(({ node }) => hasMore(node))
      if (busy !== undefined) return { node: busy.node, movesMax, overloaded: undefined }
      // A range that was in its cooldown during the pass may have to move again.
      this.isEveningOut = gaps.length > 0 && this.passStartMs < this.movedMs + COOLDOWN_MS
      this.examined.clear()
      this.passStartMs = nowMs
      return undefined
    }
    const large = new Set(gaps.flatMap(({ node, isLarge }) => (isLarge ? node : [])))
    for (const node of this.largeSinceMs.keys()) {
      if (large.has(node) && hasMore(node)) continue
      this.largeSinceMs.delete(node)
      this.examined.delete(node)
    }
    const overloaded = [...large].filter((node) => {
      const sinceMs = getOrAdd(this.largeSinceMs, node, () => nowMs)
      return nowMs - sinceMs >= LASTING_MS
    })
    const [node] = overloaded
    return node === undefined ? undefined : { node, movesMax, overloaded }
  }

  onMoved(node: NodeId, nowMs: number): void {
    this.movedMs = nowMs
    this.examined.delete(node)
  }

  /** Without `examined`, the broker gets no further turn in this pass. */
  onNothingMoved(node: NodeId, examined: number = Number.POSITIVE_INFINITY): void {
    this.examined.set(node, (this.examined.get(node) ?? 0) + examined)
  }
}
