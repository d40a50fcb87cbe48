// The objects in a directory that several processes share. A key is a path below the root.
//
// A put writes and syncs a file in `.tmp`, renames it (or links it, which fails if the key exists),
// and syncs the directories up to the root. There are no locks: a removal deletes empty directories
// with rmdir, and a put that loses its directory that way creates it again.
//
// A missing root may be an unmounted volume. So only a put with `ifAbsent` creates it, and no call
// concludes that something is absent without seeing the root before and afterwards.

import { randomUUID } from 'node:crypto'
import fs from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isObjectKey, KEYS_MAX } from '../../base/object-keys.ts'
import {
  type ByteRange,
  type ListedObject,
  type ObjectPage,
  ObjectStoreError,
} from '../../ports/object-store.ts'
import { diskError, errorCode, meaningOf } from '../disk/faults.ts'

const TEMPORARY = '.tmp'
/** The age at which a temporary file is deleted, and the interval between looks. Allows for clock skew. */
const ABANDONED_MS = 3_600_000
/** Progress is reported after each read or write of this size. */
const STEP_BYTES = 512 * 1024
/** Records are not for other users. With a umask of 007, brokers of one group can share a store. */
const FILE_MODE = 0o660
const DIRECTORY_MODE = 0o770

/** `sentBytes` have been written but not synced. */
export type Progress = (sentBytes?: number) => void

export class FileObjects {
  private readonly root: string
  private sweptMs = -Infinity

  constructor(root: string) {
    this.root = root
  }

  async put(key: string, bytes: Uint8Array, ifAbsent: boolean, progress: Progress): Promise<void> {
    if (ifAbsent) await this.createRoot()
    await this.requireRoot()
    await makeDirectory(join(this.root, TEMPORARY))
    // Before writing, since abandoned files may be what fills the disk.
    await this.sweep().catch(() => {})
    const temporary = join(this.root, TEMPORARY, randomUUID())
    try {
      await writeDurably(temporary, bytes, progress)
      const placed = await this.place(temporary, key, ifAbsent)
      progress()
      // All of them, and for an existing object too: its writer may not have synced them yet.
      for (const directory of this.parentsOf(key)) await ifPresent(syncDirectory(directory))
      await syncDirectory(this.root)
      if (!placed) throw new ObjectStoreError('exists', 'it already exists')
    } finally {
      await fs.unlink(temporary).catch(() => {})
    }
  }

  async get(key: string, range: ByteRange | undefined, progress: Progress): Promise<Uint8Array> {
    await this.requireRoot()
    const bytes = await readRange(join(this.root, key), range, progress)
    if (bytes !== undefined) return bytes
    await this.requireRoot()
    throw new ObjectStoreError('not-found', 'it does not exist')
  }

  async list(directory: string, after: string, progress: Progress): Promise<ObjectPage> {
    await this.requireRoot()
    const found: ListedObject[] = []
    await this.walk(directory, after, found, progress)
    await this.requireRoot()
    return { objects: found.slice(0, KEYS_MAX), more: found.length > KEYS_MAX }
  }

  async remove(keys: readonly string[], progress: Progress): Promise<void> {
    await this.requireRoot()
    for (const key of keys) {
      progress()
      await removeFile(join(this.root, key))
    }
    // Longest first, so that a directory comes before its parent.
    const parents = [...new Set(keys.flatMap((key) => this.parentsOf(key)))]
    for (const directory of parents.sort((a, b) => b.length - a.length)) {
      progress()
      await fs.rmdir(directory).catch(() => ifPresent(syncDirectory(directory)))
    }
    await syncDirectory(this.root)
  }

  explain(error: unknown): ObjectStoreError {
    const { fault } = diskError('use', this.root, error)
    const code = errorCode(error) ?? 'unknown error'
    if (fault === 'denied' || fault === 'read-only') {
      const advice =
        fault === 'denied' ? '' : "; under systemd, add it to the unit's ReadWritePaths"
      return new ObjectStoreError('denied', `${meaningOf(fault)} (${code})${advice}`)
    }
    const reason = fault === 'full' ? meaningOf(fault) : 'the file system reports an error'
    return new ObjectStoreError('unavailable', `${reason} (${code})`)
  }

  private async requireRoot(): Promise<void> {
    const stats = await ifPresent(fs.stat(this.root))
    if (stats?.isDirectory() === true) return
    const reason =
      stats === undefined
        ? 'does not exist; check that its volume is mounted'
        : 'is not a directory'
    throw new ObjectStoreError('unavailable', `${this.root} ${reason}`)
  }

  private async createRoot(): Promise<void> {
    const missing: string[] = []
    for (let path = this.root; path !== dirname(path); path = dirname(path)) {
      if ((await ifPresent(fs.stat(path))) !== undefined) break
      missing.unshift(path)
    }
    for (const path of missing) {
      await makeDirectory(path)
      await syncDirectory(dirname(path))
    }
  }

