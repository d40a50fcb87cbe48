// Checks the deduplication ids of a batch against a range's committed and uncommitted entries.

import { assert } from '../../base/assert.ts'
import { Deque } from '../../base/collections/deque.ts'
import { getOrAdd } from '../../base/collections/maps.ts'
import {
  CONFLICT,
  type DuplicateRecord,
  isUnscoped,
  NEW_BATCH,
  RANGE_IDS_MAX,
  understandsConflicts,
  windowCode,
} from '../../model/batch/deduplication.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { type HashedBatch, hashBatch, type IdHash, type Keys } from './id-keys.ts'
import type { FirstRecord } from './id-queue.ts'
import { IdTable } from './id-table.ts'
import type { Verdict } from './types.ts'

interface Match extends FirstRecord {
  /** Set while its entry is uncommitted. */
  readonly entryNumber?: number
}

interface Uncommitted {
  readonly entryNumber: number
  readonly baseOffset: number
  readonly windowCode: number
  readonly hashed: HashedBatch
  readonly partition: number
  /** The number of its records that have ids. */
  readonly ids: number
}

export class Deduplicator {
  readonly table: IdTable = new IdTable()
  private readonly idHash: IdHash | undefined
  private readonly uncommitted = new Deque<Uncommitted>()
  private readonly uncommittedIds = new Map<string, Match>()
  /** By partition: the entries that no check has needed in `uncommittedIds` yet, as on a follower. */
  private readonly unindexed = new Map<number, Set<Uncommitted>>()
  private uncommittedCount = 0
  private uncommittedStrictCount = 0
  /** The batch that was accepted last, whose append then need not hash its ids again. */
  private accepted: { readonly batch: Uint8Array; readonly hashed: HashedBatch } | undefined

  constructor(hash: IdHash | undefined) {
    this.idHash = hash
  }

  /** The ids that count towards RANGE_IDS_MAX at this log time. */
  sizeAt(timeMs: number): number {
    return this.table.sizeAt(timeMs) + this.uncommittedCount
  }

  /** `isStrict` is the topic's mode, with which an accepted batch must be marked. */
  check(partition: number, batch: Uint8Array, timeMs: number, isStrict: boolean = false): Verdict {
    if (isUnscoped(batch) && (isStrict || this.strictIds > 0))
      return { baseOffset: -1, pendingEntry: undefined, isConflict: true }
    const hashed = this.hashed(partition, batch, isStrict)
    const lookups = this.lookups(partition, batch, hashed)
    this.indexUncommitted(partition)
    const own = new Map<string, Match>()
    const duplicates: DuplicateRecord[] = []
    let lastBatchStart = 0
    let pendingEntry: number | undefined
    for (const [index, key] of hashed.keys.entries()) {
      if (key === undefined) continue
      const valueHash = hashed.valueHashes[index]
      const first = this.find(lookups, index, timeMs) ?? own.get(key)
      if (first === undefined) {
        own.set(key, { offset: -1 - index, valueHash })
        continue
      }
      if (first.entryNumber !== undefined)
        pendingEntry = Math.max(pendingEntry ?? 0, first.entryNumber)
      const conflicts = isStrict && first.valueHash !== undefined && first.valueHash !== valueHash
      if (!conflicts) duplicates.push({ index, offset: first.offset })
      else if (first.offset >= 0) duplicates.push({ index, offset: CONFLICT })
      else if (-1 - first.offset >= lastBatchStart) {
        lastBatchStart = index
        duplicates.push({ index, offset: NEW_BATCH })
      }
    }
    if (
      !understandsConflicts(batch) &&
      duplicates.some(({ offset }) => offset === CONFLICT || offset === NEW_BATCH)
    )
      return { baseOffset: -1, pendingEntry, isConflict: true }
    if (duplicates.length > 0) return { baseOffset: -1, pendingEntry, duplicates }
    const mayBeFull = this.table.size + this.uncommittedCount + own.size > RANGE_IDS_MAX
    if (mayBeFull && this.sizeAt(timeMs) + own.size > RANGE_IDS_MAX) return 'DEDUPLICATION_FULL'
    this.accepted = { batch, hashed }
    return 'accept'
  }

  onAppended({ partition, batch, baseOffset, entryNumber, hasStrictIds }: Entry): void {
    const hashed = this.hashed(partition, batch, hasStrictIds === true)
    this.accepted = undefined
    const ids = hashed.keys.reduce((sum, key) => sum + Number(key !== undefined), 0)
    const entry = { entryNumber, partition, baseOffset, windowCode: windowCode(batch), hashed, ids }
    this.uncommitted.push(entry)
    this.uncommittedCount += ids
    if (hashed.isStrict) this.uncommittedStrictCount += ids
    getOrAdd(this.unindexed, partition, () => new Set()).add(entry)
  }

  /** Any entry's commit advances the log time, and so expires ids. */
  onCommitted(entryNumber: number, timeMs: number): void {
    const { table } = this
    table.expire(timeMs)
    const entry = this.uncommitted.peek()
    if (entry?.entryNumber !== entryNumber) return
    this.uncommitted.shift()
    this.uncommittedCount -= entry.ids
    const { isStrict, keys, valueHashes } = entry.hashed
    if (isStrict) this.uncommittedStrictCount -= entry.ids
    const isIndexed = this.unindexed.get(entry.partition)?.delete(entry) !== true
    for (const [index, key] of keys.entries()) {
      if (key === undefined) continue
      if (isIndexed) this.uncommittedIds.delete(key)
      table.add(key, entry.baseOffset + index, entry.windowCode, timeMs, valueHashes[index])
    }
  }

  private get strictIds(): number {
    return this.table.strictSize + this.uncommittedStrictCount
  }

  private get hash(): IdHash {
    assert(this.idHash !== undefined, 'a range state that takes entries can hash their ids')
    return this.idHash
  }

  private hashed(partition: number, batch: Uint8Array, isStrict: boolean): HashedBatch {
    const { accepted } = this
    if (accepted?.batch === batch && accepted.hashed.isStrict === isStrict) return accepted.hashed
    return hashBatch(this.hash, partition, batch, isStrict)
  }

  /** The keys under which the records may be stored, in each mode that has ids; the most exact first. */
  private lookups(partition: number, batch: Uint8Array, own: HashedBatch): Keys[] {
    const keysIn = (isStrict: boolean): Keys =>
      (isStrict === own.isStrict ? own : this.hashed(partition, batch, isStrict)).keys
    const { strictIds } = this
    const lookups = strictIds > 0 ? [keysIn(true)] : []
    if (this.table.size + this.uncommittedCount > strictIds) lookups.push(keysIn(false))
    return lookups
  }

  private find(lookups: readonly Keys[], index: number, timeMs: number): Match | undefined {
    for (const keys of lookups) {
      const key = keys[index] as string
      const first = this.uncommittedIds.get(key) ?? this.table.find(key, timeMs)
      if (first !== undefined) return first
    }
    return undefined
  }

  private indexUncommitted(partition: number): void {
    for (const { hashed, baseOffset, entryNumber } of this.unindexed.get(partition) ?? []) {
      for (const [index, key] of hashed.keys.entries()) {
        if (key === undefined) continue
        const valueHash = hashed.valueHashes[index]
        this.uncommittedIds.set(key, { offset: baseOffset + index, valueHash, entryNumber })
      }
    }
    this.unindexed.delete(partition)
  }
}
