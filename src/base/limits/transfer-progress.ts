// Tells a slow sender from a stalled one, so that a trickle of bytes cannot hold a connection.

/** A transfer has stalled if less than this arrives within its time-out. */
const PROGRESS_BYTES = 4096

export class TransferProgress {
  private countedBytes = 0

  /** Whether enough has arrived since this last returned true. `doneBytes` is the running total. */
  hasAdvanced(doneBytes: number): boolean {
    if (doneBytes - this.countedBytes < PROGRESS_BYTES) return false
    this.countFrom(doneBytes)
    return true
  }

  countFrom(doneBytes: number): void {
    this.countedBytes = doneBytes
  }
}