  /** The directories between the root and the key, outermost first. */
  private parentsOf(key: string): string[] {
    const names = key.split('/').slice(0, -1)
    return names.map((_, i) => join(this.root, ...names.slice(0, i + 1)))
  }

  /** Gives the file its name. False if `ifAbsent` is set and the name is taken. */
  private async place(temporary: string, key: string, ifAbsent: boolean): Promise<boolean> {
    const path = join(this.root, key)
    for (;;) {
      try {
        await (ifAbsent ? fs.link(temporary, path) : fs.rename(temporary, path))
        return true
      } catch (error) {
        const code = errorCode(error)
        // NFS can answer a retransmitted link with EEXIST although it made the link.
        if (ifAbsent && code === 'EEXIST') return (await fs.stat(temporary)).nlink > 1
        if (code !== 'ENOENT') throw error
      }
      await this.requireRoot()
      // Fails if it was the temporary file that was missing.
      await fs.stat(temporary)
      for (const directory of this.parentsOf(key)) await ifPresent(makeDirectory(directory))
    }
  }

  /** Deletes the temporary files of killed writers. */
  private async sweep(): Promise<void> {
    if (performance.now() - this.sweptMs < ABANDONED_MS) return
    this.sweptMs = performance.now()
    for (const name of await fs.readdir(join(this.root, TEMPORARY))) {
      const path = join(this.root, TEMPORARY, name)
      const stats = await ifPresent(fs.stat(path))
      if (stats !== undefined && Date.now() - stats.mtimeMs > ABANDONED_MS)
        await fs.unlink(path).catch(() => {})
    }
  }

  /** Adds objects in order until there is one more than a page. Skips directories before `after`. */
  private async walk(
    directory: string,
    after: string,
    found: ListedObject[],
    progress: Progress,
  ): Promise<void> {
    const entries = await ifPresent(fs.readdir(join(this.root, directory), { withFileTypes: true }))
    const keys: string[] = []
    for (const entry of entries ?? []) {
      if (!isObjectKey(entry.name)) continue
      const name = directory + entry.name
      const target = entry.isSymbolicLink() ? await fs.stat(join(this.root, name)) : entry
      // With its slash, a directory sorts where its keys do: `a-b`, `a/x`, `a0`.
      const key = target.isDirectory() ? `${name}/` : name
      if (key > after || (key.endsWith('/') && after.startsWith(key))) keys.push(key)
    }
    for (const key of keys.sort()) {
      if (found.length > KEYS_MAX) return
      progress()
      if (key.endsWith('/')) await this.walk(key, after, found, progress)
      else {
        const stats = await ifPresent(fs.stat(join(this.root, key)))
        if (stats?.isFile() === true)
          found.push({ key, bytes: stats.size, modifiedMs: Math.floor(stats.mtimeMs) })
      }
    }
  }
}

/** Undefined if the path does not exist. */
async function ifPresent<T>(operation: Promise<T>): Promise<T | undefined> {
  try {
    return await operation
  } catch (error) {
    const code = errorCode(error)
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined
    throw error
  }
}

/** Never recursive, which could create the root. */
async function makeDirectory(path: string): Promise<void> {
  try {
    await fs.mkdir(path, DIRECTORY_MODE)
  } catch (error) {
    if (errorCode(error) !== 'EEXIST') throw error
  }
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await fs.open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}

async function writeDurably(path: string, bytes: Uint8Array, progress: Progress): Promise<void> {
  const file = await fs.open(path, 'wx', FILE_MODE)
  try {
    for (let at = 0; at < bytes.length; ) {
      at += (await file.write(bytes, at, Math.min(STEP_BYTES, bytes.length - at), at)).bytesWritten
      progress(at)
    }
    await file.sync()
  } finally {
    await file.close()
  }
}

/** Undefined if there is no such file. */
async function readRange(
  path: string,
  range: ByteRange | undefined,
  progress: Progress,
): Promise<Uint8Array | undefined> {
  const file = await ifPresent(fs.open(path, 'r'))
  if (file === undefined) return undefined
  try {
    const stats = await file.stat()
    if (stats.isDirectory()) return undefined
    const { from, bytes: wanted } = range ?? { from: 0, bytes: stats.size }
    const length = Math.max(0, Math.min(wanted, stats.size - from))
    const bytes = new Uint8Array(Buffer.allocUnsafeSlow(length).buffer)
    for (let at = 0; at < length; ) {
      const { bytesRead } = await file.read(bytes, at, Math.min(STEP_BYTES, length - at), from + at)
      if (bytesRead === 0) throw new ObjectStoreError('unavailable', 'the file shrank while read')
      at += bytesRead
      progress()
    }
    return bytes
  } finally {
    await file.close()
  }
}

/** A directory is not an object, so it stays. */
async function removeFile(path: string): Promise<void> {
  try {
    await ifPresent(fs.unlink(path))
  } catch (error) {
    if ((await ifPresent(fs.stat(path)))?.isDirectory() === false) throw error
  }
}
