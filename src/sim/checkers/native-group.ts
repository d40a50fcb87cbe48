// Checks what the members of a group observe: one owner per partition, no skipped record, and
// committed offsets that never move back [I12].

import type { Watcher } from '../machine.ts'

export class PartitionHistory {
  /** All records before this offset have been processed. */
  processed = 0
  /** The committed offset as last fetched. */
  stored = 0
  /** The highest epoch that was assigned. */
  epoch = -1
  /** The group may start anywhere, but only once. Cleared by the first assignment. */
  startsAnywhere = false
  private readonly fail: (what: string) => void
  private readonly processedAhead = new Set<number>()
  private readonly owners = new Map<
    number,
    { readonly start: number; next: number; committed: number }
  >()

  constructor(fail: (what: string) => void) {
    this.fail = fail
  }

  onAssigned(epoch: number, start: number): void {
    if (this.owners.has(epoch)) this.fail(`epoch ${epoch} was assigned twice`)
    if (this.startsAnywhere) this.processed = start
    this.startsAnywhere = false
    if (start > this.processed)
      this.fail(`epoch ${epoch} starts at ${start} and skips offset ${this.processed}`)
    this.owners.set(epoch, { start, next: start, committed: start })
    this.epoch = Math.max(this.epoch, epoch)
    this.checkHandOvers()
  }

  onDelivered(epoch: number, offset: number): void {
    if (epoch < this.epoch)
      this.fail(`two owners: epoch ${epoch} delivered after epoch ${this.epoch} was assigned`)
    const owner = this.owners.get(epoch)
    if (owner?.next === offset) owner.next++
    else this.fail(`epoch ${epoch} delivered offset ${offset} instead of ${owner?.next}`)
  }

  onProcessed(offset: number): void {
    if (offset >= this.processed) this.processedAhead.add(offset)
    while (this.processedAhead.delete(this.processed)) this.processed++
  }

  onCommitted(epoch: number, offset: number): void {
    const owner = this.owners.get(epoch)
    if (owner !== undefined) owner.committed = Math.max(owner.committed, offset)
    this.checkHandOvers()
  }

  /** Fetches must not overlap. */
  onFetched(offset: number): void {
    if (offset < this.stored)
      this.fail(`the committed offset moved back from ${this.stored} to ${offset}`)
    if (offset > this.processed && !this.startsAnywhere)
      this.fail(`offset ${offset} is committed, but ${this.processed} is unprocessed`)
    this.stored = offset
  }

  private checkHandOvers(): void {
    let committed = 0
    for (const [epoch, owner] of [...this.owners].sort((a, b) => a[0] - b[0])) {
      if (owner.start < committed)
        this.fail(
          `epoch ${epoch} starts at ${owner.start}, but an earlier one committed ${committed}`,
        )
      committed = Math.max(committed, owner.committed)
    }
  }
}

export class GroupChecker {
  /** Whether any member has been assigned a partition. */
  hasStarted = false
  private readonly watcher: Watcher
  private readonly histories = new Map<string, PartitionHistory>()

  constructor(watcher: Watcher) {
    this.watcher = watcher
  }

  of({
    topicId,
    partition,
  }: {
    readonly topicId: string
    readonly partition: number
  }): PartitionHistory {
    const key = `${topicId}:${partition}`
    const history =
      this.histories.get(key) ??
      new PartitionHistory((what) => this.watcher.violation(`${key}: ${what}`))
    this.histories.set(key, history)
    return history
  }
}
