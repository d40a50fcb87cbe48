// A cursor that stops at the last stable offset and can hide aborted records. Its `highWatermark` and
// `committedEnd` are that offset, so fetches, streams and clients wait there as at the end of the log.
//
// A broker that holds only sealed segments lacks that offset. With the isolation `stable`, it asks
// for it before it reads, because Kafka's responses state it. With `committed`, it asks only when it
// meets a transactional batch, so other records stay readable while the open segment is unavailable.

import { outcomesKnownFrom } from '../../core/metadata/recovery/losses.ts'
import { isTransactional } from '../../model/batch/header.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import {
  committedEntries,
  endOf,
  hasTransactions,
  hiddenEntry,
  type OutcomeSource,
  type Outcomes,
} from './committed.ts'
import { Cursor } from './cursor.ts'

type Entries = readonly Entry[]

export class IsolatedCursor extends Cursor {
  override readonly isolation: Isolation
  private readonly outcomes: OutcomeSource
  /**
   * The offset at which the last read met an open transaction. It stands in for the last stable
   * offset if this broker lacks the range state.
   */
  private blockedAt = Infinity

  constructor(
    isolation: Exclude<Isolation, 'uncommitted'>,
    outcomes: OutcomeSource,
    ...cursor: ConstructorParameters<typeof Cursor>
  ) {
    super(...cursor)
    this.isolation = isolation
    this.outcomes = outcomes
  }

  override highWatermark(): number | Promise<number> {
    const end = this.localEnd()
    if (typeof end !== 'number') return end.then(() => this.highWatermark())
    if (!this.needsRemoteEnd || end >= this.logEnd()) return end
    return this.outcomes.stable.refresh(this, this.logEnd()).then(() => this.committedEnd())
  }

  override onRemoteEnd(end: number): void {
    if (this.needsRemoteEnd) this.outcomes.stable.raise(this, end)
  }

  private get needsRemoteEnd(): boolean {
    return (
      this.isolation === 'stable' && this.runtime.replicaOf(this.partition)?.state === undefined
    )
  }

  override committedEnd(): number {
    const stable =
      this.runtime.replicaOf(this.partition)?.state?.stableOffset(this.partition) ??
      (this.isolation === 'stable' ? this.outcomes.stable.known(this) : this.blockedAt)
    // Retention and delete-records may have removed the start of an open transaction.
    return Math.min(this.logEnd(), Math.max(stable, this.logStart))
  }

  override next(maxBytes: number): Entries | Promise<Entries> {
    this.blockedAt = Infinity
    const read = super.next(maxBytes)
    return read instanceof Promise ? read.then((all) => this.isolate(all)) : this.isolate(read)
  }

  override async isBlocked(): Promise<boolean> {
    const { offset } = this
    const { stableOffset, highWatermark } = await this.outcomes.find(this, offset, offset)
    if (stableOffset > offset || stableOffset === highWatermark) return false
    this.blockedAt = offset
    return true
  }

  private isolate(all: Entries): Entries | Promise<Entries> {
    if (all.length === 0) return all
    const end = this.committedEnd()
    const stable = endOf(all) <= end ? all : all.filter(({ baseOffset }) => baseOffset < end)
    if (this.isolation === 'stable' || !hasTransactions(stable)) return stable
    const entries = this.withKnownOutcomes(stable)
    if (!hasTransactions(entries)) return entries
    const from = (entries.find(({ batch }) => isTransactional(batch)) as Entry).baseOffset
    const found = this.outcomes.find(this, from, endOf(entries))
    return found instanceof Promise
      ? found.then((outcomes) => this.hideAborted(entries, outcomes))
      : this.hideAborted(entries, found)
  }

  /**
   * Transactional records count as lost once a recovery has lost the index of their aborts. Kafka
   * clients would skip a loss unnoticed, so their lookup of the aborts fails instead.
   */
  private withKnownOutcomes(entries: Entries): Entries {
    const knownFrom = outcomesKnownFrom(this.runtime.topic, this.partition)
    if (this.offset >= knownFrom) return entries
    const first = entries.findIndex(({ batch }) => isTransactional(batch))
    if (first > 0) return entries.slice(0, first)
    throw this.lostUntil(
      entries.find(({ batch }) => !isTransactional(batch))?.baseOffset ?? endOf(entries),
    )
  }

  private hideAborted(entries: Entries, outcomes: Outcomes): Entries {
    const visible = committedEntries(entries, outcomes, hiddenEntry)
    if (visible.length > 0) return visible
    // The reader is redirected, because only a replica of the open segment can wait for the
    // transaction to end.
    this.blockedAt = this.offset
    throw this.redirectToReplicas(this.openSegment())
  }
}
