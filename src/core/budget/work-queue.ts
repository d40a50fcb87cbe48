// The steps of one kind of work that wait, in arrival order, and the token bucket that admits them.

export interface Step {
  readonly bytes: number
}

export class WorkQueue<T extends Step> {
  readonly waiting: Set<T> = new Set()
  /** Whether the rate is the kind's cap, and not its share of the budget. */
  isCapped = false
  readonly waitedMs: Record<'cap' | 'budget', number> = { cap: 0, budget: 0 }
  totalBytes = 0
  /** When a step last arrived or waited. */
  activeMs: number = Number.NEGATIVE_INFINITY
  private bytesPerMs = Number.POSITIVE_INFINITY
  private burstMs = 0
  private credit = 0
  private creditAtMs = Number.NEGATIVE_INFINITY

  /** Unused rate is kept for `burstMs`, so that the time of a step counts towards its wait. */
  setRate(bytesPerSecond: number, burstMs: number, nowMs: number): void {
    this.accrue(nowMs)
    const wasUnlimited = this.bytesPerMs === Number.POSITIVE_INFINITY
    this.bytesPerMs = bytesPerSecond / 1000
    this.burstMs = burstMs
    if (wasUnlimited) this.credit = this.bytesPerMs * burstMs
  }

  /** Returns true if the step may go on. Otherwise it waits for `takeDue` or `remove`. */
  add(step: T, nowMs: number): boolean {
    this.accrue(nowMs)
    this.activeMs = nowMs
    if (this.waiting.size === 0 && this.pay(step)) return true
    this.waiting.add(step)
    return false
  }

  /** Lets a step go on without paying for it. */
  remove(step: T, nowMs: number): boolean {
    this.accrue(nowMs)
    if (!this.waiting.delete(step)) return false
    this.totalBytes += step.bytes
    return true
  }

  takeDue(nowMs: number, into: T[]): void {
    this.accrue(nowMs)
    for (const step of this.waiting) {
      if (!this.pay(step)) return
      this.waiting.delete(step)
      into.push(step)
    }
  }

  /** When the first step is due at the current rate. */
  get dueMs(): number {
    for (const { bytes } of this.waiting) {
      if (bytes <= this.credit) return this.creditAtMs
      return this.creditAtMs + (bytes - this.credit) / this.bytesPerMs
    }
    return Number.POSITIVE_INFINITY
  }

  private pay({ bytes }: Step): boolean {
    if (bytes > this.credit) return false
    this.credit -= bytes
    this.totalBytes += bytes
    return true
  }

  private accrue(nowMs: number): void {
    const elapsedMs = nowMs - this.creditAtMs
    this.creditAtMs = nowMs
    const [first] = this.waiting
    if (first !== undefined) {
      this.activeMs = nowMs
      this.waitedMs[this.isCapped ? 'cap' : 'budget'] += elapsedMs
    }
    const { bytesPerMs } = this
    if (bytesPerMs === Number.POSITIVE_INFINITY) this.credit = bytesPerMs
    else {
      const creditMax = bytesPerMs * this.burstMs + (first?.bytes ?? 0)
      this.credit = Math.min(creditMax, this.credit + bytesPerMs * elapsedMs)
    }
  }
}
