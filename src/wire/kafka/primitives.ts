// Kafka's primitive encodings. Classic versions prefix a value with a signed length, -1 for null.
// Flexible versions use an unsigned varint of the length plus one.

import { fromUtf8, getI64, toSafeInteger, totalLength, utf8 } from '../../base/bytes.ts'
import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import { recentAscii, recentUuid } from './recent-texts.ts'

/** Array elements and tagged fields per message. A one-byte element decodes to a whole object. */
export const ELEMENTS_MAX = 250_000
const STRING_BYTES_MAX = 0x7fff
/** Smaller batches are cheaper to copy than to pass to the socket separately. */
const BY_REFERENCE_BYTES_MIN = 1024

/** Up to this length, which covers topic names, ASCII is converted faster by hand. */
const SHORT_TEXT_MAX = 256

/** The bytes of the batches that `KafkaWriter.records` copies. */
export function copiedBytes(batches: readonly Uint8Array[]): number {
  let bytes = 0
  for (const { length } of batches) if (length < BY_REFERENCE_BYTES_MIN) bytes += length
  return bytes
}

/** Throws only Truncated. */
export class KafkaReader extends ByteReader {
  flexible: boolean = false
  /** The array elements and tagged fields read so far. */
  elements = 0
  /** The bytes of the strings read so far. */
  textBytes = 0

  i8(): number {
    return (this.u8() << 24) >> 24
  }

  i16(): number {
    return (this.u16() << 16) >> 16
  }

  /** Clamps instead of failing, because clients send Long.MAX_VALUE to mean "no limit". */
  override i64(): number {
    return toSafeInteger(getI64(this.bytes, this.take(8)))
  }

  f64(): number {
    const { buffer, byteOffset } = this.raw(8)
    return new DataView(buffer, byteOffset).getFloat64(0)
  }

  uuid(): string {
    return recentUuid(this.bytes, this.take(16))
  }

  uvarint(): number {
    let value = 0
    for (let scale = 1; scale <= 2 ** 28; scale *= 128) {
      const byte = this.u8()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value
    }
    throw new Truncated('a varint is longer than five bytes')
  }

  /** The length of an array or a byte string; negative for null. */
  lengthPrefix(): number {
    return this.flexible ? this.uvarint() - 1 : this.i32()
  }

  /** The length of an array that cannot be null. Its elements may then be allocated. */
  arrayLength(field: string): number {
    const count = this.lengthPrefix()
    if (count < 0) throw new Truncated(`${field} is null`)
    this.reserve(count)
    return count
  }

  /** Negative for null. */
  stringLength(): number {
    const length = this.flexible ? this.uvarint() - 1 : this.i16()
    if (length > STRING_BYTES_MAX) throw new Truncated(`a string declares ${length} bytes`)
    this.textBytes += Math.max(0, length)
    return length
  }

  /** Skips nothing for a negative length. */
  skip(length: number): void {
    if (length > this.left) throw new Truncated(`need ${length} bytes, ${this.left} left`)
    if (length > 0) this.at += length
  }

  string(): string | null {
    const length = this.stringLength()
    if (length < 0) return null
    const from = this.take(length)
    const ascii = length <= SHORT_TEXT_MAX ? recentAscii(this.bytes, from, this.at) : undefined
    try {
      return ascii ?? fromUtf8(this.bytes.subarray(from, this.at))
    } catch (cause) {
      throw new Truncated('a string is not UTF-8', { cause })
    }
  }

  /** Call before allocating `count` elements. */
  reserve(count: number): void {
    this.elements += count
    if (count > this.left)
      throw new Truncated(`${count} elements declared, ${this.left} bytes left`)
    if (this.elements > ELEMENTS_MAX) {
      throw new Truncated(`the message has more than ${ELEMENTS_MAX} elements`)
    }
  }

  /** Skips a struct's tagged fields, if this version has any. */
  endStruct(): void {
    if (this.flexible) this.taggedFields()
  }

  /** Skips the tagged fields that `read` leaves unread. */
  taggedFields(read?: (tag: number) => void): void {
    const count = this.uvarint()
    this.reserve(count)
    for (let i = 0; i < count; i++) {
      const tag = this.uvarint()
      const size = this.uvarint()
      const end = this.at + size
      read?.(tag)
      if (end > this.end || this.at > end) throw new Truncated(`tag ${tag} has a wrong size`)
      this.at = end
    }
  }
}

export class KafkaWriter extends ByteWriter {
  flexible: boolean = false
  private readonly references: { readonly at: number; readonly batch: Uint8Array }[] = []

  f64(value: number): this {
    const bytes = new Uint8Array(8)
    new DataView(bytes.buffer).setFloat64(0, value)
    return this.raw(bytes)
  }

  uvarint(value: number): this {
    let rest = value
    for (; rest >= 0x80; rest >>>= 7) this.u8(rest | 0x80)
    return this.u8(rest)
  }

  lengthPrefix(length: number): this {
    return this.flexible ? this.uvarint(length + 1) : this.i32(length)
  }

  string(value: string | null): this {
    if (value === null) return this.flexible ? this.u8(0) : this.u16(0xffff)
    const { size } = this
    if (value.length <= SHORT_TEXT_MAX && this.stringLength(value.length).ascii(value)) return this
    this.truncate(size)
    const bytes = utf8(value)
    if (bytes.length > STRING_BYTES_MAX) throw new RangeError('a string exceeds 32,767 bytes')
    return this.stringLength(bytes.length).raw(bytes)
  }

  private stringLength(length: number): this {
    return this.flexible ? this.uvarint(length + 1) : this.u16(length)
  }

  /** Ends a struct without tagged fields. */
  endStruct(): this {
    return this.flexible ? this.u8(0) : this
  }

  records(batches: readonly Uint8Array[]): void {
    this.lengthPrefix(totalLength(batches))
    for (const batch of batches) {
      if (batch.length < BY_REFERENCE_BYTES_MIN) this.raw(batch)
      else this.references.push({ at: this.size, batch })
    }
  }

  /** The encoded bytes, interleaved with the batches that were not copied. */
  parts(): Uint8Array[] {
    const bytes = this.finish()
    if (this.references.length === 0) return [bytes]
    const parts: Uint8Array[] = []
    let from = 0
    for (const { at, batch } of this.references) {
      if (at > from) parts.push(bytes.subarray(from, at))
      parts.push(batch)
      from = at
    }
    if (from < bytes.length) parts.push(bytes.subarray(from))
    return parts
  }
}
