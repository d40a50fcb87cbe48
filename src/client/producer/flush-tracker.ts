// Tracks completion for flush(). Each record is counted in the current round. A flush starts a
// new round and waits until all earlier ones are empty. Only counters are kept, so there is no
// allocation per record.

export interface FlushRound {
  /** Accepted and not yet settled. */
  live: number
}

interface Waiter {
  readonly upTo: number
  readonly resolve: () => void
}

export class FlushTracker {
  current: FlushRound = { live: 0 }
  /** Unfinished rounds, oldest first, ending with the current one. */
  private open: FlushRound[] = [this.current]
  private first = 0
  private waiters: Waiter[] = []

  settle(round: FlushRound, count: number): void {
    round.live -= count
    if (round.live === 0 && this.waiters.length > 0) this.wake()
  }

  /** Resolves when everything accepted so far has settled. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.waiters.push({ upTo: this.first + this.open.length, resolve })
      this.current = { live: 0 }
      this.open.push(this.current)
      this.wake()
    })
  }

  private wake(): void {
    while (this.open.length > 1 && this.open[0]?.live === 0) {
      this.open.shift()
      this.first++
    }
    while (this.waiters.length > 0 && (this.waiters[0] as Waiter).upTo <= this.first) {
      this.waiters.shift()?.resolve()
    }
  }
}
