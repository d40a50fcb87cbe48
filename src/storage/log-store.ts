// The LogStore implementation (see types.ts), which connects the WAL and the segments.
//
//   open     recover (recovery/) ──> new WAL generation ──> ready
//   append   capacity? ──> SegmentLog.append ──> WAL ──> durable
//   remove   rename to trash/ ──> remove
//
// Before an entry is numbered, `capacity` checks disk space above the reserve, WAL space, and
// memory for unflushed entries. Free space is polled and reduced by each append, so the check needs
// no system call.

import { assert } from '../base/assert.ts'
import { EastGuardError } from '../base/errors.ts'
import { deadlineIn, nextTurn, within } from '../base/timing.ts'
import type { TopicId } from '../model/ids.ts'
import type { Entry } from '../model/segment/entry.ts'
import { keyText, type SegmentKey } from '../model/segment/key.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import { type AlignedMemory, type Disk, DiskError, type DiskFault } from '../ports/disk.ts'
import type { Log } from '../ports/log.ts'
import type { Metrics } from '../ports/metrics.ts'
import type { Random } from '../ports/random.ts'
import { IncomingFile } from './copy/incoming-file.ts'
import { DurableDirs } from './durable-dirs.ts'
import { observeSyncs } from './flush-pace.ts'
import { openSegmentEngine } from './flusher.ts'
import { FreeSpace } from './free-space.ts'
import { checkAgainstInventory, loadInventory } from './inventory/check.ts'
import { InventoryWriter } from './inventory/writer.ts'
import { logPathOf } from './pack/pack.ts'
import { PackedDisk } from './pack/packed-disk.ts'
import { discardsCommitted, Quarantine } from './quarantine.ts'
import { forgetSegmentDamage, rememberDamage } from './recovery/damage-file.ts'
import { DATA_EXTENSIONS, listIfExists, listTopics } from './recovery/on-disk.ts'
import { ProvisionalCatalog } from './recovery/provisional-catalog.ts'
import { recoverSegments } from './recovery/recover-segments.ts'
import type { StartDigestWorker } from './segment/digest-thread.ts'
import {
  parseSegmentFile,
  parseTopicDir,
  rangeDir,
  segmentBase,
  TOPICS_DIR,
  topicDir,
} from './segment/paths.ts'
import type { SegmentEngine, StoredSegment } from './segment/types.ts'
import { countIntact } from './segment/verifier.ts'
import { StagedFiles } from './staging/files.ts'
import { StagedLog } from './staging/log.ts'
import { listStaged } from './staging/staged.ts'
import { StagedStates } from './staging/states.ts'
import { StagedTails } from './staging/tails.ts'
import { SPACE_POLL_MS } from './timings.ts'
import { Trash } from './trash.ts'
import type {
  AppendCapacity,
  Catalog,
  FileTransfer,
  LogStore,
  LogStoreListener,
  LogStoreOptions,
  SegmentListener,
  SegmentLog,
  StagedPackage,
  StoreBudget,
} from './types.ts'
import { encodeSegmentEnd } from './wal/control.ts'
import { beginDataWal, type DataWal, syncObserver } from './wal/data-wal.ts'
import type { LogSyncs } from './wal/log-syncs.ts'
import { recoverLog } from './wal/recover.ts'
import { type LogIdentity, WAL_DIR } from './wal/types.ts'

/** The segment number under which the removal of a range's directory is tracked. */
const WHOLE_RANGE = -1
/** System topics may exceed the unflushed limit, so that producers do not hold up consumer groups. */
const SYSTEM_EXTRA_SHARE = 1 / 16
/** Non-fatal faults: space can be freed, and a concurrent deletion can remove files. */
const TRANSIENT_FAULTS: ReadonlySet<DiskFault> = new Set<DiskFault>(['full', 'not-found'])

export interface LogStoreEnv {
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly metrics?: Metrics
  readonly walSyncs?: LogSyncs
  readonly budget?: StoreBudget
  readonly digestWorker?: StartDigestWorker
  readonly alignedMemory?: AlignedMemory | undefined
  readonly identity: LogIdentity
  readonly catalog: Catalog
  readonly options: LogStoreOptions
  readonly listener: LogStoreListener
  /** For `repair`: mark unreadable segments as damaged and recover the rest. */
  readonly unreadableIsDamage?: boolean
}

