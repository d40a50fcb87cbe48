// Asks coordinators to roll ranges onto other replicas, and watches the metadata for the outcome.

import type { Move } from '../../../core/placement/coordinator-moves.ts'
import { shardOfTopic } from '../../../model/cluster/shards.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { BalanceResult, MoveRange } from '../../../wire/peer/segments.ts'
import { rangeId, type SegmentLoad } from '../../metadata/segment-load.ts'
import { MOVE_TIMEOUT_MS } from '../timings.ts'
import type { ControlOptions } from '../types.ts'

export type MoveOutcome = Pick<BalanceResult, 'moves' | 'failed'>
type Send = (to: NodeId, move: MoveRange) => void

export class RangeMover {
  private readonly shards: ControlOptions['shards']
  private readonly load: SegmentLoad
  private readonly send: Send
  private moves: MoveOutcome['moves'] = []
  private startedMs = 0

  constructor({ shards }: ControlOptions, load: SegmentLoad, send: Send) {
    this.shards = shards
    this.load = load
    this.send = send
  }

  /** Replaces the moves being watched. */
  start(moves: readonly Move[], nowMs: number): void {
    const { shards, load } = this
    this.startedMs = nowMs
    this.moves = moves.flatMap(({ id, replicas }) => {
      const open = load.openSegment(id)
      if (open === undefined) return []
      const { key } = open
      load.reserve(id, replicas, nowMs)
      const coordinator = shards.leaderOf(shardOfTopic(key.topicId, shards.count))
      if (coordinator === undefined) return []
      this.send(coordinator.node, { kind: 'move-range', key, replicas })
      return { key, from: open.replicas, to: replicas }
    })
  }

  /** Undefined until every move has committed or timed out. */
  outcome(nowMs: number): MoveOutcome | undefined {
    let failed = 0
    for (const { key, to } of this.moves) {
      const open = this.load.openSegment(rangeId(key))
      // The outcome is unknown if the range is gone or has rolled again.
      if (open === undefined || open.key.segment > key.segment + 1) continue
      if (open.key.segment === key.segment && nowMs - this.startedMs < MOVE_TIMEOUT_MS)
        return undefined
      if (open.replicas.join() !== to.join()) failed++
    }
    return { moves: this.moves, failed }
  }
}
