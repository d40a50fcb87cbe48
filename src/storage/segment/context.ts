// A segment's interface for its parts, and the resources shared by all segments of a broker.

import type { SegmentRef } from '../../model/segment/entry.ts'
import type { CacheBudget } from '../cache/budget.ts'
import type { TailCache } from '../cache/tail.ts'
import type { IndexCache, IndexSlot } from '../index/index-file.ts'
import type { SegmentLog } from '../types.ts'
import type { Wal } from '../wal/types.ts'
import type { DigestThreads } from './digest-thread.ts'
import type { LogFile, OpenFiles } from './file.ts'
import type { LaggingReads } from './lagging-reads.ts'
import type { ReadAhead } from './reader.ts'
import type { SlabPool } from './slab-pool.ts'
import type { SegmentEnv } from './types.ts'

/** The flusher as a segment sees it. */
export interface FlushRequests<S> {
  /** The segment has its first unsynced entry. */
  onDirty(segment: S): void
  /** More of the segment's entries can be flushed. */
  onFlushable(segment: S): void
  /** The segment's file was synced, so more of the WAL may be released. */
  onSynced(segment: S): void
  /** Pauses the segment's flushing and waits for a running job. Rejects if the disk has failed. */
  pause(segment: S): Promise<void>
  /** Resumes flushing, and schedules a write and sync of the remaining entries. */
  resume(segment: S): void
  /** The disk failed: nothing is written to any file any more, and the broker must stop. */
  fail(error: unknown): void
  /** Unregisters the segment after waiting for a running job. */
  forget(segment: S): Promise<void>
}

export interface SegmentContext<S> {
  readonly env: SegmentEnv
  readonly wal: Wal
  readonly budget: CacheBudget
  readonly openFiles: OpenFiles
  readonly indexCache: IndexCache
  readonly ahead: ReadAhead
  readonly laggingReads: LaggingReads
  readonly slabs: SlabPool
  readonly digestThreads: DigestThreads
  readonly flusher: FlushRequests<S>
  /** Lets other work of the event loop run. */
  readonly turn: () => Promise<void>
}

/** A segment's log and index files. */
export interface SegmentFiles {
  /** The path without its extension. */
  readonly base: string
  readonly log: LogFile
  readonly index: IndexSlot
}

/** `Segment` in segment-log.ts implements and documents it. */
export interface SegmentState extends SegmentLog {
  readonly ref: SegmentRef
  readonly context: SegmentContext<this>
  readonly files: SegmentFiles | undefined
  readonly flushLimit: number
  readonly retired: boolean
  bytes: number
  end: number
  durableEnd: number
  tail: TailCache
  truncating: Promise<void> | undefined
  truncations: number
  checkServed(): void
  markDamaged(what: string): void
}
