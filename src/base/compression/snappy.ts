// Snappy framing. Kafka's Java client wraps raw snappy blocks in snappy-java's "xerial" frame.
// Other clients write one raw block. Both forms can be read.
//
//   frame   82 'S' 'N' 'A' 'P' 'P' 'Y' 00 │ u32 version 1 │ u32 compatible 1 │ u32 length, raw block │ ...
//   raw     uncompressed length as a varint │ literals and copies
//
// The length prefixes give the decompressed size before any memory is allocated.

import { concatBytes, getU32, putU32 } from '../bytes.ts'
import { CompressionRefused, outputLimitError } from './refusal.ts'

/** snappy-java's default block size. Its readers expect no larger blocks. */
export const XERIAL_BLOCK_BYTES: number = 32 * 1024

const HEADER = Uint8Array.of(0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0, 0, 0, 0, 1, 0, 0, 0, 1)
const MAGIC_BYTES = 8

/** Wraps raw snappy blocks in a xerial frame. */
export function xerialFrame(blocks: readonly Uint8Array[]): Uint8Array {
  let length = HEADER.length
  for (const block of blocks) length += 4 + block.length
  const frame = new Uint8Array(length)
  frame.set(HEADER)
  let at = HEADER.length
  for (const block of blocks) {
    putU32(frame, at, block.length)
    frame.set(block, at + 4)
    at += 4 + block.length
  }
  return frame
}

/** Joins the blocks of a frame into one raw block. Copies are relative, so they stay valid. */
export function unframeSnappy(frame: Uint8Array): Uint8Array {
  const blocks = frameBlocks(frame)
  const prefix: number[] = []
  let length = blocks.reduce((sum, block) => sum + rawLength(block), 0)
  for (; length >= 0x80; length >>>= 7) prefix.push((length & 0x7f) | 0x80)
  const bodies = blocks.map((block) => block.subarray(block.findIndex((byte) => byte < 0x80) + 1))
  return concatBytes([Uint8Array.of(...prefix, length), ...bodies])
}

/** Splits framed or unframed input into raw blocks. Throws if they expand beyond `maxBytes`. */
export function snappyBlocks(bytes: Uint8Array, maxBytes: number): readonly Uint8Array[] {
  const blocks = isXerialFrame(bytes) ? frameBlocks(bytes) : [bytes]
  let total = 0
  for (const block of blocks) total += rawLength(block)
  if (total > maxBytes) throw outputLimitError(total, maxBytes)
  return blocks
}

export function isXerialFrame(bytes: Uint8Array): boolean {
  if (bytes.length < HEADER.length) return false
  for (let i = 0; i < MAGIC_BYTES; i++) if (bytes[i] !== HEADER[i]) return false
  return true
}

function frameBlocks(bytes: Uint8Array): Uint8Array[] {
  const blocks: Uint8Array[] = []
  let at = HEADER.length
  while (at < bytes.length) {
    const left = bytes.length - at - 4
    const length = left < 0 ? 0 : getU32(bytes, at)
    if (left < 0 || length > left) throw new CompressionRefused('the snappy frame is truncated')
    blocks.push(bytes.subarray(at + 4, at + 4 + length))
    at += 4 + length
  }
  return blocks
}

/** Snappy expands less than 22-fold (3 bytes copy 64), so a larger declared size is invalid. */
const GROWTH_MAX = 22

function rawLength(block: Uint8Array): number {
  let length = 0
  for (let i = 0; i < 5; i++) {
    const byte = block[i]
    if (byte === undefined) break
    length += (byte & 0x7f) * 2 ** (7 * i)
    if (byte >= 0x80) continue
    if (length > block.length * GROWTH_MAX) break
    return length
  }
  throw new CompressionRefused('the data is not snappy')
}
