// Rotation, preallocation and recycling of a log's files.
//
//     live, oldest first                current            spares
//   [ 7 ] [ 8 ] [ 9 ]                   [ 10 ]             [ 11 ]
//     |  released                          ^ rotate: the header makes it live
//     +---- rename to 12, a spare again ---------------------------^
//
// Files are preallocated because overwriting avoids file system journalling, and because space must
// be guaranteed before an entry is numbered. A released file is renamed to the next sequence
// number; a new salt invalidates its old records. Renames are synced one at a time, so a gap in the
// sequence always means damage.

import { assert } from '../../base/assert.ts'
import { getU32 } from '../../base/bytes.ts'
import { sleep } from '../../base/timing.ts'
import type { Clock } from '../../ports/clock.ts'
import { type Disk, type DiskFile, isDiskFullError } from '../../ports/disk.ts'
import type { Log } from '../../ports/log.ts'
import type { Random } from '../../ports/random.ts'
import {
  fileName,
  HEADER_PAGE_BYTES,
  LOG_FORMAT_VERSION,
  RECORDS_AT,
  writeHeader,
} from './header.ts'
import type { LogSyncs } from './log-syncs.ts'
import { GROUP_BYTES } from './record.ts'
import type { LogIdentity } from './types.ts'

/** Reserved at the end of every file, so that a sync mark always fits. */
const TAIL_BYTES = HEADER_PAGE_BYTES
const SPARES_AHEAD = 1
/** More released files than this, or than `sparesMax`, are deleted instead of kept. */
const SPARES_MAX = 8
const RETRY_MS = 1000
/** Preallocation writes and syncs this many bytes per step. */
const SPACE_STEP_BYTES = 1024 * 1024
/** After each step, preallocation pauses this many times as long, up to the maximum. */
const PAUSE_FACTOR = 20
const PAUSE_MS_MAX = 100
export const TEMPORARY_NAME = 'new.tmp'

export interface LogOptions {
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly dir: string
  readonly fileBytes: number
  /** Keeps more released files, which a busy log would otherwise have to preallocate again. */
  sparesMax?(): number
  readonly identity: LogIdentity
  /** Space may be available again, so a rejected append can be retried. */
  onSpace(): void
  /** A group commit took this long to write and sync. */
  onSynced?(ms: number): void
  readonly syncs?: LogSyncs | undefined
  /** Another file has become the current one. */
  onRotated(): void
  /** A write or sync failed: nothing more is reported, the process must stop. Called once. */
  onFailed(error: Error): void
}

export interface LogFilesOptions extends LogOptions {
  readonly generation: number
}

/** A file on disk that is not open: its name's sequence and its length. */
export interface IdleFile {
  readonly sequence: number
  readonly bytes: number
  /** Set if the length is known to be durable. Not set for files left by an earlier process. */
  readonly sure?: true
}

interface ClosedFile extends IdleFile {
  /** The LSN after the file's last record. */
  readonly endLsn: number
}

interface OpenFile extends IdleFile {
  /** A write is durable when it returns. */
  readonly durable: DiskFile
  readonly salt: number
}

export class LogFiles {
  private readonly options: LogFilesOptions
  private open: OpenFile | undefined
  private readonly closed: ClosedFile[] = []
  private readonly released: IdleFile[]
  /** Files of earlier generations. Recovery needs them until this generation has a file. */
  private retained: readonly IdleFile[]
  private readonly spares: IdleFile[]
  private nextSequence: number
  private preparing: Promise<void> | undefined
  private noSpace = false
  private stopped = false
  /** A caller is waiting for the spares. */
  private awaited = false
  /** Where the next group goes in the current file. */
  position = 0

  /** `used` are files of earlier generations. They are recycled after the first rotation. */
  constructor(options: LogFilesOptions, used: readonly IdleFile[], spares: readonly IdleFile[]) {
    this.options = options
    this.retained = used
    // A spare numbered below a used file must be renamed too. Otherwise recycling the used file
    // would leave a gap that looks like damage. A power loss that undoes a header causes this.
    const usedUpTo = Math.max(0, ...used.map((file) => file.sequence))
    this.spares = spares
      .filter((file) => file.sequence > usedUpTo)
      .sort((a, b) => a.sequence - b.sequence)
    this.released = spares.filter((file) => file.sequence < usedUpTo)
    const all = [...used, ...spares].map((file) => file.sequence)
    this.nextSequence = Math.max(0, ...all) + 1
  }

