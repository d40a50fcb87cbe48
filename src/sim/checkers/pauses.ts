// Judges availability from the clients' own history [I14]. After a fault begins or ends, each topic
// may pause until a deadline. From then on, every send must be quick.

import type { Context } from '../context.ts'

/** Covers a planned roll and the transfer of a metadata shard. */
const QUICK_MS = 500

/**
 * The pause where brokers find a peer down by themselves: at feature level 6, with three servers, in a
 * segment that is not marked for acks=1, and without a recent wrong verdict on that peer.
 */
export const FAILOVER_MS = { crash: 100, freeze: 1000 } as const

interface Send {
  readonly topic: string
  readonly sentMs: number
}

export class Pauses {
  private readonly context: Context
  private readonly waiting = new Set<Send>()
  private pauseEndsMs = Number.POSITIVE_INFINITY
  private quickMs = QUICK_MS
  private longestMs = 0

  constructor(context: Context) {
    this.context = context
  }

  /** Sends may wait until `ms` from now. */
  allow(ms: number): void {
    this.pauseEndsMs = this.context.nowMs() + ms
    this.quickMs = QUICK_MS
  }

  /** A broker fails now. Until the next `allow`, later sends get no more time than a crash takes. */
  allowFailover(fault: keyof typeof FAILOVER_MS): void {
    this.allow(FAILOVER_MS[fault])
    this.quickMs = FAILOVER_MS.crash
  }

  async watch<T>(topic: string, sending: Promise<T>): Promise<T> {
    const send = { topic, sentMs: this.context.nowMs() }
    this.waiting.add(send)
    try {
      return await sending
    } finally {
      this.waiting.delete(send)
      this.judge(send)
      this.longestMs = Math.max(this.longestMs, this.context.nowMs() - send.sentMs)
    }
  }

  /** The longest latency since the last call. */
  takeLongestMs(): number {
    const { longestMs } = this
    this.longestMs = 0
    return Math.round(longestMs)
  }

  check(): void {
    const [oldest] = this.waiting
    if (oldest !== undefined) this.judge(oldest)
  }

  private judge({ topic, sentMs }: Send): void {
    const nowMs = this.context.nowMs()
    if (nowMs <= Math.max(this.pauseEndsMs, sentMs + this.quickMs)) return
    const what = sentMs < this.pauseEndsMs ? 'is still paused' : 'has paused again'
    this.context.violation(`${topic} ${what}, for ${Math.round(nowMs - sentMs)} ms`)
  }
}
