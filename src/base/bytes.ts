// Numbers in bytes, big-endian, as in all our formats and Kafka's. Plain shifts on a Uint8Array: no
// DataView per buffer and no BigInt. A "u53" is eight bytes whose value must fit a safe integer.

import { allocBytes } from './slab.ts'

const TWO_32 = 0x1_0000_0000

export const EMPTY: Uint8Array = new Uint8Array(0)

export function getU16(b: Uint8Array, at: number): number {
  return ((b[at] as number) << 8) | (b[at + 1] as number)
}

export function getU32(b: Uint8Array, at: number): number {
  return (
    (((b[at] as number) << 24) |
      ((b[at + 1] as number) << 16) |
      ((b[at + 2] as number) << 8) |
      (b[at + 3] as number)) >>>
    0
  )
}

export function getI32(b: Uint8Array, at: number): number {
  return getU32(b, at) | 0
}

export function getI16(b: Uint8Array, at: number): number {
  return (getU16(b, at) << 16) >> 16
}

/** Eight bytes, signed. Exact within +-2^53; the caller checks the range where it matters. */
export function getI64(b: Uint8Array, at: number): number {
  return getI32(b, at) * TWO_32 + getU32(b, at + 4)
}

/** The nearest integer that a number holds exactly. Only those can be stored and sent as an i64. */
export function toSafeInteger(value: number): number {
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER))
}

export function putU16(b: Uint8Array, at: number, value: number): void {
  b[at] = value >>> 8
  b[at + 1] = value
}

export function putU32(b: Uint8Array, at: number, value: number): void {
  b[at] = value >>> 24
  b[at + 1] = value >>> 16
  b[at + 2] = value >>> 8
  b[at + 3] = value
}

export function putI64(b: Uint8Array, at: number, value: number): void {
  // A difference and not a remainder: floating-point `%` is a slow call.
  const high = Math.floor(value / TWO_32)
  putU32(b, at, high)
  putU32(b, at + 4, value - high * TWO_32)
}

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Above this length, encoding a string by hand is no faster than TextEncoder. */
const SHORT_TEXT = 128

export function utf8(text: string): Uint8Array<ArrayBuffer> {
  if (text.length > SHORT_TEXT) return encoder.encode(text)
  const bytes = allocBytes(text.length)
  return putAscii(bytes, 0, text) ? bytes : encoder.encode(text)
}

/** Avoids a megamorphic lookup of `charCodeAt` per character: V8 has many string types. */
function codeAt(text: string, at: number): number {
  return String.prototype.charCodeAt.call(text, at)
}

/** Writes an ASCII string, ten times faster than TextEncoder. False if it is not ASCII. */
export function putAscii(b: Uint8Array, at: number, text: string): boolean {
  const { length } = text
  for (let i = 0; i < length; i++) {
    const code = codeAt(text, i)
    if (code > 0x7f) return false
    b[at + i] = code
  }
  return true
}

/** Decodes the short span [from, to). Undefined if it is not all ASCII. */
export function getAscii(b: Uint8Array, from: number, to: number): string | undefined {
  const codes: number[] = []
  for (let at = from; at < to; at++) {
    const code = b[at] as number
    if (code > 0x7f) return undefined
    codes.push(code)
  }
  return String.fromCharCode(...codes)
}

/** Throws a TypeError when the bytes are not UTF-8. */
export function fromUtf8(bytes: Uint8Array): string {
  return decoder.decode(bytes)
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  const all = allocBytes(totalLength(parts))
  let at = 0
  for (const part of parts) {
    all.set(part, at)
    at += part.length
  }
  return all
}

const HEX = '0123456789abcdef'
const NO_DIGIT = 0xff
/** The digit's value of every character code below 128. */
const DIGITS: Uint8Array = new Uint8Array(128).fill(NO_DIGIT)
for (let digit = 0; digit < 16; digit++) {
  const text = digit.toString(16)
  DIGITS[text.charCodeAt(0)] = digit
  DIGITS[text.toUpperCase().charCodeAt(0)] = digit
}

/** For short inputs such as ids. Builds a flat string: concatenated ones are slow to compare. */
export function toHex(bytes: Uint8Array): string {
  const codes: number[] = []
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i] as number
    codes.push(HEX.charCodeAt(byte >> 4), HEX.charCodeAt(byte & 15))
  }
  return String.fromCharCode(...codes)
}

/** The bytes of an even-length hexadecimal string; throws a RangeError on anything else. */
export function fromHex(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length >>> 1)
  putHex(bytes, 0, text)
  return bytes
}

/** Like `fromHex`, but writes into `b`. */
export function putHex(b: Uint8Array, at: number, text: string): void {
  const { length } = text
  if (length % 2 !== 0) throw new RangeError('not hexadecimal')
  for (let i = 0; i < length; i += 2) {
    const high = DIGITS[codeAt(text, i)] ?? NO_DIGIT
    const low = DIGITS[codeAt(text, i + 1)] ?? NO_DIGIT
    if (high === NO_DIGIT || low === NO_DIGIT) throw new RangeError('not hexadecimal')
    b[at + (i >> 1)] = (high << 4) | low
  }
}

export function totalLength(buffers: readonly Uint8Array[]): number {
  let length = 0
  for (const buffer of buffers) length += buffer.length
  return length
}
