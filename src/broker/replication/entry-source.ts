// Cache of encoded entries, so that a run of entries is encoded once for all followers.
//
//   follower B reads ──┐             ┌── follower C reads
//                      v             v
//   log      ...│ 300 ... 610 │ 611 ... 920 │ 921 ... end
//
// One link sends several runs before the next link's turn, so several are cached. A follower that
// lags further gets its own encoding. A run is evicted when all followers have read it, and the
// cache is cleared once everything is committed, so that idle segments hold no memory.

import { assert } from '../../base/assert.ts'
import type { Entry, SegmentRef } from '../../model/segment/entry.ts'
import { type EncodedEntries, encodeEntries } from '../../wire/data/entries.ts'

/** Maximum number of cached runs: roughly what a link sends in one turn. */
const CACHED_RUNS_MAX = 4

/** The part of an open segment's log that replication reads. */
export interface SourceLog {
  readonly end: number
  readEntries(fromEntry: number, maxBytes: number): readonly Entry[] | undefined
}

interface CachedRun {
  readonly from: number
  readonly encoded: EncodedEntries
  /** True if the byte budget ended this run before the end of the log. */
  readonly full: boolean
  /** Number of followers that have not read this run. */
  pendingReaders: number
}

export class EntrySource {
  private readonly log: () => SourceLog | undefined
  private readonly ref: SegmentRef
  private readonly followers: number
  private cache: CachedRun[] = []

  constructor(log: () => SourceLog | undefined, ref: SegmentRef, followers: number) {
    this.log = log
    this.ref = ref
    this.followers = followers
  }

  /** Returns one follower's next run, or undefined if entry `from` is no longer in memory. */
  read(from: number, budgetBytes: number): EncodedEntries | undefined {
    const log = this.log()
    const cached = this.cache.find((run) => run.from === from)
    if (cached !== undefined && isReusable(cached, budgetBytes, log?.end ?? 0)) {
      assert(cached.pendingReaders > 0, 'a run leaves the cache once every follower has read it')
      if (--cached.pendingReaders === 0) this.drop(cached)
      return cached.encoded
    }
    const entries = log?.readEntries(from, budgetBytes)
    if (log === undefined || entries === undefined) return undefined
    assert(
      (entries[0]?.entryNumber ?? from) === from,
      'a run starts at the entry that its follower needs',
    )
    const encoded = encodeEntries(this.ref, entries)
    if (cached !== undefined) this.drop(cached)
    if (this.followers > 1 && encoded.count > 0) {
      const full = from + encoded.count < log.end
      this.cache.push({ from, encoded, full, pendingReaders: this.followers - 1 })
      if (this.cache.length > CACHED_RUNS_MAX) this.cache.shift()
    }
    return encoded
  }

  /** Clears the cache. Called when all entries are committed. */
  forget(): void {
    if (this.cache.length > 0) this.cache = []
  }

  private drop(cached: CachedRun): void {
    this.cache = this.cache.filter((run) => run !== cached)
  }
}

/** True if a fresh encoding would cover about the same entries as the cached run. */
function isReusable({ from, encoded, full }: CachedRun, budgetBytes: number, end: number): boolean {
  const { count, bytes } = encoded
  if (count > 1 && bytes > budgetBytes) return false
  return full || from + count === end
}
