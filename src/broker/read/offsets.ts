// Where to begin reading: earliest, latest, or the first record at or after a timestamp. Batches say only their greatest
// timestamp, so the batch found is opened, and decompressed when it must be, to find the record.

import { segmentsOf } from '../../core/metadata/lookup.ts'
import { maxTimestamp } from '../../model/batch/header.ts'
import { NO_REDIRECT, redirectError } from '../../model/redirect.ts'
import type { SegmentLog } from '../../storage/types.ts'
import type { Cursor } from './cursor.ts'
import type { FoundOffset, TimeSearch } from './time-search.ts'

export async function latestOffset(cursor: Cursor): Promise<FoundOffset> {
  await cursor.learnEnd()
  const offset = await cursor.highWatermark()
  const { endUnknown } = cursor
  if (endUnknown !== undefined) throw endUnknown
  return { offset, timestamp: -1 }
}

export async function earliestOffset(cursor: Cursor): Promise<FoundOffset> {
  await cursor.highWatermark()
  return { offset: cursor.logStart, timestamp: -1 }
}

/** The segment that a NOT_REPLICA names is where another broker goes on: nothing before it is so young. */
export async function offsetByTime(
  search: TimeSearch,
  cursor: Cursor,
  timestamp: number,
  fromSegment: number,
): Promise<FoundOffset> {
  // Before anything is looked at: what is committed meanwhile may have been passed over.
  await cursor.learnEnd()
  const known = await cursor.highWatermark()
  // Likewise: later it might name a segment beyond those that are searched.
  const { broken } = cursor
  const segments = segmentsOf(cursor.runtime.topic, cursor.partition)
  if (segments.every(({ segment }) => segment.segment < fromSegment)) {
    const message = `this broker has not heard of segment ${fromSegment} yet`
    throw redirectError('NOT_REPLICA', message, NO_REDIRECT)
  }
  for (const { range, segment, firstOffset, endOffset } of segments) {
    if (segment.segment < fromSegment || endOffset === firstOffset) continue
    // Which may rise while others are searched.
    if (endOffset !== undefined && endOffset <= cursor.logStart) continue
    const log = cursor.logOf(range, segment)
    if (log === undefined) continue
    try {
      const found = await cursor.inTurn(0, () => firstInSegment(search, cursor, log, timestamp))
      if (found !== undefined) return found
    } catch (error) {
      const why = cursor.unreadable(log, error)
      if (why !== undefined) throw why
      return offsetByTime(search, cursor, timestamp, segment.segment)
    }
  }
  if (broken !== undefined) throw broken
  // The first record so young comes no sooner. An end that was asked for afterwards might lie behind it.
  return { offset: known, timestamp: -1 }
}

async function firstInSegment(
  search: TimeSearch,
  { partition, logStart }: Cursor,
  log: SegmentLog,
  timestamp: number,
): Promise<FoundOffset | undefined> {
  let entry = await log.readByTime(partition, timestamp)
  while (entry !== undefined) {
    const found = await search.inBatch(entry.batch, timestamp, logStart)
    if (found !== undefined) return found
    // Its matching records lie before the log start, or its header promised a timestamp that no record has.
    const next = await log.read(partition, entry.baseOffset + entry.recordCount, 1)
    entry = next.find((candidate) => maxTimestamp(candidate.batch) >= timestamp)
    if (entry === undefined && next.length > 0) entry = next[0]
  }
  return undefined
}
