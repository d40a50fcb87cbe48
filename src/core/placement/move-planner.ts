// Chooses the ranges to roll early. Each round examines and moves a bounded number of ranges, and
// the next round continues where it stopped.

import type { NodeId } from '../../model/ids.ts'
import type { LoadTable } from './load-table.ts'
import { type StripeBroker, Striping } from './striping.ts'

const EXAMINED_MAX = 256
/** A round moves this fraction of all ranges, within the bounds below. */
const MOVED_FRACTION = 0.05
const MOVES_MIN = 2
const MOVES_MAX = 32
/** Minimum time between two moves of one range. */
const COOLDOWN_MS = 20_000

export interface Move {
  readonly id: string
  readonly replicas: readonly NodeId[]
}

export class MovePlanner {
  private readonly table: LoadTable
  private readonly movedMs = new Map<string, number>()
  private cursor: Iterator<string, undefined>

  constructor(table: LoadTable) {
    this.table = table
    this.cursor = table.ids()
  }

  /** Plans one round. Each move is recorded in the table, so that later moves account for it. */
  plan(brokers: readonly StripeBroker[], nowMs: number): readonly Move[] {
    const { table, movedMs } = this
    for (const [id, atMs] of movedMs) if (nowMs - atMs >= COOLDOWN_MS) movedMs.delete(id)
    const striping = new Striping(table, brokers)
    if (striping.isEven()) return []
    const limit = Math.min(MOVES_MAX, Math.max(MOVES_MIN, table.size * MOVED_FRACTION))
    const moves: Move[] = []
    for (let left = Math.min(EXAMINED_MAX, table.size); left > 0 && moves.length < limit; left--) {
      const id = this.nextId()
      const range = table.get(id)
      if (range === undefined || movedMs.has(id)) continue
      const replicas = striping.improve(range, id)
      if (replicas === undefined) continue
      table.update(id, { replicas })
      movedMs.set(id, nowMs)
      moves.push({ id, replicas })
    }
    return moves
  }

  /** Requires a table that is not empty. */
  private nextId(): string {
    const { value } = this.cursor.next()
    if (value !== undefined) return value
    this.cursor = this.table.ids()
    return this.nextId()
  }
}