  get durable(): DiskFile {
    return this.current.durable
  }
  get salt(): number {
    return this.current.salt
  }
  /** Bytes that groups may still take in the current file. */
  get remaining(): number {
    return this.open === undefined ? 0 : usable(this.open.bytes) - this.position
  }
  /** How many sync marks fit after the last group. */
  get marksLeft(): number {
    return Math.floor((this.current.bytes - this.position) / GROUP_BYTES)
  }
  get spareBytes(): number {
    let bytes = 0
    for (const spare of this.spares) bytes += usable(spare.bytes)
    return bytes
  }
  get inUse(): number {
    return this.closed.length + 1
  }
  /** The end LSN of the oldest file in use. Undefined if that is the current file. */
  get oldestEndLsn(): number | undefined {
    return this.closed[0]?.endLsn
  }
  /** True when the disk has no space for the next file. */
  get blocked(): boolean {
    return this.noSpace
  }

  /** False until the first rotation, which fails on a full disk. */
  get hasCurrent(): boolean {
    return this.open !== undefined
  }

  private get current(): OpenFile {
    assert(this.open !== undefined, 'the log must have a current file')
    return this.open
  }

  /**
   * Makes a spare the current file, its header on disk. False when there is no space: then nothing has changed,
   * and `onSpace` says when to try again.
   */
  async rotate(firstLsn: number, floorLsn: number, groupBytes: number): Promise<boolean> {
    if (this.spares.length === 0) {
      void this.prepareSpares()
      await this.settled()
    }
    const spare = this.spares.shift()
    if (spare === undefined) return false
    const { disk, identity, generation, random } = this.options
    const path = this.path(spare.sequence)
    const plain = await disk.open(path, { mode: 'write' })
    const bytes = await this.settleLength(plain, spare, groupBytes)
    await plain.close()
    if (bytes === undefined) {
      this.spares.unshift(spare)
      this.startRetry()
      return false
    }
    const salt = getU32(random.bytes(4), 0)
    const durable = await disk.open(path, { mode: 'write', durable: true, padded: true })
    const sequence = spare.sequence
    const version = LOG_FORMAT_VERSION
    await writeHeader(durable, {
      version,
      identity,
      generation,
      sequence,
      salt,
      firstLsn,
      floorLsn,
      fileBytes: bytes,
    })
    if (this.open !== undefined) {
      const { sequence: before, bytes: length } = this.open
      this.closed.push({ sequence: before, bytes: length, sure: true, endLsn: firstLsn })
      await this.open.durable.close()
    }
    this.open = { sequence, bytes, durable, salt }
    this.position = RECORDS_AT
    this.released.push(...this.retained)
    this.retained = []
    this.options.onRotated()
    void this.prepareSpares()
    return true
  }

  /**
   * Makes the file's length durable, growing it if one record needs more. Returns the length, or
   * undefined if the disk is full.
   */
  private async settleLength(
    file: DiskFile,
    spare: IdleFile,
    groupBytes: number,
  ): Promise<number | undefined> {
    const fits = groupBytes <= usable(spare.bytes)
    if (fits && spare.sure === true) return spare.bytes
    const bytes = fits ? spare.bytes : RECORDS_AT + groupBytes + TAIL_BYTES
    try {
      await file.allocate(bytes)
      // The header records the length. Rewrite the last page, which a sync might skip as clean.
      if (spare.sure !== true) await file.write([new Uint8Array(TAIL_BYTES)], bytes - TAIL_BYTES)
      await file.sync()
      return bytes
    } catch (error) {
      if (!isDiskFullError(error)) throw error
      await file.truncate(spare.bytes)
      return undefined
    }
  }

  /** Frees files with only records below `floorLsn`. That floor must already be durable. */
  release(floorLsn: number): void {
    let oldest = this.closed[0]
    while (oldest !== undefined && oldest.endLsn <= floorLsn) {
      this.released.push(oldest)
      this.closed.shift()
      oldest = this.closed[0]
    }
    void this.prepareSpares()
  }

  /** Recycles released files and preallocates spares in the background, one at a time. */
  private prepareSpares(): Promise<void> {
    this.preparing ??= this.prepareAll().finally(() => {
      this.preparing = undefined
      this.awaited = false
    })
    return this.preparing
  }

  /** Stops pausing the preallocation that is under way. */
  expedite(): void {
    this.awaited = this.preparing !== undefined
  }

