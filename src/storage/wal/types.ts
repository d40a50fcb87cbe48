// Write-ahead log interfaces. One generic layer (group-log.ts, files.ts, scan.ts) numbers records
// by log sequence number (LSN) and syncs them in groups to recycled files. Two logs use it:
//
//   Wal         entries of all the broker's segments, plus seal and fence records
//   RecordLog   opaque records for the metadata journal
//
// Both assign the LSN on append and report durability once per group. After a failed write or sync
// they acknowledge nothing more, and the process must stop.

import type { Entry, SegmentRef } from '../../model/segment/entry.ts'

/** The directory of the data WAL, in the data directory or in `wal_dir`. */
export const WAL_DIR = 'wal'

/** One segment, as the WAL needs it. */
export interface WalTarget {
  readonly ref: SegmentRef
  /** Scratch index that saves the WAL a Map lookup. Initialise it to 0 and do not modify it. */
  walSlot: number
  /** Entries below `endEntry` are synced. Called once per group, in order of first LSN. */
  walDurable(endEntry: number): void
}

/** A queued record's LSN, and a promise that resolves when it is synced. */
export interface QueuedRecord {
  readonly lsn: number
  readonly synced: Promise<void>
}

/** Record kinds of the data WAL. Kind 1 is reserved for group headers (record.ts). */
export const KIND_ENTRY = 2
export const KIND_SEAL = 3
export const KIND_FENCE = 4

export interface Wal {
  /** Queues an entry and returns its LSN. It is encoded later, so it must not be modified. */
  append(target: WalTarget, entry: Entry): number
  /** Queues a control record (control.ts) and starts a commit. May use the reserved space. */
  appendRecord(kind: number, payload: Uint8Array): QueuedRecord
  /** Starts a group commit if something is queued and none runs. */
  commit(): void
  /** Releases the records below `lsn`. Files that hold only released records are recycled. */
  releaseBelow(lsn: number): void
  /** The LSN of the next append. */
  readonly nextLsn: number
  /** Files that hold records not yet released, the current one included. */
  readonly filesInUse: number
  /** The end LSN of the oldest file in use. Flushing the records below it frees that file. */
  readonly oldestFileEndLsn: number
  /** How long the current write and sync has been running; 0 if idle. */
  readonly syncAgeMs: number
  /** Whether the allocated files can take a batch of this size in addition to the queue. */
  hasCapacity(batchBytes: number): boolean
  /**
   * For shutdown: current and future waits for disk space reject with STORAGE_FULL. The records are
   * still written if space appears before the log closes.
   */
  stopWaitingForSpace(): void
  /** Commits the queue if there is space, writes a final sync mark and closes the files. */
  close(): Promise<void>
}

/** A log of opaque records, for the journal. */
export interface RecordLog {
  /** Queues a record of kind 2 to 255 and returns its LSN. Keep `payload` intact until synced. */
  append(kind: number, payload: Uint8Array): number
  commit(): void
  /** Commits and waits until all appended records are synced. Rejects if the log has failed. */
  sync(): Promise<void>
  releaseBelow(lsn: number): void
  readonly nextLsn: number
  readonly filesInUse: number
  /** Whether the allocated files can take this payload in addition to the queue. */
  hasCapacity(payloadBytes: number): boolean
  /** True while the disk has no space for the next file. */
  readonly blocked: boolean
  /** See Wal. */
  stopWaitingForSpace(): void
  close(): Promise<void>
}

/** Stored in every file header, to detect a stale log or one from another node. */
export interface LogIdentity {
  readonly nodeIdBytes: Uint8Array
  readonly bootCount: number
}

export interface LogRecord {
  readonly lsn: number
  readonly kind: number
  /** A view, valid until the next chunk is asked for. */
  readonly payload: Uint8Array
}

/** Records [fromLsn, endLsn) are lost although they were once synced. */
export interface LostSpan {
  readonly fromLsn: number
  /** Undefined if the extent of the loss is unknown. */
  readonly endLsn: number | undefined
  /** Describes the fault and its location. */
  readonly reason: string
  /** Location of the first lost record, if known. `endPosition` is the file's next valid frame. */
  readonly place?: {
    readonly sequence: number
    readonly position: number
    readonly endPosition: number | undefined
  }
}

/** A record whose checksum does not match. */
export interface LostRecord {
  readonly lsn: number
  /** The unverified bytes on disk. */
  readonly payload: Uint8Array
}

/** What a log directory holds at start, before anything is written. */
export interface LogRecovery {
  /** From the newest generation's headers; undefined when there is no log here yet. */
  readonly identity: LogIdentity | undefined
  /** Synced records that were lost. A torn, unacknowledged last group does not count. */
  readonly lost: readonly LostSpan[]
  /** Records [firstLsn, endLsn) are accepted, except for the lost spans. */
  readonly firstLsn: number
  readonly endLsn: number
  /** All accepted records in LSN order, in chunks of about a MiB. May be called again. */
  replay(): AsyncIterable<readonly LogRecord[]>
  /**
   * Yields the lost spans that consist of one record at a known position. Trust only the parts of a
   * payload that have their own valid checksum.
   */
  lostRecords(): AsyncIterable<LostRecord>
}
