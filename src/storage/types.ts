// The storage API: one LogStore per data directory and one SegmentLog per local segment. The broker
// numbers entries, advances the high watermark and decides when to roll. The store makes entries
// durable, caches recent ones, and writes and reads segment files.
//
//   append ──> WAL group (write + sync) ──> listener.durable ──> broker: advance(highWatermark)
//      └─────> cache (read at once below the high watermark)            │
//                 └──── blocks below the high watermark ──> segment file ──> WAL file reusable
//
// The hot path allocates no promises. `append` queues, `commit` starts a group commit, and each
// synced group calls `durable` once per affected segment, in LSN order.

import type { TopicId } from '../model/ids.ts'
import type { Entry } from '../model/segment/entry.ts'
import type { SegmentKey } from '../model/segment/key.ts'
import type { CheckedContent } from './checked-file.ts'

export interface SegmentListener {
  /** `segment.durableEnd` has advanced. Called once per group commit, right after the sync. */
  durable(segment: SegmentLog): void
}

export interface FileFault {
  readonly message: string
  /** The entries before the first bad block; Infinity if there is none, and 0 if no block was read. */
  readonly validEntries: number
  readonly hasCorruptPage?: boolean
}

/** Called with the bytes just read. The next read waits for it; a rejection ends the reading. */
export type Throttle = (bytes: number) => Promise<void>

/** The broker's budget for background work, as the store sees it. */
export interface StoreBudget {
  /** An entry came from a client, directly or through its leader. Copied entries do not count. */
  onAppend(bytes: number): void
  onWalSync(ms: number): void
  /** Resolves when the flush may take its next step. Undefined if it need not wait. */
  afterFlushStep(bytes: number, isUrgent: boolean): Promise<void> | undefined
}

/** Checks a segment's file on disk, bypassing the cache. */
export interface SegmentVerifier {
  readonly fileBytes: number
  /** What `verify` found. The segment is still served until `markDamaged` is called. */
  readonly fault: FileFault | undefined
  /**
   * Checks that the file exists and is long enough; with a throttle, also every checksum in it.
   * Rejects if an existing file cannot be opened.
   */
  verify(throttle?: Throttle): Promise<void>
  /**
   * Reads the file at full speed, and counts the durable entries before its first bad block.
   * Leaves `fault` as it is. Rejects like `verify`.
   */
  countValid(): Promise<number>
  /** Writes the header page again, if `verify` found it corrupt. */
  rewriteCorruptPage(): Promise<void>
  /** Takes the segment out of service if it has a fault. */
  markDamaged(): void
  /** Like `SegmentLog.scan`, but a sealed segment's flushed entries come from its file. */
  scan(fromEntry: number): AsyncIterable<readonly Entry[]>
}

/** Another replica's file of a verified segment. */
export interface FileTransfer {
  /** These two are from the metadata. */
  readonly endEntry: number
  readonly digest: string
  readonly fileBytes: number
  /** The file after its header page. A rejection ends the transfer. */
  readonly chunks: AsyncIterable<Uint8Array>
  /** Asked in the turn in which the segment is registered. Later removals find it. */
  isNeeded(): boolean
  /** Called for each valid block. */
  onVerified(entries: number): void
}

export interface SegmentLog {
  readonly key: SegmentKey
  /** The number that the next appended entry must have. */
  readonly end: number
  /** Entries below it are synced in the WAL or in the segment file. */
  readonly durableEnd: number
  /** Entries below it are committed and may be read and flushed. Only a forced end lowers it. */
  readonly highWatermark: number
  /** Size of all entries, envelopes included. */
  readonly bytes: number
  /** Monotonic time of the first append, if any. */
  readonly firstAppendAt: number | undefined
  readonly sealed: boolean
  /** The sealed end. If `end` is lower, the rest must be copied from a replica with `install`. */
  readonly endEntry: number | undefined
  /** The entry count at the first fence, if known. Survives a restart while it is in the WAL. */
  readonly fencedAt: number | undefined
  /**
   * The highest known high watermark, including one recovered from disk; `highWatermark` itself
   * restarts at 0. Exceeds `end` if a damaged segment has lost committed entries.
   */
  readonly knownHighWatermark: number
  /** Describes the damage, if any. A damaged segment must not be served. */
  readonly damage: string | undefined
  readonly verifier: SegmentVerifier

