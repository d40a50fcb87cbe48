// Reads the records of a topic in a backup, with the outcomes of its transactions applied.
//
// A restored topic starts without producers or transactions. So, as in compaction, markers and
// aborted batches become gaps, and committed batches lose their producer. A transaction that the
// backup does not see end counts as aborted. Entries beyond a segment's end are not in the backup.

import { assert } from '../../../base/assert.ts'
import { putI64, putU16, putU32 } from '../../../base/bytes.ts'
import type { EastGuardError } from '../../../base/errors.ts'
import { endOffsetsOf } from '../../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../../core/metadata/types.ts'
import { overlapping } from '../../../core/producers/partition-transactions.ts'
import {
  attributes,
  isTransactional,
  NO_PRODUCER,
  placeBatch,
  producerId,
  setBatchCrc,
  TRANSACTIONAL,
} from '../../../model/batch/header.ts'
import { holeBatch, isHole } from '../../../model/batch/hole.ts'
import type { BackupGap } from '../../../model/cluster/backup.ts'
import { ENVELOPE_BYTES, type Entry } from '../../../model/segment/entry.ts'
import { isLost, OFFSET_GAP } from '../../../model/segment/lost.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { type Abort, decodeMarker, isMarker } from '../../../model/transaction/marker.ts'
import type { RemotePiece } from '../../../storage/remote/remote-index.ts'
import {
  isDamage,
  type ObjectReader,
  RemoteSegment,
  type RemoteSpan,
} from '../../../storage/remote/remote-segment.ts'
import { committedEntries, endOf, gapEntry, hasTransactions } from '../../read/committed.ts'
import { keyOf } from '../tiering/request-upload.ts'

const SPAN_BYTES = 2 * MIB
const SPANS_AT_ONCE = 6

interface Transactions {
  /** The first offset of each producer's open transaction. */
  readonly open: Map<number, number>
  readonly aborts: Abort[]
}

/** Some of a partition's offsets in one segment, which ends at `end`. */
interface PlannedSpan {
  readonly source: RemoteSegment
  readonly partition: number
  readonly from: number
  readonly end: number
  /** An error if the index does not say where the offsets are. */
  readonly pieces: readonly RemotePiece[] | EastGuardError
}

interface Observer {
  /** Gets the size of each piece, and may wait. */
  onRead(bytes: number): Promise<void>
  /**
   * Reports offsets that cannot be read. They become a hole, unless this callback throws. The same
   * offsets may be reported twice.
   */
  onDamage(gap: BackupGap, error: EastGuardError): void
  warn(text: string): void
}

export class SavedTopic {
  private readonly store: ObjectReader
  private readonly topic: Topic
  private readonly observer: Observer
  private readonly partitions = new Map<number, Transactions>()

  constructor(store: ObjectReader, topic: Topic, observer: Observer) {
    this.observer = observer
    this.store = store
    this.topic = topic
  }

  /** Call it once before `read`. It reads only the segments that have transactions. */
  async loadOutcomes(): Promise<void> {
    // Parents have lower numbers than their children.
    for (const range of this.topic.ranges) {
      for (const [index, segment] of range.segments.entries()) {
        const ends = isLost(segment) ? endOffsetsOf(this.topic, range, index) : undefined
        for (const [i, end] of ends?.entries() ?? []) {
          const offset = segment.firstOffsets[i] as number
          if (offset < end) this.onLoss(range.firstPartition + i, offset)
        }
        if (segment.upload?.hasTransactions !== true) continue
        for await (const entries of this.pieces(range, index, index + 1))
          for (const entry of entries) this.track(entry)
      }
    }
    for (const transactions of this.partitions.values()) abortAll(transactions, Infinity)
  }

  /** The entries of a range's segments [from, to), by partition and offset, and their stored size. */
  async *read(
    range: Range,
    from: number,
    to: number,
  ): AsyncGenerator<{ readonly entries: readonly Entry[]; readonly bytes: number }> {
    for await (const entries of this.pieces(range, from, to)) {
      const bytes = sizeOf(entries)
      yield { entries: hasTransactions(entries) ? this.committed(entries) : entries, bytes }
    }
  }

  /**
   * Treats the partition's open transactions as aborted, because their markers may be among the
   * lost records.
   */
  private onLoss(partition: number, offset: number): void {
    const known = this.partitions.get(partition)
    if (known === undefined || known.open.size === 0) return
    this.observer.warn(
      `records of ${this.topic.name}/${partition} before offset ${offset} count as aborted, because the end of their transaction may be among the lost offsets there`,
    )
    abortAll(known, offset)
  }

  private track({ partition, baseOffset, batch }: Entry): void {
    if (isHole(batch)) this.onLoss(partition, baseOffset)
    if (!isTransactional(batch)) return
    const known = this.partitions.get(partition)
    const { open, aborts } = known ?? { open: new Map<number, number>(), aborts: [] }
    if (known === undefined) this.partitions.set(partition, { open, aborts })
    const id = producerId(batch)
    const firstOffset = open.get(id)
    if (!isMarker(batch)) {
      open.set(id, firstOffset ?? baseOffset)
      return
    }
    open.delete(id)
    if (firstOffset !== undefined && !decodeMarker(batch).commit)
      aborts.push({ producerId: id, firstOffset, markerOffset: baseOffset })
  }

