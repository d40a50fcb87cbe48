// Validates entries copied from another replica. They must start at the segment's end, stay below
// its sealed end, and continue each partition's offsets where the cache knows them.

import { EastGuardError } from '../../base/errors.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { TailCache } from '../cache/tail.ts'
import type { SegmentLog } from '../types.ts'

/** Throws DAMAGED if the entries do not continue the segment. */
export function checkCopied(segment: SegmentLog, tail: TailCache, entries: readonly Entry[]): void {
  const { key, end, endEntry = Number.POSITIVE_INFINITY } = segment
  const offsets = new Map<number, number>()
  for (const [i, { entryNumber, partition, baseOffset, recordCount }] of entries.entries()) {
    if (entryNumber !== end + i)
      throw mismatchError(key, `entry ${entryNumber} instead of ${end + i}`)
    if (entryNumber >= endEntry)
      throw mismatchError(key, `entry ${entryNumber}, it ends at ${endEntry}`)
    const next = offsets.get(partition) ?? tail.nextOffset(partition) ?? baseOffset
    if (baseOffset !== next) {
      throw mismatchError(key, `offset ${baseOffset} of partition ${partition} instead of ${next}`)
    }
    offsets.set(partition, baseOffset + recordCount)
  }
}

function mismatchError(key: SegmentLog['key'], what: string): EastGuardError {
  const { topicId, range, segment } = key
  const message = `a copy for segment ${segment} of range ${range} of topic ${topicId} does not fit: ${what}`
  return new EastGuardError('DAMAGED', message)
}
