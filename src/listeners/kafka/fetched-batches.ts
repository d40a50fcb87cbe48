// Turns stored batches into the ones that Kafka would send.

import { batchEndOffset, batchEndOffsetAt } from '../../model/batch/decode.ts'
import {
  BATCH_HEADER_BYTES,
  baseOffset,
  batchSize,
  leaderEpoch,
  leaderEpochAt,
  recordCount,
  setLeaderEpoch,
} from '../../model/batch/header.ts'
import { isRun } from '../../model/batch/run.ts'
import { emptyBatch } from '../../model/batch/sparse.ts'
import { leaderEpochOf, type TopicView } from '../../model/topic/metadata.ts'
import { type EpochSpan, epochAt } from './epochs.ts'

/**
 * Stored batches cover every offset, so a gap can be a run of batches without records. Kafka leaves
 * those out, except for one that shows where the log ends, and kafka-go panics at two in a row.
 */
export function withoutEmptyBatches(batches: readonly Uint8Array[]): readonly Uint8Array[] {
  const [first] = batches
  const last = batches.at(-1)
  const filled = batches.filter((batch) => recordCount(batch) > 0)
  if (filled.length > 0 || first === undefined || last === undefined) return filled
  return [emptyBatch(baseOffset(first), batchEndOffset(last))]
}

/**
 * The bytes of the batches, in parts, with the epochs of their segments. A stored batch has a segment
 * number instead; release 0.1.0 stored the first one of a compacted segment. A higher one than the
 * segment's is kept: it was stored after a merge, or the local metadata is stale. Runs are changed in place.
 */
export function withLeaderEpochs(
  topic: TopicView,
  partition: number,
  batches: readonly Uint8Array[],
): Uint8Array[] {
  const parts: Uint8Array[] = []
  let span: EpochSpan | undefined
  const epochOf = (bytes: Uint8Array, at: number): number => {
    const lastOffset = batchEndOffsetAt(bytes, at) - 1
    if (span === undefined || lastOffset >= span.endOffset)
      span = epochAt(topic, partition, lastOffset)
    const stored = leaderEpochAt(bytes, at)
    return Math.max(leaderEpochOf(topic, { segment: stored }), span?.epoch ?? stored)
  }
  for (const batch of batches) {
    if (isRun(batch)) {
      for (let at = 0; at < batch.length; at += batchSize(batch, at))
        setLeaderEpoch(batch, at, epochOf(batch, at))
      parts.push(batch)
      continue
    }
    const epoch = epochOf(batch, 0)
    if (epoch === leaderEpoch(batch)) {
      parts.push(batch)
      continue
    }
    // The batch is shared with the cache.
    const header = new Uint8Array(batch.subarray(0, BATCH_HEADER_BYTES))
    setLeaderEpoch(header, 0, epoch)
    parts.push(header, batch.subarray(BATCH_HEADER_BYTES))
  }
  return parts
}
