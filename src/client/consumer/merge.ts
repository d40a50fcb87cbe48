// Joins the prefetched batches of one partition, so that a backlog of small batches does not cost
// the application a call, or a transaction, for each.

import { recordCount } from '../../model/batch/header.ts'
import type { ConsumerRecord } from '../api.ts'
import type { BatchDecoder } from './batch-decoder.ts'
import type { FetchedBatch } from './feed.ts'

/** Merging stops once the keys and values have this size. */
const BYTES_MAX = 1024 * 1024

type Unpack = (batch: Uint8Array, fromOffset: number) => BatchDecoder | Promise<BatchDecoder>

export interface Merged {
  readonly records: readonly ConsumerRecord[]
  readonly nextOffset: number
  readonly highWatermark: number
  /** The transaction markers and aborted records that were passed. */
  readonly hiddenOffsets?: number
}

/**
 * Adds whole batches that follow `taken` to its decoded records. Stops before anything that needs
 * a decision, such as unreadable records, which then gets its own turn in the queue.
 */
export async function mergeFollowing(
  taken: FetchedBatch,
  first: Merged,
  recordsMax: number,
  unpack: Unpack,
): Promise<Merged> {
  const { from } = taken
  const records = [...first.records]
  let { nextOffset, highWatermark } = first
  let hiddenOffsets = 0
  let bytes = bytesOf(records)
  for (let next = taken.next; next !== undefined && nextOffset < from.end; next = next.next) {
    const { batch } = next
    if (next.epoch !== from.epoch || next.lost !== undefined || next.isReset) break
    if (next.hiddenFrom !== Infinity)
      hiddenOffsets += Math.min(next.nextOffset, from.end) - Math.max(next.hiddenFrom, nextOffset)
    else if (batch !== undefined) {
      if (bytes >= BYTES_MAX || records.length + recordCount(batch) > recordsMax) break
      // Compaction can join records that are already merged with later ones into one batch.
      const more = await decodeAll(batch, nextOffset, unpack).catch(() => undefined)
      if (more === undefined) break
      for (const record of more) records.push(record)
      bytes += bytesOf(more)
    }
    next.isMerged = true
    nextOffset = Math.min(next.nextOffset, from.end)
    highWatermark = next.highWatermark
  }
  return { records, nextOffset, highWatermark, hiddenOffsets }
}

async function decodeAll(
  batch: Uint8Array,
  fromOffset: number,
  unpack: Unpack,
): Promise<ConsumerRecord[]> {
  const decoder = await unpack(batch, fromOffset)
  let records = decoder.next()
  while (!decoder.done) records = records.concat(decoder.next())
  return records
}

function bytesOf(records: readonly ConsumerRecord[]): number {
  return records.reduce((sum, { key, value }) => sum + (key?.length ?? 0) + (value?.length ?? 0), 0)
}
