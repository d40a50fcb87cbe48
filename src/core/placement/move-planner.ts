// Chooses the ranges to roll early from a table of all ranges, which exists below feature level 2.
// Each round examines and moves a bounded number of ranges, and the next continues where it stopped.
//
// After the brokers have changed, it evens the load out. From then on a range moves only for an
// imbalance that is large and lasts, because clients notice every move.

import { getOrAdd } from '../../base/collections/maps.ts'
import type { NodeId } from '../../model/ids.ts'
import { coordinatorMoves, type Move } from './coordinator-moves.ts'
import type { LoadTable } from './load-table.ts'
import { COOLDOWN_MS, EXAMINED_MAX, LASTING_MS, movesPerRound } from './move-limits.ts'
import { type StripeBroker, Striping } from './striping.ts'

export class MovePlanner {
  private readonly table: LoadTable
  private readonly movedMs = new Map<string, number>()
  /** Since when each examination has found that the range should move. */
  private readonly wantedMs = new Map<string, number>()
  private isEveningOut = true
  private isSpreadingCoordinators = true
  private examinedSinceMove = 0
  private cursor: Iterator<string, undefined>

  constructor(table: LoadTable) {
    this.table = table
    this.cursor = table.ids()
  }

  onBrokersChanged(): void {
    this.isEveningOut = true
    this.isSpreadingCoordinators = true
    this.examinedSinceMove = 0
  }

  /** Plans one round. Each move is recorded in the table, so that later moves account for it. */
  plan(brokers: readonly StripeBroker[], nowMs: number): readonly Move[] {
    const { table, movedMs } = this
    for (const [id, atMs] of movedMs) if (nowMs - atMs >= COOLDOWN_MS) movedMs.delete(id)
    if (this.isSpreadingCoordinators) {
      const spread = coordinatorMoves(table, brokers)
      for (const { id, replicas } of spread) table.update(id, { replicas })
      if (spread.length > 0) return spread
      this.isSpreadingCoordinators = false
    }
    const striping = new Striping(table, brokers)
    if (striping.isEven()) {
      this.isEveningOut = false
      this.wantedMs.clear()
      return []
    }
    if (this.examinedSinceMove >= table.size) this.isEveningOut = false
    const limit = movesPerRound(table.size)
    const moves: Move[] = []
    for (let left = Math.min(EXAMINED_MAX, table.size); left > 0 && moves.length < limit; left--) {
      const id = this.nextId()
      // A range in its cooldown may have to move again.
      if (movedMs.size === 0) this.examinedSinceMove++
      const replicas = movedMs.has(id) ? undefined : this.examine(id, striping, nowMs)
      if (replicas === undefined) continue
      this.examinedSinceMove = 0
      this.wantedMs.delete(id)
      table.update(id, { replicas })
      movedMs.set(id, nowMs)
      moves.push({ id, replicas })
    }
    return moves
  }

  private examine(id: string, striping: Striping, nowMs: number): readonly NodeId[] | undefined {
    const range = this.table.get(id)
    if (range === undefined || range.coordinates !== undefined) return undefined
    const replicas = striping.improve(range, id)
    if (this.isEveningOut) return replicas
    if (replicas === undefined || !striping.matters(range, replicas)) {
      this.wantedMs.delete(id)
      return undefined
    }
    const sinceMs = getOrAdd(this.wantedMs, id, () => nowMs)
    return nowMs - sinceMs >= LASTING_MS ? replicas : undefined
  }

  /** Requires a table that is not empty. */
  private nextId(): string {
    const { value } = this.cursor.next()
    if (value !== undefined) return value
    for (const id of this.wantedMs.keys())
      if (this.table.get(id) === undefined) this.wantedMs.delete(id)
    this.cursor = this.table.ids()
    return this.nextId()
  }
}
