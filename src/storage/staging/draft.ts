// A large range state that is written piece by piece. The file grows in trash/, which every start
// empties, and gets its header and its name when it is staged.

import { assert } from '../../base/assert.ts'
import { totalLength } from '../../base/bytes.ts'
import { crc32c } from '../../base/checksum.ts'
import type { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import { checkedHeader, directoryOf, HEADER_BYTES } from '../checked-file.ts'
import type { StateDraft } from '../types.ts'

export class DraftFile implements StateDraft {
  private readonly disk: Disk
  private readonly path: string
  private readonly writes: PrioritySemaphore
  private file: DiskFile | undefined
  private queued: Uint8Array[] = []
  private length = 0
  private checksum = 0
  /** Resolves when the queued pieces are written, or have been dropped after a failure. */
  private written: Promise<void> = Promise.resolve()
  private failure: { readonly error: unknown } | undefined

  constructor(disk: Disk, path: string, writes: PrioritySemaphore) {
    this.disk = disk
    this.path = path
    this.writes = writes
  }

  append(piece: Uint8Array): Promise<void> {
    this.checksum = crc32c(piece, this.checksum)
    this.length += piece.length
    if (this.queued.push(piece) === 1)
      this.written = this.written.then(() => this.writes.run(() => this.writeQueued()))
    return this.written
  }

  private async writeQueued(): Promise<void> {
    const pieces = this.queued
    const position = HEADER_BYTES + this.length - totalLength(pieces)
    this.queued = []
    if (this.failure !== undefined || pieces.length === 0) return
    try {
      this.file ??= await this.disk.open(this.path, { mode: 'create-new' })
      await this.file.write(pieces, position)
    } catch (error) {
      this.failure = { error }
    }
  }

  async install(path: string): Promise<void> {
    await this.written
    const { disk, file, failure } = this
    if (failure !== undefined) throw failure.error
    assert(file !== undefined, 'a draft has content, and is installed once')
    await file.write([checkedHeader(this.length, this.checksum)], 0)
    await file.sync()
    await disk.rename(this.path, path)
    this.file = undefined
    await Promise.all([file.close(), disk.syncDir(directoryOf(path))])
  }

  async discard(): Promise<void> {
    // A hung disk must not keep the pieces in memory.
    this.queued = []
    await this.written
    const { file } = this
    if (file === undefined) return
    this.file = undefined
    try {
      await file.close()
      await this.disk.remove(this.path)
    } catch {
      // The next start removes the file.
    }
  }
}
