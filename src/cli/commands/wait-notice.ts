// Tells the user, once, that `consume` is waiting for the rest of its count and has not hung.

import type { Output } from '../output.ts'

const IDLE_MS = 1000

export class WaitNotice {
  private readonly out: Output
  private readonly count: number | undefined
  private timer: NodeJS.Timeout | undefined
  private shown = false

  /** Without a count the notice is never shown. */
  constructor(out: Output, count: number | undefined) {
    this.out = out
    this.count = count
  }

  schedule(received: number): void {
    if (this.shown || this.count === undefined) return
    this.timer = setTimeout(() => {
      this.shown = true
      this.out.note(
        `read ${received} of ${this.count} records, waiting for more; omit the count to stop at the end`,
      )
    }, IDLE_MS)
  }

  cancel(): void {
    clearTimeout(this.timer)
  }
}
