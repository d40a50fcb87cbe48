// The leader's checks of a batch with deduplication ids (docs/internals/replication.md).

import { hash } from 'node:crypto'
import { nextTurn } from '../../base/timing.ts'
import type { Range, Topic } from '../../core/metadata/types.ts'
import type { IdHash } from '../../core/producers/id-keys.ts'
import type { RangeState } from '../../core/producers/range-state.ts'
import type { Verdict } from '../../core/producers/types.ts'
import {
  DEDUPLICATED_RECORDS_MAX,
  isDeduplicated,
  RANGE_IDS_MAX,
  setWindow,
} from '../../model/batch/deduplication.ts'
import {
  type BatchFault,
  batchCodec,
  isTransactional,
  recordCount,
} from '../../model/batch/header.ts'
import { isPipelineBatch } from '../../model/group/source-span.ts'
import { type Entry, withStrictIds } from '../../model/segment/entry.ts'
import { RANGES_MAX, scalingPolicy, type TopicPolicy } from '../../model/topic/policy.ts'
import { encodeMarker } from '../../model/transaction/marker.ts'
import type { Clock } from '../../ports/clock.ts'
import { ACKS_ALL, type ProduceRequest } from '../common/sinks.ts'
import { ID_CHECK_INTERVAL_MS } from './timings.ts'

/** While a range refuses ids, a change of its leader delays their expiry by at most this much. */
export const TIME_MARKER_INTERVAL_MS = 10_000

/** A marker takes an offset, so it must free more than this share of a range's ids. */
const RELEASED_SHARE_MIN = 1 / 16

export const hashId: IdHash = (id) => hash('sha256', id, 'binary')

/** Divides a scan that feeds a range state, because one read can hold too many ids for one turn. */
export async function* pacedByIds(
  scan: AsyncIterable<readonly Entry[]>,
  clock: Clock,
): AsyncGenerator<readonly Entry[]> {
  let ids = 0
  for await (const entries of scan) {
    let from = 0
    for (const [at, entry] of entries.entries()) {
      if (isDeduplicated(entry.batch)) ids += entry.recordCount
      if (ids < DEDUPLICATED_RECORDS_MAX) continue
      yield entries.slice(from, at + 1)
      await nextTurn(clock)
      from = at + 1
      ids = 0
    }
    if (from < entries.length) yield entries.slice(from)
  }
}

export function deduplicatedBatchFault({ batch, acks }: ProduceRequest): BatchFault | undefined {
  if (acks !== ACKS_ALL)
    return { code: 'INVALID_ACKS', message: "deduplication ids need acks 'all'" }
  const isPlain = batchCodec(batch) === 'none' && !isTransactional(batch) && !isPipelineBatch(batch)
  if (isPlain && recordCount(batch) <= DEDUPLICATED_RECORDS_MAX) return undefined
  const message = `a batch with deduplication ids must be uncompressed, have at most ${DEDUPLICATED_RECORDS_MAX} records, and belong to no transaction or pipeline`
  return { code: 'UNSUPPORTED_BATCH', message }
}

/** Follows the sequence check, so that a retry of a stored batch is not taken for a duplicate. */
export function checkIds(
  state: RangeState,
  { deduplicationWindowMs = 0, deduplicationMode }: TopicPolicy,
  { partition, batch }: ProduceRequest,
  logTimeMs: number,
): Verdict {
  if (deduplicationWindowMs === 0) return 'DEDUPLICATION_DISABLED'
  return state.deduplicator.check(partition, batch, logTimeMs, deduplicationMode === 'strict')
}

/** Call it only at the append, because it replaces the sender's attribute, which each check reads. */
export function markIds(
  entry: Entry,
  { deduplicationWindowMs = 0, deduplicationMode }: TopicPolicy,
): Entry {
  setWindow(entry.batch, deduplicationWindowMs)
  return deduplicationMode === 'strict' ? withStrictIds(entry) : entry
}

/**
 * Log time pauses from a range's last entry until the next leader starts, so an idle range stores it
 * this often while it has ids. A restart then prolongs an id by no more than its window is rounded up.
 */
export function idleMarkerIntervalMs({ deduplicationWindowMs = 0 }: TopicPolicy): number {
  return Math.max(ID_CHECK_INTERVAL_MS, deduplicationWindowMs * RELEASED_SHARE_MIN)
}

export function hasIdsToRelease({ idTable }: RangeState, logTimeMs: number): boolean {
  return (
    idTable !== undefined && idTable.sizeAt(logTimeMs) < idTable.size * (1 - RELEASED_SHARE_MIN)
  )
}

export function fullRangeMessage(topic: Topic, range: Range): string {
  return `range ${range.range} of topic ${topic.name} has no room for more than ${RANGE_IDS_MAX} deduplication ids; ${fullRangeRemedy(topic, range)}`
}

/** Advises a split only if the coordinator would accept it. */
export function fullRangeRemedy({ name, policy, active }: Topic, range: Range): string {
  const shorten = 'shorten deduplication_window_ms for later ids'
  if (range.endPartition - range.firstPartition === 1)
    return `a range of one partition cannot split, so ${shorten}, or spread the keys over more partitions`
  if (policy.rangeMode === 'fixed' || active.length >= RANGES_MAX)
    return `this topic's ranges cannot split, so ${shorten}, or move to a topic with more ranges`
  const split = `run: eg-cli split-range ${name} ${range.range}`
  return active.length < scalingPolicy(policy).maxRanges ? split : `raise max_ranges, and ${split}`
}

/**
 * An entry that only stores the log time: the commit marker of a producer that does not exist,
 * which every reader skips. A new leader resumes from the last entry's time, so without it the ids
 * of a full range would never expire if its leader changed more often than once per window.
 */
export function timeMarker(wallMs: number): Uint8Array {
  const producer = { producerId: Number.MAX_SAFE_INTEGER, epoch: 0 }
  return encodeMarker(producer, { commit: true, index: undefined }, wallMs)
}
