// Asks coordinators to roll ranges early while leaders or load are uneven.
//
// Only the leader of metadata shard 0 plans moves, because independent planners would all choose
// the same idle broker and overload it. The balancer stores nothing and no request waits for it.

import { backoffMs } from '../../../base/timing.ts'
import { MovePlanner } from '../../../core/placement/move-planner.ts'
import type { StripeBroker } from '../../../core/placement/striping.ts'
import { shardOfTopic } from '../../../model/cluster/shards.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { MoveRange } from '../../../wire/peer/segments.ts'
import { rangeId, type SegmentLoad } from '../../metadata/segment-load.ts'
import type { ControlOptions } from '../types.ts'

const ROUND_MS = 1000
/** How long the eligible brokers must stay the same before ranges move. */
const STABLE_MS = 10_000
const MOVE_TIMEOUT_MS = 10_000
/** Back-off after a round with a failed move, which may have paused producers. */
const BACKOFF_MIN_MS = 5000
const BACKOFF_MAX_MS = 600_000

type Send = (to: NodeId, move: MoveRange) => void

export class Balancer {
  private readonly options: ControlOptions
  private readonly load: SegmentLoad
  private readonly send: Send
  private readonly planner: MovePlanner
  private moves: readonly MoveRange[] = []
  private plannedMs = 0
  private nextRoundMs = 0
  private failedRounds = 0
  private members = ''

  constructor(options: ControlOptions, load: SegmentLoad, send: Send) {
    this.options = options
    this.load = load
    this.send = send
    this.planner = new MovePlanner(load.table)
  }

  tick(brokers: readonly StripeBroker[], nowMs: number): void {
    const members = brokers
      .map(({ node }) => node)
      .sort()
      .join()
    if (members !== this.members) {
      this.members = members
      this.moves = []
      this.planner.onBrokersChanged()
      this.nextRoundMs = nowMs + STABLE_MS
    }
    if (this.moves.length > 0) this.checkMoves(nowMs)
    if (this.moves.length > 0 || nowMs < this.nextRoundMs) return
    this.nextRoundMs = nowMs + ROUND_MS
    this.plannedMs = nowMs
    this.moves = this.planner
      .plan(brokers, nowMs)
      .flatMap(({ id, replicas }) => this.request(id, replicas, nowMs) ?? [])
  }

  private request(id: string, replicas: readonly NodeId[], nowMs: number): MoveRange | undefined {
    const { shards } = this.options
    const key = this.load.openSegment(id)?.key
    if (key === undefined) return undefined
    this.load.reserve(id, replicas, nowMs)
    const coordinator = shards.leaderOf(shardOfTopic(key.topicId, shards.count))
    if (coordinator === undefined) return undefined
    const move: MoveRange = { kind: 'move-range', key, replicas }
    this.send(coordinator.node, move)
    return move
  }

  /** Ends the round once every move has committed or timed out. */
  private checkMoves(nowMs: number): void {
    let failed = 0
    for (const { key, replicas } of this.moves) {
      const open = this.load.openSegment(rangeId(key))
      // The outcome is unknown if the range is gone or has rolled again.
      if (open === undefined || open.key.segment > key.segment + 1) continue
      if (open.key.segment === key.segment && nowMs - this.plannedMs < MOVE_TIMEOUT_MS) return
      if (open.replicas.join() !== replicas.join()) failed++
    }
    this.moves = []
    this.failedRounds = failed === 0 ? 0 : this.failedRounds + 1
    if (failed === 0) return
    const delayMs = backoffMs(this.failedRounds, BACKOFF_MIN_MS, BACKOFF_MAX_MS)
    this.nextRoundMs = nowMs + delayMs
    this.options.ports.log.info('pausing the balancer: ranges did not move as planned', {
      failed,
      backoffMs: delayMs,
    })
  }
}
