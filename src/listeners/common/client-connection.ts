// The life cycle that the client connections of every TCP protocol share.
//
//   open ── drain ──> draining ── last response ──> ended ── the client closes ──> closed

import { TransferProgress } from '../../base/limits/transfer-progress.ts'
import type { ClientMemory, MemoryBudget, Transfer } from '../../broker/api.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Connection } from '../../ports/streams.ts'

export abstract class ClientConnection {
  protected readonly socket: Connection
  protected readonly memory: ClientMemory
  private readonly clock: Clock
  protected phase: 'open' | 'draining' | 'ended' | 'closed' = 'open'
  protected paused = false
  /** The client has closed its end. What it sent before may still be waiting for memory. */
  protected hasHalfClosed = false
  /** When the client last made progress, on the monotonic clock. */
  protected activeAt: number
  private lastSentBytes = 0
  private readonly received = new TransferProgress()

  /** The subclass must close `memory` when the socket has closed. */
  constructor(socket: Connection, clock: Clock, budget: MemoryBudget, unsentBytesMax?: number) {
    this.socket = socket
    this.clock = clock
    this.activeAt = clock.monotonic()
    const client = {
      transfers: () => [
        this.receiving(),
        { pendingBytes: socket.queuedBytes, doneBytes: socket.sentBytes, isBuffered: true },
      ],
      finishPolls: () => this.finishPolls(),
      evict: () =>
        this.evict(
          'it had stalled while other clients waited for memory; if it is healthy, raise memory_bytes',
        ),
    }
    this.memory = budget.open(client, unsentBytesMax)
  }

  /** The progress of the request that is being received. */
  protected abstract receiving(): Transfer

  /** Answers the requests that are waiting for an event. */
  protected abstract finishPolls(): void

  /** Logs the reason and destroys the connection. */
  protected abstract evict(reason: string): void

  /** Disconnects the client if a timeout has expired. Called periodically by the listener. */
  abstract checkTimeouts(now: number): void

  /** Must lead to `end` once the requests in flight have been answered. */
  protected abstract onDraining(): void

  protected now(): number {
    return this.clock.monotonic()
  }

  /** The time since the client's last progress. A part of a request or of a response counts. */
  protected inactiveMs(now: number): number {
    if (this.hasReceivedMore() || this.socket.sentBytes !== this.lastSentBytes) this.activeAt = now
    this.lastSentBytes = this.socket.sentBytes
    return now - this.activeAt
  }

  /** Whether the request that is arriving has made progress since this last returned true. */
  protected hasReceivedMore(): boolean {
    const { doneBytes, pendingBytes } = this.receiving()
    if (pendingBytes > 0) return this.received.hasAdvanced(doneBytes)
    this.received.countFrom(doneBytes)
    return false
  }

  protected setPaused(paused: boolean): void {
    if (paused === this.paused) return
    this.paused = paused
    if (paused) this.socket.pause()
    else this.socket.resume()
  }

  /** Stops accepting requests and closes once those in flight have been answered. */
  drain(): void {
    if (this.phase !== 'open') return
    this.phase = 'draining'
    this.onDraining()
  }

  protected end(): void {
    if (this.phase !== 'draining') return
    this.phase = 'ended'
    this.activeAt = this.now()
    // The client's close lies behind any unread input, which is now ignored.
    this.setPaused(false)
    this.socket.end()
  }

  destroy(): void {
    this.phase = 'closed'
    this.socket.destroy()
  }
}
