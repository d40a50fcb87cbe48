// Reads and validates one partition's pieces from a segment file. Nearby pieces are merged into
// one read if at least half of its bytes are wanted.
//
// Sequential readers get read-ahead, and entries fetched beyond `maxBytes` are kept for the next
// call. Read-ahead slots are bounded; evicting one only costs another read.

import { totalLength } from '../../base/bytes.ts'
import { LruMap } from '../../base/collections/lru-map.ts'
import { EastGuardError } from '../../base/errors.ts'
import {
  baseOffsetAt,
  batchBytesAt,
  ENVELOPE_BYTES,
  recordCountAt,
  type SegmentRef,
} from '../../model/segment/entry.ts'
import { DiskError } from '../../ports/disk.ts'
import type { PieceExtent, SegmentIndex } from '../index/segment-index.ts'
import { pieceFault } from './check.ts'
import type { LogFile } from './file.ts'

/** Allows for the envelopes of small batches. */
const STORED_FACTOR = 1.125
/** Read-ahead size for a sequential reader. It covers a default Kafka fetch. */
export const READ_AHEAD_BYTES: number = STORED_FACTOR * 1024 * 1024
const AHEAD_SLOTS_MAX = 32
const PIECES_PER_READ_MAX = 256
const READ_BYTES_MAX: number = 4 * 1024 * 1024
const SPANS_AT_ONCE = 4

/** An entry in the file was bad; the index may be at fault, or the file. */
export class BadFile extends Error {
  override readonly name: string = 'BadFile'
}

/** Verified entries of a partition, as they are stored. The caller may overwrite them. */
export type Pieces = readonly Uint8Array[]

interface Span {
  readonly position: number
  bytes: number
  useful: number
  readonly pieces: PieceExtent[]
}

/** Reads about `bytes` of the partition, starting with the entry that contains `offset`. */
export async function readFromOffset(
  ref: SegmentRef,
  file: LogFile,
  index: SegmentIndex,
  partition: number,
  offset: number,
  bytes: number,
): Promise<Pieces> {
  const pieces = index.find(partition, offset, Math.min(bytes, READ_BYTES_MAX), PIECES_PER_READ_MAX)
  if (pieces.length === 0) return []
  const read = await readPieces(ref, file, partition, pieces)
  for (const [i, piece] of read.entries()) {
    for (let at = 0; at < piece.length; at += ENVELOPE_BYTES + batchBytesAt(piece, at)) {
      if (baseOffsetAt(piece, at) + recordCountAt(piece, at) > offset)
        return [piece.subarray(at), ...read.slice(i + 1)]
    }
  }
  throw new BadFile(`${file.path} does not have offset ${offset} where it should be`)
}

export async function readPieces(
  ref: SegmentRef,
  file: LogFile,
  partition: number,
  pieces: readonly PieceExtent[],
): Promise<Pieces> {
  const spans = planSpans(pieces)
  const verified: Uint8Array[] = []
  for (let i = 0; i < spans.length; i += SPANS_AT_ONCE) {
    const batch = spans.slice(i, i + SPANS_AT_ONCE)
    const read = await Promise.all(batch.map((span) => file.read(span.position, span.bytes)))
    for (const [k, bytes] of read.entries()) {
      checkSpan(ref, file, partition, batch[k] as Span, bytes, verified)
    }
  }
  return verified
}

function planSpans(pieces: readonly PieceExtent[]): readonly Span[] {
  const spans: Span[] = []
  let span: Span | undefined
  for (const piece of pieces) {
    const bytes = span === undefined ? 0 : piece.position + piece.bytes - span.position
    if (span !== undefined && bytes <= 2 * (span.useful + piece.bytes) && bytes <= READ_BYTES_MAX) {
      span.bytes = bytes
      span.useful += piece.bytes
      span.pieces.push(piece)
    } else {
      span = {
        position: piece.position,
        bytes: piece.bytes,
        useful: piece.bytes,
        pieces: [piece],
      }
      spans.push(span)
    }
  }
  return spans
}

function checkSpan(
  ref: SegmentRef,
  file: LogFile,
  partition: number,
  span: Span,
  bytes: Uint8Array,
  into: Uint8Array[],
): void {
  if (bytes.length < span.bytes) {
    throw new BadFile(`${file.path} ends at byte ${span.position + bytes.length}`)
  }
  for (const piece of span.pieces) {
    const from = piece.position - span.position
    const expected = { partition, firstOffset: piece.firstOffset }
    const bad = pieceFault(ref, expected, bytes, from, from + piece.bytes)
    if (bad !== undefined) {
      throw new BadFile(`${file.path} is damaged at byte ${span.position + bad.at}: ${bad.reason}`)
    }
    into.push(new Uint8Array(bytes.buffer, bytes.byteOffset + from, piece.bytes))
  }
}

