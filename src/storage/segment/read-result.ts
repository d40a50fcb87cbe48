// Collects the entries of one read of a partition, from verified pieces and from the cache.
//
// For a reader of runs (model/batch/run.ts), the batches of a piece move together within the read
// buffer, over their envelopes. Nothing is allocated for each:
//
//   | env | batch 0 | env | batch 1 | env | batch 2 |  ──>  | env | batch 0 | batch 1 | batch 2 |

import { NOT_JOINABLE, runKind } from '../../model/batch/run.ts'
import {
  baseOffsetAt,
  batchBytesAt,
  ENVELOPE_BYTES,
  type Entry,
  entryNumberAt,
  getEntry,
  recordCountAt,
} from '../../model/segment/entry.ts'

export class ReadResult {
  readonly entries: Entry[] = []
  /** The offset after the entries. */
  nextOffset: number
  /** Negative if the first batch exceeds the limit. */
  bytesLeft: number
  private readonly joinsBatches: boolean

  constructor(offset: number, maxBytes: number, joinsBatches: boolean) {
    this.nextOffset = offset
    this.bytesLeft = maxBytes
    this.joinsBatches = joinsBatches
  }

  /** The entries must be committed. */
  addCached(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (!this.fits(entry.batch.length)) return
      this.add(entry)
    }
  }

  /** Stops at the byte limit or the high watermark. Returns the rest, which is left unchanged. */
  addPieces(pieces: readonly Uint8Array[], highWatermark: number): readonly Uint8Array[] {
    for (const [i, piece] of pieces.entries()) {
      for (let at = 0; at < piece.length; at = this.addFrom(piece, at, highWatermark)) {
        if (entryNumberAt(piece, at) >= highWatermark || !this.fits(batchBytesAt(piece, at)))
          return [piece.subarray(at), ...pieces.slice(i + 1)]
      }
    }
    return []
  }

  private fits(bytes: number): boolean {
    return bytes <= this.bytesLeft || this.entries.length === 0
  }

  private add(entry: Entry): void {
    this.entries.push(entry)
    this.bytesLeft -= entry.batch.length
    this.nextOffset = entry.baseOffset + entry.recordCount
  }

  /** Adds the entry at `first`, or the run that begins with it. Returns the position after that. */
  private addFrom(piece: Uint8Array, first: number, highWatermark: number): number {
    const start = first + ENVELOPE_BYTES
    let end = start + batchBytesAt(piece, first)
    let at = end
    let recordCount = recordCountAt(piece, first)
    // A fetch examines a batch that begins before its offset, so that one stays by itself.
    const mayJoin = this.joinsBatches && baseOffsetAt(piece, first) >= this.nextOffset
    const kind = mayJoin ? runKind(piece, start, recordCount) : NOT_JOINABLE
    const limit = kind === NOT_JOINABLE ? at : piece.length
    while (at < limit && entryNumberAt(piece, at) < highWatermark) {
      const bytes = batchBytesAt(piece, at)
      const offsets = recordCountAt(piece, at)
      const from = at + ENVELOPE_BYTES
      if (end - start + bytes > this.bytesLeft || runKind(piece, from, offsets) !== kind) break
      piece.copyWithin(end, from, from + bytes)
      recordCount += offsets
      end += bytes
      at = from + bytes
    }
    const entry = getEntry(piece, first, piece.subarray(start, end))
    this.add(
      at === end ? entry : { ...entry, recordCount, leastKeyHash: 0, greatestKeyHash: 0xffffffff },
    )
    return at
  }
}
