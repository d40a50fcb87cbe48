// Lets a new leader wait until the other brokers have passed on the batches that a client sent them.
// All are asked, because the client may still write through the leader of several moves ago. A
// client's partitions of one event loop turn share a call.
//
// Drains cannot wait for each other in a cycle, because each waits only for those of earlier moves.
// That does not hold for a call that covers several moves, so a slow one is replaced by one per move.
//
// No broker can see a batch that is still in the network. If one is likely, and no sequence would
// show that it is missing, the brokers are asked again when it has had the time to arrive. A pool
// waits once: its further connections only ask whether another process on its host has written since.

import { nextTurn, sleep, waitAtMost } from '../../../base/timing.ts'
import type { NodeId } from '../../../model/ids.ts'
import { toEastGuardError } from '../../common/errors.ts'
import type { LeadershipTerm } from '../../range/leadership-terms.ts'
import { DRAIN, DRAIN_AGAIN, type DrainedPartition } from '../record-methods.ts'
import {
  CONSECUTIVE_DRAIN_MS,
  DRAIN_MS_MAX,
  DRAIN_RETRY_MS,
  NETWORK_DELAY_MS,
  RESEND_FOR_MS,
  SHARED_DRAIN_MS_MAX,
} from '../timings.ts'
import type { OrderedDeps, ProducerConnection } from './types.ts'

const PARTITIONS_MAX = 1000

/** The parameters of one partition's drain. */
interface Drain {
  readonly partition: DrainedPartition
  readonly term: LeadershipTerm
  readonly isSequenced: boolean
  readonly limitMs: number
  /** The pool's drain for the same term, if another of its connections has had one. */
  readonly earlier?: { readonly host: string; readonly atMs: number } | undefined
}

/** One call to every other broker. */
interface Round {
  readonly startedMs: number
  readonly done: Promise<void>
  readonly drains: Drain[]
  /** The latest move of its partitions. */
  movedAtMs: number
  hasSeveralMoves: boolean
  isDone: boolean
  /** Whether a broker may have left batches behind. */
  hasFailed: boolean
  /** Whether the client has lately written to one of the partitions through another broker. */
  hasRecentWrite: boolean
}

export class DrainBarrier {
  private readonly deps: OrderedDeps
  /** By client, its pool if that is drained again, and perhaps the move: the round that starts in the next turn. */
  private readonly gathering = new Map<string, Round>()
  /** By client, when a drain for the term was first incomplete. */
  private readonly incompleteSince = new WeakMap<LeadershipTerm, Map<number, number>>()

  constructor(deps: OrderedDeps) {
    this.deps = deps
  }

  /** Resolves with whether the drain is complete. */
  async drain(connection: ProducerConnection, request: Drain): Promise<boolean> {
    const { clock } = this.deps
    const startMs = clock.monotonic()
    if (startMs - (connection.heldUp?.untilMs ?? startMs) >= CONSECUTIVE_DRAIN_MS)
      connection.heldUp = undefined
    const limitMs = Math.min(request.limitMs, DRAIN_MS_MAX) - (connection.heldUp?.totalMs ?? 0)
    if (limitMs <= 0) return false
    const endMs = startMs + limitMs
    let outcome = await this.askAll(connection, request, endMs)
    if (outcome.isComplete && outcome.hasRecentWrite && !request.isSequenced) {
      const arrivedMs = endOfNetworkWait(connection, request.term, startMs)
      if (arrivedMs > startMs) {
        const nowMs = clock.monotonic()
        await sleep(clock, Math.max(0, Math.min(arrivedMs - nowMs, (endMs - nowMs) / 2)))
        outcome = await this.askAll(connection, { ...request, earlier: undefined }, endMs)
      }
    }
    const untilMs = clock.monotonic()
    const before = connection.heldUp ?? { totalMs: 0, untilMs: startMs }
    const totalMs = before.totalMs + untilMs - Math.max(startMs, before.untilMs)
    connection.heldUp = connection.input.hasUnread() ? { totalMs, untilMs } : undefined
    return outcome.isComplete
  }

  private async askAll(
    { input, awaited }: ProducerConnection,
    drain: Drain,
    endMs: number,
  ): Promise<{ isComplete: boolean; hasRecentWrite: boolean }> {
    const { clock } = this.deps
    const movedAtMs = drain.term.openedAtMs
    const leftMs = (): number => endMs - clock.monotonic()
    const wait = async (round: Round, ms: number): Promise<void> => {
      const waiter = { startedMs: round.startedMs, movedAtMs }
      awaited.add(waiter)
      await waitAtMost(clock, Math.max(0, ms), round.done)
      awaited.delete(waiter)
    }
    const client = input.client()
    const key = `${client} ${drain.earlier?.host ?? ''}`
    const shared = this.join(key, client, drain)
    let last = shared
    await wait(shared, Math.min(leftMs(), SHARED_DRAIN_MS_MAX))
    if (!shared.isDone && leftMs() > 0) {
      if (shared.hasSeveralMoves) last = this.join(`${key} ${movedAtMs}`, client, drain)
      await wait(last, leftMs())
    }
    const isComplete = last.isDone && !last.hasFailed && !shared.hasFailed
    return { isComplete, hasRecentWrite: last.hasRecentWrite }
  }

