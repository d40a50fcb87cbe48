// The life cycle that the client connections of every TCP protocol share.
//
//   open ── drain ──> draining ── last response ──> ended ── the client closes ──> closed

import type { Clock } from '../../ports/clock.ts'
import type { Connection } from '../../ports/streams.ts'

export abstract class ClientConnection {
  protected readonly socket: Connection
  private readonly clock: Clock
  protected phase: 'open' | 'draining' | 'ended' | 'closed' = 'open'
  protected paused = false
  /** When the client last made progress, on the monotonic clock. */
  protected activeAt: number
  private lastQueuedBytes = 0

  constructor(socket: Connection, clock: Clock) {
    this.socket = socket
    this.clock = clock
    this.activeAt = clock.monotonic()
  }

  /** Disconnects the client if a timeout has expired. Called periodically by the listener. */
  abstract checkTimeouts(now: number): void

  /** Must lead to `end` once the requests in flight have been answered. */
  protected abstract onDraining(): void

  protected now(): number {
    return this.clock.monotonic()
  }

  /** The time since the client's last progress. Reading a part of a response counts. */
  protected inactiveMs(now: number): number {
    if (this.socket.queuedBytes !== this.lastQueuedBytes) this.activeAt = now
    this.lastQueuedBytes = this.socket.queuedBytes
    return now - this.activeAt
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
    this.socket.end()
  }

  destroy(): void {
    this.phase = 'closed'
    this.socket.destroy()
  }
}