  /**
   * Queues the entry for the WAL and caches it. Call LogStore.room first. The batch is retained
   * without copying, so it must not be a view of a reused or much larger buffer.
   */
  append(entry: Entry): void
  /** Raises the high watermark, which must not exceed `durableEnd`. */
  advance(highWatermark: number): void
  /**
   * Synchronously queues a fence in the WAL, and resolves with the entry count once it is synced.
   * Idempotent within a boot. The caller must reject later appends from the leader. A fenced
   * segment also flushes uncommitted entries.
   */
  fence(): Promise<number>
  /**
   * Durably seals the segment and truncates entries at or above `end`. A shorter segment is
   * incomplete but readable. After STORAGE_FULL it stays unsealed, and file reads may fail until a
   * retry succeeds. A disk failure is also reported to the store's listener.
   */
  seal(end: number): Promise<void>
  /**
   * Durably appends entries from another replica to a sealed, fenced or recovered segment. The
   * rules of `append` apply. Rejects with DAMAGED, appending none, if they do not continue it.
   */
  install(entries: readonly Entry[]): Promise<void>
  /**
   * The size of the segment's own file, if that has exactly the entries below `endEntry`. Throws
   * NOT_READY if the segment is damaged.
   */
  wholeFileBytes(endEntry: number): number | undefined
  /** Unverified bytes of that file, for another replica's `receiveFile`. Rejects with DAMAGED. */
  readFile(position: number, length: number): Promise<Uint8Array>
  /**
   * The digest that replicas of a sealed segment compare. Verifies the whole file and calls `moved`
   * after each block. Corruption marks the segment and rejects with DAMAGED. Rejects with NOT_READY
   * if the segment is incomplete.
   */
  digest(moved?: () => void, throttle?: Throttle): Promise<string>
  /**
   * The same digest without a read, from this boot's flushes or its last `digest`. It does not show
   * that the file is intact. Undefined if it is not known.
   */
  knownDigest(throttle?: Throttle): Promise<string | undefined>

  /**
   * Cached entries from `fromEntry`, durable or not, within `maxBytes` including envelopes. The
   * first entry may exceed the limit. Undefined on a cache miss: use `scan`.
   */
  readEntries(fromEntry: number, maxBytes: number): readonly Entry[] | undefined

  /**
   * A partition's committed, cached entries from `offset`, within `maxBytes` of batches. The first
   * entry may exceed the limit. Empty if there are no more; undefined on a cache miss.
   */
  readCached(partition: number, offset: number, maxBytes: number): readonly Entry[] | undefined
  /**
   * Like `readCached`, but falls back to the file. Rejects with DAMAGED on a corrupt entry. With
   * `joinsBatches`, an entry may hold a run of batches (model/batch/run.ts).
   */
  read(
    partition: number,
    offset: number,
    maxBytes: number,
    joinsBatches?: boolean,
  ): Promise<readonly Entry[]>
  /** The partition's first committed entry with a record timestamp >= `timestamp`. */
  readByTime(partition: number, timestamp: number): Promise<Entry | undefined>
  /** Yields the durable entries from `fromEntry` in order, in chunks. */
  scan(fromEntry: number): AsyncIterable<readonly Entry[]>
  /**
   * Like `scan`, as a last resort for a segment marked as damaged. The result may be incomplete,
   * and a corrupt entry still rejects with DAMAGED.
   */
  salvage(fromEntry: number): AsyncIterable<readonly Entry[]>
}

/**
 * Whether an append can proceed. `wait`: too much is unflushed. `full`: the disk is full. In both
 * cases the store's listener is notified when to retry.
 */
export type AppendCapacity = 'ok' | 'wait' | 'full'

export interface LogStoreListener {
  onCapacityAvailable(): void
  /** Reports the progress of a recovery step. */
  readonly recovering?: (step: string, done: number, of: number) => void
  /** The disk failed. Nothing more is acknowledged; the process must stop. Called once. */
  failed(error: Error): void
}

