// Retries a call on the brokers that can serve it, through rolls and fail-overs, until a deadline.

import { EastGuardError } from '../../base/errors.ts'
import { backoffMs, deadlineIn, remainingMs, sleep } from '../../base/timing.ts'
import type { NodeId } from '../../model/ids.ts'
import { redirectIn } from '../../model/topic/redirect.ts'
import type { Clock } from '../../ports/clock.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { PeerContact } from '../common/options.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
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
  /**
   * Whether a broker that is cut off gives up after one round. It learns of no fail-over, and a
   * reader loses nothing by trying another broker at once.
   */
  readonly isRead?: true
  /** The brokers to try, best first. Evaluated for each round; throwing ends the call. */
  candidates(): readonly NodeId[]
  /** Must be safe to repeat. */
  attempt(node: NodeId, timeoutMs: number): Promise<T>
}

export class Router {
  readonly calls: PeerCalls
  readonly clock: Clock
  readonly isCutOff: () => boolean
  private readonly skipUntil = new Map<NodeId, number>()

  constructor(calls: PeerCalls, clock: Clock, contact?: PeerContact) {
    this.isCutOff = () => contact?.isCutOff === true
    this.calls = calls
    this.clock = clock
  }

  /** Rejects with the first permanent error, or with TIMEOUT naming the last transient one. */
  async run<T>(call: RoutedCall<T>): Promise<T> {
    const deadline = deadlineIn(this.clock, call.timeoutMs)
    const leftMs = (): number => remainingMs(this.clock, deadline)
    let attemptMs = ROUTED_ATTEMPT_MS
    let reason = 'no broker that can serve it responded'
    for (let round = 1; leftMs() > 0; round++) {
      this.calls.throwIfStopped()
      // Redirects extend the set, so a round visits each broker once.
      const nodes = new Set(call.candidates())
      for (const node of nodes) {
        if (leftMs() === 0 || this.isSkipped(node)) continue
        try {
          return await call.attempt(node, Math.min(attemptMs, leftMs()))
        } catch (thrown) {
          const error = toEastGuardError(thrown)
          this.onFailure(node, error)
          if (!isTransient(error)) throw error
          if (error.code === 'TIMEOUT') attemptMs *= 2
          for (const { nodeId } of redirectIn(error).brokers) nodes.add(nodeId)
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
      await sleep(this.clock, Math.min(delayMs, Math.ceil(leftMs())))
    }
    throw new EastGuardError('TIMEOUT', `${call.what} timed out: ${reason}`)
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
