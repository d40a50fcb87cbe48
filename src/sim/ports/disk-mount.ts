// The Disk port of one simulated process. Each operation defines up to three outcomes:
//
//   run       it completes
//   stopped   a crash interrupts it, leaving a random part applied
//   failed    it returns an error, leaving a partial write or lost dirty pages
//
// The port guarantees full reads and writes, so short ones are visible only after an error.

import { assert } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import type { Prng } from '../../base/prng.ts'
import {
  type DirEntry,
  type Disk,
  DiskError,
  type DiskFile,
  type DiskLock,
  type DiskSpace,
  NAME_BYTES_MAX,
  type OpenOptions,
  PATH_BYTES_MAX,
} from '../../ports/disk.ts'
import { diskFault, type Operation } from './disk-faults.ts'
import { PAGE_BYTES, SimFile, type SurvivalOdds } from './sim-file.ts'
import type { SimTree, Step } from './sim-tree.ts'

export interface DiskWork<T> {
  readonly what: Omit<Operation, 'number'>
  run(): T
  stopped?(odds: SurvivalOdds): void
  failed?(rng: Prng): void
}

/** The state shared by the mounts of one disk. */
interface Device {
  readonly tree: SimTree
  readonly locks: Set<string>
  readonly crashes: number
  readonly failing: Prng
  operate<T>(mount: number, work: DiskWork<T>): Promise<T>
  space(): DiskSpace
  room(wanted: number): number
}

/** Fill buffer for a durable `allocate`. */
const ZEROS: Uint8Array = new Uint8Array(64 * PAGE_BYTES)

export class MountedDisk implements Disk {
  private readonly device: Device
  private readonly mount: number

  constructor(device: Device) {
    this.device = device
    this.mount = device.crashes
  }

  private operate<T>(work: DiskWork<T>): Promise<T> {
    const { kind, path, to = '' } = work.what
    if (!isTooLong(path) && !isTooLong(to)) return this.device.operate(this.mount, work)
    const run = (): never => {
      throw new DiskError('io', path, `cannot ${kind} ${path}: a name is too long (ENAMETOOLONG)`)
    }
    return this.device.operate(this.mount, { what: work.what, run })
  }

  open(path: string, options: OpenOptions): Promise<DiskFile> {
    checkPath(path)
    const opened = (): SimFile => {
      const { tree } = this.device
      const { dir, name } = tree.place(path)
      const found = dir.current.get(name)
      if (found?.kind === 'directory') throw new DiskError('io', path, `${path} is a directory`)
      if (found !== undefined && options.mode === 'create-new')
        throw diskFault('exists', 'open', path)
      if (found !== undefined) return found
      if (options.mode === 'read' || options.mode === 'write')
        throw diskFault('not-found', 'open', path)
      const node = new SimFile()
      tree.take([{ changes: [{ dir, name, node }] }])
      return node
    }
    return this.operate({
      what: { kind: 'open', path },
      run: () => new MountedFile(this.device, this.mount, path, opened(), options),
      stopped: ({ rng }) => {
        if (rng.below(2) === 0) ifPossible(opened)
      },
    })
  }

  makeDir(path: string): Promise<void> {
    checkPath(path)
    return this.change({ kind: 'makeDir', path }, () => this.device.tree.making(path))
  }

  rename(from: string, to: string): Promise<void> {
    checkPath(from)
    checkPath(to)
    return this.change({ kind: 'rename', path: from, to }, () =>
      this.device.tree.renaming(from, to),
    )
  }

  remove(path: string): Promise<void> {
    checkPath(path)
    assert(path !== '.', 'the data directory itself is never removed')
    return this.change({ kind: 'remove', path }, () => this.device.tree.removing(path))
  }

  /** Applies directory changes. A crash or error applies a random prefix of them. */
  private change(what: DiskWork<void>['what'], steps: () => readonly Step[]): Promise<void> {
    const { device } = this
    const part = (rng: Prng): void =>
      ifPossible(() => {
        const all = steps()
        device.tree.take(all.slice(0, rng.below(all.length + 1)))
      })
    return this.operate({
      what,
      run: () => device.tree.take(steps()),
      stopped: ({ rng }) => part(rng),
      failed: part,
    })
  }

  list(path: string): Promise<readonly DirEntry[]> {
    checkPath(path)
    return this.operate({
      what: { kind: 'list', path },
      run: () =>
        [...this.device.tree.dir(path).current].map(([name, { kind }]) => ({ name, kind })),
    })
  }

  syncDir(path: string): Promise<void> {
    checkPath(path)
    return this.operate({
      what: { kind: 'syncDir', path },
      run: () => this.device.tree.syncDir(this.device.tree.dir(path)),
    })
  }

  space(): Promise<DiskSpace> {
    return this.operate({
      what: { kind: 'space', path: '.' },
      run: () => this.device.space(),
    })
  }

  lock(path: string): Promise<DiskLock> {
    checkPath(path)
    const what = { kind: 'lock', path } as const
    return this.operate({
      what,
      run: () => {
        const { locks, tree } = this.device
        if (locks.has(path)) throw diskFault('locked', 'lock', path)
        tree.take(tree.making(path))
        locks.add(path)
        const run = (): void => void locks.delete(path)
        return { release: () => this.operate({ what, run }) }
      },
    })
  }
}

class MountedFile implements DiskFile {
  readonly path: string
  private readonly device: Device
  private readonly mount: number
  private readonly file: SimFile
  private readonly options: OpenOptions
  private closed = false
  private isWriting = false

  constructor(device: Device, mount: number, path: string, file: SimFile, options: OpenOptions) {
    this.device = device
    this.mount = mount
    this.path = path
    this.file = file
    this.options = options
  }

