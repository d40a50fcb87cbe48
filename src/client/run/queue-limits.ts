// Limits how far the task queue reads ahead to find work for free slots. A slow partition that
// fills the queue is no longer read, and the others get a limit of their own. That limit shrinks
// with each such partition, so the total grows only with the logarithm of their number.

import type { Clock, Timer } from '../../ports/clock.ts'

const TASKS_MAX = 20_000
const BYTES_MAX = 32 * 1024 * 1024
/** Stopping a partition discards prefetched records, so the queue gets this long to move on. */
const FULL_MS = 1000

/** A partition's tasks in the queue. */
export interface QueueShare {
  tasks: number
  bytes: number
  /** While this is above 0, the partition is not read. It ends once `fillOf` is below it. */
  stoppedAbove: number
}

export interface QueueSources {
  /** Those of all the member's partitions. */
  shares(): readonly QueueShare[]
  onStopChanged(share: QueueShare): void
}

export class QueueLimits {
  private readonly clock: Clock
  private readonly sources: QueueSources
  /** Without the stopped partitions. */
  private readonly total = { tasks: 0, bytes: 0 }
  private stopped = 0
  private timer: Timer | undefined
  /** Since the timer was set. */
  private removed = 0

  constructor(clock: Clock, sources: QueueSources) {
    this.clock = clock
    this.sources = sources
  }

  get areReached(): boolean {
    return fillOf(this.total) * (1 + this.stopped) >= 1
  }

  count(share: QueueShare, tasks: number, bytes: number): void {
    share.tasks += tasks
    share.bytes += bytes
    if (share.stoppedAbove === 0) {
      this.total.tasks += tasks
      this.total.bytes += bytes
      if (tasks < 0) this.removed -= tasks
    } else if (fillOf(share) < share.stoppedAbove) this.setStop(share, 0)
    this.watch()
  }

  private watch(): void {
    if (this.total.tasks === 0) {
      this.timer?.cancel()
      this.timer = undefined
    }
    if (this.timer !== undefined || !this.areReached) return
    this.removed = 0
    this.timer = this.clock.after(FULL_MS, () => {
      this.timer = undefined
      const shares = this.sources.shares().filter(({ stoppedAbove }) => stoppedAbove === 0)
      if (this.areReached && this.removed < this.total.tasks / 4) this.stopLargest(shares)
      if (shares.length > 0) this.watch()
    })
  }

  private stopLargest(shares: QueueShare[]): void {
    const [smallest] = shares.sort((a, b) => fillOf(a) - fillOf(b))
    const largest = shares.at(-1)
    if (smallest === undefined || largest === undefined) return
    if (fillOf(largest) > 4 * fillOf(smallest)) this.setStop(largest, fillOf(largest) / 4)
  }

  private setStop(share: QueueShare, above: number): void {
    const sign = above > 0 ? -1 : 1
    share.stoppedAbove = above
    this.stopped -= sign
    this.total.tasks += sign * share.tasks
    this.total.bytes += sign * share.bytes
    this.sources.onStopChanged(share)
  }
}

function fillOf({ tasks, bytes }: Pick<QueueShare, 'tasks' | 'bytes'>): number {
  return Math.max(tasks / TASKS_MAX, bytes / BYTES_MAX)
}
