// Lets a new leader wait until the other brokers have passed on the batches that a client sent them.
// All are asked, because the client may still write through the leader of several moves ago. A
// client's partitions of one event loop turn share a call.
//
// Drains cannot wait for each other in a cycle, because each waits only for those of earlier moves.
// That does not hold for a call that covers several moves, so a slow one is replaced by one per move.

import { nextTurn, sleep, waitAtMost } from '../../../base/timing.ts'
import type { NodeId } from '../../../model/ids.ts'
import { toEastGuardError } from '../../common/errors.ts'
import { DRAIN, type DrainedPartition } from '../record-methods.ts'
import type { OrderedDeps, ProducerConnection } from './types.ts'

/** Below the 30 s after which clients usually resend. A broker that hangs loses its link earlier. */
const DRAIN_MS_MAX = 20_000
const PARTITIONS_MAX = 1000
const RETRY_MS = 50
const SHARED_MS_MAX = 400
/** A drain that starts this soon after another may be for a request that waited behind it. */
const CONSECUTIVE_MS = 1000

/** One call to every other broker. */
interface Round {
  readonly startedMs: number
  readonly done: Promise<void>
  readonly partitions: DrainedPartition[]
  /** The latest move of its partitions. */
  movedAtMs: number
  hasSeveralMoves: boolean
  isDone: boolean
}

export class DrainBarrier {
  private readonly deps: OrderedDeps
  /** By client, or by client and move, the round that starts in the next turn. */
  private readonly gathering = new Map<string, Round>()

  constructor(deps: OrderedDeps) {
    this.deps = deps
  }

  /** `movedAtMs` is the wall time that the metadata gives for the start of the term. */
  async drain(
    connection: ProducerConnection,
    partition: DrainedPartition,
    movedAtMs: number,
    limitMs: number,
  ): Promise<void> {
    const { clock } = this.deps
    const { input, awaited } = connection
    const startMs = clock.monotonic()
    if (startMs - (connection.heldUp?.untilMs ?? startMs) >= CONSECUTIVE_MS)
      connection.heldUp = undefined
    const endMs = startMs + Math.min(limitMs, DRAIN_MS_MAX) - (connection.heldUp?.totalMs ?? 0)
    const leftMs = (): number => endMs - clock.monotonic()
    const wait = async (round: Round, ms: number): Promise<void> => {
      const waiter = { startedMs: round.startedMs, movedAtMs }
      awaited.add(waiter)
      await waitAtMost(clock, Math.max(0, ms), round.done)
      awaited.delete(waiter)
    }
    if (leftMs() <= 0) return
    const client = input.client()
    const shared = this.join(`${client}`, client, partition, movedAtMs)
    await wait(shared, Math.min(leftMs(), SHARED_MS_MAX))
    if (!shared.isDone && leftMs() > 0) {
      const key = `${client} ${movedAtMs}`
      await wait(
        shared.hasSeveralMoves ? this.join(key, client, partition, movedAtMs) : shared,
        leftMs(),
      )
    }
    const untilMs = clock.monotonic()
    const before = connection.heldUp ?? { totalMs: 0, untilMs: startMs }
    const totalMs = before.totalMs + untilMs - Math.max(startMs, before.untilMs)
    connection.heldUp = input.hasUnread() ? { totalMs, untilMs } : undefined
  }

  private join(key: string, client: number, partition: DrainedPartition, movedAtMs: number): Round {
    const { clock } = this.deps
    const known = this.gathering.get(key)
    if (known !== undefined && known.partitions.length < PARTITIONS_MAX) {
      known.partitions.push(partition)
      known.hasSeveralMoves ||= movedAtMs !== known.movedAtMs
      known.movedAtMs = Math.max(known.movedAtMs, movedAtMs)
      return known
    }
    const round: Round = {
      partitions: [partition],
      movedAtMs,
      hasSeveralMoves: false,
      isDone: false,
      startedMs: clock.monotonic(),
      done: nextTurn(clock).then(() => this.run(key, client, round)),
    }
    this.gathering.set(key, round)
    return round
  }

  private async run(key: string, client: number, round: Round): Promise<void> {
    if (this.gathering.get(key) === round) this.gathering.delete(key)
    await Promise.all(this.deps.kafkaPeers().map((node) => this.ask(node, client, round)))
    round.isDone = true
  }

  /** Never rejects: a broker that fails, or is of release 0.1.0, has nothing to forward. */
  private async ask(node: NodeId, client: number, round: Round): Promise<void> {
    const { calls, clock } = this.deps
    const { partitions, movedAtMs, startedMs } = round
    const leftMs = (): number => startedMs + DRAIN_MS_MAX - clock.monotonic()
    while (leftMs() > 0) {
      try {
        await calls.call(node, DRAIN, { client, movedAtMs, partitions }, Math.ceil(leftMs()))
        return
      } catch (error) {
        if (toEastGuardError(error).code !== 'TOO_MANY_REQUESTS') return
        await sleep(clock, RETRY_MS)
      }
    }
  }
}
