// A busy broker's choice among the ranges that it holds. A turn examines a bounded number of them,
// and the next one continues where it stopped.

import type { NodeId } from '../../model/ids.ts'
import type { Move } from './coordinator-moves.ts'
import type { LoadTable, LoadTotals } from './load-table.ts'
import { EXAMINED_MAX } from './move-limits.ts'
import { type StripeBroker, Striping } from './striping.ts'
import type { Turn } from './turn-planner.ts'

interface TurnInput extends Omit<Turn, 'node'> {
  readonly brokers: readonly StripeBroker[]
  /** Each move is recorded here, so that later moves account for it. */
  readonly loads: LoadTotals
  /** Ranges that moved too recently to move again. */
  readonly cooling: ReadonlySet<string>
  /** Keeps a move for the sake of counts or bytes from saturating an event loop. */
  readonly work?: {
    wouldOverload(node: NodeId, id: string): boolean
    onPlanned(move: Move): void
  }
}

interface Plan {
  readonly moves: readonly Move[]
  readonly examined: number
}

export class OwnMoves {
  private readonly table: LoadTable
  private readonly node: NodeId
  private unexamined: string[] = []

  constructor(table: LoadTable, node: NodeId) {
    this.table = table
    this.node = node
  }

  plan({ brokers, loads, cooling, movesMax, overloaded, work }: TurnInput): Plan {
    const striping = new Striping(loads, brokers)
    const moves: Move[] = []
    const seen = new Set<string>()
    while (seen.size < EXAMINED_MAX && moves.length < movesMax) {
      const id = this.nextId()
      if (id === undefined || seen.has(id)) break
      seen.add(id)
      const range = this.table.get(id)
      if (range === undefined || range.coordinates !== undefined) continue
      if (cooling.has(id) || !this.holds(id)) continue
      const replicas = striping.improve(range, id, (node) => work?.wouldOverload(node, id) !== true)
      if (replicas === undefined) continue
      const isRelieved = (node: NodeId, at: number): boolean =>
        overloaded?.includes(node) === true &&
        (at === 0 ? replicas[0] !== node : !replicas.includes(node))
      if (overloaded && !(range.replicas.some(isRelieved) && striping.matters(range, replicas)))
        continue
      loads.change(range, { ...range, replicas })
      work?.onPlanned({ id, replicas })
      moves.push({ id, replicas })
    }
    return { moves, examined: seen.size }
  }

  private nextId(): string | undefined {
    if (this.unexamined.length === 0)
      this.unexamined = Array.from(this.table.ids()).filter((id) => this.holds(id))
    return this.unexamined.pop()
  }

  private holds(id: string): boolean {
    return this.table.get(id)?.replicas.includes(this.node) === true
  }
}
