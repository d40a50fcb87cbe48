// A segment's file, opened on use and evicted when another file needs its descriptor. A file with
// unsynced writes is synced before eviction, because a later descriptor might not see their errors.
// Derived files are exempt: they can be rebuilt.

import { assert } from '../../base/assert.ts'
import { getU32 } from '../../base/bytes.ts'
import type { Access, Disk, DiskFile, OpenOptions } from '../../ports/disk.ts'
import { BLOCK_FIXED_BYTES, type BlockHeader, blockHeaderBytes, getBlockHeader } from './format.ts'

const OPEN_FILES_MAX = 1024
/** Enough for the header of a block with 100-odd pieces; longer ones take a second read. */
const HEADER_GUESS_BYTES = 8192

/** Keeps the number of open files within a limit by evicting the least recently used idle one. */
export class OpenFiles {
  readonly disk: Disk
  /** Open and not in use, least recently used first. */
  private readonly idle: Set<LogFile> = new Set()
  /** At most one per file. */
  private readonly waiting: (() => void)[] = []
  private freeSlots: number
  private evictions = 0

  constructor(disk: Disk, limit: number = OPEN_FILES_MAX) {
    this.disk = disk
    this.freeSlots = Math.min(limit, OPEN_FILES_MAX)
  }

  /** Takes a slot, waiting for one if necessary. The slot stays taken even if the open fails. */
  open(path: string, options: OpenOptions): Promise<DiskFile> {
    if (this.freeSlots > 0) {
      this.freeSlots--
      return this.disk.open(path, options)
    }
    const slot = new Promise<void>((resolve) => void this.waiting.push(resolve))
    this.evict()
    return slot.then(() => this.disk.open(path, options))
  }

  releaseSlot(): void {
    const next = this.waiting.shift()
    if (next === undefined) this.freeSlots++
    else next()
  }

  pin(file: LogFile): void {
    this.idle.delete(file)
  }

  unpin(file: LogFile): void {
    this.idle.add(file)
    this.evict()
  }

  /** Synced files go first, so that an open rarely waits for another file's sync. */
  private evict(): void {
    if (this.evictions >= this.waiting.length) return
    this.evictWhere((file) => !file.needsSync)
    this.evictWhere(() => true)
  }

  private evictWhere(eligible: (file: LogFile) => boolean): void {
    for (const file of this.idle) {
      if (this.evictions >= this.waiting.length) return
      if (!eligible(file)) continue
      this.idle.delete(file)
      this.evictions++
      void file.evict().finally(() => {
        this.evictions--
        this.releaseSlot()
      })
    }
  }
}

/** A `derived` file is writable and can be rebuilt, so it needs no sync before eviction. */
type FileMode = 'read' | 'write' | 'derived'

export class LogFile {
  readonly path: string
  private readonly files: OpenFiles
  private readonly mode: FileMode
  private handle: Promise<DiskFile> | undefined
  private users = 0
  private unsynced = false
  private eviction: Promise<void> | undefined
  /** From the sync before an eviction. Every later sync fails with it. */
  private syncFailure: Error | undefined
  private idle: (() => void) | undefined

  constructor(files: OpenFiles, path: string, mode: FileMode = 'write') {
    this.files = files
    this.path = path
    this.mode = mode
  }

  get needsSync(): boolean {
    return this.unsynced
  }

  private get modeToRead(): 'read' | 'write' {
    return this.mode === 'read' ? 'read' : 'write'
  }

  /** Runs `run` with the open file; it is not closed meanwhile. */
  private async with<T>(
    mode: 'read' | 'write' | 'create',
    run: (file: DiskFile) => Promise<T>,
  ): Promise<T> {
    this.users++
    this.files.pin(this)
    try {
      if (this.eviction !== undefined) await this.eviction
      const handle = (this.handle ??= this.files.open(this.path, { mode }))
      let file: DiskFile
      try {
        file = await handle
      } catch (error) {
        if (this.handle === handle) {
          this.handle = undefined
          this.files.releaseSlot()
        }
        throw error
      }
      return await run(file)
    } finally {
      this.users--
      if (this.users === 0) {
        if (this.handle !== undefined) this.files.unpin(this)
        this.idle?.()
      }
    }
  }

  write(buffers: readonly Uint8Array[], position: number, access?: Access): Promise<void> {
    return this.with('create', (file) => {
      this.unsynced = this.mode !== 'derived'
      return file.write(buffers, position, access)
    })
  }

  async sync(): Promise<void> {
    await this.with('write', (file) => {
      if (this.syncFailure !== undefined) throw this.syncFailure
      this.unsynced = false
      return file.sync()
    })
  }

  async truncate(length: number): Promise<void> {
    await this.with('write', (file) => {
      this.unsynced = this.mode !== 'derived'
      return file.truncate(length)
    })
  }

  size(): Promise<number> {
    return this.with(this.modeToRead, (file) => file.size())
  }

  /** Reads up to `length` bytes into a new buffer; fewer at the end of the file. */
  async read(position: number, length: number, access?: Access): Promise<Uint8Array> {
    const into = Buffer.allocUnsafeSlow(length)
    let bytesRead = 0
    await this.with(this.modeToRead, async (file) => {
      while (bytesRead < length) {
        const n = await file.read(into.subarray(bytesRead), position + bytesRead, access)
        if (n === 0) break
        bytesRead += n
      }
    })
    return into.subarray(0, bytesRead)
  }

  /** The block header at `position`; undefined when there is no valid one there. */
  async readBlockHeader(position: number, seed: number): Promise<BlockHeader | undefined> {
    let bytes = await this.read(position, HEADER_GUESS_BYTES)
    if (bytes.length < BLOCK_FIXED_BYTES) return undefined
    const length = blockHeaderBytes(bytes, 0)
    if (length === undefined) return undefined
    if (length > bytes.length) bytes = await this.read(position, getU32(bytes, 8))
    const block = getBlockHeader(bytes, 0, seed)
    return block?.position === position ? block : undefined
  }

  /** Closes an idle file until its next use. Never rejects. */
  evict(): Promise<void> {
    const { handle } = this
    assert(handle !== undefined && this.users === 0, 'only an open, idle file is evicted')
    this.handle = undefined
    this.eviction = this.syncAndClose(handle)
    return this.eviction
  }

  private async syncAndClose(handle: Promise<DiskFile>): Promise<void> {
    const file = await handle
    try {
      if (this.unsynced) await file.sync()
    } catch (error) {
      this.syncFailure ??= error as Error
    }
    this.unsynced = false
    await file.close().catch(() => undefined)
    this.eviction = undefined
  }

  /** Waits for running operations, then closes the file without syncing. */
  async close(): Promise<void> {
    assert(this.idle === undefined, 'a file is closed once')
    if (this.users > 0) {
      await new Promise<void>((resolve) => {
        this.idle = resolve
      })
    }
    this.files.pin(this)
    const { handle } = this
    this.handle = undefined
    await (handle?.then((file) => file.close()).catch(() => undefined) ?? this.eviction)
    if (handle !== undefined) this.files.releaseSlot()
  }
}
