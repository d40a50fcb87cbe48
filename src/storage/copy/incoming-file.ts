// Receives another replica's file of a verified segment, without the WAL or the cache.
//
//   write* ──> digest matches ──> sync ──> remove the old index ──> rename ──> sync the directory
//
// The file and its index grow in trash/, which every start empties. Until the rename, a crash
// therefore leaves the copy that was there before, if any.

import { EastGuardError } from '../../base/errors.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import { directoryOf } from '../checked-file.ts'
import type { DurableDirs } from '../durable-dirs.ts'
import type { FreeSpace } from '../free-space.ts'
import { EntryDigest } from '../segment/digest.ts'
import { digestInput } from '../segment/digest-input.ts'
import type { DigestThreads, ThreadDigest } from '../segment/digest-thread.ts'
import { encodeHeaderPage, HEADER_PAGE_BYTES } from '../segment/format.ts'
import type { Trash } from '../trash.ts'
import type { FileTransfer, LogStoreOptions } from '../types.ts'
import { BlockStream, type VerifiedBlock } from './block-stream.ts'

/** Without direct IO, one sync of the whole file would hold up those of the WAL. */
const SYNC_BYTES = 16 * 1024 * 1024
/** A smaller file is hashed in less time than the digest thread takes to start. */
const THREAD_BLOCKS_MIN = 4

interface IncomingEnv {
  readonly disk: Disk
  readonly options: LogStoreOptions
  readonly trash: Trash
  readonly durableDirs: DurableDirs
  readonly space: FreeSpace
  readonly digestThreads: DigestThreads
  readonly turn: () => Promise<void>
}

export class IncomingFile {
  /** The size of the verified entries, with their envelopes. */
  entryBytes = 0
  private readonly env: IncomingEnv
  private readonly key: SegmentKey
  private readonly transfer: FileTransfer
  private readonly base: string
  private readonly blocks: BlockStream
  private readonly digest: EntryDigest
  private thread: ThreadDigest | undefined
  private readonly opened: DiskFile[] = []
  private indexBytes = 0

  constructor(env: IncomingEnv, key: SegmentKey, transfer: FileTransfer) {
    const ref = segmentRefOf(key)
    this.env = env
    this.key = key
    this.transfer = transfer
    this.base = env.trash.newPath()
    this.blocks = new BlockStream(ref, transfer.fileBytes, env.turn)
    this.digest = new EntryDigest(ref)
  }

  /** Resolves when the temporary file is complete, verified and synced. */
  async receive(): Promise<void> {
    const { options, digestThreads } = this.env
    const { fileBytes, chunks } = this.transfer
    const ref = segmentRefOf(this.key)
    this.takeSpace(0, HEADER_PAGE_BYTES)
    if (fileBytes >= THREAD_BLOCKS_MIN * options.blockBytes) this.thread = digestThreads.open(ref)
    const log = await this.create('log')
    const index = await this.create('index')
    await log.write([encodeHeaderPage(ref)], 0)
    let position = HEADER_PAGE_BYTES
    let syncedBytes = 0
    for await (const chunk of chunks) {
      this.takeSpace(position, chunk.length)
      const steps = [log.write([chunk], position, 'uncached'), this.verify(chunk, index)]
      // Even after a failure, both must end before the files are closed.
      await Promise.allSettled(steps)
      await Promise.all(steps)
      position += chunk.length
      if (position - syncedBytes < SYNC_BYTES) continue
      syncedBytes = position
      await log.sync()
    }
    await this.checkComplete(position)
    await log.sync()
    await this.closeFiles()
  }

  /** Durably replaces the segment's files at `base`, which must be closed. */
  async moveTo(base: string): Promise<void> {
    const { disk, trash, durableDirs } = this.env
    const dir = directoryOf(base)
    await disk.makeDir(dir)
    await durableDirs.sync(this.key.topicId, dir)
    // These describe the blocks of the old file.
    await trash.remove([`${base}.index`, `${base}.cut`])
    await disk.rename(`${this.base}.log`, `${base}.log`)
    // The new index must not survive a crash beside the old file.
    await disk.syncDir(dir)
    await disk.rename(`${this.base}.index`, `${base}.index`)
    await disk.remove(`${base}.salvage`)
    await disk.syncDir(dir)
  }

  /** Frees the hash, and removes the files unless they were moved. */
  async close(): Promise<void> {
    void this.thread?.finish()
    await this.closeFiles()
    for (const extension of ['log', 'index'])
      await this.env.disk.remove(`${this.base}.${extension}`)
  }

  private async create(extension: string): Promise<DiskFile> {
    const file = await this.env.disk.open(`${this.base}.${extension}`, { mode: 'create-new' })
    this.opened.push(file)
    return file
  }

  private async closeFiles(): Promise<void> {
    await Promise.all(this.opened.splice(0).map((file) => file.close()))
  }

  /** Gives up as soon as the rest does not fit, so that a copy never fills the disk. */
  private takeSpace(position: number, bytes: number): void {
    const { space } = this.env
    const leftBytes = this.transfer.fileBytes - position
    if (leftBytes > space.roomBytes) {
      const message = `the disk has no room for the remaining ${leftBytes} bytes of a segment's copy`
      throw new EastGuardError('STORAGE_FULL', message)
    }
    space.bytes -= bytes
  }

  private async verify(chunk: Uint8Array, index: DiskFile): Promise<void> {
    const headers: Uint8Array[] = []
    const indexAt = this.indexBytes
    for await (const block of this.blocks.push(chunk)) {
      const { headerBytes, bodyBytes, entryCount } = block.header
      await this.hash(block)
      // A copy, because the next block overwrites this one.
      headers.push(new Uint8Array(block.bytes.subarray(0, headerBytes)))
      this.indexBytes += headerBytes
      this.entryBytes += bodyBytes
      this.transfer.onVerified(entryCount)
    }
    if (headers.length > 0) await index.write(headers, indexAt)
  }

  private async hash({ header, bytes }: VerifiedBlock): Promise<void> {
    const { thread, env } = this
    const body = bytes.subarray(header.headerBytes)
    const from = header.firstEntry
    const end = from + header.entryCount
    if (thread === undefined) await this.digest.addStored(body, from, end, env.turn)
    else if (body.length <= env.options.blockBytes) await thread.add([body], from, end, () => {})
    // Passed whole, a larger block would enlarge the thread's buffer for good.
    else for (const part of digestInput(body, from, end)) await thread.addInput([part])
  }

  private async checkComplete(receivedBytes: number): Promise<void> {
    const { thread, blocks } = this
    const { fileBytes, endEntry, digest } = this.transfer
    if (
      receivedBytes !== fileBytes ||
      blocks.position !== fileBytes ||
      blocks.entryEnd !== endEntry
    ) {
      const message = `the file has ${blocks.entryEnd} of ${endEntry} entries in ${receivedBytes} of ${fileBytes} bytes`
      throw new EastGuardError('DAMAGED', message)
    }
    this.thread = undefined
    const found = thread === undefined ? this.digest.hex() : await thread.finish()
    if (found === undefined) throw new EastGuardError('NOT_READY', 'the digest thread has ended')
    if (found !== digest)
      throw new EastGuardError('DAMAGED', 'the file differs from the verified segment')
  }
}
