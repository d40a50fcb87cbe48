// Exponential back-off with jitter.

interface RandomSource {
  /** In [0, 1). */
  float(): number
}

/** The delay doubles up to a maximum. Each wait is a random 50-100% of it, to spread retries. */
export class Backoff {
  private failures = 0
  private readonly random: RandomSource
  private readonly minMs: number
  private readonly maxMs: number

  constructor(random: RandomSource, minMs: number, maxMs: number) {
    this.random = random
    this.minMs = minMs
    this.maxMs = maxMs
  }

  next(): number {
    const whole = Math.min(this.maxMs, this.minMs * 2 ** Math.min(this.failures++, 30))
    return whole * (0.5 + this.random.float() / 2)
  }

  reset(): void {
    this.failures = 0
  }
}
