// Retries a call on the brokers that can serve it, through rolls and fail-overs, until a deadline.

import { EastGuardError } from '../../base/errors.ts'
import { backoffMs, deadlineIn, remainingMs, sleep } from '../../base/timing.ts'
import type { NodeId } from '../../model/ids.ts'
import { redirectIn } from '../../model/topic/redirect.ts'
import type { Clock } from '../../ports/clock.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { PeerContact } from '../common/options.ts'
import type { Condition, PeerCalls } from '../rpc/peer-calls.ts'
import type { LeaderWatch } from './leader-watch.ts'
import { idOf, type PartitionRef } from './locations.ts'
import {
  FORWARD_BACKOFF_MS_MAX,
  FORWARD_BACKOFF_MS_MIN,
  ROUTED_ATTEMPT_MS,
  UNREACHABLE_SKIP_MS,
} from './timings.ts'

export interface RoutedCall<T> {
  /** Names the operation in the timeout error. */
  readonly what: string
  readonly timeoutMs: number
  /** The partition whose replicas the candidates are. With it, the call follows a fail-over at once. */
  readonly ref?: PartitionRef
  /**
   * Whether a broker that is cut off gives up after one round. It learns of no fail-over, and a
   * reader loses nothing by trying another broker at once.
   */
  readonly isRead?: true
  /** The brokers to try, best first. Evaluated for each round; throwing ends the call. */
  candidates(): readonly NodeId[]
  /** Must be safe to repeat, and pass `giveUp` to its call. */
  attempt(node: NodeId, timeoutMs: number, giveUp?: Condition): Promise<T>
}

export class Router {
  readonly calls: PeerCalls
  readonly clock: Clock
  readonly leaders: LeaderWatch
  readonly isCutOff: () => boolean
  private readonly skipUntil = new Map<NodeId, number>()

  constructor(calls: PeerCalls, clock: Clock, leaders: LeaderWatch, contact?: PeerContact) {
    this.leaders = leaders
    this.isCutOff = () => contact?.isCutOff === true
    this.calls = calls
    this.clock = clock
  }

  /** Rejects with the first permanent error, or with TIMEOUT naming the last transient one. */
  async run<T>(call: RoutedCall<T>): Promise<T> {
    const deadline = deadlineIn(this.clock, call.timeoutMs)
    const leftMs = (): number => remainingMs(this.clock, deadline)
    const { ref } = call
    let attemptMs = ROUTED_ATTEMPT_MS
    let reason = 'no broker that can serve it responded'
    for (let round = 1; leftMs() > 0; round++) {
      this.calls.throwIfStopped()
      // Redirects extend the set, so a round visits each broker once.
      const nodes = new Set(this.upFirst(call.candidates()))
      const tried = new Set<NodeId>()
      for (const node of nodes) {
        tried.add(node)
        if (leftMs() === 0 || this.isSkipped(node)) continue
        try {
          const giveUp = ref && this.hasSubstitute(call, ref, node, tried)
          return await call.attempt(node, Math.min(attemptMs, leftMs()), giveUp)
        } catch (thrown) {
          const error = toEastGuardError(thrown)
          this.onFailure(node, error)
          if (!isTransient(error)) throw error
          if (error.code === 'TIMEOUT') attemptMs *= 2
          // A new leader that has not applied the fail-over yet names the old one.
          for (const { nodeId } of redirectIn(error).brokers)
            if (ref === undefined || !this.leaders.isDown(nodeId)) nodes.add(nodeId)
          reason = error.message
        }
      }
      if (call.isRead && this.isCutOff())
        throw new EastGuardError(
          'TIMEOUT',
          `${call.what} failed, and this broker reaches no metadata quorum: ${reason}`,
          {
            hint: 'try another broker; if they are all down, start them',
          },
        )
      const delayMs = backoffMs(round, FORWARD_BACKOFF_MS_MIN, FORWARD_BACKOFF_MS_MAX)
      const pauseMs = Math.min(delayMs, Math.ceil(leftMs()))
      if (ref === undefined) await sleep(this.clock, pauseMs)
      else if (await this.leaders.pause(idOf(ref), pauseMs)) round = 0
    }
    throw new EastGuardError('TIMEOUT', `${call.what} timed out: ${reason}`)
  }

  /** Keeps the order, except that the brokers that are down come last. */
  upFirst(nodes: readonly NodeId[]): readonly NodeId[] {
    const rank = (node: NodeId): number => Number(this.leaders.isDown(node))
    return nodes.length < 2 ? nodes : nodes.toSorted((a, b) => rank(a) - rank(b))
  }

  /** Met once `node` is down, and has been replaced or has a candidate behind it that is not. */
  private hasSubstitute(
    call: RoutedCall<unknown>,
    ref: PartitionRef,
    node: NodeId,
    tried: ReadonlySet<NodeId>,
  ): Condition {
    const { leaders } = this
    const { runtime } = ref
    return leaders.when([runtime.topic.topicId], () => {
      if (!leaders.isDown(node)) return false
      if (runtime.isDeletedForClients || runtime.isEvicted) return true
      const nodes = call.candidates()
      if (!nodes.includes(node) || nodes.some((one) => !tried.has(one) && !leaders.isDown(one)))
        return true
      leaders.request(idOf(ref))
      return false
    })
  }

  isSkipped(node: NodeId): boolean {
    return this.clock.monotonic() < (this.skipUntil.get(node) ?? Number.NEGATIVE_INFINITY)
  }

  onFailure(node: NodeId, { code }: EastGuardError): void {
    if (code === 'CONNECTION_FAILED')
      this.skipUntil.set(node, this.clock.monotonic() + UNREACHABLE_SKIP_MS)
  }
}

function isTransient({ code, retriable }: EastGuardError): boolean {
  // The other broker's metadata may lag. `candidates` reports a topic that is really gone.
  if (code === 'UNKNOWN_TOPIC' || code === 'UNKNOWN_PARTITION') return true
  return retriable && code !== 'STORAGE_FULL'
}