  /** After an incomplete drain, tries to make the client send all its batches again, in order. */
  closeForResend({ input }: ProducerConnection, term: LeadershipTerm): boolean {
    const nowMs = this.deps.clock.monotonic()
    const clients = this.incompleteSince.get(term) ?? new Map<number, number>()
    const sinceMs = clients.get(input.client()) ?? nowMs
    if (nowMs - sinceMs >= RESEND_FOR_MS || !input.closeForResend()) return false
    this.incompleteSince.set(term, clients.set(input.client(), sinceMs))
    return true
  }

  private join(key: string, client: number, drain: Drain): Round {
    const { clock } = this.deps
    const movedAtMs = drain.term.openedAtMs
    const known = this.gathering.get(key)
    if (known !== undefined && known.drains.length < PARTITIONS_MAX) {
      known.drains.push(drain)
      known.hasSeveralMoves ||= movedAtMs !== known.movedAtMs
      known.movedAtMs = Math.max(known.movedAtMs, movedAtMs)
      return known
    }
    const round: Round = {
      drains: [drain],
      movedAtMs,
      hasSeveralMoves: false,
      isDone: false,
      hasFailed: false,
      hasRecentWrite: false,
      startedMs: clock.monotonic(),
      done: nextTurn(clock).then(() => this.run(key, client, round)),
    }
    this.gathering.set(key, round)
    return round
  }

  private async run(key: string, client: number, round: Round): Promise<void> {
    if (this.gathering.get(key) === round) this.gathering.delete(key)
    // A broker behind a broken link delays every call, so it is asked only while it may still hold
    // batches from before the move. After that it counts as down.
    const isSettled = this.deps.clock.wall() - round.movedAtMs >= DRAIN_MS_MAX
    const peers = this.deps.kafkaPeers().filter((n) => !(isSettled && this.deps.isUnreachable(n)))
    await Promise.all(
      peers.map(async (node) => {
        if (!(await this.ask(node, client, round))) round.hasFailed = true
      }),
    )
    round.isDone = true
  }

  /** Resolves with false if the broker may have left batches behind. Never rejects. */
  private async ask(node: NodeId, client: number, round: Round): Promise<boolean> {
    const { clock } = this.deps
    const leftMs = (): number => round.startedMs + DRAIN_MS_MAX - clock.monotonic()
    while (leftMs() > 0) {
      try {
        const report = await this.call(node, client, round, Math.ceil(leftMs()))
        if (report.hasRecentWrite) round.hasRecentWrite = true
        return true
      } catch (error) {
        const { code } = toEastGuardError(error)
        // A broker that is down has nothing to forward.
        if (code !== 'TOO_MANY_REQUESTS') return code === 'CONNECTION_FAILED'
        await sleep(clock, DRAIN_RETRY_MS)
      }
    }
    return false
  }

  private call(
    node: NodeId,
    client: number,
    { drains, movedAtMs }: Round,
    timeoutMs: number,
  ): Promise<{ readonly hasRecentWrite: boolean }> {
    const { calls, clock } = this.deps
    const drain = { client, movedAtMs, partitions: drains.map(({ partition }) => partition) }
    const host = drains[0]?.earlier?.host
    if (host === undefined) return calls.call(node, DRAIN, drain, timeoutMs)
    const nowMs = clock.monotonic()
    const drainedAgoMs = drains.map(({ earlier }) => Math.ceil(nowMs - (earlier?.atMs ?? 0)))
    return calls.call(node, DRAIN_AGAIN, { drain, host, drainedAgoMs }, timeoutMs)
  }
}

/**
 * When every batch that the client sent before it learnt of the move has had the time to arrive.
 * Consecutive drains for earlier moves share one wait, because one refresh of the client's metadata
 * brought them all. Otherwise a producer that awaits each send would wait for each topic.
 */
function endOfNetworkWait(
  connection: ProducerConnection,
  term: LeadershipTerm,
  startMs: number,
): number {
  const { sinceMs, usedMs } = connection.networkWait
  const isShared =
    startMs - usedMs < CONSECUTIVE_DRAIN_MS && (term.movedAtMs ?? 0) < sinceMs - NETWORK_DELAY_MS
  const fromMs = isShared ? sinceMs : Math.max(sinceMs, startMs)
  const endMs = fromMs + NETWORK_DELAY_MS
  connection.networkWait = { sinceMs: fromMs, usedMs: Math.max(usedMs, startMs, endMs) }
  return endMs
}
