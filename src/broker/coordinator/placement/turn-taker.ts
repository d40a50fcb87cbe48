// A busy broker's part in balancing: on its turn it moves some of its ranges and reports the result.

import { LoadTotals } from '../../../core/placement/load-table.ts'
import { OwnMoves } from '../../../core/placement/own-moves.ts'
import type { StripeBroker } from '../../../core/placement/striping.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { BalanceTurn, SegmentMessage } from '../../../wire/peer/segments.ts'
import { rangeId, type SegmentLoad } from '../../metadata/segment-load.ts'
import type { ControlOptions } from '../types.ts'
import { RangeMover } from './range-mover.ts'

type Send = (to: NodeId, message: SegmentMessage) => void

export class TurnTaker {
  private readonly send: Send
  private readonly planner: OwnMoves
  private readonly mover: RangeMover
  private turn:
    | { readonly from: NodeId; readonly seq: number; readonly examined: number }
    | undefined

  constructor(options: ControlOptions, load: SegmentLoad, send: Send) {
    this.send = send
    this.planner = new OwnMoves(load.table, options.nodeId)
    this.mover = new RangeMover(options, load, send)
  }

  /** Ranges move only between brokers that both the balancer and this broker find eligible. */
  take(from: NodeId, turn: BalanceTurn, eligible: readonly StripeBroker[], nowMs: number): void {
    const loads = new LoadTotals()
    for (const { node, totals } of turn.brokers) loads.set(node, totals)
    const named = new Set(turn.brokers.map(({ node }) => node))
    const { moves, examined } = this.planner.plan({
      brokers: eligible.filter(({ node }) => named.has(node)),
      loads,
      cooling: new Set(turn.cooling.map(rangeId)),
      movesMax: turn.movesMax,
      overloaded: turn.overloaded,
    })
    this.turn = { from, seq: turn.seq, examined }
    this.mover.start(moves, nowMs)
    this.tick(nowMs)
  }

  tick(nowMs: number): void {
    if (this.turn === undefined) return
    const outcome = this.mover.outcome(nowMs)
    if (outcome === undefined) return
    const { from, seq, examined } = this.turn
    this.turn = undefined
    this.send(from, { kind: 'balance-result', seq, examined, ...outcome })
  }
}
