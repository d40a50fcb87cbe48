// Keeps the inventory up to date. The WAL releases a record only after the inventory covers it, so
// every durable entry of an open segment is always in the WAL or counted in the inventory:
//
//   segment file synced ──> inventory written ──> WAL floor raised
//
// Acknowledgements never wait for it. It is written when that frees a WAL file, and otherwise on
// the log store's periodic poll if the WAL has moved. A long inventory skips polls, so that its cost
// per second does not grow with the number of open segments.

import { keyText } from '../../model/segment/key.ts'
import { type Disk, isDiskFullError } from '../../ports/disk.ts'
import type { StoredSegment } from '../segment/types.ts'
import type { DataWal } from '../wal/data-wal.ts'
import { type Inventory, type InventoryEntry, writeInventory } from './file.ts'

/** Entries written per poll, on average. */
const ENTRIES_PER_POLL = 2000

export interface InventoryWriterEnv {
  readonly disk: Disk
  wal(): DataWal
  failed(error: Error): void
}

export class InventoryWriter {
  private readonly env: InventoryWriterEnv
  private readonly segments = new Set<StoredSegment>()
  /** Entries of segments that were damaged at start-up: they keep saying what should be there. */
  private readonly damaged = new WeakMap<StoredSegment, InventoryEntry>()
  private releasableLsn = 0
  private written = { releasedLsn: 0, syncedLsn: 0 }
  private last: Promise<void> = Promise.resolve()
  private queued = false
  private pollsSinceWrite = 0
  private stopped = false

  constructor(env: InventoryWriterEnv) {
    this.env = env
  }

  /** Records the result of recovery. Must finish before the new WAL begins at `firstLsn`. */
  async begin(
    recovered: readonly StoredSegment[],
    previous: Inventory['segments'],
    firstLsn: number,
  ): Promise<void> {
    for (const segment of recovered) {
      this.track(segment)
      const { key, damage, knownHighWatermark: highWatermark } = segment
      if (damage === undefined) continue
      const flushedEnd = Math.max(segment.flushedEnd, previous[keyText(key)]?.flushedEnd ?? 0)
      this.damaged.set(segment, { flushedEnd, highWatermark, damage })
    }
    this.releasableLsn = firstLsn
    this.written = { releasedLsn: firstLsn, syncedLsn: firstLsn }
    // The end of the old WAL may have been read from the page cache, so it is not known as synced.
    const segments = this.entries()
    await writeInventory(this.env.disk, { releasedLsn: firstLsn, syncedLsn: 0, segments })
  }

  track(segment: StoredSegment): void {
    this.segments.add(segment)
  }

  /** All entries below `lsn` are synced in segment files. */
  releaseBelow(lsn: number): void {
    if (lsn <= this.releasableLsn) return
    this.releasableLsn = lsn
    const wal = this.env.wal()
    if (wal.filesInUse > 1 && wal.oldestFileEndLsn <= lsn) void this.checkpoint()
  }

  onPoll(): void {
    if (++this.pollsSinceWrite * ENTRIES_PER_POLL >= this.segments.size) void this.checkpoint()
  }

  /** Never rejects: after a full disk the next call retries, and other errors go to `failed`. */
  checkpoint(): Promise<void> {
    if (!this.queued) this.last = this.last.then(() => this.write())
    this.queued = true
    return this.last
  }

  /** Resolves when no write is running. None starts afterwards. */
  stop(): Promise<void> {
    this.stopped = true
    return this.last
  }

  private async write(): Promise<void> {
    this.queued = false
    if (this.stopped) return
    const wal = this.env.wal()
    const { syncedLsn } = wal
    const { releasableLsn: releasedLsn, written } = this
    if (releasedLsn === written.releasedLsn && syncedLsn === written.syncedLsn) return
    try {
      await writeInventory(this.env.disk, { releasedLsn, syncedLsn, segments: this.entries() })
    } catch (error) {
      if (!isDiskFullError(error)) this.env.failed(error as Error)
      return
    }
    this.written = { releasedLsn, syncedLsn }
    this.pollsSinceWrite = 0
    wal.releaseBelow(releasedLsn)
  }

  private entries(): Inventory['segments'] {
    const entries: Record<string, InventoryEntry> = {}
    for (const segment of this.segments) {
      const { key, end, endEntry, knownHighWatermark: highWatermark } = segment
      if (segment.retired || (endEntry !== undefined && end <= endEntry)) {
        this.segments.delete(segment)
        continue
      }
      // A seal in progress is about to truncate the file to `endEntry`.
      const flushedEnd = Math.min(segment.flushedEnd, endEntry ?? end)
      entries[keyText(key)] = this.damaged.get(segment) ?? { flushedEnd, highWatermark }
    }
    return entries
  }
}
