// The metadata journal: one group-committed log for all shards, kept short by per-shard snapshots.
// It is built on storage/wal/record-log.ts and handles torn writes in the same way.
//
//   journal/<20 digits>.wal       records {u32 shard, i64 position, bytes} in append order
//   journal/<8 digits>.snapshot   a shard's state, covering its records below a position
//   journal/carried               records recovered at the last boot that no snapshot covers
//
// Positions number the records from 1 across all boots. They are stored rather than derived from
// LSNs, because carried records are older than the current log.
//
//   open:  snapshots + carried + log ──> uncovered records ──> carried (synced) ──> new log
//
// Records left by a killed process may be readable but not durable, so they are atomically written
// to `carried` before the old log files are reused. After a crash they are in the old log, in
// `carried`, or in both. A damaged journal fails to open.

import { getOrAdd } from '../../base/collections/maps.ts'
import { ByteReader, ByteWriter, readList, Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Disk } from '../../ports/disk.ts'
import { readChecked, writeChecked } from '../checked-file.ts'
import { PackedDisk } from '../pack/packed-disk.ts'
import { listTopics } from '../recovery/on-disk.ts'
import { TOPICS_DIR } from '../segment/paths.ts'
import type { LogOptions } from '../wal/files.ts'
import type { LogSyncs } from '../wal/log-syncs.ts'
import { beginRecordLog } from '../wal/record-log.ts'
import { type RecoveredLog, recoverLog } from '../wal/recover.ts'
import type { LogRecovery, RecordLog } from '../wal/types.ts'
import { listSnapshots, readSnapshot, snapshotPath, writeSnapshot } from './snapshot-file.ts'

export const JOURNAL_DIR = 'journal'
const CARRIED = `${JOURNAL_DIR}/carried`
const KIND_RECORD = 2
/** Size of a record's shard and position fields. */
const RECORD_HEAD_BYTES = 12
const CARRIED_BYTES_MIN = RECORD_HEAD_BYTES + 4

export interface JournalOptions
  extends Pick<
    LogOptions,
    'disk' | 'clock' | 'random' | 'log' | 'fileBytes' | 'identity' | 'onFailed'
  > {
  /** Allows an empty journal alongside topic data: the broker may not be a member of any shard. */
  readonly mayBeEmpty?: boolean
  readonly syncs?: LogSyncs
}

interface JournalRecord {
  readonly position: number
  readonly bytes: Uint8Array
}

/** A shard's recovered snapshot and records. */
export interface RecoveredShard {
  readonly snapshot: Uint8Array | undefined
  /** The records after the snapshot, in order. */
  readonly records: readonly JournalRecord[]
}

export interface Journal {
  /** Recovered data by shard. Shards without data are omitted. Its reader deletes an entry to free it. */
  readonly recovered: Map<number, RecoveredShard>
  /** Queues a record and returns its position. It is durable when a later `sync` resolves. */
  append(shard: number, record: Uint8Array): number
  /** Everything appended so far is durable. Rejects when the disk has failed. */
  sync(): Promise<void>
  /**
   * Stores a snapshot that covers the shard's records below `position`, and releases them. On a
   * full disk it rejects with a DiskError and changes nothing.
   */
  saveSnapshot(shard: number, state: Uint8Array, position: number): Promise<void>
  /** Size of the shard's records that no snapshot covers. */
  bytesSinceSnapshot(shard: number): number
  /** The position of the next record. */
  readonly nextPosition: number
  /** The shard with the oldest uncovered record, if any. Its snapshot would free the most log. */
  readonly oldestPinningShard: number | undefined
  /** Whether `bytes` more can be appended. False only if the disk has no space for another file. */
  hasCapacity(bytes: number): boolean
  readonly filesInUse: number
  /** From now on `sync` rejects with STORAGE_FULL where it would wait for space. */
  stopWaitingForSpace(): void
  close(): Promise<void>
}

interface Shard {
  /** Records at and above it are not in a snapshot. */
  covered: number
  /** Lower bound on the position of the shard's first uncovered record. */
  first: number
  /** The newest record's position. */
  last: number
  bytes: number
}

