// Finds, checks and locks the WAL, and moves it when `wal_dir` has changed.
//
// The log is in `wal/` of the data directory or of `wal_dir`, and node.json says which. A move
// copies the files before the log is opened, and one write of node.json switches over:
//
//                              node.json                    the broker's log is in
//                              dir        discard
//   1  announce the copy       old        new               old
//   2  copy and sync           old        new               old
//   3  switch                  new        old               new
//   4  remove the old files    new        old               new
//   5  finish                  new                          new
//
// After a crash, the next start removes the files in `discard` and begins again, with whichever
// setting it has. No other log files are ever removed or overwritten.
//
// If the recorded directory has no valid log and the configured one has, the operator has moved,
// remounted or restored it, and it is used where it is.
//
// A data directory at a new path may be a copy, whose node.json names the original's log. It
// therefore opens no directory but the configured one.

import { assert } from '../../base/assert.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Disk, DiskError, type DiskLock } from '../../ports/disk.ts'
import type { Log } from '../../ports/log.ts'
import { staleAgainstInventory } from '../inventory/check.ts'
import { readLogIdentity } from '../wal/recover.ts'
import { WAL_DIR } from '../wal/types.ts'
import { type LogFault, logFault } from './log-faults.ts'
import { IN_DATA_DIR, type NodeRecord, writeNodeFile } from './node-file.ts'
import {
  describeWal,
  elsewhereError,
  inUseError,
  MISSING_IN_DATA_DIR,
  noDirectoryError,
  occupiedError,
  relocatedError,
  unusableError,
  walFaultError,
} from './wal-errors.ts'
import { copyWal, isSameWalDir, makeWalDir, removeWal, rootExists, walFiles } from './wal-files.ts'

export const LOCK_FILE = 'lock'

export interface WalDirOptions {
  /** An absolute path, or IN_DATA_DIR. */
  readonly dir: string
  /** The absolute path of the data directory. */
  readonly dataDir: string
  /** Does no IO. */
  readonly openDisk: (dir: string) => Disk
  readonly log: Log
}

export class WalLocation {
  private readonly data: Disk
  private readonly wanted: string
  private readonly options: WalDirOptions | undefined
  private readonly locked = new Map<string, { readonly disk: Disk; readonly lock: DiskLock }>()
  /** The directory of the broker's log, once it is found. */
  private dir: string = IN_DATA_DIR
  private isRelocated = false

  /** The caller holds the lock of `data`. */
  constructor(data: Disk, options: WalDirOptions | undefined) {
    this.data = data
    this.wanted = options?.dir ?? IN_DATA_DIR
    this.options = options
  }

  /** The disk that holds `wal/`. */
  get disk(): Disk {
    return this.diskOf(this.dir)
  }

  /** Changes only locks. `record` is undefined for a new data directory. */
  async find(record: NodeRecord | undefined): Promise<void> {
    const { wanted } = this
    const recorded = record === undefined ? wanted : (record.wal?.dir ?? IN_DATA_DIR)
    if (!(await this.lock(wanted)) && (record === undefined || recorded !== wanted))
      throw noDirectoryError(wanted)
    this.isRelocated = record?.wal !== undefined && record.wal.dataDir !== this.dataDir
    if (record !== undefined && this.isOfAnother(recorded)) return await this.findCopy(record)
    const refusal = await this.refusalOf(recorded, record)
    this.dir = recorded
    const isOccupied = recorded !== wanted && (await this.isOccupied(wanted, record))
    if (refusal === undefined && !isOccupied) return
    if (refusal === undefined)
      throw occupiedError(wanted, recorded, await this.headerFault(wanted, record))
    // After an interrupted move, the other directory may hold part of the files.
    if (!isOccupied || record?.wal?.discard !== undefined) throw refusal
    const second = await this.refusalOf(wanted, record)
    if (second !== undefined) throw second
    this.dir = wanted
  }

