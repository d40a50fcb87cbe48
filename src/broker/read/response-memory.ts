// Charges the records of a response to the client's memory. Their size is known only after the
// read, which has its own budget, so entries that do not fit are dropped and read again later.

import type { Entry } from '../../model/segment/entry.ts'
import type { Charge } from '../memory/pool.ts'

/** The estimated memory of an entry object and of the views of its batch. */
const ENTRY_OVERHEAD_BYTES = 256
/** The size of a read when memory is scarce. */
const SCARCE_READ_BYTES = 1024 * 1024
/** A response takes at most this share of the free memory, so that some is left for the next. */
const FREE_SHARE = 1 / 4
const SLACK_BYTES = 4096

export function memoryOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, { batch }) => sum + batch.length + ENTRY_OVERHEAD_BYTES, 0)
}

/** The most that a response should try to read now. */
export function readableBytes({ bytes, account }: Charge): number {
  return Math.max(SCARCE_READ_BYTES, bytes, Math.floor(account.pool.freeBytes * FREE_SHARE))
}

/** The longest prefix of `entries` that `charge` covers, or can cover, besides `usedBytes`. */
export function coveredEntries(
  charge: Charge,
  usedBytes: number,
  entries: readonly Entry[],
): readonly Entry[] {
  if (charge.tryCover(usedBytes + memoryOf(entries))) return entries
  let left = charge.bytes - usedBytes
  const end = entries.findIndex(({ batch }) => (left -= batch.length + ENTRY_OVERHEAD_BYTES) < 0)
  return entries.slice(0, end)
}

/** The memory to wait for after none of `entries` was covered. */
export function bytesToWaitFor(entries: readonly Entry[]): number {
  return Math.max(memoryOf(entries.slice(0, 1)), Math.min(memoryOf(entries), SCARCE_READ_BYTES))
}

/** Copies batches that would keep much larger file read buffers alive. */
export function detached(entries: readonly Entry[]): readonly Entry[] {
  let bytes = 0
  let bufferBytes = 0
  let previous: ArrayBufferLike | undefined
  for (const { batch } of entries) {
    bytes += batch.length
    if (batch.buffer !== previous) bufferBytes += batch.buffer.byteLength
    previous = batch.buffer
  }
  if (bufferBytes <= 2.5 * bytes + SLACK_BYTES) return entries
  const copy = new Uint8Array(bytes)
  let at = 0
  return entries.map((entry) => {
    copy.set(entry.batch, at)
    at += entry.batch.length
    return { ...entry, batch: copy.subarray(at - entry.batch.length, at) }
  })
}
