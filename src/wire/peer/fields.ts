// Fields that several messages on the cluster port share.

import { assert } from '../../base/assert.ts'
import { type ByteReader, type ByteWriter, Truncated } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'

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

/**
 * An unsigned number below 2^53: 7 bits per byte, most significant first, with the high bit set on
 * all but the last byte, and no leading zeros.
 */
export const VARINT: s.Schema<number> = { minBytes: 1, write: writeNumber, read: readNumber }

/** A part of a snapshot. Its bytes are a view of the input. */
export const CHUNK = { totalBytes: VARINT, offset: VARINT, bytes: s.blob }

export function chunkFault({
  totalBytes,
  offset,
  bytes,
}: s.Struct<typeof CHUNK>): string | undefined {
  const end = offset + bytes.length
  return end > totalBytes
    ? `chunk ends at ${end}, past the total of ${totalBytes} bytes`
    : undefined
}