/** Read-ahead state for one partition. */
export interface ReadAheadSlot {
  /** The expected offset of the next read. */
  offset: number
  /** Entries from `offset` on that were fetched already. */
  pieces: Pieces
  pending: Promise<void> | undefined
  readonly forget: () => void
}

/** All read-ahead of a broker: the slots in use. */
export class ReadAhead extends LruMap<ReadAheadSlot, true> {
  constructor() {
    super(AHEAD_SLOTS_MAX, { onEvict: (slot) => slot.forget() })
  }
}

/** The read-ahead of one segment: a slot per partition that is being read. */
export class SegmentReadAhead {
  private readonly readAhead: ReadAhead
  private readonly slots: Map<number, ReadAheadSlot> = new Map()
  /** Reads about `bytes` from the file. Empty at the end of the partition's data. */
  private readonly fetch: (partition: number, offset: number, bytes: number) => Promise<Pieces>

  constructor(
    readAhead: ReadAhead,
    fetch: (partition: number, offset: number, bytes: number) => Promise<Pieces>,
  ) {
    this.readAhead = readAhead
    this.fetch = fetch
  }

  /**
   * Whether a read from `offset` continues the last one. With more readers than slots it does not,
   * so nothing is read ahead only to be evicted.
   */
  isSequential(partition: number, offset: number): boolean {
    return this.slots.get(partition)?.offset === offset
  }

  /** Entries from `offset` on, at least one unless the file has none; perhaps more than `bytes`. */
  async take(
    partition: number,
    offset: number,
    bytes: number,
    isSequential: boolean,
  ): Promise<Pieces> {
    const slot = this.slots.get(partition)
    if (slot?.offset !== offset) return this.fetch(partition, offset, bytes)
    this.readAhead.set(slot, true)
    if (slot.pending !== undefined) await slot.pending
    const { pieces } = slot
    if (slot.offset !== offset || pieces.length === 0)
      return this.fetch(partition, offset, isSequential ? Math.max(bytes, READ_AHEAD_BYTES) : bytes)
    slot.pieces = []
    return pieces
  }

  /**
   * Records that a reader has reached `offset`, and keeps the unused `rest`. Reads ahead if that is
   * less than the `nextBytes` that a sequential reader will ask for.
   */
  onConsumed(partition: number, offset: number, rest: Pieces, nextBytes: number): void {
    let slot = this.slots.get(partition)
    if (slot === undefined) {
      const created: ReadAheadSlot = {
        offset,
        pieces: rest,
        pending: undefined,
        forget: () => {
          if (this.slots.get(partition) === created) this.slots.delete(partition)
        },
      }
      slot = created
      this.slots.set(partition, slot)
      this.readAhead.set(slot, true)
    }
    slot.offset = offset
    slot.pieces = rest
    const neededBytes = Math.min(READ_AHEAD_BYTES, STORED_FACTOR * nextBytes)
    if (totalLength(rest) < neededBytes && slot.pending === undefined) this.fill(partition, slot)
  }

  private fill(partition: number, slot: ReadAheadSlot): void {
    const { offset, pieces: rest } = slot
    const last = rest.at(-1)
    const from = last === undefined ? offset : endOffsetOf(last)
    slot.pending = this.fetch(partition, from, READ_AHEAD_BYTES - totalLength(rest)).then(
      (pieces) => {
        slot.pending = undefined
        if (slot.offset === offset && slot.pieces === rest) slot.pieces = [...rest, ...pieces]
      },
      () => {
        // Ignore read-ahead errors. The real read will hit the same error and report it.
        slot.pending = undefined
      },
    )
  }

  clear(): void {
    for (const slot of this.slots.values()) this.readAhead.delete(slot)
    this.slots.clear()
  }
}

function endOffsetOf(piece: Uint8Array): number {
  let last = 0
  for (let at = 0; at < piece.length; at += ENVELOPE_BYTES + batchBytesAt(piece, at)) last = at
  return baseOffsetAt(piece, last) + recordCountAt(piece, last)
}

/** Converts a file or disk error into a DAMAGED error for the reader. */
export function readFailed(error: unknown): EastGuardError {
  if (error instanceof EastGuardError) return error
  if (error instanceof BadFile) return new EastGuardError('DAMAGED', error.message)
  if (error instanceof DiskError) {
    return new EastGuardError('DAMAGED', error.message, { cause: error })
  }
  throw error
}