/** Rejects with DAMAGED if durable data is missing or corrupt. */
export async function openJournal(options: JournalOptions): Promise<Journal> {
  const { disk } = options
  await disk.makeDir(JOURNAL_DIR)
  await disk.syncDir('.')
  const { found, snapshots, records } = await readAll(disk, options.mayBeEmpty)
  await writeCarried(disk, records)
  const log = await beginRecordLog(found, {
    ...options,
    dir: JOURNAL_DIR,
    onSpace: () => {},
    onRotated: () => {},
  })
  return new LoggedJournal(disk, log, snapshots, records)
}

/** Reads all shards without modifying the journal. Rejects like openJournal. */
export async function readJournal(disk: Disk): Promise<ReadonlyMap<number, RecoveredShard>> {
  const { snapshots, records } = await readAll(disk)
  return shardsOf(snapshots, records)
}

interface Found {
  readonly found: RecoveredLog
  readonly snapshots: ReadonlyMap<number, Snapshot>
  readonly records: readonly ShardRecord[]
}

async function readAll(disk: Disk, mayBeEmpty: boolean = false): Promise<Found> {
  const found = await recoverLog(disk, JOURNAL_DIR)
  refuseDamage(found)
  const snapshots = await readSnapshots(disk)
  const records = await uncovered(disk, found, snapshots)
  const isEmpty = snapshots.size === 0 && records.length === 0
  if (isEmpty && !mayBeEmpty) await checkNotWiped(disk)
  return { found, snapshots, records }
}

/**
 * A wiped journal looks like a new one. A topic is journalled before it gets a directory, so topic
 * directories with an empty journal indicate damage and must not be garbage-collected.
 */
async function checkNotWiped(disk: Disk): Promise<void> {
  const topics = await listTopics(await new PackedDisk(disk).load(true))
  if (topics.length === 0) return
  const message = `the metadata journal is damaged: ${JOURNAL_DIR}/ is empty, but ${TOPICS_DIR}/ has data for ${topics.length} topic(s)`
  throw new EastGuardError('DAMAGED', message, { detail: { topics } })
}

function shardsOf(
  snapshots: ReadonlyMap<number, Snapshot>,
  records: readonly ShardRecord[],
): Map<number, RecoveredShard> {
  const shards = new Map<number, { snapshot: Uint8Array | undefined; records: JournalRecord[] }>()
  for (const [number, { state }] of snapshots) shards.set(number, { snapshot: state, records: [] })
  for (const record of records) {
    const shard = getOrAdd(shards, record.shard, () => ({ snapshot: undefined, records: [] }))
    shard.records.push(record)
  }
  return shards
}

interface Snapshot {
  readonly state: Uint8Array
  readonly position: number
}
interface ShardRecord extends JournalRecord {
  readonly shard: number
}

function refuseDamage(found: LogRecovery): void {
  if (found.lost.length === 0) return
  const reasons = found.lost.map((span) => span.reason)
  throw new EastGuardError('DAMAGED', `the metadata journal is damaged: ${reasons.join('; ')}`, {
    detail: { reasons },
  })
}

async function readSnapshots(disk: Disk): Promise<ReadonlyMap<number, Snapshot>> {
  const found = new Map<number, Snapshot>()
  for (const shard of await listSnapshots(disk, JOURNAL_DIR)) {
    found.set(shard, await readSnapshot(disk, snapshotPath(JOURNAL_DIR, shard), shard))
  }
  return found
}

/** Carried and logged records that no snapshot covers, without duplicates. */
async function uncovered(
  disk: Disk,
  found: LogRecovery,
  snapshots: ReadonlyMap<number, Snapshot>,
): Promise<readonly ShardRecord[]> {
  const records: ShardRecord[] = []
  let last = 0
  const take = (record: ShardRecord): void => {
    if (record.position <= last) return
    last = record.position
    if (record.position >= (snapshots.get(record.shard)?.position ?? 0)) records.push(record)
  }
  for (const record of decodeCarried(await readChecked(disk, CARRIED))) take(record)
  for await (const chunk of found.replay()) {
    for (const { payload } of chunk) {
      const r = new ByteReader(payload)
      const shard = r.u32()
      const position = r.i64()
      // Copy the bytes: the chunk is valid only until the next one is read.
      take({ shard, position, bytes: r.raw(r.left).slice() })
    }
  }
  return records
}

