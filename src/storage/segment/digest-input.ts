// Turns stored entries into the input of their digest (digest.ts), without decoding them: it copies
// them in entry order, and zeroes each high watermark.
//
// That changes the envelope's checksum. A CRC is linear, so the change depends only on the bytes that
// are zeroed, and comes from a table.

import { assert } from '../../base/assert.ts'
import { getU32, putU32 } from '../../base/bytes.ts'
import { crc32c } from '../../base/checksum.ts'
import {
  BATCH_UNCOVERED_BYTES,
  batchBytesAt,
  ENVELOPE_BYTES,
  entryNumberAt,
} from '../../model/segment/entry.ts'

const WATERMARK_AT = 64
const WATERMARK_BYTES = 8
/** Small enough to stay in the CPU's cache until it is hashed. */
const PART_BYTES = 128 * 1024
const ABSENT = -1

/** Item 256 i + b is what the value b in byte i of the high watermark adds to the checksum. */
let watermarkTerms: Int32Array | undefined

/**
 * Yields the input for the entries [from, end), in parts that are valid until the next is taken.
 * `body` holds valid entries in any order, and is not modified.
 */
export function* digestInput(body: Uint8Array, from: number, end: number): Generator<Uint8Array> {
  const source = Buffer.from(body.buffer, body.byteOffset, body.length)
  const positions = positionsOf(source, from, end)
  const part = Buffer.allocUnsafe(Math.min(PART_BYTES, body.length))
  let length = 0
  for (let i = 0; i < positions.length; i++) {
    const at = positions[i] as number
    const bytes = ENVELOPE_BYTES + batchBytesAt(source, at)
    if (length > 0 && length + bytes > part.length) {
      yield part.subarray(0, length)
      length = 0
    }
    const copied = bytes > PART_BYTES / 8 ? ENVELOPE_BYTES : bytes
    source.copy(part, length, at, at + copied)
    zeroHighWatermark(part, length)
    length += copied
    if (copied === bytes) continue
    // A large batch is hashed where it is.
    yield part.subarray(0, length)
    length = 0
    for (let done = copied; done < bytes; done += PART_BYTES)
      yield source.subarray(at + done, at + Math.min(bytes, done + PART_BYTES))
  }
  if (length > 0) yield part.subarray(0, length)
}

function positionsOf(body: Uint8Array, from: number, end: number): Int32Array {
  const positions = new Int32Array(end - from).fill(ABSENT)
  for (let at = 0; at < body.length; at += ENVELOPE_BYTES + batchBytesAt(body, at)) {
    const entryNumber = entryNumberAt(body, at)
    if (entryNumber >= from && entryNumber < end) positions[entryNumber - from] = at
  }
  assert(!positions.includes(ABSENT), 'the bytes hold every entry that is to be hashed')
  return positions
}

function zeroHighWatermark(bytes: Uint8Array, at: number): void {
  const terms = (watermarkTerms ??= makeWatermarkTerms())
  let crc = getU32(bytes, at) | 0
  for (let i = 0; i < WATERMARK_BYTES; i++) {
    crc ^= terms[256 * i + (bytes[at + WATERMARK_AT + i] as number)] as number
    bytes[at + WATERMARK_AT + i] = 0
  }
  putU32(bytes, at, crc)
}

function makeWatermarkTerms(): Int32Array {
  const covered = new Uint8Array(ENVELOPE_BYTES + BATCH_UNCOVERED_BYTES - WATERMARK_AT)
  const ofZeros = crc32c(covered)
  return Int32Array.from({ length: 256 * WATERMARK_BYTES }, (_, item) => {
    covered.fill(0)[item >> 8] = item & 255
    return crc32c(covered) ^ ofZeros
  })
}
