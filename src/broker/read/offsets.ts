// Offset lookup (ListOffsets): earliest, latest, or the first record at or after a timestamp. A
// search by time finds the batch by its maximum timestamp, then decodes it to find the record.

import type { EastGuardError } from '../../base/errors.ts'
import { type SegmentOfPartition, segmentsOf } from '../../core/metadata/lookup.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { NO_REDIRECT, redirectError } from '../../model/topic/redirect.ts'
import { isMarker } from '../../model/transaction/marker.ts'
import type { SegmentLog } from '../../storage/types.ts'
import { endOf } from './committed.ts'
import type { Cursor } from './cursor.ts'
import type { FoundOffset, TimeSearch } from './time-search.ts'

/**
 * If the time index finds a transaction marker, the search must read on sequentially to find a
 * record. After reading this many bytes in that way, a request accepts a marker as its result.
 */
const BYTES_AFTER_MARKERS_MAX = 64 * 1024 * 1024
const READ_BYTES_MAX = 64 * 1024

export async function latestOffset(cursor: Cursor): Promise<FoundOffset> {
  const { end: offset, endError } = await confirmedEnd(cursor, 'NOT_LEADER')
  if (endError !== undefined) throw endError
  const { runtime, partition } = cursor
  const transactions = runtime.replicaOf(partition)?.state?.transactionsOf(partition)
  const recordsEnd = transactions?.beforeMarkers(offset) ?? offset
  const highWatermark = cursor.logEnd()
  return {
    offset,
    timestamp: -1,
    ...(recordsEnd < offset && { recordsEnd }),
    ...(cursor.committedEnd() < highWatermark && { highWatermark }),
  }
}

/** `end` is only a lower bound if there is an error. */
async function confirmedEnd(
  cursor: Cursor,
  code: 'NOT_LEADER' | 'NOT_REPLICA',
): Promise<{ end: number; endError: EastGuardError | undefined }> {
  await cursor.confirmEnd()
  const known = await cursor.highWatermark()
  return { end: Math.max(known, cursor.committedEnd()), endError: cursor.endError(code) }
}

export async function earliestOffset(cursor: Cursor): Promise<FoundOffset> {
  await cursor.highWatermark()
  return { offset: cursor.logStart, timestamp: -1 }
}

/** A NOT_REPLICA error names the segment at which another broker should resume the search. */
export async function offsetByTime(
  search: TimeSearch,
  cursor: Cursor,
  timestamp: number,
  fromSegment: number,
  isRepeated: boolean = search.isRepeated(cursor.runtime.topic.topicId, cursor.partition),
): Promise<FoundOffset> {
  // Read the high watermark first: the search may miss records committed while it runs. The error is
  // also read before the search, because a later redirect could name a segment beyond those searched.
  const { end: known, endError } = await confirmedEnd(cursor, 'NOT_REPLICA')
  const segments = segmentsOf(cursor.runtime.topic, cursor.partition)
  if (segments.every(({ segment }) => segment.segment < fromSegment)) {
    const message = `this broker has no metadata for segment ${fromSegment} yet`
    throw redirectError('NOT_REPLICA', message, NO_REDIRECT)
  }
  const resumeAt = resumeSegment(segments, fromSegment)
  for (const located of segments) {
    const { segment, firstOffset, endOffset } = located
    if (segment.segment < resumeAt || endOffset === firstOffset) continue
    // The log start offset can advance during the search.
    if (endOffset !== undefined && endOffset <= cursor.logStart) continue
    if ((segment.upload?.maxTimestamp ?? Infinity) < timestamp) continue
    const log = cursor.logOf(located)
    if (log === undefined) continue
    try {
      const found = await cursor.withReadBudget(0, () =>
        firstInSegment(search, cursor, log, timestamp, isRepeated),
      )
      if (found !== undefined) return upToStableOffset(cursor, known, found)
    } catch (error) {
      const failure = 'isOffloaded' in log ? error : cursor.readError(log, error)
      if (failure !== undefined) throw failure
      return offsetByTime(search, cursor, timestamp, segment.segment, isRepeated)
    }
  }
  if (endError !== undefined) throw endError
  // No match, which only the leader can tell. Return the high watermark from before the search; a newer one could skip a match.
  return { offset: known, timestamp: -1 }
}

/** A search finds nothing past an open transaction. `known` is an earlier `highWatermark` of the cursor. */
function upToStableOffset(cursor: Cursor, known: number, found: FoundOffset): FoundOffset {
  const end = Math.max(known, cursor.committedEnd())
  return found.offset >= end && end < cursor.logEnd() ? { offset: end, timestamp: -1 } : found
}

/**
 * The segment at which a search resumes. Compaction may have combined `fromSegment` with earlier
 * segments since the search reached it.
 */
function resumeSegment(segments: readonly SegmentOfPartition[], fromSegment: number): number {
  const covering = segments.findLast(({ segment }) => segment.segment <= fromSegment)?.segment
  return covering?.generation === undefined ? fromSegment : covering.segment
}

async function firstInSegment(
  search: TimeSearch,
  { partition, logStart }: Cursor,
  log: Pick<SegmentLog, 'read' | 'readByTime'>,
  timestamp: number,
  isRepeated: boolean,
): Promise<FoundOffset | undefined> {
  const first = await log.readByTime(partition, timestamp)
  let readBytes = 1
  for (let entries: readonly Entry[] = first === undefined ? [] : [first]; entries.length > 0; ) {
    for (const { batch } of entries) {
      if (readBytes > 1) search.bytesAfterMarkers += batch.length
      // Markers are skipped, because they carry the broker's time, which can be far ahead of the
      // records around them.
      if (isMarker(batch) && search.bytesAfterMarkers < BYTES_AFTER_MARKERS_MAX) {
        readBytes = Math.min(2 * readBytes + 4096, READ_BYTES_MAX)
        continue
      }
      const found = await search.inBatch(batch, timestamp, logStart, isRepeated)
      if (found !== undefined) return found
    }
    // The match was a marker or below the log start offset, or a maximum timestamp is wrong.
    entries = await log.read(partition, Math.max(endOf(entries), logStart), readBytes)
  }
  return undefined
}
