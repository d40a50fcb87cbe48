// Direct IO (O_DIRECT) for large transfers. A write through the page cache costs ten times the CPU,
// mostly to allocate and clear pages. Direct IO needs aligned positions, lengths and memory, so it
// moves only whole pages, through buffers of its own unless the caller's memory is aligned:
//
//   write    | head |        whole pages        | tail |
//             cached           direct            cached
//
// Each transfer opens a second descriptor of the file. A sync of the first covers its writes too.
// A transfer that cannot be direct moves fewer bytes or none, and the caller does the rest.

import fs from 'node:fs'
import { ALIGNMENT_BYTES } from '../../ports/disk.ts'
import { copyBytes } from '../buffer-lists.ts'
import { alignedBuffers, isAligned, roundDown, roundUp } from './aligned-memory.ts'
import { errorCode } from './faults.ts'

/** For less, the extra system calls cost as much as they save. */
export const DIRECT_BYTES_MIN: number = 256 * 1024
/** Two flush jobs, a reader, and the preallocation of a log file. */
const TRANSFER_BUFFERS = 4
/** The WAL and the journal, each with two open files while it rotates. */
const LOG_BUFFERS = 4
/** How file systems refuse the flag or the alignment. */
const UNSUPPORTED = ['EINVAL', 'ENOTSUP', 'EOPNOTSUPP']
const NO_PROC = ['ENOENT', 'EACCES', 'EPERM']

/** A descriptor with O_DIRECT, and aligned memory for it. */
export interface DirectFile {
  readonly fd: number
  readonly memory: Uint8Array
  /** Call once, with no IO in flight. */
  close(): void
}

export class DirectIo {
  private readonly onUnavailable: (reason: string) => void
  private isAvailable = process.platform === 'linux'
  private idle: { readonly transfers: Uint8Array[]; readonly logs: Uint8Array[] } | undefined

  /** `onUnavailable` is called once, if the system turns out not to support direct IO. */
  constructor(onUnavailable: (reason: string) => void) {
    this.onUnavailable = onUnavailable
  }

  /** Writes whole pages from the start of `buffers` at an aligned position. Returns their bytes. */
  write(fd: number, buffers: readonly Uint8Array[], position: number): Promise<number> {
    return this.transfer(fd, fs.constants.O_WRONLY, async (direct, memory) => {
      const [first] = buffers
      const isInPlace = first !== undefined && first.length >= ALIGNMENT_BYTES && isAligned(first)
      const bytes = isInPlace ? first : memory.subarray(0, copyBytes(buffers, memory, 0))
      const length = roundDown(bytes.length)
      return await resultOf((done) => fs.write(direct, bytes, 0, length, position, done))
    })
  }

  /** Fills the start of `into`, and returns the number of bytes. */
  read(fd: number, into: Uint8Array, position: number): Promise<number> {
    return this.transfer(fd, fs.constants.O_RDONLY, async (direct, memory) => {
      const skipped = position % ALIGNMENT_BYTES
      const end = Math.min(memory.length, skipped + into.length)
      const length = roundUp(end)
      const bytesRead = await resultOf((done) =>
        fs.read(direct, memory, 0, length, position - skipped, done),
      )
      const wanted = memory.subarray(skipped, Math.min(end, bytesRead))
      into.set(wanted)
      return wanted.length
    })
  }

  /** Opens a file for durable writes, with a buffer until it is closed. Undefined if it cannot. */
  openLog(fd: number): Promise<DirectFile | undefined> {
    return this.open(fd, fs.constants.O_WRONLY | fs.constants.O_DSYNC, 'logs')
  }

  /** Whether the error only refuses direct IO, which is then not tried again. */
  isRefusal(error: unknown): boolean {
    const code = errorCode(error) ?? ''
    if (UNSUPPORTED.includes(code)) this.disable(`the file system refuses it (${code})`)
    return UNSUPPORTED.includes(code)
  }

  /** Rejects with the system's error, unless that is a refusal. */
  private async transfer(
    fd: number,
    flags: number,
    move: (direct: number, memory: Uint8Array) => Promise<number>,
  ): Promise<number> {
    const file = await this.open(fd, flags, 'transfers')
    if (file === undefined) return 0
    try {
      return await move(file.fd, file.memory)
    } catch (error) {
      if (this.isRefusal(error)) return 0
      throw error
    } finally {
      file.close()
    }
  }

  private async open(
    fd: number,
    flags: number,
    pool: 'transfers' | 'logs',
  ): Promise<DirectFile | undefined> {
    const idle = this.isAvailable ? (this.idle ??= this.allocate())?.[pool] : undefined
    const memory = idle?.pop()
    if (idle === undefined || memory === undefined) return undefined
    try {
      // This path names the same file even if it was renamed or removed.
      const direct = await resultOf((done) =>
        fs.open(`/proc/self/fd/${fd}`, flags | fs.constants.O_DIRECT, done),
      )
      const close = (): void => {
        idle.push(memory)
        fs.close(direct, () => {})
      }
      return { fd: direct, memory, close }
    } catch (error) {
      idle.push(memory)
      const code = errorCode(error) ?? ''
      if (!this.isRefusal(error) && NO_PROC.includes(code))
        this.disable(`/proc/self/fd cannot be opened (${code})`)
      return undefined
    }
  }

  private allocate(): DirectIo['idle'] {
    try {
      const transfers = alignedBuffers(TRANSFER_BUFFERS + LOG_BUFFERS)
      return { logs: transfers.splice(0, LOG_BUFFERS), transfers }
    } catch {
      this.disable('WebAssembly memory cannot be allocated, as with ulimit -v or --jitless')
      return undefined
    }
  }

  private disable(reason: string): void {
    if (this.isAvailable) this.onUnavailable(reason)
    this.isAvailable = false
  }
}

function resultOf(
  call: (done: (error: Error | null, result: number) => void) => void,
): Promise<number> {
  return new Promise((resolve, reject) =>
    call((error, result) => (error ? reject(error) : resolve(result))),
  )
}