/** Opens and recovers the store. Rejects with DATA_DIR_NEWER, STORAGE_FULL or a disk error. */
export async function openLogStore(env: LogStoreEnv): Promise<LogStore> {
  const disk = await new PackedDisk(env.disk).load(env.unreadableIsDamage ?? false)
  const store = new Store({ ...env, disk, catalog: new ProvisionalCatalog(env.catalog) })
  await store.open()
  return store
}

interface StoreEnv extends LogStoreEnv {
  readonly disk: PackedDisk
  readonly catalog: ProvisionalCatalog
}

class Store implements LogStore {
  private readonly env: StoreEnv
  private readonly engine: SegmentEngine
  private readonly stagedFiles: StagedFiles
  private readonly stagedLog: StagedLog
  private readonly states: StagedStates
  private readonly tails: StagedTails
  /** Serialises updates of the damage list. */
  private damageListUpdate: Promise<void> = Promise.resolve()
  private readonly trash: Trash
  private readonly inventory: InventoryWriter
  private readonly quarantined: Quarantine
  private readonly segments = new SegmentMap()
  private readonly pendingRemovals = new PendingRemovals()
  private readonly durableDirs: DurableDirs
  private wal: DataWal | undefined
  private readonly space: FreeSpace
  private refusing = false
  private timer: Timer | undefined
  private failed = false
  private closed = false

  constructor(env: StoreEnv) {
    this.env = env
    this.space = new FreeSpace(env.options.reserveBytes, env.log)
    this.durableDirs = new DurableDirs(env.disk)
    this.stagedFiles = new StagedFiles(env.disk, env.catalog, this.durableDirs)
    const failed = (error: Error): void => this.fail(error)
    this.stagedLog = new StagedLog({ ...env, failed })
    this.states = new StagedStates(this.stagedFiles, this.stagedLog)
    this.tails = new StagedTails(this.stagedFiles, this.stagedLog)
    this.trash = new Trash(env.disk)
    this.quarantined = new Quarantine(env)
    this.inventory = new InventoryWriter({ disk: env.disk, wal: () => this.openWal, failed })
    this.engine = openSegmentEngine({
      ...env,
      durableDirs: this.durableDirs,
      unreadableIsDamage: env.unreadableIsDamage ?? false,
      wal: () => this.openWal,
      releaseBelow: (lsn) => this.inventory.releaseBelow(lsn),
      quarantine: (segment, end) => this.quarantined.add(segment, end),
      recordEnd: (kind, key, end) => this.recordEnd(kind, key, end),
      synced: () => this.openWal.sync(),
      failed,
      onCapacityAvailable: () => this.onCapacityFreed(),
    })
  }

  get freeBytes(): number {
    return this.space.bytes
  }

  get totalBytes(): number {
    return this.space.totalBytes
  }

  get reserveBytes(): number {
    return this.env.options.reserveBytes
  }

  get roomBytes(): number {
    return this.space.roomBytes
  }

  get isFull(): boolean {
    return this.space.isFull
  }

  private get openWal(): DataWal {
    if (this.wal === undefined) throw new EastGuardError('NOT_READY', 'the WAL is not open yet')
    return this.wal
  }

  async open(): Promise<void> {
    const { disk, log, catalog } = this.env
    await this.trash.empty()
    await this.quarantined.load()
    await this.stagedLog.open()
    await disk.makeDir(TOPICS_DIR)
    await disk.syncDir('.')
    await disk.recover(log)
    const turn = (): Promise<void> => nextTurn(this.env.clock)
    const found = await recoverLog(disk, WAL_DIR, turn)
    const { recovering } = this.env.listener
    const recovery = { disk, log, catalog, engine: this.engine, recovering }
    const expected = await loadInventory(disk, found)
    await catalog.load(disk, found, expected, this.stagedLog.topicIds())
    const recovered = await recoverSegments(recovery, found)
    const unsealed = checkAgainstInventory(recovery, recovered, expected)
    // Persist damage before the old WAL is reused, or the next boot could not detect the loss.
    await rememberDamage(recovery, recovered)
    await this.inventory.begin(unsealed, expected.segments, found.endLsn)
    disk.onRecovered()
    for (const segment of recovered.values()) this.segments.set(segment)
    this.wal = await beginDataWal(found, {
      disk,
      clock: this.env.clock,
      random: this.env.random,
      log,
      dir: WAL_DIR,
      fileBytes: this.env.options.walFileBytes,
      sparesMax: () => this.space.walSparesMax(this.env.options),
      identity: this.env.identity,
      onSpace: () => this.onCapacityFreed(),
      syncs: this.env.walSyncs,
      onSynced: observeSyncs(syncObserver(this.env.metrics), this.env.budget),
      onRotated: () => {
        if (this.wal !== undefined) this.engine.onWalRotated()
      },
      onFailed: (error) => this.fail(error),
    })
    await this.pollSpace()
    if (found.endLsn > found.firstLsn) {
      log.info('the write-ahead log was recovered', { records: found.endLsn - found.firstLsn })
    }
  }

