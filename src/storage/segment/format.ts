// The segment file format: a header page followed by blocks. A block holds a contiguous run of
// entry numbers, grouped by partition so that reading one partition can skip the others:
//
//   | header page | block 0..6 | block 7..11 | ...
//
//   block 0..6   | fixed | directory: one line per piece | p0: e0 e3 | p1: e1 e2 e6 | p5: e4 e5 |
//
// A piece is up to about 64 KiB of one partition's entries, and is the unit of indexing. The .index
// file (index/index-file.ts) is a copy of the block headers and can be rebuilt from them.
//
// A block header's checksum is seeded with the segment's identity, so another segment's header is
// invalid here. The body has no checksum, because each entry has its own (model/segment/entry.ts).
//
//   header page (4096 bytes)          block header (48 + 48 n bytes)         directory line (48 bytes)
//    0 u32 magic EGSF                  0 u32 magic EGSB                       0 u32 partition
//    4 u32 CRC32C over 8..4096         4 u32 CRC32C over 8..end, seeded       4 u32 entries
//    8 u32 format version              8 u32 header bytes                     8 u64 first offset
//   12 u32 range                      12 u32 body bytes                      16 u64 next offset
//   16 u64 segment                    16 u64 position in the file            24 u32 bytes from the block's start
//   24 16B topic id                   24 u64 first entry number              28 u32 bytes
//   40 zeros                          32 u32 entries                         32 i64 greatest record timestamp
//                                     36 u32 pieces                          40 u32 least key hash
//                                     40 zeros                               44 u32 greatest key hash

import { getI64, getU32, putI64, putU32 } from '../../base/bytes.ts'
import { crc32c } from '../../base/checksum.ts'
import type { SegmentRef } from '../../model/segment/entry.ts'

export const HEADER_PAGE_BYTES = 4096
export const BLOCK_FIXED_BYTES = 48
export const PIECE_LINE_BYTES = 48
/** Size limit of a piece. A single larger entry gets its own piece. */
export const PIECE_BYTES_MAX: number = 64 * 1024
/** Bounds the block directory, and so the memory allocated for an unverified header. */
export const BLOCK_ENTRIES_MAX = 16_384
const FILE_MAGIC = 0x45475346
const BLOCK_MAGIC = 0x45475342
const FORMAT_VERSION = 1

/** A run of one partition's entries inside a block. */
export interface Piece {
  readonly partition: number
  readonly entries: number
  readonly firstOffset: number
  readonly nextOffset: number
  /** Counted from the block's first byte. */
  readonly at: number
  readonly bytes: number
  readonly maxTimestamp: number
  readonly leastKeyHash: number
  readonly greatestKeyHash: number
}

export interface BlockHeader {
  readonly position: number
  readonly headerBytes: number
  readonly bodyBytes: number
  readonly firstEntry: number
  readonly entryCount: number
  readonly pieces: readonly Piece[]
}

export function blockEnd(block: BlockHeader): number {
  return block.position + block.headerBytes + block.bodyBytes
}

/** Seeds the checksums of a segment's block headers. */
export function checksumSeed(ref: SegmentRef): number {
  const bytes = new Uint8Array(12)
  putU32(bytes, 0, ref.range)
  putI64(bytes, 4, ref.segment)
  return crc32c(bytes, crc32c(ref.topicIdBytes))
}

export function encodeHeaderPage(ref: SegmentRef): Uint8Array {
  const page = new Uint8Array(HEADER_PAGE_BYTES)
  putU32(page, 0, FILE_MAGIC)
  putU32(page, 8, FORMAT_VERSION)
  putU32(page, 12, ref.range)
  putI64(page, 16, ref.segment)
  page.set(ref.topicIdBytes, 24)
  putU32(page, 4, crc32c(page.subarray(8)))
  return page
}

/** Whether the header page has a valid magic number and checksum. */
export function headerPageChecks(page: Uint8Array): boolean {
  if (page.length < HEADER_PAGE_BYTES || getU32(page, 0) !== FILE_MAGIC) return false
  return getU32(page, 4) === crc32c(page.subarray(8, HEADER_PAGE_BYTES))
}

