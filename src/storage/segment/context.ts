// Resources shared by all segments of a broker.

import type { CacheBudget } from '../cache/budget.ts'
import type { IndexCache } from '../index/index-file.ts'
import type { Segment } from '../segment-log.ts'
import type { Wal } from '../wal/types.ts'
import type { OpenFiles } from './file.ts'
import type { LaggingReads } from './lagging-reads.ts'
import type { ReadAhead } from './reader.ts'
import type { SlabPool } from './slab-pool.ts'
import type { SegmentEnv } from './types.ts'

/** The flusher as a segment sees it. */
export interface FlushRequests {
  /** The segment has its first unsynced entry. */
  onDirty(segment: Segment): void
  /** More of the segment's entries can be flushed. */
  onFlushable(segment: Segment): void
  /** The segment's file was synced, so more of the WAL may be released. */
  onSynced(segment: Segment): void
  /** Pauses the segment's flushing and waits for a running job. Rejects if the disk has failed. */
  pause(segment: Segment): Promise<void>
  /** Resumes flushing, and schedules a write and sync of the remaining entries. */
  resume(segment: Segment): void
  /** The disk failed: nothing is written to any file any more, and the broker must stop. */
  fail(error: unknown): void
  /** Unregisters the segment after waiting for a running job. */
  forget(segment: Segment): Promise<void>
}

export interface SegmentContext {
  readonly env: SegmentEnv
  readonly wal: Wal
  readonly budget: CacheBudget
  readonly openFiles: OpenFiles
  readonly indexCache: IndexCache
  readonly ahead: ReadAhead
  readonly laggingReads: LaggingReads
  readonly slabs: SlabPool
  readonly flusher: FlushRequests
  /** Lets other work of the event loop run. */
  readonly turn: () => Promise<void>
}