  capacity(bytes: number, isSystem: boolean = false): AppendCapacity {
    const { options } = this.env
    if (!this.space.fits(bytes, isSystem)) return this.refused('full')
    const wal = this.openWal
    if (!wal.hasCapacity(bytes)) {
      if (wal.blocked) this.space.markFull()
      return this.refused(wal.blocked ? 'full' : 'wait')
    }
    // With nothing unflushed, accept any size. An oversized batch would otherwise wait forever.
    const unflushed = this.engine.unflushedBytes
    const limit = options.unflushedBytesMax * (isSystem ? 1 + SYSTEM_EXTRA_SHARE : 1)
    if (unflushed > 0 && unflushed + bytes > limit) return this.refused('wait')
    this.space.bytes -= bytes * (options.diskWriters ?? 1)
    return 'ok'
  }

  private refused(capacity: AppendCapacity): AppendCapacity {
    this.refusing = true
    return capacity
  }

  private onCapacityFreed(): void {
    if (!this.refusing || this.failed || this.closed) return
    this.refusing = false
    this.env.listener.onCapacityAvailable()
  }

  private async pollSpace(): Promise<void> {
    try {
      const { freeBytes, totalBytes } = await this.env.disk.space()
      this.space.bytes = freeBytes
      this.space.totalBytes = totalBytes
    } catch (error) {
      this.env.log.warn('the free space of the disk cannot be read', { err: error })
    }
    if (this.closed) return
    this.inventory.onPoll()
    void this.quarantined.refresh()
    if (this.wal?.blocked !== true) this.space.resumeIfFreed()
    this.onCapacityFreed()
    this.timer = this.env.clock.after(SPACE_POLL_MS, () => void this.pollSpace())
  }

  commit(): void {
    this.openWal.commit()
  }

  create(key: SegmentKey, listener: SegmentListener): StoredSegment {
    const ofRange = this.pendingRemovals.get({ ...key, segment: WHOLE_RANGE })
    const pathFree = ofRange ?? this.pendingRemovals.get(key)
    const segment = this.engine.create(key, listener, pathFree)
    this.segments.set(segment)
    this.inventory.track(segment)
    return segment
  }

  find(key: SegmentKey): SegmentLog | undefined {
    return this.segments.get(key)
  }

  keys(of?: TopicId): readonly SegmentKey[] {
    const segments = of === undefined ? this.segments.all() : this.segments.ofTopic(of)
    return Array.from(segments, (segment) => segment.key)
  }

  async topics(): Promise<ReadonlySet<TopicId>> {
    const withDirs = await listTopics(this.env.disk)
    return new Set([...withDirs, ...this.segments.topics(), ...this.stagedLog.topicIds()])
  }

  hasFiles(topicId: TopicId): boolean {
    if (this.segments.hasTopic(topicId) || this.stagedLog.hasTopic(topicId)) return true
    // A removal finds its files by the topic's name.
    return this.pendingRemovals.hasTopic(topicId) || this.stagedFiles.mayHaveTopic(topicId)
  }

  async flush(): Promise<void> {
    await this.engine.flush()
    await this.inventory.checkpoint()
  }

  async quarantine(key: SegmentKey, end: number): Promise<void> {
    const segment = this.segments.get(key)
    if (segment === undefined || !discardsCommitted(segment, end)) return
    await this.engine.flush()
    await this.failOnDiskError(this.quarantined.add(segment, end))
  }

  private recordEnd(kind: number, key: SegmentKey, end: number): Promise<void> {
    return this.openWal.appendRecord(kind, encodeSegmentEnd(key, end)).synced
  }

  oldestSyncAgeMs(): number {
    return this.wal?.syncAgeMs ?? 0
  }

  stageState(key: SegmentKey, token: string, state: Uint8Array): Promise<void> {
    return this.failOnDiskError(this.states.stage(key, token, state))
  }