  /**
   * For repair, which never moves the log. It does not open the recorded directory unless told to,
   * because a copy of a data directory names the log of the original. It also accepts a log that
   * disagrees with the inventory, whose loss it then reports.
   */
  async findAsGiven(record: NodeRecord): Promise<void> {
    const recorded = record.wal?.dir ?? IN_DATA_DIR
    const dir = recorded === IN_DATA_DIR ? recorded : this.wanted
    const fault = (await this.lock(dir)) ? await this.headerFault(dir, record) : MISSING
    if (dir !== recorded && (fault?.kind === 'missing' || record.wal?.discard !== undefined))
      throw elsewhereError(recorded)
    if (fault !== undefined)
      throw record.wal === undefined ? partError(WAL_DIR, fault) : walFaultError(dir, fault)
    this.dir = dir
  }

  /** Whether a start would find a log to use. */
  async isAvailable(record: NodeRecord): Promise<boolean> {
    for (const dir of [record.wal?.dir ?? IN_DATA_DIR, this.wanted]) {
      const refusal = await this.refusalOf(dir, record)
      if (refusal === undefined) return true
      if (refusal.code !== 'DATA_DIR_MISMATCH') throw refusal
    }
    return false
  }

  /** `record` with the directory that was found. */
  recordedIn(record: NodeRecord): NodeRecord {
    return this.located(record, this.dir, record.wal?.discard)
  }

  /** Moves the log that was found to the configured directory. Returns the record to write next. */
  async settle(found: NodeRecord): Promise<NodeRecord> {
    const { wanted } = this
    if (this.isRelocated && this.dir !== IN_DATA_DIR && this.dir === found.wal?.dir) {
      const text = 'the data directory has a new path, and takes over the write-ahead log'
      this.options?.log.warn(text, { walDir: this.dir, previousDataDir: found.wal.dataDir })
    }
    let record = await this.finishMove(this.recordedIn(found))
    if (this.dir !== wanted) {
      const from = this.dir
      this.options?.log.info('moving the write-ahead log', {
        from: nameOf(from),
        to: nameOf(wanted),
      })
      await writeNodeFile(this.data, this.located(record, from, wanted))
      await this.copyTo(wanted)
      record = this.located(record, wanted, from)
      await writeNodeFile(this.data, record)
      this.dir = wanted
      record = await this.finishMove(record)
    }
    if (wanted !== IN_DATA_DIR) await makeWalDir(this.disk)
    await this.release((dir) => dir !== wanted)
    return record
  }

  close(): Promise<void> {
    return this.release(() => true)
  }

  private get dataDir(): string {
    return this.options?.dataDir ?? ''
  }

  /** Whether the directory may be in use by the original of this data directory. */
  private isOfAnother(dir: string): boolean {
    return this.isRelocated && dir !== IN_DATA_DIR && dir !== this.wanted
  }

  private async findCopy(record: NodeRecord): Promise<void> {
    const { wal } = record
    assert(wal !== undefined, 'the recorded log is outside the data directory')
    if (wal.discard !== undefined || (await walFiles(this.diskOf(this.wanted))).length === 0)
      throw relocatedError(wal.dir, wal.dataDir)
    const refusal = await this.refusalOf(this.wanted, record)
    if (refusal !== undefined) throw refusal
    this.dir = this.wanted
  }

  private located(record: NodeRecord, dir: string, discard: string | undefined): NodeRecord {
    const isDefault = dir === IN_DATA_DIR && discard === undefined
    return { ...record, wal: isDefault ? undefined : { dir, discard, dataDir: this.dataDir } }
  }

  private async copyTo(dir: string): Promise<void> {
    const target = this.diskOf(dir)
    assert((await walFiles(target)).length === 0, 'a log is copied only to an empty directory')
    try {
      await copyWal(this.disk, target)
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      // The partial copy may hold the last free space. If this fails, the next start removes it.
      await removeWal(target).catch(() => undefined)
      const what = `${describeWal(this.dir)} cannot be moved to ${nameOf(dir)}, and stays where it is`
      throw unusableError(what, error)
    }
  }

  private async finishMove(record: NodeRecord): Promise<NodeRecord> {
    const dir = record.wal?.discard
    if (dir === undefined) return record
    // Its predecessor may have been killed before the switch was durable.
    await writeNodeFile(this.data, record)
    if (await this.mayDiscard(dir, record)) await removeWal(this.diskOf(dir))
    else {
      const fields = { dir: nameOf(dir) }
      this.options?.log.warn('files left by a move of the write-ahead log were not removed', fields)
    }
    return this.located(record, this.dir, undefined)
  }

