// Writes a segment to the object store, in the format of remote-index.ts. It holds at most three
// parts in memory: one that it fills and two that are being stored.

import { assert } from '../../base/assert.ts'
import { EMPTY } from '../../base/bytes.ts'
import { isTransactional, maxTimestamp } from '../../model/batch/header.ts'
import {
  ENVELOPE_BYTES,
  type Entry,
  putEnvelope,
  type SegmentRef,
} from '../../model/segment/entry.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import type { Upload } from '../../model/segment/upload.ts'
import { indexKey, partKey, uploadDir } from './keys.ts'
import { encodeRemoteIndex, type RemotePiece } from './remote-index.ts'

/** A larger entry gets a part or a piece of its own. */
const PART_BYTES: number = 8 * 1024 * 1024
export const PIECE_BYTES: number = 256 * 1024
const PUTS_MAX = 2

type OpenPiece = { -readonly [Key in keyof RemotePiece]: RemotePiece[Key] }

export interface RemoteWriterOptions {
  readonly key: SegmentKey
  readonly id: string
  /** About the size of all entries, so that a small segment needs little memory. */
  readonly expectedBytes: number
  put(key: string, bytes: Uint8Array): Promise<void>
}

export class RemoteWriter {
  private readonly options: RemoteWriterOptions
  private readonly ref: SegmentRef
  private readonly dir: string
  private readonly pieces: OpenPiece[] = []
  /** Each resolves with its buffer, for reuse. */
  private readonly puts: Promise<Uint8Array>[] = []
  private buffer = EMPTY
  private length = 0
  private parts = 0
  private bytes = 0
  private maxTimestamp = -1
  private hasTransactions = false

  constructor(options: RemoteWriterOptions) {
    this.options = options
    this.ref = segmentRefOf(options.key)
    this.dir = uploadDir(options.key, options.id)
  }

  /** Partitions come in order, each without gaps. Entries that cover no offset are left out. */
  async add(entries: readonly Entry[]): Promise<void> {
    for (const entry of entries) {
      if (entry.recordCount === 0) continue
      const size = ENVELOPE_BYTES + entry.batch.length
      if (this.length + size > this.buffer.length) await this.nextPart(size)
      this.index(entry, size)
      putEnvelope(this.buffer, this.length, this.ref, entry)
      this.buffer.set(entry.batch, this.length + ENVELOPE_BYTES)
      this.length += size
      this.bytes += size
    }
  }

  /** Resolves when all objects are stored. */
  async finish(): Promise<Upload> {
    this.putPart()
    await Promise.all([
      ...this.puts,
      this.options.put(indexKey(this.dir), encodeRemoteIndex(this.ref, this.pieces)),
    ])
    const { parts, bytes, hasTransactions } = this
    return { id: this.options.id, parts, bytes, maxTimestamp: this.maxTimestamp, hasTransactions }
  }

  private async nextPart(least: number): Promise<void> {
    this.putPart()
    const free = this.puts.length >= PUTS_MAX ? await this.puts.shift() : undefined
    const left = this.options.expectedBytes - this.bytes
    const size = Math.max(least, Math.min(PART_BYTES, left >= least ? left : this.bytes))
    this.buffer = free?.length === PART_BYTES && size <= PART_BYTES ? free : new Uint8Array(size)
  }

  private putPart(): void {
    const { buffer, length } = this
    if (length === 0) return
    const put = this.options.put(partKey(this.dir, this.parts++), buffer.subarray(0, length))
    const reusable = put.then(() => buffer)
    // The failure is reported when this put is awaited, unless the upload has failed before.
    reusable.catch(() => {})
    this.puts.push(reusable)
    this.length = 0
  }

  private index({ partition, baseOffset, recordCount, batch }: Entry, size: number): void {
    let piece = this.pieces.at(-1)
    const continues = piece?.partition === partition
    assert(
      continues ? piece?.nextOffset === baseOffset : (piece?.partition ?? -1) < partition,
      'an upload is sorted by partition and offset',
    )
    if (!continues || piece?.part !== this.parts || piece.bytes + size > PIECE_BYTES) {
      piece = {
        partition,
        part: this.parts,
        at: this.length,
        bytes: 0,
        firstOffset: baseOffset,
        nextOffset: baseOffset,
        maxTimestamp: continues ? (piece?.maxTimestamp ?? -1) : -1,
      }
      this.pieces.push(piece)
    }
    piece.bytes += size
    piece.nextOffset = baseOffset + recordCount
    piece.maxTimestamp = Math.max(piece.maxTimestamp, maxTimestamp(batch))
    this.maxTimestamp = Math.max(this.maxTimestamp, piece.maxTimestamp)
    this.hasTransactions ||= isTransactional(batch)
  }
}
