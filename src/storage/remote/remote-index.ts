// The index of an uploaded segment. The segment's entries are stored as in a segment file, but
// sorted by partition, so that one ranged read returns megabytes of one partition:
//
//   part 0  | p0 p0 p0 p0 | p0 p0 p1 |      part 1  | p1 p1 | p1 p2 p2 | ...
//             piece         pieces
//
// A piece is a run of one partition's entries within one part. Entries have their own checksums.
//
//   header (44 bytes)                    line per piece (40 bytes), by partition and offset
//    0 u32 magic EGRI                     0 u32 partition
//    4 u32 CRC32C of all that follows     4 u32 part
//    8 u32 format version                 8 u32 position in the part
//   12 16B topic id                      12 u32 bytes
//   28 u32 range                         16 u64 first offset
//   32 u64 segment                       24 u64 next offset
//   40 u32 pieces                        32 i64 the partition's greatest timestamp so far

import { getI64, getU32, putU32 } from '../../base/bytes.ts'
import { crc32c } from '../../base/checksum.ts'
import { countWhere } from '../../base/collections/binary-search.ts'
import { ByteWriter } from '../../base/cursor.ts'
import { type SegmentRef, sameSegmentRef } from '../../model/segment/entry.ts'

const MAGIC = 0x45475249
const FORMAT_VERSION = 1
const HEADER_BYTES = 44
const LINE_BYTES = 40

export interface RemotePiece {
  readonly partition: number
  readonly part: number
  readonly at: number
  readonly bytes: number
  readonly firstOffset: number
  readonly nextOffset: number
  readonly maxTimestamp: number
}

export function encodeRemoteIndex(ref: SegmentRef, pieces: readonly RemotePiece[]): Uint8Array {
  const w = new ByteWriter(HEADER_BYTES + pieces.length * LINE_BYTES)
  w.u32(MAGIC).u32(0).u32(FORMAT_VERSION).raw(ref.topicIdBytes)
  w.u32(ref.range).i64(ref.segment).u32(pieces.length)
  for (const piece of pieces) {
    w.u32(piece.partition).u32(piece.part).u32(piece.at).u32(piece.bytes)
    w.i64(piece.firstOffset).i64(piece.nextOffset).i64(piece.maxTimestamp)
  }
  const bytes = w.finish()
  putU32(bytes, 4, crc32c(bytes.subarray(8)))
  return bytes
}

export class RemoteIndex {
  readonly bytes: Uint8Array
  private readonly count: number

  private constructor(bytes: Uint8Array) {
    this.bytes = bytes
    this.count = getU32(bytes, 40)
  }

  /** Returns the reason if the bytes are not this segment's index. */
  static decode(ref: SegmentRef, bytes: Uint8Array): RemoteIndex | string {
    if (bytes.length < HEADER_BYTES || getU32(bytes, 0) !== MAGIC) return 'it is not an index'
    if (getU32(bytes, 4) !== crc32c(bytes.subarray(8))) return 'its checksum does not match'
    if (getU32(bytes, 8) !== FORMAT_VERSION) return `format ${getU32(bytes, 8)} is not known`
    const [topicIdBytes, range] = [bytes.subarray(12, 28), getU32(bytes, 28)]
    if (!sameSegmentRef(ref, { topicIdBytes, range, segment: getI64(bytes, 32) }))
      return 'it belongs to another segment'
    if (bytes.length !== HEADER_BYTES + getU32(bytes, 40) * LINE_BYTES) return 'its size is wrong'
    return new RemoteIndex(bytes)
  }

  /**
   * Adjacent pieces from the one that contains `offset`, as many as fit in `maxBytes` but at least
   * one. Empty if the segment lacks the offset.
   */
  find(partition: number, offset: number, maxBytes: number): readonly RemotePiece[] {
    let line = this.firstLine(partition, ({ nextOffset }) => nextOffset <= offset)
    const first = this.piece(line)
    if (first?.partition !== partition || first.firstOffset > offset) return []
    const pieces = [first]
    for (;;) {
      const next = this.piece(++line)
      if (next?.partition !== partition || next.part !== first.part) return pieces
      if (next.at + next.bytes - first.at > maxBytes) return pieces
      pieces.push(next)
    }
  }

  /** All pieces, in runs that one ranged read of about `maxBytes` returns. */
  *spans(maxBytes: number): Generator<readonly RemotePiece[]> {
    let run: RemotePiece[] = []
    for (let line = 0; line < this.count; line++) {
      const piece = this.piece(line) as RemotePiece
      const { part, at } = run[0] ?? piece
      if (run.length > 0 && (piece.part !== part || piece.at + piece.bytes - at > maxBytes)) {
        yield run
        run = []
      }
      run.push(piece)
    }
    if (run.length > 0) yield run
  }

  /** The first offset of the partition's first piece with a record timestamp >= `timestamp`. */
  findTime(partition: number, timestamp: number): number | undefined {
    const piece = this.piece(this.firstLine(partition, (each) => each.maxTimestamp < timestamp))
    return piece?.partition === partition ? piece.firstOffset : undefined
  }

  private firstLine(partition: number, isBefore: (piece: RemotePiece) => boolean): number {
    return countWhere(this.count, (line) => {
      const piece = this.piece(line) as RemotePiece
      return piece.partition < partition || (piece.partition === partition && isBefore(piece))
    })
  }

  private piece(line: number): RemotePiece | undefined {
    if (line >= this.count) return undefined
    const { bytes } = this
    const at = HEADER_BYTES + line * LINE_BYTES
    return {
      partition: getU32(bytes, at),
      part: getU32(bytes, at + 4),
      at: getU32(bytes, at + 8),
      bytes: getU32(bytes, at + 12),
      firstOffset: getI64(bytes, at + 16),
      nextOffset: getI64(bytes, at + 24),
      maxTimestamp: getI64(bytes, at + 32),
    }
  }
}