  private async prepareAll(): Promise<void> {
    try {
      while (!this.stopped && (await this.prepareOne())) this.options.onSpace()
    } catch (error) {
      this.options.onFailed(error as Error)
    }
  }

  /** Recycles, deletes or creates one file. False if no progress is possible. */
  private async prepareOne(): Promise<boolean> {
    const file = this.released.shift()
    if (file !== undefined) {
      const sparesMax = Math.max(SPARES_MAX, this.options.sparesMax?.() ?? 0)
      await (this.spares.length < sparesMax ? this.reuse(file) : this.discard(file))
      this.noSpace = false
      return true
    }
    if (this.spares.length >= SPARES_AHEAD || this.noSpace) return false
    try {
      await this.make()
      return true
    } catch (error) {
      if (!isDiskFullError(error)) throw error
      await this.options.disk.remove(`${this.options.dir}/${TEMPORARY_NAME}`)
      this.options.log.warn(
        'No disk space for the next log file; writing stops when this one is full',
        {
          dir: this.options.dir,
        },
      )
      this.startRetry()
      return false
    }
  }

  private startRetry(): void {
    this.noSpace = true
    this.options.clock.after(RETRY_MS, () => {
      if (this.stopped) return
      this.noSpace = false
      void this.prepareSpares().then(() => this.options.onSpace())
    })
  }

  private async reuse(file: IdleFile): Promise<void> {
    const { disk, dir, fileBytes } = this.options
    const from = this.path(file.sequence)
    const bytes = file.bytes === fileBytes ? fileBytes : await this.resize(from, file.bytes)
    const sequence = this.nextSequence++
    await disk.rename(from, this.path(sequence))
    await disk.syncDir(dir)
    this.spares.push({ sequence, bytes, ...(file.sure && { sure: file.sure }) })
  }

  /** Resizes a file to the configured size. On a full disk it keeps its old size. */
  private async resize(path: string, bytes: number): Promise<number> {
    const { disk, fileBytes } = this.options
    const open = await disk.open(path, { mode: 'write' })
    let length = fileBytes
    try {
      if (bytes > fileBytes) await open.truncate(fileBytes)
      else await open.allocate(fileBytes)
    } catch (error) {
      if (!isDiskFullError(error)) throw error
      await open.truncate(bytes)
      length = bytes
    }
    await open.sync()
    await open.close()
    return length
  }

  private async discard(file: IdleFile): Promise<void> {
    await this.options.disk.remove(this.path(file.sequence))
    await this.options.disk.syncDir(this.options.dir)
  }

  private async make(): Promise<void> {
    const { disk, dir, fileBytes, identity } = this.options
    const temporary = `${dir}/${TEMPORARY_NAME}`
    await disk.remove(temporary)
    const file = await disk.open(temporary, { mode: 'create-new' })
    try {
      await this.preallocate(file)
      await writeHeader(file, {
        version: LOG_FORMAT_VERSION,
        identity,
        generation: 0,
        sequence: 0,
        salt: 0,
        firstLsn: 0,
        floorLsn: 0,
        fileBytes,
      })
      await file.sync()
    } finally {
      await file.close()
    }
    const sequence = this.nextSequence++
    await disk.rename(temporary, this.path(sequence))
    await disk.syncDir(dir)
    this.spares.push({ sequence, bytes: fileBytes, sure: true })
  }

  /** Preallocates in steps with pauses, so that commits do not wait for one large sync. */
  private async preallocate(file: DiskFile): Promise<void> {
    const { clock, fileBytes } = this.options
    for (let at = 0; at < fileBytes; ) {
      const startMs = clock.monotonic()
      at = Math.min(fileBytes, at + SPACE_STEP_BYTES)
      await file.allocate(at)
      await file.sync()
      const elapsedMs = clock.monotonic() - startMs
      // Keep on course to finish before the current file is half full.
      const urgent = this.stopped || this.awaited || 2 * (fileBytes - this.remaining) > at
      if (urgent || elapsedMs === 0 || at === fileBytes) continue
      const pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * elapsedMs)
      await sleep(clock, pauseMs)
    }
  }

  private path(sequence: number): string {
    return `${this.options.dir}/${fileName(sequence)}`
  }

  /** Waits for background recycling and preallocation. */
  async settled(): Promise<void> {
    this.expedite()
    await this.preparing
  }

  async close(): Promise<void> {
    this.stopped = true
    await this.preparing
    await this.open?.durable.close()
  }
}

function usable(fileBytes: number): number {
  return fileBytes - TAIL_BYTES
}
