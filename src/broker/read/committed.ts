// Filters entries by the outcomes of their transactions (docs/internals/transactions.md).

import { EastGuardError } from '../../base/errors.ts'
import { batchEndOffset } from '../../model/batch/decode.ts'
import { isTransactional } from '../../model/batch/header.ts'
import { emptyBatch } from '../../model/batch/sparse.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { type Abort, abortFinder, isMarker, setHidden } from '../../model/transaction/marker.ts'
import { KEY_HASH_MAX } from '../common/sinks.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'

/** How the transactions with records in a span of offsets have ended. */
export interface Outcomes {
  /** The last stable offset. The outcomes of transactions at or after it are unknown. */
  readonly stableOffset: number
  readonly highWatermark: number
  /** The records below this offset have been deleted or compacted, and their aborts forgotten. */
  readonly floor: number
  readonly aborts: readonly Abort[]
}

export interface EntriesWithAborts {
  readonly entries: readonly Entry[]
  readonly aborts: readonly Abort[]
}

interface PartitionRef {
  readonly runtime: TopicRuntime
  readonly partition: number
}

/** The last stable offsets of the partitions whose range state this broker lacks. */
export interface StableOffsetSource {
  /** The greatest that a replica of the open segment has reported. */
  known(ref: PartitionRef): number
  raise(ref: PartitionRef, offset: number): void
  /** Asks a replica whose log reaches `sealedEnd`. Rejects if none answers. */
  refresh(ref: PartitionRef, sealedEnd: number): Promise<void>
}

export interface OutcomeSource {
  readonly stable: StableOffsetSource
  /** For the offsets [from, to). Returns a promise if it must ask another broker or read the log. */
  find(ref: PartitionRef, from: number, to: number): Outcomes | Promise<Outcomes>
}

export function endOf(entries: readonly Entry[]): number {
  const last = entries.at(-1)
  return last === undefined ? 0 : last.baseOffset + last.recordCount
}

export function hasTransactions(entries: readonly Entry[]): boolean {
  for (const { batch } of entries) if (isTransactional(batch)) return true
  return false
}

/**
 * The entries before the first one whose transaction may be open. Throws NOT_REPLICA if they were
 * compacted or deleted meanwhile, because their aborts are then forgotten.
 */
function stableEntries(entries: readonly Entry[], outcomes: Outcomes): readonly Entry[] {
  const first = entries.find(({ batch }) => isTransactional(batch))
  if (first !== undefined && first.baseOffset + first.recordCount <= outcomes.floor) {
    const message = `offset ${first.baseOffset} was compacted or deleted while it was being read`
    throw new EastGuardError('NOT_REPLICA', message)
  }
  const end = entries.findIndex(
    ({ batch, baseOffset }) => baseOffset >= outcomes.stableOffset && isTransactional(batch),
  )
  return end < 0 ? entries : entries.slice(0, end)
}

/** The stable entries, with one gap for each run of markers and aborted batches. */
export function committedEntries(
  entries: readonly Entry[],
  outcomes: Outcomes,
  gapOf: typeof gapEntry = gapEntry,
): readonly Entry[] {
  const abortOf = abortFinder(outcomes.aborts)
  const visible: Entry[] = []
  let gapFrom: number | undefined
  const stable = stableEntries(entries, outcomes)
  for (const entry of stable) {
    const { batch, partition, baseOffset } = entry
    if (isTransactional(batch) && (isMarker(batch) || abortOf(batch) !== undefined)) {
      gapFrom ??= baseOffset
      continue
    }
    if (gapFrom !== undefined) visible.push(gapOf(partition, gapFrom, baseOffset))
    gapFrom = undefined
    visible.push(entry)
  }
  if (gapFrom !== undefined)
    visible.push(gapOf((stable[0] as Entry).partition, gapFrom, endOf(stable)))
  return visible
}

/** The stable entries, and the aborts that a Kafka client needs to skip their aborted batches. */
export function withAborts(all: readonly Entry[], outcomes: Outcomes): EntriesWithAborts {
  const stable = stableEntries(all, outcomes)
  // Pages of aborts may overlap. Duplicates are removed, because librdkafka consumes only one
  // listed abort per marker.
  const distinct = [...new Map(outcomes.aborts.map((each) => [each.markerOffset, each])).values()]
  const abortOf = abortFinder(distinct)
  const markers = new Set<number>()
  const met = new Set<Abort | undefined>()
  for (const { batch, baseOffset } of stable) {
    if (isMarker(batch)) markers.add(baseOffset)
    else if (isTransactional(batch)) met.add(abortOf(batch))
  }
  const aborts = distinct.filter((each) => met.has(each) || markers.has(each.markerOffset))
  // The entries end before the first abort marker that they lack. If that marker was lost or
  // compacted, the client would otherwise skip the producer's later batches too.
  const end = aborts.reduce(
    (least, { markerOffset }) =>
      markers.has(markerOffset) ? least : Math.min(least, markerOffset),
    Infinity,
  )
  return {
    entries: stable.filter(({ baseOffset, recordCount }) => baseOffset + recordCount <= end),
    aborts: aborts.sort((a, b) => a.firstOffset - b.firstOffset),
  }
}

/**
 * A gap for markers and aborted batches. It is flagged, so that a client can tell it from a gap
 * that compaction has left.
 */
export function hiddenEntry(partition: number, from: number, end: number): Entry {
  const entry = gapEntry(partition, from, end)
  setHidden(entry.batch)
  return entry
}

/** An entry without records for the offsets [from, end), or as many of them as a batch can span. */
export function gapEntry(partition: number, from: number, end: number): Entry {
  const batch = emptyBatch(from, end)
  return {
    entryNumber: 0,
    partition,
    baseOffset: from,
    recordCount: batchEndOffset(batch) - from,
    logTimeMs: 0,
    highWatermark: 0,
    leastKeyHash: 0,
    greatestKeyHash: KEY_HASH_MAX,
    batch,
  }
}
