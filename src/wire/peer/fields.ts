// Field codecs for messages between brokers. Readers throw only Truncated on malformed input, and
// allocations are bounded by the input size.
//
//   number     unsigned varint below 2^53: 7 bits per byte, most significant first, high bit set
//              on all but the last byte, no leading zeros
//   optional   bool, then the value if true
//   choice     u8 enum index
//   leader     16B node │ number term
//   part       number total │ number offset │ blob; a chunk that must end within `total`

import { assert } from '../../base/assert.ts'
import { type ByteReader, type ByteWriter, Truncated } from '../../base/cursor.ts'
import { readNodeId, writeId } from '../../model/id-bytes.ts'
import type { ShardLeader } from './types.ts'

const GROUP = 128

export function writeNumber(w: ByteWriter, value: number): void {
  if (!Number.isSafeInteger(value) || value < 0) assert(false, `${value} is a whole number`)
  if (value < GROUP) {
    w.u8(value)
    return
  }
  let unit = GROUP
  while (value / unit >= GROUP) unit *= GROUP
  for (; unit > 1; unit /= GROUP) w.u8(GROUP | (Math.floor(value / unit) % GROUP))
  w.u8(value % GROUP)
}
export function readNumber(r: ByteReader): number {
  let value = 0
  for (;;) {
    const byte = r.u8()
    if (value === 0 && byte === GROUP) throw new Truncated('varint has a leading zero')
    value = value * GROUP + (byte % GROUP)
    if (value > Number.MAX_SAFE_INTEGER) throw new Truncated('varint exceeds 2^53 - 1')
    if (byte < GROUP) return value
  }
}

export function writeOptional<T>(
  w: ByteWriter,
  value: T | undefined,
  write: (w: ByteWriter, value: T) => void,
): void {
  w.bool(value !== undefined)
  if (value !== undefined) write(w, value)
}
export function readOptional<T>(r: ByteReader, read: (r: ByteReader) => T): T | undefined {
  return r.bool() ? read(r) : undefined
}

export function writeChoice<T>(w: ByteWriter, words: readonly T[], word: T): void {
  const place = words.indexOf(word)
  if (place < 0) assert(false, `${String(word)} is a known enum value`)
  w.u8(place)
}
export function readChoice<T>(r: ByteReader, words: readonly T[]): T {
  const place = r.u8()
  const word = words[place]
  if (word === undefined) throw new Truncated(`enum index ${place} must be below ${words.length}`)
  return word
}

export function writeLeader(w: ByteWriter, leader: ShardLeader | undefined): void {
  writeOptional(w, leader, (_, { node, term }) => {
    writeId(w, node)
    writeNumber(w, term)
  })
}
export function readLeader(r: ByteReader): ShardLeader | undefined {
  return readOptional(r, () => ({ node: readNodeId(r), term: readNumber(r) }))
}

/** Copies a long-lived blob, because a view would keep the whole frame in memory. */
export function readBlobCopy(r: ByteReader): Uint8Array {
  return new Uint8Array(r.blob())
}

export interface Part {
  readonly totalBytes: number
  readonly offset: number
  readonly bytes: Uint8Array
}

export function writePart(w: ByteWriter, part: Part): void {
  writeNumber(w, part.totalBytes)
  writeNumber(w, part.offset)
  w.blob(part.bytes)
}
export function readPart(r: ByteReader): Part {
  const totalBytes = readNumber(r)
  const offset = readNumber(r)
  const bytes = r.blob()
  if (offset + bytes.length > totalBytes) {
    throw new Truncated(
      `chunk ends at ${offset + bytes.length}, past the total of ${totalBytes} bytes`,
    )
  }
  return { totalBytes, offset, bytes }
}
