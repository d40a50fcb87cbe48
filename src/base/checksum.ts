// CRC32C and xxHash. Long inputs go to native code if the program has it (io/compute), and all
// others are computed here.

/** Up to these sizes, JavaScript is faster than a native call (measured). */
const SHORT_CRC32C_BYTES = 256
const SHORT_XXH32_BYTES = 128

type Checksum = (bytes: Uint8Array, seed: number) => number

/** Each function is called once, for the first long input. It returns undefined without its addon. */
export interface NativeChecksums {
  crc32c(): Checksum | undefined
  xxh32(): Checksum | undefined
}

let longCrc32c: Checksum = portableCrc32c
let longXxh32: Checksum = portableXxh32

export function useNativeChecksums(native: NativeChecksums): void {
  longCrc32c = (bytes, seed) => {
    longCrc32c = native.crc32c() ?? portableCrc32c
    return longCrc32c(bytes, seed)
  }
  longXxh32 = (bytes, seed) => {
    longXxh32 = native.xxh32() ?? portableXxh32
    return longXxh32(bytes, seed)
  }
}

/** CRC32C (Castagnoli), RFC 3720; `seed` continues an earlier checksum. */
export function crc32c(bytes: Uint8Array, seed: number = 0): number {
  return crc32cOf(bytes, 0, bytes.length, seed)
}

/** CRC32C of bytes [from, to). Avoids allocating a view for short spans. */
export function crc32cOf(bytes: Uint8Array, from: number, to: number, seed: number = 0): number {
  if (to - from > SHORT_CRC32C_BYTES) return longCrc32c(bytes.subarray(from, to), seed)
  return byTable(bytes, from, to, seed)
}

function portableCrc32c(bytes: Uint8Array, seed: number): number {
  return byTable(bytes, 0, bytes.length, seed)
}

// "Slicing by 8" (Kounavis and Berry, 2005) processes eight bytes per step. T0 is the standard
// table; Tk[b] is the contribution of byte b when k more bytes follow it.
const POLYNOMIAL = 0x82f63b78
const [T0, T1, T2, T3, T4, T5, T6, T7] = tables()

type Table = Int32Array
type Tables = readonly [Table, Table, Table, Table, Table, Table, Table, Table]

function tables(): Tables {
  const first = new Int32Array(256)
  for (let i = 0; i < 256; i++) {
    let crc = i
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 0 ? crc >>> 1 : (crc >>> 1) ^ POLYNOMIAL
    first[i] = crc
  }
  const all = [first]
  for (let k = 1; k < 8; k++) {
    const before = all[k - 1] as Table
    all.push(before.map((crc) => (first[crc & 255] as number) ^ (crc >>> 8)))
  }
  return all as unknown as Tables
}

function byTable(b: Uint8Array, from: number, to: number, seed: number): number {
  let crc = ~seed
  let at = from
  for (; at + 8 <= to; at += 8) {
    const low =
      crc ^
      ((b[at] as number) |
        ((b[at + 1] as number) << 8) |
        ((b[at + 2] as number) << 16) |
        ((b[at + 3] as number) << 24))
    crc =
      (T7[low & 255] as number) ^
      (T6[(low >>> 8) & 255] as number) ^
      (T5[(low >>> 16) & 255] as number) ^
      (T4[low >>> 24] as number) ^
      (T3[b[at + 4] as number] as number) ^
      (T2[b[at + 5] as number] as number) ^
      (T1[b[at + 6] as number] as number) ^
      (T0[b[at + 7] as number] as number)
  }
  for (; at < to; at++) crc = (T0[(crc ^ (b[at] as number)) & 255] as number) ^ (crc >>> 8)
  return ~crc >>> 0
}

/**
 * The CRC32C of two spans joined, from the checksum of each. Appending n bytes multiplies the first
 * checksum by x^(8n), modulo the CRC's polynomial.
 */
export function crc32cJoined(first: number, second: number, secondBytes: number): number {
  const low = secondBytes & (SHORT_SHIFTS.length - 1)
  const factor = (SHORT_SHIFTS[low] ||= shifted(1 << 31, low))
  return (shifted(multiply(factor, first | 0), secondBytes - low) ^ second) >>> 0
}

/** Multiplies by x^(8 * bytes), with one multiplication per bit set in `bytes`. */
function shifted(value: number, bytes: number): number {
  let product = value
  for (let n = bytes, bit = 0; n !== 0; n >>>= 1, bit++) {
    if ((n & 1) !== 0) product = multiply(product, BYTE_SHIFTS[bit] as number)
  }
  return product
}

