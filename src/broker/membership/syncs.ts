// Outbound SWIM state syncs. They run concurrently, so an unreachable peer delays no others.

import type { Address } from '../../base/address.ts'
import { Truncated } from '../../base/cursor.ts'
import { messageOf } from '../../base/errors.ts'
import type { SyncAnswer, SyncRequest } from '../../model/cluster/swim.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Counter } from '../../ports/metrics.ts'
import type { Streams } from '../../ports/streams.ts'
import { readSyncAnswer, writeSyncRequest } from '../../wire/swim/sync.ts'
import { requestSync } from './request-sync.ts'

/** Concurrency limit, with headroom for syncs that SWIM abandoned but that are still closing. */
const IN_FLIGHT_MAX = 8

export interface SyncsOptions {
  readonly clock: Clock
  /** The cluster port's streams. */
  readonly streams: () => Streams
  readonly timeoutMs: number
  readonly malformed: Counter
  answered(to: Address, answer: SyncAnswer): void
  failed(to: Address, reason: string): void
}

export class Syncs {
  private readonly options: SyncsOptions
  private readonly inFlight = new Map<string, AbortController>()

  constructor(options: SyncsOptions) {
    this.options = options
  }

  /** Starts a sync. Exactly one callback follows, unless it is superseded or stopped. */
  start(to: Address, request: SyncRequest): void {
    const { inFlight } = this
    const key = `${to.host}:${to.port}`
    const controller = new AbortController()
    const { signal } = controller
    const before = inFlight.get(key)
    inFlight.set(key, controller)
    before?.abort()
    this.exchange(to, request, signal).then(
      (answer) => {
        if (this.ended(key, controller)) this.options.answered(to, answer)
      },
      (error: unknown) => {
        const reason = messageOf(error)
        if (this.ended(key, controller)) this.options.failed(to, reason)
      },
    )
  }

  private async exchange(
    to: Address,
    request: SyncRequest,
    signal: AbortSignal,
  ): Promise<SyncAnswer> {
    const { clock, streams, timeoutMs, malformed } = this.options
    if (this.inFlight.size > IN_FLIGHT_MAX) throw new Error('too many membership syncs in flight')
    const bytes = writeSyncRequest(request)
    const ports = { clock, streams: streams() }
    const answer = await requestSync({ ports, to, request: bytes, timeoutMs, signal })
    try {
      return readSyncAnswer(answer)
    } catch (error) {
      if (error instanceof Truncated) malformed.add(1)
      throw error
    }
  }

  /** Unregisters a sync. Returns false if it was superseded or stopped. */
  private ended(key: string, controller: AbortController): boolean {
    if (this.inFlight.get(key) !== controller) return false
    this.inFlight.delete(key)
    return true
  }

  stop(): void {
    const all = [...this.inFlight.values()]
    this.inFlight.clear()
    for (const controller of all) controller.abort()
  }
}