  private committed(entries: readonly Entry[]): readonly Entry[] {
    const { partition, baseOffset } = entries[0] as Entry
    const all = this.partitions.get(partition)?.aborts ?? []
    const aborts = overlapping(all, baseOffset, endOf(entries))
    const outcomes = { aborts, floor: 0, stableOffset: Infinity, highWatermark: Infinity }
    const committed = committedEntries(entries, outcomes)
    for (const { batch } of committed) if (isTransactional(batch)) removeProducer(batch)
    return committed
  }

  private async *pieces(range: Range, from: number, to: number): AsyncGenerator<readonly Entry[]> {
    const spans = await this.planSpans(range, from, to)
    const loads: Promise<RemoteSpan | EastGuardError>[] = []
    for (const [i, planned] of spans.entries()) {
      for (const { source, pieces } of spans.slice(i + loads.length, i + SPANS_AT_ONCE)) {
        const load =
          pieces instanceof Error
            ? Promise.resolve(pieces)
            : source.loadSpan(pieces).catch(asDamage)
        // A failed read-ahead is reported later, when this loop awaits its span.
        load.catch(() => {})
        loads.push(load)
      }
      for (const entries of this.entriesOf(
        planned,
        await (loads.shift() as Promise<RemoteSpan | EastGuardError>),
      )) {
        await this.observer.onRead(sizeOf(entries))
        yield entries
      }
    }
  }

  private *entriesOf(
    planned: PlannedSpan,
    span: RemoteSpan | EastGuardError,
  ): Generator<readonly Entry[]> {
    const { source, partition, from, end, pieces } = planned
    if (span instanceof Error) {
      const to = pieces instanceof Error ? end : (pieces.at(-1) as RemotePiece).nextOffset
      yield this.holes(partition, from, Math.min(to, end), span)
      return
    }
    for (const piece of span.pieces) {
      let entries: readonly Entry[]
      try {
        entries = below(source.entriesOf(span, piece), end)
      } catch (error) {
        entries = this.holes(
          partition,
          piece.firstOffset,
          Math.min(piece.nextOffset, end),
          asDamage(error),
        )
      }
      yield entries
    }
  }

  private holes(
    partition: number,
    from: number,
    to: number,
    error: EastGuardError,
  ): readonly Entry[] {
    const { name: topic, logStartOffsets } = this.topic
    const start = Math.max(from, logStartOffsets[partition] ?? 0)
    if (start < to) this.observer.onDamage({ topic, partition, from: start, to }, error)
    return holeEntries(partition, from, to)
  }

  private async planSpans(range: Range, from: number, to: number): Promise<PlannedSpan[]> {
    const byPartition = (range.segments[from] as Segment).firstOffsets.map((): PlannedSpan[] => [])
    for (let at = from; at < to; at++) {
      const segment = range.segments[at] as Segment
      if (segment.upload === undefined) continue
      const key = keyOf(this.topic, { range, segment })
      const source = new RemoteSegment(this.store, key, segment.upload.id)
      const index = await source.loadIndex().catch(asDamage)
      for (const [i, end] of (endOffsetsOf(this.topic, range, at) ?? []).entries()) {
        const partition = range.firstPartition + i
        for (let offset = segment.firstOffsets[i] as number; offset < end; ) {
          const pieces =
            index instanceof Error
              ? index
              : source
                  .piecesAt(index, partition, offset, SPAN_BYTES)
                  .filter(({ firstOffset }) => firstOffset < end)
          byPartition[i]?.push({ source, partition, from: offset, end, pieces })
          offset = pieces instanceof Error ? end : (pieces.at(-1) as RemotePiece).nextOffset
        }
      }
    }
    return byPartition.flat()
  }
}

/** Returns a DAMAGED error, and throws any other. */
export function asDamage(error: unknown): EastGuardError {
  if (isDamage(error)) return error
  throw error
}

function sizeOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, { batch }) => sum + ENVELOPE_BYTES + batch.length, 0)
}

function below(all: readonly Entry[], end: number): readonly Entry[] {
  if (endOf(all) <= end) return all
  const entries = all.filter(({ baseOffset }) => baseOffset < end)
  if (endOf(entries) <= end) return entries
  const { batch, partition, baseOffset } = entries.pop() as Entry
  assert(isHole(batch), 'a cut divides no batch')
  return [...entries, ...holeEntries(partition, baseOffset, end)]
}

function holeEntries(partition: number, from: number, to: number): readonly Entry[] {
  const entries: Entry[] = []
  for (let at = from; at < to; at += OFFSET_GAP) {
    const count = Math.min(OFFSET_GAP, to - at)
    const batch = holeBatch(count)
    placeBatch(batch, at, 0)
    entries.push({ ...gapEntry(partition, at, at + count), batch })
  }
  return entries
}

function abortAll({ open, aborts }: Transactions, markerOffset: number): void {
  for (const [id, firstOffset] of open) aborts.push({ producerId: id, firstOffset, markerOffset })
  open.clear()
}

/** See model/batch/header.ts for the positions. */
function removeProducer(batch: Uint8Array): void {
  putU16(batch, 21, attributes(batch) & ~TRANSACTIONAL)
  putI64(batch, 43, NO_PRODUCER)
  putU16(batch, 51, 0xffff)
  putU32(batch, 53, 0xffffffff)
  setBatchCrc(batch)
}