  async stageSnapshot(key: SegmentKey, token: string, staged: StagedPackage): Promise<void> {
    const { state, tail } = staged
    const writes = [this.states.stage(key, token, state)]
    if (tail !== undefined) writes.push(this.tails.stage(tail.of, token, tail.entries))
    // Wait for every write even after a failure, because the caller may then stage again.
    const ended = await Promise.allSettled(writes)
    const failed = ended.find((result) => result.status === 'rejected')
    if (failed !== undefined) await this.failOnDiskError(Promise.reject(failed.reason as Error))
  }

  loadTail(of: SegmentKey, token: string): Promise<readonly Entry[] | undefined> {
    return this.tails.load(of, token)
  }

  dropTail(of: SegmentKey, token: string): Promise<void> {
    return this.failOnDiskError(this.tails.drop(of, token))
  }

  staged(): ReturnType<LogStore['staged']> {
    return listStaged(this.stagedFiles, this.stagedLog)
  }

  draftState(): ReturnType<LogStore['draftState']> {
    return this.stagedFiles.draft(this.trash.newPath())
  }

  loadState(key: SegmentKey, token: string): ReturnType<LogStore['loadState']> {
    return this.states.load(key, token)
  }

  dropState(key: SegmentKey, token: string): Promise<void> {
    return this.failOnDiskError(this.states.drop(key, token))
  }

  keepState(key: SegmentKey, token: string): Promise<void> {
    return this.failOnDiskError(this.states.keep(key, token))
  }

  /** Fails the store on a non-transient disk error. As in the WAL, a sync is never retried. */
  private async failOnDiskError<T>(work: Promise<T>): Promise<T> {
    try {
      return await work
    } catch (error) {
      if (error instanceof DiskError && !TRANSIENT_FAULTS.has(error.fault)) this.fail(error)
      throw error
    }
  }

  dropSegments(keys: readonly SegmentKey[]): Promise<void> {
    return this.failOnDiskError(this.pendingRemovals.track(keys, this.removeSegments(keys)))
  }

  replaceSegment(key: SegmentKey): Promise<void> {
    return this.failOnDiskError(this.pendingRemovals.track([key], this.removeDamaged(key)))
  }

  private async removeDamaged(key: SegmentKey): Promise<void> {
    const { catalog } = this.env
    const text = keyText(key)
    const known = Array.from(catalog.segments()).find((each) => keyText(each.key) === text)
    assert(
      known?.endEntry !== undefined && known.hasOtherReplicas === true,
      'only a sealed segment with other replicas can be replaced',
    )
    const segment = this.segments.get(key)
    this.segments.delete(key)
    await segment?.retire()
    const name = catalog.topicName(key.topicId)
    if (name === undefined) return
    const base = segmentBase(name, key)
    await this.trash.remove(DATA_EXTENSIONS.map((extension) => `${base}.${extension}`))
    // Clear the damage mark last, so that a crash cannot leave damaged files unmarked.
    await this.forgetDamage(key)
  }

  canReceiveFile(key: SegmentKey, endEntry: number): boolean {
    const old = this.segments.get(key)
    if (old === undefined) return true
    const isWithin = old.end <= endEntry && old.knownHighWatermark <= endEntry
    return isWithin && old.flushedEnd === old.end && !old.isPacked
  }

  async receiveFile(key: SegmentKey, transfer: FileTransfer): Promise<SegmentLog> {
    const { env, trash, durableDirs, space } = this
    const { digestThreads } = this.engine
    const turn = (): Promise<void> => nextTurn(env.clock)
    const file = new IncomingFile(
      { ...env, trash, durableDirs, space, digestThreads, turn },
      key,
      transfer,
    )
    try {
      await this.failOnDiskError(file.receive())
      return await this.failOnDiskError(this.adopt(key, transfer, file))
    } finally {
      await this.failOnDiskError(file.close())
    }
  }

  private async adopt(
    key: SegmentKey,
    transfer: FileTransfer,
    file: IncomingFile,
  ): Promise<SegmentLog> {
    const { endEntry, digest, fileBytes } = transfer
    const name = this.env.catalog.topicName(key.topicId)
    if (name === undefined || !transfer.isNeeded() || !this.canReceiveFile(key, endEntry))
      throw new EastGuardError('NOT_READY', 'the segment has changed while it was copied')
    const base = segmentBase(name, key)
    const retired = this.segments.get(key)?.retire()
    const segment = this.create(key, { durable: () => {} })
    await segment.adopt({ base, endEntry, digest, fileBytes, bytes: file.entryBytes }, async () => {
      await retired
      if (segment.retired) return
      await file.moveTo(base)
      await this.forgetDamage(key)
    })
    return segment
  }

