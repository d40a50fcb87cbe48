// One direction of a simulated TCP connection: data arrives once and in order, or the sender times
// out.
//
//   send ──link up──> delivered in order ──reverse link up──> acknowledged
//     │                    └──reverse link cut──┐
//     └──link cut or chunk lost─────────────────┴──> retry after 200 ms ... 3 s ──> timeout
//
// A short cut stalls a connection and a long one breaks it; an idle connection is unaffected.
// Acknowledgements are not events: the reverse link is checked at delivery.

import type { Timer } from '../../ports/clock.ts'
import type { SimClock } from './clock.ts'
import type { Link } from './links.ts'

const RETRY_MS = 200
const RETRY_MS_MAX = 3000

interface Chunk {
  readonly order: number
  readonly bytes: number
  readonly deliver: () => void
}

export interface PipeOptions {
  readonly clock: SimClock
  readonly link: Link
  readonly back: Link
  /** How long to retransmit before failing the connection. */
  readonly timeoutMs: number
  readonly onStall: () => void
  readonly onGivenUp: () => void
}

export class Pipe {
  private readonly options: PipeOptions
  /** Latest scheduled arrival time, which keeps chunks in order. */
  private lastArrival = 0
  private lost: Chunk[] = []
  private sent = 0
  /** Sequence number of the next chunk to deliver. */
  private due = 0
  /** Out-of-order chunks, by sequence number. */
  private readonly early = new Map<number, Chunk>()
  /** Window updates that have not reached the sender. */
  private withheld: (() => void)[] = []
  private stalledSince: number | undefined
  private retryMs = RETRY_MS
  private timer: Timer | undefined
  private state: 'open' | 'dark' | 'dropped' = 'open'

  constructor(options: PipeOptions) {
    this.options = options
  }

  send(bytes: number, deliver: () => void): void {
    this.leave({ order: this.sent++, bytes, deliver })
  }

  private leave(chunk: Chunk): void {
    const { clock, link } = this.options
    const left = this.passes()
    this.lastArrival = Math.max(this.lastArrival, clock.monotonic() + link.delay(chunk.bytes))
    clock.after(this.lastArrival - clock.monotonic(), () => this.arrive(chunk, left))
  }

  /** Sends a window update. The callback runs when it reaches the sender. */
  notifySender(notify: () => void): void {
    if (this.options.back.passes && this.withheld.length === 0 && this.state === 'open') {
      notify()
      return
    }
    this.withheld.push(notify)
    this.stall()
  }

  /** Silently drops all further traffic. */
  blackHole(): void {
    if (this.state === 'open') this.state = 'dark'
  }

  /** Discards pending data and stops retransmitting. */
  drop(): void {
    this.state = 'dropped'
    this.lost = []
    this.early.clear()
    this.withheld = []
    this.timer?.cancel()
  }

  /** Whether a round trip is possible. */
  get answers(): boolean {
    return this.passes() && this.options.back.passes
  }

  private passes(): boolean {
    return this.state !== 'dark' && this.options.link.passes
  }

  private arrive(chunk: Chunk, left: boolean): void {
    if (this.state === 'dropped') return
    const { back, link } = this.options
    if (!left || !this.passes() || link.losesChunk(chunk.bytes)) {
      this.lost.push(chunk)
      this.stall()
      return
    }
    // Chunks in flight overtake a retransmission, so buffer them.
    if (chunk.order !== this.due) {
      this.early.set(chunk.order, chunk)
      return
    }
    this.due++
    chunk.deliver()
    this.deliverEarly()
    if (!back.passes) this.stall()
    else if (this.lost.length === 0) this.recovered()
    else this.stalledSince = this.options.clock.monotonic()
  }

  private deliverEarly(): void {
    while (this.early.size > 0) {
      const next = this.early.get(this.due)
      if (next === undefined) return
      this.early.delete(this.due++)
      next.deliver()
    }
  }

  private stall(): void {
    if (this.state === 'dropped') return
    const { clock, onStall } = this.options
    if (this.stalledSince === undefined) {
      this.stalledSince = clock.monotonic()
      onStall()
    }
    this.timer ??= clock.after(this.retryMs, () => this.retry())
  }

  private retry(): void {
    this.timer = undefined
    if (this.state === 'dropped' || this.stalledSince === undefined) return
    const { clock, back, timeoutMs, onGivenUp } = this.options
    if (clock.monotonic() - this.stalledSince >= timeoutMs) {
      this.drop()
      onGivenUp()
      return
    }
    this.retryMs = Math.min(this.retryMs * 2, RETRY_MS_MAX)
    if (this.passes()) {
      const resent = this.lost
      this.lost = []
      for (const chunk of resent) this.leave(chunk)
      if (back.passes && resent.length === 0) this.recovered()
    }
    if (this.stalledSince !== undefined) this.stall()
  }

  private recovered(): void {
    if (this.stalledSince === undefined) return
    this.stalledSince = undefined
    this.retryMs = RETRY_MS
    this.timer?.cancel()
    this.timer = undefined
    const callbacks = this.withheld
    this.withheld = []
    for (const notify of callbacks) notify()
  }
}
