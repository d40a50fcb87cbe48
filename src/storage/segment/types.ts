// The interface between the log store, which owns the WAL and recovery, and its SegmentEngine:
//
//   at run time   create(key) ──> SegmentLog ──> appends, flushes in the background, reads
//   at start      open(key, ...) ──> recover(entry)* ──> settle() ──> the same SegmentLog, its entries all synced
//
// Recovered entries may not be durable, so a segment is not exposed until settle() resolves.

import type { Entry } from '../../model/segment/entry.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { Clock } from '../../ports/clock.ts'
import type { AlignedMemory } from '../../ports/disk.ts'
import type { Log } from '../../ports/log.ts'
import type { DurableDirs } from '../durable-dirs.ts'
import type { PackedDisk } from '../pack/packed-disk.ts'
import type {
  Catalog,
  LogStoreOptions,
  SegmentListener,
  SegmentLog,
  StoreBudget,
} from '../types.ts'
import type { Wal, WalTarget } from '../wal/types.ts'
import type { DigestThreads, StartDigestWorker } from './digest-thread.ts'

export interface SegmentEnv {
  readonly disk: PackedDisk
  readonly clock: Clock
  readonly log: Log
  readonly catalog: Catalog
  readonly options: LogStoreOptions
  readonly durableDirs: DurableDirs
  /** Absent: flushes do not wait. */
  readonly budget?: StoreBudget | undefined
  /** Absent: every segment is hashed on the event loop. */
  readonly digestWorker?: StartDigestWorker | undefined
  /** Absent: a direct write copies its block. */
  readonly alignedMemory?: AlignedMemory | undefined
  /**
   * Treats a read error while opening a segment as damage. Otherwise the open rejects, because the
   * error may be transient and a damage mark persists.
   */
  readonly unreadableIsDamage: boolean
  /** A function because recovery opens segments before the new WAL exists. */
  wal(): Wal
  /** All entries below `lsn` are synced in segment files, so the WAL no longer needs them. */
  releaseBelow(lsn: number): void
  /** Saves the segment's file before a seal at `end` truncates committed entries. */
  quarantine(segment: SegmentLog, end: number): Promise<void>
  /** Synchronously queues a seal or fence record in the WAL. Resolves when it is synced. */
  recordEnd(kind: number, key: SegmentKey, end: number): Promise<void>
  /** Resolves when everything that was appended is synced in the WAL. */
  synced(): Promise<void>
  /** A write or sync failed for a reason other than a full disk. The broker must stop. */
  failed(error: Error): void
  /** Unflushed bytes have shrunk. */
  onCapacityAvailable(): void
}

export interface OpenSegment {
  /** The topic name used in the directory on disk. */
  readonly topicName: string
  /**
   * The segment's lowest entry number in the WAL, if any. Blocks that reach it may be torn, and are
   * truncated if invalid. An invalid earlier block is damage.
   */
  readonly walFirst: number | undefined
  /** The segment is sealed and replicated, so missing entries can be copied and are not damage. */
  readonly repairable?: boolean
  /** The data directory was listed, and only the WAL has this segment. */
  readonly hasNoFiles?: boolean
  /** Set if recovery has nothing to add or to truncate. Files of the right size are then not read. */
  readonly verified?: VerifiedSize | undefined
}

/** The metadata of a verified segment. */
export interface VerifiedSize {
  readonly endEntry: number
  /** Of the entries with their envelopes. */
  readonly bytes: number
}

/** A segment with the methods that only the log store uses. */
export interface StoredSegment extends SegmentLog, WalTarget {
  /** Entries below it are synced in the segment file. */
  readonly flushedEnd: number
  readonly retired: boolean
  readonly isPacked: boolean
  /**
   * Makes a new segment the owner of a received file. It is sealed at once, and empty until
   * `putInPlace` has succeeded. `retire` waits for that, so a removal finds the file.
   */
  adopt(file: ReceivedFile, putInPlace: () => Promise<void>): Promise<void>
  /** Recovery: raises `knownHighWatermark` to the value in the inventory. */
  restoreHighWatermark(highWatermark: number): void
  /**
   * Recovery: replays a WAL entry. False if it is already present or follows a gap. A gap marks the
   * segment as damaged unless it is repairable.
   */
  recover(entry: Entry): boolean
  /** Recovery: replays a fence that was written after `end` entries. */
  recoverFence(end: number): void
  /** Recovery: reads `knownHighWatermark` from the last block if the WAL did not supply it. */
  recoverHighWatermark(): Promise<void>
  /** Recovery: flushes and syncs all entries, including those above the high watermark. */
  settle(): Promise<void>
  /** Recovery: seals the segment and durably truncates it to at most `end` entries. */
  cut(end: number): Promise<void>
  /** Takes the segment out of service. Reasons from repeated calls accumulate. */
  markDamaged(what: string): void
  /** Clears the damage mark, if the loss is beyond the final `end`. No later entry is served. */
  clearDamage(end: number): void
  /** Stops background work and releases memory, WAL and handles. The caller removes the files. */
  retire(): Promise<void>
}

export interface ReceivedFile extends VerifiedSize {
  /** The path without its extension. */
  readonly base: string
  readonly fileBytes: number
  readonly digest: string
}

export interface SegmentEngine {
  readonly digestThreads: DigestThreads
  /** Creates an empty segment. Its first flush waits for `pathFree`, the removal of old files. */
  create(key: SegmentKey, listener: SegmentListener, pathFree?: Promise<unknown>): StoredSegment
  /** Opens a segment from disk. A missing file gives an empty segment. */
  open(key: SegmentKey, options: OpenSegment): Promise<StoredSegment>
  /** Memory used by unflushed entries, overhead included. */
  readonly unflushedBytes: number
  /** Call after a WAL rotation. If too many files are in use, flushes to free the oldest. */
  onWalRotated(): void
  /** Recovery: settles the tiny ones among the segments together. */
  packRecovered(segments: Iterable<StoredSegment>): Promise<void>
  /**
   * Writes all entries below the high watermark of every segment to its file and syncs it. Set
   * `isLast` if no segment will grow any more.
   */
  flush(isLast?: boolean): Promise<void>
  /** Lets running work end and closes all files. Flushes nothing. */
  close(): Promise<void>
}