  private async forgetDamage(key: SegmentKey): Promise<void> {
    const { disk } = this.env
    this.damageListUpdate = this.damageListUpdate
      .catch(() => {})
      .then(() => forgetSegmentDamage(disk, key))
    await this.damageListUpdate
  }

  async clearDamageIfIntact(key: SegmentKey, end: number): Promise<boolean> {
    const segment = this.segments.get(key)
    if (segment === undefined || (await countIntact(segment, end)) < end) return false
    await this.quarantine(key, end)
    // A seal can cut committed entries from the file, but not from the cache.
    if (segment.highWatermark > Math.max(end, segment.flushedEnd)) return false
    await this.failOnDiskError(segment.verifier.rewriteCorruptPage())
    await this.failOnDiskError(this.forgetDamage(key))
    segment.clearDamage(end)
    return true
  }

  private async removeSegments(keys: readonly SegmentKey[]): Promise<void> {
    // Unregister all keys before any await, so that a recreated segment is not removed.
    const removed = keys.map((key) => this.segments.get(key))
    for (const key of keys) this.segments.delete(key)
    for (const segment of removed) await segment?.retire()
    const { disk, catalog } = this.env
    await removeFromPacks(disk, catalog, keys)
    for await (const paths of filesOfSegments(disk, catalog, keys)) await this.trash.remove(paths)
  }

  dropRange(topicId: TopicId, range: number): Promise<void> {
    const key = { topicId, range, segment: WHOLE_RANGE }
    return this.failOnDiskError(this.pendingRemovals.track([key], this.removeRange(key)))
  }

  private async removeRange(key: SegmentKey): Promise<void> {
    this.stagedLog.dropWhere(key, () => true)
    const keys = this.keys(key.topicId).filter(({ range }) => range === key.range)
    await Promise.all([...this.pendingRemovals.ofTopic(key.topicId), this.removeSegments(keys)])
    const name = this.env.catalog.topicName(key.topicId)
    if (name === undefined) return
    await this.trash.remove([rangeDir(name, key)])
    this.durableDirs.forgetDir(key.topicId, rangeDir(name, key))
  }

  dropTopic(topicId: TopicId, name?: string): Promise<void> {
    return this.failOnDiskError(
      this.removeTopic(topicId, this.env.catalog.directoryName(topicId, name)),
    )
  }

  private async removeTopic(topicId: TopicId, name: string | undefined): Promise<void> {
    for (const segment of this.segments.ofTopic(topicId)) {
      this.segments.delete(segment.key)
      await segment.retire()
    }
    // Wait for staged writes, which could otherwise recreate the directory.
    await Promise.all([this.stagedFiles.forget(topicId), this.stagedLog.dropTopic(topicId)])
    const dir = name === undefined ? undefined : topicDir(name, topicId)
    await this.trash.remove(dir === undefined ? await dirsOfTopic(this.env.disk, topicId) : [dir])
    this.durableDirs.forget(topicId)
  }

  private fail(error: Error): void {
    if (this.failed) return
    this.failed = true
    void this.inventory.stop()
    this.env.listener.failed(error)
  }

  stopWaitingForSpace(): void {
    this.wal?.stopWaitingForSpace()
  }

  async close(flushWithinMs?: number): Promise<void> {
    this.closed = true
    this.stopWaitingForSpace()
    this.timer?.cancel()
    try {
      if (!this.failed) {
        // On a full disk the WAL queue may not drain. Nothing in it was acknowledged.
        await this.openWal.drain()
        const flushed = this.engine.flush(true)
        if (flushWithinMs === undefined) await flushed
        else
          await within(
            this.env.clock,
            deadlineIn(this.env.clock, flushWithinMs),
            'the flush',
            flushed,
          )
      }
    } catch (error) {
      // Whatever could not be flushed is in the WAL, and the next start flushes it.
      this.env.log.warn(
        'the flush at shutdown did not finish; the next start will replay the WAL',
        {
          err: error,
        },
      )
    }
    await this.engine.close()
    await this.stagedLog.close()
    await this.inventory.checkpoint()
    await this.inventory.stop()
    await this.wal?.close().catch((error: unknown) => {
      this.env.log.warn('the write-ahead log did not close cleanly', { err: error })
    })
  }
}

