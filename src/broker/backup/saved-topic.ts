// Reads the records of a topic in a backup, with the outcomes of its transactions applied.
//
// A restored topic starts without producers or transactions. So, as in compaction, markers and
// aborted batches become gaps, and committed batches lose their producer. A transaction that the
// backup does not see end counts as aborted.

import { putI64, putU16, putU32 } from '../../base/bytes.ts'
import { endOffsetsOf } from '../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import { overlapping } from '../../core/producers/partition-transactions.ts'
import {
  attributes,
  isTransactional,
  NO_PRODUCER,
  producerId,
  setBatchCrc,
  TRANSACTIONAL,
} from '../../model/batch/header.ts'
import { isHole } from '../../model/batch/hole.ts'
import { ENVELOPE_BYTES, type Entry } from '../../model/segment/entry.ts'
import { MIB } from '../../model/topic/policy.ts'
import { type Abort, decodeMarker, isMarker } from '../../model/transaction/marker.ts'
import type { RemotePiece } from '../../storage/remote/remote-index.ts'
import {
  type ObjectReader,
  RemoteSegment,
  type RemoteSpan,
} from '../../storage/remote/remote-segment.ts'
import { committedEntries, endOf, hasTransactions } from '../read/committed.ts'
import { keyOf } from '../tiering/request-upload.ts'

const SPAN_BYTES = 2 * MIB
const SPANS_AT_ONCE = 6

interface Transactions {
  /** The first offset of each producer's open transaction. */
  readonly open: Map<number, number>
  readonly aborts: Abort[]
}

interface PlannedSpan {
  readonly source: RemoteSegment
  readonly pieces: readonly RemotePiece[]
}

export class SavedTopic {
  private readonly store: ObjectReader
  private readonly topic: Topic
  private readonly partitions = new Map<number, Transactions>()

  constructor(store: ObjectReader, topic: Topic) {
    this.store = store
    this.topic = topic
  }

  /** Call it once before `read`. It reads only the segments that have transactions. */
  async loadOutcomes(onPiece: () => Promise<void>): Promise<void> {
    // Parents have lower numbers than their children.
    for (const range of this.topic.ranges) {
      for (const [index, { upload }] of range.segments.entries()) {
        if (upload?.hasTransactions !== true) continue
        for await (const entries of this.pieces(range, index, index + 1)) {
          for (const entry of entries) this.track(entry)
          await onPiece()
        }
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
      const bytes = entries.reduce((sum, { batch }) => sum + ENVELOPE_BYTES + batch.length, 0)
      yield { entries: hasTransactions(entries) ? this.committed(entries) : entries, bytes }
    }
  }

  private track({ partition, baseOffset, batch }: Entry): void {
    const known = this.partitions.get(partition)
    // The lost records may have held a marker.
    if (known !== undefined && isHole(batch)) abortAll(known, baseOffset)
    if (!isTransactional(batch)) return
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
    const loads: Promise<RemoteSpan>[] = []
    for (const [i, { source }] of spans.entries()) {
      for (const next of spans.slice(i + loads.length, i + SPANS_AT_ONCE)) {
        const load = next.source.loadSpan(next.pieces)
        // The failure is reported when its turn comes.
        load.catch(() => {})
        loads.push(load)
      }
      const span = await (loads.shift() as Promise<RemoteSpan>)
      for (const piece of span.pieces) yield source.entriesOf(span, piece)
    }
  }

  private async planSpans(range: Range, from: number, to: number): Promise<PlannedSpan[]> {
    const byPartition = (range.segments[from] as Segment).firstOffsets.map((): PlannedSpan[] => [])
    for (let at = from; at < to; at++) {
      const segment = range.segments[at] as Segment
      if (segment.upload === undefined) continue
      const key = keyOf(this.topic, { range, segment })
      const source = new RemoteSegment(this.store, key, segment.upload.id)
      const index = await source.loadIndex()
      for (const [i, end] of (endOffsetsOf(this.topic, range, at) ?? []).entries()) {
        for (let offset = segment.firstOffsets[i] as number; offset < end; ) {
          const pieces = source.piecesAt(index, range.firstPartition + i, offset, SPAN_BYTES)
          byPartition[i]?.push({ source, pieces })
          offset = (pieces.at(-1) as RemotePiece).nextOffset
        }
      }
    }
    return byPartition.flat()
  }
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
