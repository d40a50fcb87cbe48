// Has ranges rolled early while leaders or load are uneven.
//
//   balancer ── balance-turn ──> busy broker ── move-range ──> coordinators
//            <─ balance-result ──┘
//            ── ask-load ──> the brokers that gained or lost a range
//
// Only the leader of metadata shard 0 gives turns, because independent planners would all choose
// the same idle broker and overload it. It moves the system topics' ranges itself. The balancer
// stores nothing and no request waits for it.

import { backoffMs } from '../../../base/timing.ts'
import { coordinatorMoves, type Move } from '../../../core/placement/coordinator-moves.ts'
import { COOLDOWN_MS } from '../../../core/placement/move-limits.ts'
import type { StripeBroker } from '../../../core/placement/striping.ts'
import { TurnPlanner } from '../../../core/placement/turn-planner.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { BalanceResult, SegmentMessage } from '../../../wire/peer/segments.ts'
import type { SegmentLoad } from '../../metadata/segment-load.ts'
import {
  BALANCER_BACKOFF_MS_MAX,
  BALANCER_BACKOFF_MS_MIN,
  BALANCER_ROUND_MS,
  BALANCER_TURN_TIMEOUT_MS,
  BROKERS_STABLE_MS,
} from '../timings.ts'
import type { ControlOptions } from '../types.ts'
import type { ClusterLoad } from './cluster-load.ts'
import { type MoveOutcome, RangeMover } from './range-mover.ts'

type Send = (to: NodeId, message: SegmentMessage) => void

type Round =
  | { readonly step: 'idle' }
  /** This broker's own moves are under way. */
  | { readonly step: 'moving' }
  | { readonly step: 'turn'; readonly node: NodeId; readonly startedMs: number }
  /** Moves have changed the totals of `nodes`. A tick passes, so that they see the moves too. */
  | { readonly step: 'moved'; readonly nodes: readonly NodeId[] }
  | { readonly step: 'asked'; readonly nodes: readonly NodeId[]; readonly askedMs: number }

const IDLE: Round = { step: 'idle' }

export class Balancer {
  private readonly options: ControlOptions
  private readonly load: SegmentLoad
  private readonly cluster: ClusterLoad
  private readonly send: Send
  private readonly mover: RangeMover
  private readonly turns = new TurnPlanner()
  private round = IDLE
  private seq = 0
  private cooling: readonly (MoveOutcome['moves'][number] & { readonly atMs: number })[] = []
  private isSpreadingCoordinators = true
  private nextRoundMs = 0
  private failedRounds = 0
  private members = ''

  constructor(options: ControlOptions, load: SegmentLoad, cluster: ClusterLoad, send: Send) {
    this.options = options
    this.load = load
    this.cluster = cluster
    this.send = send
    this.mover = new RangeMover(options, load, send)
  }

  /** `brokers` is empty unless the balancer runs here. */
  tick(brokers: readonly StripeBroker[], nowMs: number): void {
    const members = brokers
      .map(({ node }) => node)
      .sort()
      .join()
    if (members !== this.members) {
      this.members = members
      this.round = IDLE
      this.isSpreadingCoordinators = true
      this.turns.onBrokersChanged()
      this.nextRoundMs = nowMs + BROKERS_STABLE_MS
    }
    this.advance(nowMs)
    if (brokers.length === 0 || this.round.step !== 'idle' || nowMs < this.nextRoundMs) return
    this.nextRoundMs = nowMs + BALANCER_ROUND_MS
    const spread = this.isSpreadingCoordinators ? coordinatorMoves(this.load.table, brokers) : []
    this.isSpreadingCoordinators = spread.length > 0
    if (spread.length > 0) this.move(spread, nowMs)
    else this.giveTurn(brokers, nowMs)
  }

  onResult(from: NodeId, result: BalanceResult, nowMs: number): void {
    if (this.round.step !== 'turn' || this.round.node !== from || result.seq !== this.seq) return
    if (result.moves.length > 0) {
      this.turns.onMoved(from, nowMs)
      this.cooling = [...this.cooling, ...result.moves.map((move) => ({ atMs: nowMs, ...move }))]
      return this.endMoves(result, nowMs)
    }
    this.turns.onNothingMoved(from, result.examined > 0 ? result.examined : undefined)
    this.round = IDLE
    this.nextRoundMs = nowMs
  }

  private move(moves: readonly Move[], nowMs: number): void {
    if (moves.length === 0) return
    this.mover.start(moves, nowMs)
    this.round = { step: 'moving' }
  }

  private giveTurn(brokers: readonly StripeBroker[], nowMs: number): void {
    const { cluster } = this
    if (brokers.some(({ node }) => cluster.reportOf(node) === undefined)) return
    this.cooling = this.cooling.filter(({ atMs }) => nowMs - atMs < COOLDOWN_MS)
    const turn = this.turns.next(cluster, brokers, nowMs)
    if (turn === undefined) return
    const { node: busy, movesMax, overloaded } = turn
    this.round = { step: 'turn', node: busy, startedMs: nowMs }
    this.send(busy, {
      kind: 'balance-turn',
      seq: ++this.seq,
      movesMax,
      brokers: brokers.map(({ node }) => ({ node, totals: cluster.of(node) })),
      overloaded,
      cooling: this.cooling.flatMap(({ key, from, to }) =>
        from.includes(busy) || to.includes(busy) ? key : [],
      ),
    })
  }

  private advance(nowMs: number): void {
    const { round } = this
    switch (round.step) {
      case 'idle':
        return
      case 'moving': {
        const outcome = this.mover.outcome(nowMs)
        if (outcome !== undefined) this.endMoves(outcome, nowMs)
        return
      }
      case 'turn':
        if (nowMs - round.startedMs < BALANCER_TURN_TIMEOUT_MS) return
        this.turns.onNothingMoved(round.node)
        return this.endMoves({ moves: [], failed: 1 }, nowMs)
      case 'moved':
        for (const node of round.nodes) this.send(node, { kind: 'ask-load' })
        this.round = { step: 'asked', nodes: round.nodes, askedMs: nowMs }
        return
      case 'asked': {
        // If a request is lost, the periodic report answers it or the last one expires.
        const isCurrent = (node: NodeId): boolean =>
          (this.cluster.reportOf(node)?.atMs ?? nowMs) >= round.askedMs
        if (round.nodes.every(isCurrent)) this.round = IDLE
      }
    }
  }

  private endMoves({ moves, failed }: MoveOutcome, nowMs: number): void {
    const changed = moves.flatMap(({ from, to }) =>
      [...from, ...to].filter(
        (node) =>
          from.includes(node) !== to.includes(node) || (node === from[0]) !== (node === to[0]),
      ),
    )
    this.round = { step: 'moved', nodes: [...new Set(changed)] }
    this.failedRounds = failed === 0 ? 0 : this.failedRounds + 1
    if (failed === 0) return
    const delayMs = backoffMs(this.failedRounds, BALANCER_BACKOFF_MS_MIN, BALANCER_BACKOFF_MS_MAX)
    this.nextRoundMs = nowMs + delayMs
    this.options.ports.log.info('pausing the balancer: ranges did not move as planned', {
      failed,
      backoffMs: delayMs,
    })
  }
}