/** Local segments indexed by topic and key, so that deleting a topic needs no full scan. */
class SegmentMap {
  private readonly byTopic = new Map<TopicId, Map<string, StoredSegment>>()

  get(key: SegmentKey): StoredSegment | undefined {
    return this.byTopic.get(key.topicId)?.get(keyText(key))
  }

  set(segment: StoredSegment): void {
    const { key } = segment
    const own = this.byTopic.get(key.topicId) ?? new Map<string, StoredSegment>()
    this.byTopic.set(key.topicId, own.set(keyText(key), segment))
  }

  delete(key: SegmentKey): void {
    const own = this.byTopic.get(key.topicId)
    own?.delete(keyText(key))
    if (own?.size === 0) this.byTopic.delete(key.topicId)
  }

  /** Returns a copy, so the caller may modify the map while iterating. */
  ofTopic(topicId: TopicId): readonly StoredSegment[] {
    return [...(this.byTopic.get(topicId)?.values() ?? [])]
  }

  hasTopic(topicId: TopicId): boolean {
    return this.byTopic.has(topicId)
  }

  topics(): Iterable<TopicId> {
    return this.byTopic.keys()
  }

  *all(): Generator<StoredSegment> {
    for (const own of this.byTopic.values()) yield* own.values()
  }
}

/**
 * The segments whose files are being removed. A segment that is recreated under the same key waits
 * for the removal before it creates its file.
 */
class PendingRemovals {
  private readonly byTopic = new Map<TopicId, Map<string, Promise<unknown>>>()

  /** Returns `work`. */
  track(keys: readonly SegmentKey[], work: Promise<void>): Promise<void> {
    for (const key of keys) {
      const text = keyText(key)
      const own = this.byTopic.get(key.topicId) ?? new Map<string, Promise<unknown>>()
      const over = Promise.allSettled([own.get(text), work]).then(() => {
        if (own.get(text) !== over) return
        own.delete(text)
        if (own.size === 0) this.byTopic.delete(key.topicId)
      })
      this.byTopic.set(key.topicId, own.set(text, over))
    }
    return work
  }

  /** Resolves when the segment's removals have ended, in whatever way. */
  get(key: SegmentKey): Promise<unknown> | undefined {
    return this.byTopic.get(key.topicId)?.get(keyText(key))
  }

  ofTopic(topicId: TopicId): Iterable<Promise<unknown>> {
    return this.byTopic.get(topicId)?.values() ?? []
  }

  hasTopic(topicId: TopicId): boolean {
    return this.byTopic.has(topicId)
  }
}

/** Removes those of the segments that are packed, with one rewrite of each pack. */
async function removeFromPacks(
  disk: PackedDisk,
  catalog: Catalog,
  keys: readonly SegmentKey[],
): Promise<void> {
  const removals = keys.map(async (key) => {
    const topicName = catalog.topicName(key.topicId)
    if (topicName !== undefined) await disk.removePacked(logPathOf({ topicName, key }))
  })
  await Promise.all(removals)
}

/** Yields the segments' files, one directory at a time. */
async function* filesOfSegments(
  disk: Disk,
  catalog: Catalog,
  keys: readonly SegmentKey[],
): AsyncGenerator<readonly string[]> {
  const byDir = new Map<string, Set<number>>()
  for (const key of keys) {
    const name = catalog.topicName(key.topicId)
    if (name === undefined) continue
    const dir = rangeDir(name, key)
    const numbers = byDir.get(dir) ?? new Set()
    byDir.set(dir, numbers.add(key.segment))
  }
  for (const [dir, numbers] of byDir) {
    const files = (await listIfExists(disk, dir)).filter((file) => {
      const part = parseSegmentFile(file.name)
      return part !== undefined && numbers.has(part.segment)
    })
    yield files.map((file) => `${dir}/${file.name}`)
  }
}

/** Finds a topic's directories by id alone. */
async function dirsOfTopic(disk: Disk, topicId: TopicId): Promise<readonly string[]> {
  const dirs = await listIfExists(disk, TOPICS_DIR)
  const own = dirs.filter((dir) => parseTopicDir(dir.name)?.id === topicId)
  return own.map((dir) => `${TOPICS_DIR}/${dir.name}`)
}