export interface LogStore {
  /**
   * Checks that memory, WAL and disk can take `bytes`. Call it before numbering the entry. System
   * topics have a reserve of memory and disk space.
   */
  capacity(bytes: number, isSystem?: boolean): AppendCapacity
  /** True from a write's rejection for lack of disk space until space is available again. */
  readonly isFull: boolean
  /** Free disk space above the reserve. 0 while the disk is full. */
  readonly roomBytes: number
  /** Free disk space at the last poll (once a second), less the bytes appended since. */
  readonly freeBytes: number
  /** The size of the disk at the last poll. */
  readonly totalBytes: number
  /** The disk counts as full below this many free bytes. */
  readonly reserveBytes: number
  /** Starts a group commit if needed. Call once per received chunk, not per request. */
  commit(): void
  /** A new, empty segment; no file is made before the first flush. */
  create(key: SegmentKey, listener: SegmentListener): SegmentLog
  /** A recovered or created segment. Undefined if it is not stored locally. */
  find(key: SegmentKey): SegmentLog | undefined
  /** Keys of the local segments, optionally for one topic. */
  keys(of?: TopicId): readonly SegmentKey[]
  /** Every topic with local data, even if that is only a directory or a range state. */
  topics(): Promise<ReadonlySet<TopicId>>
  /** Whether the topic may have a segment or staged data here. Empty directories do not count. */
  hasFiles(topicId: TopicId): boolean
  /** Flushes all entries below the high watermark to segment files and syncs them. */
  flush(): Promise<void>

  /** Stores the range state at the start of a segment, under the token of one roll attempt. */
  stageState(key: SegmentKey, token: string, state: Uint8Array): Promise<void>
  /** Durably stores the range state together with the previous segment's tail. */
  stageSnapshot(key: SegmentKey, token: string, staged: StagedPackage): Promise<void>
  /** Begins a large state for `stageSnapshot`. */
  draftState(): StateDraft
  /** A large state stays in its file, which the caller must close. */
  loadState(key: SegmentKey, token: string): Promise<Uint8Array | CheckedContent | undefined>
  /** Keeps the state under `token` and drops the others up to this segment. Tails are kept. */
  keepState(key: SegmentKey, token: string): Promise<void>
  dropState(key: SegmentKey, token: string): Promise<void>
  /** The staged tail of segment `of`, possibly empty. Undefined if none. Rejects with DAMAGED. */
  loadTail(of: SegmentKey, token: string): Promise<readonly Entry[] | undefined>
  dropTail(of: SegmentKey, token: string): Promise<void>
  /** Lists all staged files. A tail is keyed by the segment that its entries belong to. */
  staged(): Promise<{
    readonly states: readonly StagedFile[]
    readonly tails: readonly StagedFile[]
    /** The ranges that have a directory, even an empty one. */
    readonly ranges: readonly Omit<SegmentKey, 'segment'>[]
  }>

  /** How long the current WAL write and sync has been running; 0 if idle. */
  oldestSyncAgeMs(): number

  /**
   * Call before removing a copy of a segment that was sealed at `end`. If it has committed entries
   * beyond that, its file is saved in `quarantine/`. `SegmentLog.seal` does this by itself.
   */
  quarantine(key: SegmentKey, end: number): Promise<void>
  /** Removes the segments and the directory of a range that the metadata has dropped. */
  dropRange(topicId: TopicId, range: number): Promise<void>
  /** Removes segments and their files. After a crash, call it again to finish. */
  dropSegments(keys: readonly SegmentKey[]): Promise<void>
  /**
   * Removes a damaged copy and its damage mark, so that the segment can be copied again. Staged
   * files stay. It must be sealed and replicated: an empty open segment would look valid.
   */
  replaceSegment(key: SegmentKey): Promise<void>
  /** False if the local copy has entries in a pack, only in the WAL, or beyond `endEntry`. */
  canReceiveFile(key: SegmentKey, endEntry: number): boolean
  /**
   * Durably stores a complete copy, in place of an incomplete or damaged one. That is kept until the
   * new file is verified and synced. Rejects with DAMAGED if the file is invalid, and STORAGE_FULL
   * if it does not fit above the reserve.
   */
  receiveFile(key: SegmentKey, transfer: FileTransfer): Promise<SegmentLog>
  /**
   * Clears a segment's damage mark if all entries below its final `end` are present and valid,
   * and returns false otherwise. Later committed entries are quarantined first.
   */
  clearDamageIfIntact(key: SegmentKey, end: number): Promise<boolean>
  /**
   * Removes a deleted topic's files and queued entries. Without `name`, it has to search all topic
   * directories.
   */
  dropTopic(topicId: TopicId, name?: string): Promise<void>