  /** False if the directory is unavailable, or holds anything but a copy of the broker's log. */
  private async mayDiscard(dir: string, record: NodeRecord): Promise<boolean> {
    if (this.isOfAnother(dir)) return false
    const isLocked = await this.lock(dir).catch((error: unknown) => {
      if (error instanceof EastGuardError && dir !== this.wanted) return false
      throw error
    })
    if (!isLocked || (await isSameWalDir(this.diskOf(dir), this.disk))) return false
    const copy = await readLogIdentity(this.diskOf(dir), WAL_DIR)
    if (copy === undefined) return true
    const own = await readLogIdentity(this.disk, WAL_DIR)
    const isForeign = logFault(copy, record, 'walBoots')?.kind === 'foreign'
    return !isForeign && copy.bootCount <= (own?.bootCount ?? 0)
  }

  private async isOccupied(dir: string, record: NodeRecord | undefined): Promise<boolean> {
    if ((await walFiles(this.diskOf(dir))).length === 0) return false
    if (record?.wal?.discard !== dir || !(await this.lock(record.wal.dir))) return true
    return !(await this.mayDiscard(dir, record))
  }

  private async refusalOf(
    dir: string,
    record: NodeRecord | undefined,
  ): Promise<EastGuardError | undefined> {
    try {
      if (!(await this.lock(dir))) return walFaultError(dir, MISSING)
      let fault = await this.headerFault(dir, record)
      // The data directory's own log is restored together with it, so it needs no second scan.
      const isApart = dir !== IN_DATA_DIR || record?.wal !== undefined || this.wanted !== dir
      if (isApart) fault ??= await staleAgainstInventory(this.data, this.diskOf(dir))
      if (fault === undefined) return undefined
      return isApart ? walFaultError(dir, fault) : partError(WAL_DIR, fault)
    } catch (error) {
      if (error instanceof EastGuardError && error.code === 'DATA_DIR_IN_USE') return error
      if (!(error instanceof DiskError)) throw error
      throw unusableError(`${describeWal(dir)} cannot be used`, error)
    }
  }

  private async headerFault(
    dir: string,
    record: NodeRecord | undefined,
  ): Promise<LogFault | undefined> {
    return logFault(await readLogIdentity(this.diskOf(dir), WAL_DIR), record, 'walBoots')
  }

  /** False if the directory does not exist. It is never created: its device may be unmounted. */
  private async lock(dir: string): Promise<boolean> {
    if (dir === IN_DATA_DIR || this.locked.has(dir)) return true
    assert(this.options !== undefined, 'a WAL outside the data directory needs `openDisk`')
    const disk = this.options.openDisk(dir)
    try {
      if (!(await rootExists(disk))) return false
      this.locked.set(dir, { disk, lock: await disk.lock(LOCK_FILE) })
      return true
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      if (error.fault === 'locked') throw inUseError(dir, error)
      throw unusableError(`wal_dir ${dir} cannot be used`, error)
    }
  }

  private async release(isUnused: (dir: string) => boolean): Promise<void> {
    for (const [dir, { lock }] of this.locked) {
      if (!isUnused(dir)) continue
      this.locked.delete(dir)
      await lock.release()
    }
  }

  private diskOf(dir: string): Disk {
    const disk = dir === IN_DATA_DIR ? this.data : this.locked.get(dir)?.disk
    assert(disk !== undefined, 'a directory is locked before it is used')
    return disk
  }
}

const MISSING: LogFault = { kind: 'missing', text: 'is missing: the directory does not exist' }

/** For a log in the data directory. */
export function partError(dir: string, { kind, text }: LogFault): EastGuardError {
  const remedy = dir === WAL_DIR && kind === 'missing' && { hint: MISSING_IN_DATA_DIR }
  return new EastGuardError('DATA_DIR_MISMATCH', `${dir}/ ${text}`, {
    detail: { part: dir },
    ...remedy,
  })
}

function nameOf(dir: string): string {
  return dir === IN_DATA_DIR ? 'the data directory' : dir
}