/** The segment's identity, or a description of why the header page is invalid. */
export function decodeHeaderPage(page: Uint8Array): SegmentRef | string {
  if (page.length < HEADER_PAGE_BYTES) return `the header page has only ${page.length} bytes`
  if (getU32(page, 0) !== FILE_MAGIC) return 'the file has no segment header'
  if (getU32(page, 4) !== crc32c(page.subarray(8, HEADER_PAGE_BYTES))) {
    return 'the checksum of the header page does not match'
  }
  if (getU32(page, 8) !== FORMAT_VERSION) return `format version ${getU32(page, 8)} is not known`
  return {
    topicIdBytes: page.slice(24, 40),
    range: getU32(page, 12),
    segment: getI64(page, 16),
  }
}

/** Writes the header at the start of `into`. */
export function putBlockHeader(into: Uint8Array, block: BlockHeader, seed: number): void {
  putU32(into, 0, BLOCK_MAGIC)
  putU32(into, 8, block.headerBytes)
  putU32(into, 12, block.bodyBytes)
  putI64(into, 16, block.position)
  putI64(into, 24, block.firstEntry)
  putU32(into, 32, block.entryCount)
  putU32(into, 36, block.pieces.length)
  putI64(into, 40, 0)
  let at = BLOCK_FIXED_BYTES
  for (const piece of block.pieces) {
    putU32(into, at, piece.partition)
    putU32(into, at + 4, piece.entries)
    putI64(into, at + 8, piece.firstOffset)
    putI64(into, at + 16, piece.nextOffset)
    putU32(into, at + 24, piece.at)
    putU32(into, at + 28, piece.bytes)
    putI64(into, at + 32, piece.maxTimestamp)
    putU32(into, at + 40, piece.leastKeyHash)
    putU32(into, at + 44, piece.greatestKeyHash)
    at += PIECE_LINE_BYTES
  }
  putU32(into, 4, crc32c(into.subarray(8, block.headerBytes), seed))
}

/**
 * The declared length of the block header at `at`, or undefined if it is implausible. The length is
 * bounded by BLOCK_ENTRIES_MAX, but the checksum is not verified.
 */
export function blockHeaderBytes(bytes: Uint8Array, at: number): number | undefined {
  if (at + BLOCK_FIXED_BYTES > bytes.length || getU32(bytes, at) !== BLOCK_MAGIC) return undefined
  const pieces = getU32(bytes, at + 36)
  const entries = getU32(bytes, at + 32)
  if (pieces === 0 || pieces > entries || entries > BLOCK_ENTRIES_MAX) return undefined
  const length = getU32(bytes, at + 8)
  return length === BLOCK_FIXED_BYTES + pieces * PIECE_LINE_BYTES ? length : undefined
}

/** Decodes the block header at `at`. Undefined if it is invalid or from another segment. */
export function getBlockHeader(
  bytes: Uint8Array,
  at: number,
  seed: number,
): BlockHeader | undefined {
  const headerBytes = blockHeaderBytes(bytes, at)
  if (headerBytes === undefined || at + headerBytes > bytes.length) return undefined
  if (getU32(bytes, at + 4) !== crc32c(bytes.subarray(at + 8, at + headerBytes), seed)) {
    return undefined
  }
  const pieces: Piece[] = []
  for (let line = at + BLOCK_FIXED_BYTES; line < at + headerBytes; line += PIECE_LINE_BYTES) {
    pieces.push({
      partition: getU32(bytes, line),
      entries: getU32(bytes, line + 4),
      firstOffset: getI64(bytes, line + 8),
      nextOffset: getI64(bytes, line + 16),
      at: getU32(bytes, line + 24),
      bytes: getU32(bytes, line + 28),
      maxTimestamp: getI64(bytes, line + 32),
      leastKeyHash: getU32(bytes, line + 40),
      greatestKeyHash: getU32(bytes, line + 44),
    })
  }
  return {
    position: getI64(bytes, at + 16),
    headerBytes,
    bodyBytes: getU32(bytes, at + 12),
    firstEntry: getI64(bytes, at + 24),
    entryCount: getU32(bytes, at + 32),
    pieces,
  }
}
