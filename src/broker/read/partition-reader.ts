// The read position that fetches and consume streams work on. Cursor is the local implementation.

import type { EastGuardError } from '../../base/errors.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { Watcher } from '../common/sinks.ts'

export interface PartitionReader {
  readonly partition: number
  /** The next offset to read. */
  readonly offset: number
  readonly logStart: number
  /** The topic's batch size limit, by which `next` may exceed `maxBytes`. */
  readonly batchBytesMax: number
  readonly isTopicDeleted: boolean
  readonly isSystemTopic: boolean
  /** Whether `offset` is before the partition's open segment. */
  readonly isInSealedSegment: boolean
  /** The high watermark known to this broker; a promise while `offsetError` is undecided. */
  highWatermark(): number | Promise<number>
  /** The high watermark without waiting. Valid once `highWatermark` or `next` has completed. */
  committedEnd(): number
  /** OFFSET_OUT_OF_RANGE if `offset` is outside the log. Valid when `committedEnd` is. */
  offsetError(): EastGuardError | undefined
  /**
   * Returns committed entries without advancing: the one containing `offset`, then as many as fit
   * in `maxBytes`. Empty at the high watermark. Throws or rejects with UNKNOWN_TOPIC,
   * OFFSET_OUT_OF_RANGE, NOT_REPLICA, RECORDS_LOST or DAMAGED.
   */
  next(maxBytes: number): readonly Entry[] | Promise<readonly Entry[]>
  /** Whether `next` has turned to the object store. */
  readonly usesObjectStore?: boolean
  /** Whether `next` may wait for the background budget. Valid when `committedEnd` is. */
  readonly isPaced?: boolean
  /** If only the object store has `offset`, starts to load it for `next` and returns true. */
  prefetch?(maxBytes: number): boolean
  seek(offset: number): void
  /** Advances `offset` past the entries, and counts them as consumed. */
  advance(entries: readonly Entry[]): void
  /** Wakes `watcher` once, when records are committed or the partition changes state. */
  watch(watcher: Watcher): void
  unwatch(watcher: Watcher): void
  /** Cancels a queued read. Its promise never settles. */
  cancelRead(): void
}
