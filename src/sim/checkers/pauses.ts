// Judges availability from the clients' own history [I14]. After a fault begins or ends, each topic
// may pause until a deadline. From then on, every send must be quick.

import type { Context } from '../context.ts'

/** Covers a planned roll and the transfer of a metadata shard. */
const QUICK_MS = 500

interface Send {
  readonly topic: string
  readonly sentMs: number
}

export class Pauses {
  private readonly context: Context
  private readonly waiting = new Set<Send>()
  private pauseEndsMs = Number.POSITIVE_INFINITY
  private longestMs = 0

  constructor(context: Context) {
    this.context = context
  }

  /** Sends may wait until `ms` from now. */
  allow(ms: number): void {
    this.pauseEndsMs = this.context.nowMs() + ms
  }

  async watch<T>(topic: string, sending: Promise<T>): Promise<T> {
    const send = { topic, sentMs: this.context.nowMs() }
    this.waiting.add(send)
    try {
      return await sending
    } finally {
      this.waiting.delete(send)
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
    const nowMs = this.context.nowMs()
    for (const { topic, sentMs } of this.waiting) {
      if (nowMs <= Math.max(this.pauseEndsMs, sentMs + QUICK_MS)) continue
      const what = sentMs < this.pauseEndsMs ? 'is still paused' : 'has paused again'
      return this.context.violation(`${topic} ${what}, for ${Math.round(nowMs - sentMs)} ms`)
    }
  }
}
