// Seeded changes to valid input, for fuzzing decoders.

import { Truncated } from '../../src/base/cursor.ts'
import type { Prng } from '../../src/base/prng.ts'

const EDGES = [0, 1, 2, 0x7f, 0x80, 0xfe, 0xff]

export function pick<T>(rng: Prng, items: readonly T[]): T {
  return items[rng.below(items.length)] as T
}

/** A copy with one to four changes: bytes replaced, removed, repeated or inserted, or a lost end. */
export function damaged(rng: Prng, valid: Uint8Array): Uint8Array {
  const bytes = Array.from(valid)
  for (let changes = 1 + rng.below(4); changes > 0; changes--) {
    const at = rng.below(bytes.length + 1)
    const length = 1 + rng.below(8)
    pick(rng, [
      () => bytes.splice(at, 1, rng.below(256)),
      () => bytes.splice(at, 1, pick(rng, EDGES)),
      () => bytes.splice(at, 1, (bytes[at] ?? 0) ^ (1 << rng.below(8))),
      () => bytes.splice(at, length),
      () => bytes.splice(at, 0, ...bytes.slice(at, at + length)),
      // The largest varints and lengths.
      () => bytes.splice(at, length, ...Array<number>(length - 1).fill(0xff), pick(rng, EDGES)),
      () => bytes.splice(at),
    ])()
  }
  return Uint8Array.from(bytes)
}

/** What `read` returns, or undefined if it refuses malformed input. Any other error is thrown. */
export function unlessTruncated<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (error instanceof Truncated) return undefined
    throw error
  }
}