/** Item n is x^(8n), or 0 until its first use. */
const SHORT_SHIFTS = new Int32Array(4096)

/** Item k is x^(8 * 2^k). The highest bit of a number is the coefficient of x^0. */
const BYTE_SHIFTS = new Int32Array(32)
for (let k = 0, power = 1 << 23; k < 32; k++, power = multiply(power, power)) BYTE_SHIFTS[k] = power

/** Multiplies by halves (Karatsuba), and reduces the product as four more bytes of a CRC. */
function multiply(a: number, b: number): number {
  const low = carryless(a & 0xffff, b & 0xffff)
  const high = carryless(a >>> 16, b >>> 16)
  const middle = carryless((a ^ (a >>> 16)) & 0xffff, (b ^ (b >>> 16)) & 0xffff) ^ low ^ high
  // The product has 63 bits, so one more shift puts the coefficient of x^0 first.
  const excess = (low << 1) ^ (middle << 17)
  return (
    (high << 1) ^
    (middle >>> 15) ^
    (T3[excess & 255] as number) ^
    (T2[(excess >>> 8) & 255] as number) ^
    (T1[(excess >>> 16) & 255] as number) ^
    (T0[excess >>> 24] as number)
  )
}

/** The product of two 16-bit polynomials. Each part has every third bit, so carries fall into its gaps. */
function carryless(a: number, b: number): number {
  const { imul } = Math
  const a0 = a & 0x9249
  const a1 = a & 0x2492
  const a2 = a & 0x4924
  const b0 = b & 0x9249
  const b1 = b & 0x2492
  const b2 = b & 0x4924
  return (
    ((imul(a0, b0) ^ imul(a1, b2) ^ imul(a2, b1)) & 0x49249249) |
    ((imul(a0, b1) ^ imul(a1, b0) ^ imul(a2, b2)) & 0x12492492) |
    ((imul(a0, b2) ^ imul(a1, b1) ^ imul(a2, b0)) & 0x24924924)
  )
}

/** xxh32 with seed 0: the hash of key-span filters. */
export function xxh32(bytes: Uint8Array): number {
  return bytes.length > SHORT_XXH32_BYTES ? longXxh32(bytes, 0) : portableXxh32(bytes, 0)
}

// XXH32 (Collet): four accumulators take 16 bytes per step, the rest is mixed into their sum by
// words and then by bytes, and a last scramble spreads every bit.
const PRIME_1 = 0x9e3779b1 | 0
const PRIME_2 = 0x85ebca77 | 0
const PRIME_3 = 0xc2b2ae3d | 0
const PRIME_4 = 0x27d4eb2f
const PRIME_5 = 0x165667b1

function portableXxh32(bytes: Uint8Array, seed: number): number {
  const { length } = bytes
  let at = 0
  let hash = (seed + PRIME_5) | 0
  if (length >= 16) {
    let a = (seed + PRIME_1 + PRIME_2) | 0
    let b = (seed + PRIME_2) | 0
    let c = seed | 0
    let d = (seed - PRIME_1) | 0
    for (; at + 16 <= length; at += 16) {
      a = accumulate(a, wordAt(bytes, at))
      b = accumulate(b, wordAt(bytes, at + 4))
      c = accumulate(c, wordAt(bytes, at + 8))
      d = accumulate(d, wordAt(bytes, at + 12))
    }
    hash = (rotate(a, 1) + rotate(b, 7) + rotate(c, 12) + rotate(d, 18)) | 0
  }
  hash = (hash + length) | 0
  for (; at + 4 <= length; at += 4)
    hash = Math.imul(rotate(hash + Math.imul(wordAt(bytes, at), PRIME_3), 17), PRIME_4)
  for (; at < length; at++)
    hash = Math.imul(rotate(hash + Math.imul(bytes[at] as number, PRIME_5), 11), PRIME_1)
  hash = Math.imul(hash ^ (hash >>> 15), PRIME_2)
  hash = Math.imul(hash ^ (hash >>> 13), PRIME_3)
  return (hash ^ (hash >>> 16)) >>> 0
}

function accumulate(sum: number, word: number): number {
  return Math.imul(rotate(sum + Math.imul(word, PRIME_2), 13), PRIME_1)
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits))
}

/** Little-endian. */
function wordAt(b: Uint8Array, at: number): number {
  return (
    (b[at] as number) |
    ((b[at + 1] as number) << 8) |
    ((b[at + 2] as number) << 16) |
    ((b[at + 3] as number) << 24)
  )
}
