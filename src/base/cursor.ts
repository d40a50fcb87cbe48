// Byte reader and writer for codecs off the hot path. Every read is bounds-checked, and counts are
// validated before anything is allocated.

import {
  fromUtf8,
  getAscii,
  getI64,
  getU16,
  getU32,
  putAscii,
  putHex,
  putI64,
  putU16,
  putU32,
  utf8,
} from './bytes.ts'
import { allocBytes } from './slab.ts'

/** Above this length, converting a string byte by byte is no faster than the built-in codec. */
const SHORT_TEXT = 64

/** ByteReader found short or invalid input. Callers map this to their protocol's error. */
export class Truncated extends Error {
  override readonly name: string = 'Truncated'
}

export class ByteReader {
  readonly bytes: Uint8Array
  at: number
  readonly end: number

  constructor(bytes: Uint8Array, at: number = 0, end: number = bytes.length) {
    this.bytes = bytes
    this.at = at
    this.end = end
  }

  get left(): number {
    return this.end - this.at
  }

  protected take(length: number): number {
    if (length > this.end - this.at) {
      throw new Truncated(`need ${length} bytes at position ${this.at}, ${this.end - this.at} left`)
    }
    const at = this.at
    this.at += length
    return at
  }

  u8(): number {
    return this.bytes[this.take(1)] as number
  }
  bool(): boolean {
    const value = this.u8()
    if (value > 1) throw new Truncated(`invalid boolean value ${value}`)
    return value === 1
  }
  u16(): number {
    return getU16(this.bytes, this.take(2))
  }
  u32(): number {
    return getU32(this.bytes, this.take(4))
  }
  i32(): number {
    return this.u32() | 0
  }
  i64(): number {
    const value = getI64(this.bytes, this.take(8))
    if (!Number.isSafeInteger(value)) throw new Truncated('an integer exceeds 2^53')
    return value
  }
  /** Eight bytes that hold a whole number from 0 to 2^53 - 1. */
  u53(): number {
    const value = this.i64()
    if (value < 0) throw new Truncated(`${value} is negative`)
    return value
  }
  /** A view of the next `length` bytes, not a copy. */
  raw(length: number): Uint8Array {
    const at = this.take(length)
    return this.bytes.subarray(at, at + length)
  }
  /** u32 length, then bytes; a view. */
  blob(): Uint8Array {
    return this.raw(this.u32())
  }
  /** u16 length, then UTF-8. */
  text(): string {
    const { bytes } = this
    const from = this.take(this.u16())
    const ascii = this.at - from <= SHORT_TEXT ? getAscii(bytes, from, this.at) : undefined
    try {
      return ascii ?? fromUtf8(bytes.subarray(from, this.at))
    } catch (cause) {
      throw new Truncated('a string is not UTF-8', { cause })
    }
  }
  /** Reads an array length and checks that so many minimum-size elements fit the input. */
  count(minBytes: number): number {
    const count = this.u32()
    if (count * minBytes > this.left) {
      throw new Truncated(`${count} elements declared, ${this.left} bytes left`)
    }
    return count
  }
  /** Every byte must have been read. */
  done(): void {
    if (this.left !== 0) throw new Truncated(`${this.left} unexpected trailing bytes`)
  }
}

/** Initial writer capacity, enough for about 90% of messages. */
const SMALL_BYTES = 64
/** Messages that outgrow the initial capacity are usually much larger. */
const GROWN_BYTES_MIN = 512

export class ByteWriter {
  private bytes: Uint8Array
  private length = 0

  /** Takes the initial capacity, or the memory to start in. */
  constructor(initial: number | Uint8Array = SMALL_BYTES) {
    this.bytes = typeof initial === 'number' ? allocBytes(initial) : initial
  }

  get size(): number {
    return this.length
  }

  private grow(by: number): number {
    const at = this.length
    const need = at + by
    if (need > this.bytes.length) {
      const larger = allocBytes(Math.max(need, 2 * this.bytes.length, GROWN_BYTES_MIN))
      larger.set(this.bytes.subarray(0, at))
      this.bytes = larger
    }
    this.length = need
    return at
  }

  u8(value: number): this {
    const at = this.grow(1)
    this.bytes[at] = value
    return this
  }
  bool(value: boolean): this {
    return this.u8(value ? 1 : 0)
  }
  u16(value: number): this {
    const at = this.grow(2)
    putU16(this.bytes, at, value)
    return this
  }
  u32(value: number): this {
    const at = this.grow(4)
    putU32(this.bytes, at, value)
    return this
  }
  i32(value: number): this {
    return this.u32(value >>> 0)
  }
  i64(value: number): this {
    const at = this.grow(8)
    putI64(this.bytes, at, value)
    return this
  }
  raw(value: Uint8Array): this {
    const at = this.grow(value.length)
    this.bytes.set(value, at)
    return this
  }
  blob(value: Uint8Array): this {
    return this.u32(value.length).raw(value)
  }
  /** Writes a hexadecimal string as bytes. Throws a RangeError if it is invalid. */
  hex(value: string): this {
    const at = this.grow(value.length >>> 1)
    putHex(this.bytes, at, value)
    return this
  }
  /** Writes nothing and returns false unless the string is ASCII. */
  protected ascii(value: string): boolean {
    const at = this.grow(value.length)
    const isAscii = putAscii(this.bytes, at, value)
    if (!isAscii) this.length = at
    return isAscii
  }
  text(value: string): this {
    if (value.length <= SHORT_TEXT) {
      if (this.u16(value.length).ascii(value)) return this
      this.length -= 2
    }
    const bytes = utf8(value)
    if (bytes.length > 0xffff) throw new RangeError('a string is longer than 65,535 bytes')
    return this.u16(bytes.length).raw(bytes)
  }
  /** Overwrites four bytes written earlier, for lengths known at the end. */
  setU32(at: number, value: number): void {
    putU32(this.bytes, at, value)
  }
  /** Discards everything after the first `size` bytes. */
  truncate(size: number): void {
    if (size > this.length) throw new RangeError(`cannot truncate ${this.length} bytes to ${size}`)
    this.length = size
  }
  /** A view of the bytes written. Call it last: later writes may reallocate the buffer. */
  finish(): Uint8Array {
    return this.bytes.subarray(0, this.length)
  }
}

/** u32 count, then the items. */
export function writeList<T>(
  w: ByteWriter,
  items: readonly T[],
  write: (w: ByteWriter, item: T) => void,
): void {
  w.u32(items.length)
  for (const item of items) write(w, item)
}

/** Reads a u32 count and the items. `minBytes`, the smallest item size, bounds the count. */
export function readList<T>(
  r: ByteReader,
  minBytes: number,
  read: (r: ByteReader) => T,
): readonly T[] {
  return readItems(r, r.count(minBytes), read)
}

/** The caller must bound `count`. Uses a loop because `Array.from` is eight times slower. */
export function readItems<T>(
  r: ByteReader,
  count: number,
  read: (r: ByteReader) => T,
): readonly T[] {
  const items: T[] = []
  for (let i = 0; i < count; i++) items.push(read(r))
  return items
}
