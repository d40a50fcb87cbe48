// Prepares an LZ4 frame for the decoder, and bounds its size without decompressing it (frame format 1.6).
//
//   magic │ flags │ block size │ [content size 8] [dictionary 4] │ header check │ blocks ... │ 0 │ [content check 4]
//   block     u32 length (top bit: stored as it is) │ bytes │ [block check 4]
//   bytes     sequences: token (4 bits literals, 4 bits match, 15 = more follows) │ literals │ u16 distance
//
// The first pass assumes that every block is full. If that exceeds the limit (small blocks are
// legal), a second pass walks the sequences to get the exact size.

import { xxh32 } from '../checksum.ts'
import { allocTransient } from '../slab.ts'
import { CompressionRefused, outputLimitError } from './refusal.ts'

const MAGIC = 0x184d2204
const VERSION = 0x40
const STORED = 0x8000_0000
const SHORTEST_MATCH = 4
const BLOCK_SIZE_AT = 5
/** The codes 4, 5, 6 and 7 stand for blocks of 64 KiB, 256 KiB, 1 MiB and 4 MiB. */
const SIZE_CODE_MIN = 4
/** A frame that is shorter than this share of its block size is measured, to declare a smaller one. */
const MEASURED_SHARE = 1 / 16

/**
 * Returns the frame to decode. Throws unless `bytes` is one complete frame that expands to at most
 * `maxBytes`.
 */
export function prepareLz4(bytes: Uint8Array, maxBytes: number): Uint8Array {
  const frame = header(bytes)
  const { blockBytesMax } = frame
  const mayShrink =
    blockBytesMax > blockBytesOf(SIZE_CODE_MIN) && bytes.length < MEASURED_SHARE * blockBytesMax
  if (!mayShrink && measure(bytes, frame, maxBytes, false) <= maxBytes) return bytes
  const exact = measure(bytes, frame, maxBytes, true)
  if (exact > maxBytes) throw outputLimitError(exact, maxBytes)
  return mayShrink ? withSmallestBlocks(bytes, frame, Math.max(exact, bytes.length)) : bytes
}

/**
 * The decoder zeroes a buffer of the declared block size for each frame, and the Go clients declare
 * 4 MiB even for one record. A frame with a wrong header check is left for the decoder to refuse.
 */
function withSmallestBlocks(bytes: Uint8Array, frame: Frame, blockBytes: number): Uint8Array {
  let code = SIZE_CODE_MIN
  while (blockBytesOf(code) < Math.min(blockBytes, frame.blockBytesMax)) code++
  const checkAt = frame.blocksAt - 1
  if (blockBytesOf(code) === frame.blockBytesMax || bytes[checkAt] !== headerCheck(bytes, checkAt))
    return bytes
  const copy = allocTransient(bytes.length)
  copy.set(bytes)
  copy[BLOCK_SIZE_AT] = ((bytes[BLOCK_SIZE_AT] as number) & 0x8f) | (code << 4)
  copy[checkAt] = headerCheck(copy, checkAt)
  return copy
}

function headerCheck(bytes: Uint8Array, checkAt: number): number {
  return (xxh32(bytes.subarray(4, checkAt)) >>> 8) & 0xff
}

function blockBytesOf(sizeCode: number): number {
  return 1 << (8 + 2 * sizeCode)
}

interface Frame {
  readonly blocksAt: number
  readonly blockBytesMax: number
  readonly blockCheckBytes: number
  readonly contentCheckBytes: number
}

function header(bytes: Uint8Array): Frame {
  const flags = bytes[4] ?? 0
  const size = ((bytes[BLOCK_SIZE_AT] ?? 0) >> 4) & 7
  if (
    bytes.length < 11 ||
    u32le(bytes, 0) !== MAGIC ||
    (flags & 0xc0) !== VERSION ||
    size < SIZE_CODE_MIN
  )
    throw new CompressionRefused('the data is not an lz4 frame')
  if ((flags & 0x01) !== 0) throw new CompressionRefused('the lz4 frame needs a dictionary')
  return {
    blocksAt: 7 + ((flags & 0x08) !== 0 ? 8 : 0),
    blockBytesMax: blockBytesOf(size),
    blockCheckBytes: (flags & 0x10) !== 0 ? 4 : 0,
    contentCheckBytes: (flags & 0x04) !== 0 ? 4 : 0,
  }
}

/** The decompressed size or an upper bound. With `exact`, stops once it exceeds `maxBytes`. */
function measure(bytes: Uint8Array, frame: Frame, maxBytes: number, exact: boolean): number {
  let at = frame.blocksAt
  let content = 0
  for (;;) {
    if (at + 4 > bytes.length) throw new CompressionRefused('the lz4 frame is truncated')
    const word = u32le(bytes, at)
    at += 4
    if (word === 0) break
    const length = word & ~STORED
    const end = at + length
    if (end + frame.blockCheckBytes > bytes.length)
      throw new CompressionRefused('the lz4 frame is truncated')
    if (word >= STORED) content += length
    else if (exact) content += blockContent(bytes, at, end)
    else content += frame.blockBytesMax
    if (exact && content > maxBytes) return content
    at = end + frame.blockCheckBytes
  }
  if (at + frame.contentCheckBytes !== bytes.length)
    throw new CompressionRefused('the lz4 frame length does not match the input length')
  return content
}

function blockContent(bytes: Uint8Array, from: number, end: number): number {
  let at = from
  let content = 0
  while (at < end) {
    const token = bytes[at++] as number
    let literals = token >> 4
    if (literals === 15) {
      let more = 255
      while (more === 255 && at < end) literals += more = bytes[at++] as number
    }
    content += literals
    at += literals
    // The last sequence has literals only.
    if (at >= end) break
    at += 2
    let match = (token & 15) + SHORTEST_MATCH
    if ((token & 15) === 15) {
      let more = 255
      while (more === 255 && at < end) match += more = bytes[at++] as number
    }
    content += match
  }
  return content
}

function u32le(b: Uint8Array, at: number): number {
  return (
    ((b[at] as number) |
      ((b[at + 1] as number) << 8) |
      ((b[at + 2] as number) << 16) |
      ((b[at + 3] as number) << 24)) >>>
    0
  )
}
