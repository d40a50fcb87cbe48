// A token bucket that can go into debt. It stores only the time at which it is full again, so it
// needs no timer.

export class TokenBucket {
  private readonly burst: number
  private readonly everyMs: number
  private readonly refill: number
  private fullAtMs = -Infinity

  /** Starts with `burst` tokens, and regains `refill` of them in `everyMs`. */
  constructor(burst: number, everyMs: number, refill: number = 1) {
    this.burst = burst
    this.everyMs = everyMs
    this.refill = refill
  }

  isFull(nowMs: number): boolean {
    return this.fullAtMs <= nowMs
  }

  hasToken(nowMs: number): boolean {
    return this.fullAtMs - nowMs <= this.msFor(this.burst - 1)
  }

  /** Takes a token if there is one. */
  take(nowMs: number): boolean {
    if (!this.hasToken(nowMs)) return false
    this.charge(nowMs)
    return true
  }

  /** Takes the tokens even if the bucket lacks them. */
  charge(nowMs: number, tokens: number = 1): void {
    this.fullAtMs = Math.max(this.fullAtMs, nowMs) + this.msFor(tokens)
  }

  /** The time until the bucket is out of debt. */
  debtMs(nowMs: number): number {
    return Math.max(0, this.fullAtMs - nowMs - this.msFor(this.burst))
  }

  private msFor(tokens: number): number {
    return (this.everyMs * tokens) / this.refill
  }
}
