// Narrows down which record of a partition ends the process. Such a record starts and kills its
// owner between two commits, so the owners that follow a crash commit before they start records.
//
//   after one crash    commits are frequent, which brings the progress close to the record
//   after two or more  each record starts after a commit that names it, and those that the last
//                      commit named are suspects, which run in ever smaller rounds
//
// The count of crashes is cleared once the partition has run long enough to have met the record, or
// its owner has shown in another way that it is healthy.

/** The number of crashes in a row from which running records become suspects. */
const REPEATED_CRASHES = 2
/** After one crash, a consumer names this many records, and then commits once per this many. */
const STARTS_PER_COMMIT = 100
/** A crash repeats one commit interval of work, which the additional commits make slower. */
const WATCHED_INTERVALS = 5
/** A partition that has had nothing to do for this long is not just waiting for its first fetch. */
const IDLE_MS = 30_000

/** The starts that all partitions of a consumer have made after a crash. */
export interface WatchedStarts {
  count: number
}

export class CrashWatch {
  /** How many owners in a row have crashed. */
  crashes: number
  private readonly durationMs: number
  private readonly consumerStarts: WatchedStarts
  /** Set at the first start, because other partitions may keep the consumer busy until then. */
  private endMs = Infinity
  private idleEndMs = Infinity
  private starts = 0
  private running = 0

  constructor(crashes: number, commitIntervalMs: number, consumerStarts: WatchedStarts) {
    this.crashes = crashes
    this.durationMs = WATCHED_INTERVALS * commitIntervalMs
    this.consumerStarts = consumerStarts
  }

  /** Whether a record that starts now must be named in commits, between `onStart` and `onEnd`. */
  isWatching(nowMs: number): boolean {
    if (this.crashes >= REPEATED_CRASHES && this.starts <= STARTS_PER_COMMIT) return true
    return this.crashes > 0 && nowMs < this.endMs
  }

  /** Returns whether the record must wait for a commit. */
  onStart(nowMs: number): boolean {
    if (this.starts++ === 0) this.endMs = nowMs + this.durationMs
    this.running++
    const count = ++this.consumerStarts.count
    if (this.crashes >= REPEATED_CRASHES) return true
    return count < STARTS_PER_COMMIT || count % STARTS_PER_COMMIT === 0
  }

  onEnd(): void {
    this.running--
  }

  /** Returns whether the count was cleared. `isIdle`: no record of the partition can start. */
  clearIfPassed(nowMs: number, isIdle: boolean): boolean {
    this.idleEndMs = isIdle ? Math.min(this.idleEndMs, nowMs + IDLE_MS) : Infinity
    const hasCaughtUp = isIdle && nowMs >= Math.min(this.endMs, this.idleEndMs)
    return (hasCaughtUp || !this.isWatching(nowMs)) && this.clear()
  }

  /** A rebalance may come before the owner has had the chance to crash. */
  onReleased(isClosing: boolean): void {
    if (isClosing || this.starts > 0) this.clear()
  }

  private clear(): boolean {
    if (this.crashes === 0 || this.running > 0) return false
    this.crashes = 0
    return true
  }
}