  /** For shutdown: current and future waits for WAL space reject with STORAGE_FULL. */
  stopWaitingForSpace(): void
  /**
   * Commits and flushes all, then closes. What is not flushed in time stays in the WAL. Appends after
   * this are refused by assertion.
   */
  close(flushWithinMs?: number): Promise<void>
}

/** A range state that is written piece by piece. */
export interface StateDraft {
  /** The piece must not change until this resolves. A disk error is reported by `install`. */
  append(piece: Uint8Array): Promise<void>
  /** For the log store: makes the state durable under this path. */
  install(path: string): Promise<void>
  /** Removes the state, unless it has been installed. Never rejects. */
  discard(): Promise<void>
}

/** The data that a replica stores before a new segment opens. */
export interface StagedPackage {
  readonly state: Uint8Array | StateDraft
  /** The previous segment's last entries, possibly empty. Absent if there is no such segment. */
  readonly tail?: { readonly of: SegmentKey; readonly entries: readonly Entry[] }
}

export interface StagedFile {
  readonly key: SegmentKey
  readonly token: string
}

export interface LogStoreOptions {
  readonly walFileBytes: number
  /** Memory for the recent tail of all segments, unflushed bytes included. */
  readonly cacheBytes: number
  /** Unflushed bytes at which appends must wait. Less than cacheBytes. */
  readonly unflushedBytesMax: number
  /** Target block size. A flush triggered by flushAgeMs may write a smaller block. */
  readonly blockBytes: number
  readonly flushAgeMs: number
  /** Above this many WAL files, segments are flushed to free the oldest. */
  readonly walFilesMax: number
  /** The disk counts as full below this many free bytes. */
  readonly reserveBytes: number
  /** The stores that fill this disk. Between polls, each takes only its share of the free space. */
  readonly diskWriters?: number | undefined
  /** Lowers the number of segment and index files that are open at once. */
  readonly openFilesMax?: number | undefined
  /** Changes the number of tiny segments from which they share a pack. */
  readonly packSegmentsMin?: number | undefined
  /** The indexes of sealed segments that stay in memory. */
  readonly indexCacheBytes?: number | undefined
}

export interface Catalog {
  /** The name for the topic's directory. Undefined for a deleted topic: its entries are dropped. */
  topicName(topicId: TopicId): string | undefined
  /**
   * The segments that the metadata assigns to this broker. Recovery uses them to distinguish
   * deleted from missing segments, and to find those that a WAL loss may affect.
   */
  segments(): Iterable<CatalogSegment>
  /** Set if the catalog may lack topics that exist. The members above omit them. */
  readonly unavailable?: UnavailableTopics | undefined
}

export interface UnavailableTopics {
  /** False while the catalog has every topic. */
  hasAny(): boolean
  has(topicId: TopicId): boolean
  /** Fetches the topics that were on disk at start-up. Those of silent shards stay unavailable. */
  loadRecovered(topicIds: Iterable<TopicId>): Promise<void>
  /** Rejects if the topic stays unavailable. */
  load(topicId: TopicId): Promise<void>
  /** Resolves when those topics, and all with a segment on this broker, are available. */
  waitForAll(): Promise<void>
}

export interface CatalogSegment {
  readonly key: SegmentKey
  /** The sealed end. Absent while the segment is open. */
  readonly endEntry?: number
  /** The segment has other replicas, which can supply missing entries once it is sealed. */
  readonly hasOtherReplicas?: boolean
  /** The size of its entries with their envelopes, once the segment is verified. */
  readonly verifiedBytes?: number | undefined
}
