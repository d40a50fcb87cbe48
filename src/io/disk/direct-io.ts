// Direct IO (O_DIRECT) for large transfers. A write through the page cache costs ten times the CPU,
// mostly to allocate and clear pages. Direct IO needs aligned positions, lengths and memory, so it
// moves only whole pages, through buffers of its own:
//
//   write    | head |        whole pages        | tail |
//             cached           direct            cached
//
// Each transfer opens a second descriptor of the file. A sync of the first covers its writes too.
// A transfer that cannot be direct moves fewer bytes or none, and the caller does the rest.

import fs from 'node:fs'
import { promisify } from 'node:util'
import { errorCode } from './faults.ts'

/** A multiple of the logical block size of every common device. */
export const ALIGNMENT_BYTES = 4096
/** For less, the extra system calls cost as much as they save. */
export const DIRECT_BYTES_MIN: number = 256 * 1024
const WASM_PAGE_BYTES = 64 * 1024
/** Holds a default block with its header. */
const BUFFER_BYTES = 4 * 1024 * 1024 + 4 * WASM_PAGE_BYTES
/** Two flush jobs and one reader. */
const BUFFERS = 3
/** How file systems refuse the flag or the alignment. */
const UNSUPPORTED = ['EINVAL', 'ENOTSUP', 'EOPNOTSUPP']

// This project compiles without the DOM's types, which declare it.
declare const WebAssembly: {
  Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer }
}

export class DirectIo {
  private readonly onUnavailable: (reason: string) => void
  private isAvailable = process.platform === 'linux'
  private idle: Uint8Array[] | undefined

  /** `onUnavailable` is called once, if the system turns out not to support direct IO. */
  constructor(onUnavailable: (reason: string) => void) {
    this.onUnavailable = onUnavailable
  }

  /** Writes whole pages from the start of `buffers` at an aligned position. Returns their bytes. */
  write(fd: number, buffers: readonly Uint8Array[], position: number): Promise<number> {
    return this.transfer(fd, fs.constants.O_WRONLY, async (direct, memory) => {
      const length = roundDown(copyStart(buffers, memory))
      return (await promisify(fs.write)(direct, memory, 0, length, position)).bytesWritten
    })
  }

  /** Fills the start of `into`, and returns the number of bytes. */
  read(fd: number, into: Uint8Array, position: number): Promise<number> {
    return this.transfer(fd, fs.constants.O_RDONLY, async (direct, memory) => {
      const skipped = position % ALIGNMENT_BYTES
      const end = Math.min(memory.length, skipped + into.length)
      const length = roundDown(end + ALIGNMENT_BYTES - 1)
      const { bytesRead } = await promisify(fs.read)(direct, memory, 0, length, position - skipped)
      const wanted = memory.subarray(skipped, Math.min(end, bytesRead))
      into.set(wanted)
      return wanted.length
    })
  }

  /** Rejects with the system's error, unless that only refuses direct IO. */
  private async transfer(
    fd: number,
    mode: number,
    move: (direct: number, memory: Uint8Array) => Promise<number>,
  ): Promise<number> {
    const memory = this.isAvailable ? (this.idle ??= this.allocate()).pop() : undefined
    if (memory === undefined) return 0
    let direct: number | undefined
    try {
      // This path names the same file even if it was renamed or removed.
      direct = await promisify(fs.open)(`/proc/self/fd/${fd}`, mode | fs.constants.O_DIRECT)
      return await move(direct, memory)
    } catch (error) {
      const code = errorCode(error) ?? ''
      if (UNSUPPORTED.includes(code)) this.disable(`the file system refuses it (${code})`)
      else if (direct !== undefined) throw error
      else if (code === 'ENOENT') this.disable('/proc is not mounted')
      return 0
    } finally {
      this.idle?.push(memory)
      if (direct !== undefined) fs.close(direct, () => {})
    }
  }

  /** WebAssembly memory is the only kind that Node aligns. Untouched pages cost nothing. */
  private allocate(): Uint8Array[] {
    const pages = (BUFFERS * BUFFER_BYTES) / WASM_PAGE_BYTES
    try {
      const { buffer } = new WebAssembly.Memory({ initial: pages, maximum: pages })
      return Array.from(
        { length: BUFFERS },
        (_, i) => new Uint8Array(buffer, i * BUFFER_BYTES, BUFFER_BYTES),
      )
    } catch {
      this.disable('WebAssembly memory cannot be allocated, as with ulimit -v or --jitless')
      return []
    }
  }

  private disable(reason: string): void {
    if (this.isAvailable) this.onUnavailable(reason)
    this.isAvailable = false
  }
}

function roundDown(bytes: number): number {
  return bytes - (bytes % ALIGNMENT_BYTES)
}

/** Copies as much as fits, and returns its length. */
function copyStart(buffers: readonly Uint8Array[], into: Uint8Array): number {
  let at = 0
  for (const buffer of buffers) {
    const part = buffer.subarray(0, into.length - at)
    into.set(part, at)
    at += part.length
    if (at === into.length) break
  }
  return at
}