/** Atomically writes the recovered records to the `carried` file. */
async function writeCarried(disk: Disk, records: readonly ShardRecord[]): Promise<void> {
  if (records.length === 0) {
    await disk.remove(CARRIED)
    await disk.syncDir(JOURNAL_DIR)
    return
  }
  const w = new ByteWriter(4096)
  w.u32(records.length)
  for (const { shard, position, bytes } of records) w.u32(shard).i64(position).blob(bytes)
  await writeChecked(disk, CARRIED, w.finish())
}

function decodeCarried(content: Uint8Array | undefined): readonly ShardRecord[] {
  if (content === undefined) return []
  const r = new ByteReader(content)
  try {
    return readList(r, CARRIED_BYTES_MIN, () => ({
      shard: r.u32(),
      position: r.i64(),
      bytes: r.blob(),
    }))
  } catch (error) {
    if (!(error instanceof Truncated)) throw error
    throw new EastGuardError('DAMAGED', `${CARRIED} is damaged: ${error.message}`, { cause: error })
  }
}

class LoggedJournal implements Journal {
  readonly recovered: Map<number, RecoveredShard>
  private readonly disk: Disk
  private readonly log: RecordLog
  private readonly shards: Map<number, Shard> = new Map()
  private next = 1
  /** The constant difference between a record's LSN and its position. */
  private readonly lsnOffset: number

  constructor(
    disk: Disk,
    log: RecordLog,
    snapshots: ReadonlyMap<number, Snapshot>,
    records: readonly ShardRecord[],
  ) {
    this.disk = disk
    this.log = log
    for (const [number, { position }] of snapshots) {
      this.shards.set(number, { covered: position, first: position, last: position - 1, bytes: 0 })
      this.next = Math.max(this.next, position)
    }
    for (const record of records) {
      this.count(record.shard, record.position, record.bytes.length)
      this.next = Math.max(this.next, record.position + 1)
    }
    this.lsnOffset = log.nextLsn - this.next
    this.recovered = shardsOf(snapshots, records)
  }

  get filesInUse(): number {
    return this.log.filesInUse
  }

  get nextPosition(): number {
    return this.next
  }

  get oldestPinningShard(): number | undefined {
    let oldest: number | undefined
    let needed = this.next
    for (const [number, { first, last, covered }] of this.shards) {
      if (last < covered || first >= needed) continue
      needed = first
      oldest = number
    }
    return oldest
  }

  append(shard: number, record: Uint8Array): number {
    const position = this.next++
    // Prepending the header copies the record, which is usually a few hundred bytes.
    const w = new ByteWriter(RECORD_HEAD_BYTES + record.length)
    this.log.append(KIND_RECORD, w.u32(shard).i64(position).raw(record).finish())
    this.count(shard, position, record.length)
    return position
  }

  sync(): Promise<void> {
    return this.log.sync()
  }

  async saveSnapshot(shard: number, state: Uint8Array, position: number): Promise<void> {
    const bytes = this.bytesSinceSnapshot(shard)
    await writeSnapshot(this.disk, snapshotPath(JOURNAL_DIR, shard), shard, state, position)
    const known = this.shards.get(shard)
    if (known === undefined) return
    known.covered = position
    known.first = Math.max(known.first, position)
    // Bytes appended while the snapshot was written still count. The figure is approximate.
    known.bytes -= bytes
    this.release()
  }

  bytesSinceSnapshot(shard: number): number {
    return this.shards.get(shard)?.bytes ?? 0
  }

  hasCapacity(bytes: number): boolean {
    return !this.log.blocked || this.log.hasCapacity(RECORD_HEAD_BYTES + bytes)
  }

  stopWaitingForSpace(): void {
    this.log.stopWaitingForSpace()
  }

  close(): Promise<void> {
    return this.log.close()
  }

  private count(number: number, position: number, bytes: number): void {
    const shard = this.shards.get(number)
    if (shard === undefined) {
      this.shards.set(number, { covered: position, first: position, last: position, bytes })
      return
    }
    // A previously idle shard pins the log only from this record on.
    if (shard.last < shard.covered) shard.first = position
    shard.last = position
    shard.bytes += bytes
  }

  /** Releases the log below the oldest record that no snapshot covers. */
  private release(): void {
    let needed = this.next
    for (const shard of this.shards.values()) {
      if (shard.last >= shard.covered) needed = Math.min(needed, shard.first)
    }
    // If that record was carried over, it predates this log and nothing is released.
    this.log.releaseBelow(needed + this.lsnOffset)
  }
}