  private operate<T>(work: DiskWork<T>): Promise<T> {
    assert(!this.closed, `${this.path} is used after it was closed`)
    return this.device.operate(this.mount, work)
  }

  read(into: Uint8Array, position: number): Promise<number> {
    return this.operate({
      what: { kind: 'read', path: this.path, position, bytes: into.length },
      run: () => this.file.read(into, position),
      failed: (rng) => void this.file.read(into.subarray(0, rng.below(into.length + 1)), position),
    })
  }

  write(buffers: readonly Uint8Array[], position: number): Promise<void> {
    // Copy, because the caller may reuse the buffers before a crash is resolved.
    const bytes = concatBytes(buffers)
    assert(!this.isWriting, 'writes to a padded file do not overlap')
    this.isWriting = this.options.padded === true
    return this.operate({
      what: { kind: 'write', path: this.path, position, bytes: bytes.length },
      run: () => {
        this.isWriting = false
        this.checkUnchanged(buffers, bytes)
        this.checkWritable()
        const room = this.roomFor(position + bytes.length) - position
        if (room < bytes.length) {
          this.writePrefix(bytes, position, Math.max(0, room))
          throw diskFault('full', 'write', this.path)
        }
        if (this.options.durable === true) this.file.writeDurable(bytes, position)
        else this.file.write(bytes, position)
        if (this.options.padded === true) this.pad(position + bytes.length)
      },
      stopped: (odds) => {
        if (this.options.mode !== 'read') this.file.writeSome(bytes, position, odds)
      },
      failed: () => {
        this.isWriting = false
        if (this.options.mode !== 'read') this.writePrefix(bytes, position, bytes.length)
      },
    })
  }

  /** Zeroes the rest of the page, as direct IO does. */
  private pad(from: number): void {
    const end = Math.ceil(from / PAGE_BYTES) * PAGE_BYTES
    if (from < end && end <= this.file.size)
      this.file.writeDurable(ZEROS.subarray(0, end - from), from)
  }

  /** A partial write of up to `max` bytes. With O_DSYNC it is also a failed sync. */
  private writePrefix(bytes: Uint8Array, position: number, max: number): void {
    const rng = this.device.failing
    this.file.write(bytes.slice(0, rng.below(max + 1)), position)
    if (this.options.durable === true) this.file.failSync(this.file.beginSync(), rng)
  }

  sync(): Promise<void> {
    const ticket = this.file.beginSync()
    return this.operate({
      what: { kind: 'sync', path: this.path },
      run: () => this.file.endSync(ticket),
      failed: (rng) => this.file.failSync(ticket, rng),
    })
  }

  size(): Promise<number> {
    return this.operate({
      what: { kind: 'size', path: this.path },
      run: () => this.file.size,
    })
  }

  truncate(length: number): Promise<void> {
    return this.operate({
      what: { kind: 'truncate', path: this.path, bytes: length },
      run: () => {
        this.checkWritable()
        this.file.truncate(length)
      },
      stopped: ({ rng }) => {
        if (this.options.mode !== 'read' && rng.below(2) === 0) this.file.truncate(length)
      },
    })
  }

  allocate(length: number): Promise<void> {
    return this.operate({
      what: { kind: 'allocate', path: this.path, bytes: length },
      run: () => {
        this.checkWritable()
        const { size } = this.file
        if (length <= size) return
        if (this.roomFor(length) < length) throw diskFault('full', 'allocate', this.path)
        if (this.options.durable !== true) return this.file.truncate(length)
        for (let at = size; at < length; at += ZEROS.length) {
          this.file.writeDurable(ZEROS.subarray(0, length - at), at)
        }
      },
      stopped: ({ rng }) => {
        const { size } = this.file
        if (this.options.mode === 'read' || length <= size) return
        this.file.truncate(size + rng.below(length - size + 1))
      },
    })
  }

  close(): Promise<void> {
    if (this.closed) return Promise.resolve()
    const done = this.operate({ what: { kind: 'close', path: this.path }, run: () => undefined })
    this.closed = true
    return done
  }

  private checkWritable(): void {
    if (this.options.mode !== 'read') return
    throw new DiskError('io', this.path, `cannot write ${this.path}: it is open for reading only`)
  }

  private checkUnchanged(buffers: readonly Uint8Array[], bytes: Uint8Array): void {
    let at = 0
    for (const buffer of buffers) {
      const written = bytes.subarray(at, at + buffer.length)
      assert(
        Buffer.compare(buffer, written) === 0,
        `the buffers of a write to ${this.path} changed before it was done`,
      )
      at += buffer.length
    }
  }

  /** Clamps `end` to the available disk space. */
  private roomFor(end: number): number {
    const { size } = this.file
    return end <= size ? end : size + this.device.room(end - size)
  }
}

/** Ignores disk errors: an interrupted operation might have failed anyway. */
function ifPossible(work: () => unknown): void {
  try {
    work()
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
  }
}

/** A part of a path that is empty, `.` or `..`. */
const NO_NAME = /(?:^|\/)\.{0,2}(?:\/|$)/

function checkPath(path: string): void {
  const inside = path === '.' || !(NO_NAME.test(path) || path.includes('\0'))
  assert(inside, `"${path}" is not a path inside the data directory`)
}

/** As on a real disk whose root has the longest path allowed. */
function isTooLong(path: string): boolean {
  const bytes = Buffer.byteLength(path)
  if (bytes <= NAME_BYTES_MAX) return false
  const names = path.split('/')
  return bytes > PATH_BYTES_MAX || names.some((name) => Buffer.byteLength(name) > NAME_BYTES_MAX)
}
