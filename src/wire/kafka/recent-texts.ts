// Every request repeats its client id and its topics. Returning the same string again spares building
// it, and hashing it for each lookup. A text replaces the one that has its slot.

import { getAscii, toHex } from '../../base/bytes.ts'

const SLOTS = 2048
const UUID_BYTES = 16

const texts: string[] = Array.from({ length: SLOTS }, () => '')
const uuids: string[] = Array.from({ length: SLOTS }, () => '0'.repeat(2 * UUID_BYTES))
const uuidBytes = new Uint8Array(SLOTS * UUID_BYTES)

function slotOf(bytes: Uint8Array, from: number, to: number): number {
  let hash = 0
  for (let at = from; at < to; at++) hash = (Math.imul(hash, 31) + (bytes[at] as number)) | 0
  return hash & (SLOTS - 1)
}

/** Like `getAscii`. */
export function recentAscii(bytes: Uint8Array, from: number, to: number): string | undefined {
  const slot = slotOf(bytes, from, to)
  const known = texts[slot] as string
  let isSame = known.length === to - from
  for (let at = from; isSame && at < to; at++) isSame = known.charCodeAt(at - from) === bytes[at]
  if (isSame) return known
  const text = getAscii(bytes, from, to)
  if (text !== undefined) texts[slot] = text
  return text
}

/** The 16 bytes at `from`, in hexadecimal. */
export function recentUuid(bytes: Uint8Array, from: number): string {
  const slot = slotOf(bytes, from, from + UUID_BYTES)
  const knownAt = slot * UUID_BYTES
  let same = 0
  while (same < UUID_BYTES && uuidBytes[knownAt + same] === bytes[from + same]) same++
  if (same < UUID_BYTES) {
    const uuid = bytes.subarray(from, from + UUID_BYTES)
    uuidBytes.set(uuid, knownAt)
    uuids[slot] = toHex(uuid)
  }
  return uuids[slot] as string
}
