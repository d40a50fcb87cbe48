// Verifies a live segment's file as a restart would find it. The file is opened again by its path,
// because the tail cache hides corrupt bytes and an open handle hides a deleted or replaced file.

import { EastGuardError } from '../../base/errors.ts'
import { type Entry, sameSegmentRef } from '../../model/segment/entry.ts'
import { DiskError } from '../../ports/disk.ts'
import type { FileFault, SegmentLog, SegmentVerifier, Throttle } from '../types.ts'
import type { SegmentState } from './context.ts'
import { LogFile, OpenFiles } from './file.ts'
import {
  blockEnd,
  decodeHeaderPage,
  encodeHeaderPage,
  HEADER_PAGE_BYTES,
  headerPageChecks,
} from './format.ts'
import { readWholeBlock } from './inspect.ts'
import type { SegmentReads } from './reads.ts'
import type { PendingTruncation, SegmentWriter } from './writer.ts'

interface Segment extends SegmentState {
  readonly writer: SegmentWriter
  readonly reads: SegmentReads
  readonly pendingTruncation: PendingTruncation | undefined
}

export class FileVerifier implements SegmentVerifier {
  fault: FileFault | undefined
  private readonly segment: Segment

  constructor(segment: Segment) {
    this.segment = segment
  }

  get fileBytes(): number {
    return this.segment.writer.fileBytes
  }

  async verify(throttle?: Throttle): Promise<void> {
    const { disk, log } = this.segment.context.env
    await this.check(throttle, async (fault, path) => {
      // Only a full verification can clear an earlier fault.
      if (fault !== undefined || throttle !== undefined) this.fault = fault
      if (fault === undefined && throttle !== undefined) await disk.scrubPack(path, log)
    })
  }

  async countValid(): Promise<number> {
    let valid = Infinity
    await this.check(
      () => Promise.resolve(),
      (fault) => {
        valid = fault?.validEntries ?? Infinity
      },
    )
    return Math.min(this.segment.durableEnd, valid)
  }

  /** Reports nothing if there is no file yet, or if the broker changes it meanwhile. */
  private async check(
    throttle: Throttle | undefined,
    report: (fault: FileFault | undefined, path: string) => void | Promise<void>,
  ): Promise<void> {
    const { segment, fileBytes } = this
    const { files, truncations } = segment
    if (files === undefined || fileBytes === 0 || this.changedSince(truncations)) return
    const file = new LogFile(new OpenFiles(segment.context.env.disk), files.log.path, 'read')
    try {
      const fault = await this.findFault(file, fileBytes, throttle)
      if (!this.changedSince(truncations)) await report(fault, file.path)
    } finally {
      await file.close()
    }
  }

  private async findFault(
    file: LogFile,
    fileBytes: number,
    throttle: Throttle | undefined,
  ): Promise<FileFault | undefined> {
    const size = await sizeOf(file)
    if (size === undefined) return { message: `${file.path} is missing`, validEntries: 0 }
    const fault = throttle && (await this.checkContents(file, fileBytes, throttle))
    if (size >= fileBytes) return fault
    const message = `${file.path} has only ${size} of ${fileBytes} bytes`
    return { validEntries: 0, ...fault, message }
  }

  /** The broker itself truncated or removed the file, so a mismatch is not damage. */
  private changedSince(cuts: number): boolean {
    const { segment } = this
    return (
      segment.retired || segment.pendingTruncation !== undefined || segment.truncations !== cuts
    )
  }

  private async checkContents(
    file: LogFile,
    fileBytes: number,
    throttle: Throttle,
  ): Promise<FileFault | undefined> {
    const { ref, truncations, context } = this.segment
    let position = 0
    let validEntries = 0
    const fault = (reason: string): FileFault => {
      return { message: `${file.path} is damaged at byte ${position}: ${reason}`, validEntries }
    }
    const page = await retryRead(() => file.read(0, HEADER_PAGE_BYTES))
    if (typeof page === 'string') return fault(page)
    const owner = decodeHeaderPage(page)
    if (typeof owner !== 'string' && !sameSegmentRef(owner, ref))
      return fault('the file belongs to another segment')
    if (typeof owner === 'string' && headerPageChecks(page)) return fault(owner)
    // As at a start, the blocks after a corrupt page count: their checksums prove the segment.
    const pageFault =
      typeof owner === 'string' ? { ...fault(owner), hasCorruptPage: true } : undefined
    position = HEADER_PAGE_BYTES
    await throttle(position)
    while (position < fileBytes && !this.changedSince(truncations)) {
      const read = await retryRead(() =>
        readWholeBlock(file, ref, position, validEntries, context.turn),
      )
      if (typeof read === 'string') return { ...(pageFault ?? fault(read)), validEntries }
      await throttle(blockEnd(read.block) - position)
      position = blockEnd(read.block)
      validEntries += read.entries.length
    }
    return pageFault && { ...pageFault, validEntries: Infinity }
  }

  async rewriteCorruptPage(): Promise<void> {
    const { files, ref, context } = this.segment
    if (files === undefined || this.fault?.hasCorruptPage !== true) return
    const file = new LogFile(new OpenFiles(context.env.disk), files.log.path)
    try {
      // A write alone would create the file again if the segment was deleted meanwhile.
      if ((await sizeOf(file)) === undefined) return
      await file.write([encodeHeaderPage(ref)], 0)
      await file.sync()
    } finally {
      await file.close()
    }
  }

  markDamaged(): void {
    if (this.fault !== undefined) this.segment.markDamaged(this.fault.message)
  }

  async *scan(fromEntry: number): AsyncIterable<readonly Entry[]> {
    const { segment } = this
    await this.verify()
    if (this.fault !== undefined) throw new EastGuardError('DAMAGED', this.fault.message)
    let next = fromEntry
    while (segment.sealed && next < segment.writer.writtenEnd) {
      segment.checkServed()
      const block = await segment.reads.blockOf(next)
      const entries = block.filter(({ entryNumber }) => entryNumber >= next)
      next += entries.length
      yield entries
    }
    yield* segment.scan(next)
  }
}

/** Undefined if the file is missing. Other failures, such as running out of descriptors, are not damage. */
async function sizeOf(file: LogFile): Promise<number | undefined> {
  try {
    return await file.size()
  } catch (error) {
    if (!(error instanceof DiskError) || error.fault !== 'not-found') throw error
    return undefined
  }
}

/** A read that fails twice counts as a bad sector: the result is then the disk's message. */
async function retryRead<T>(read: () => Promise<T>): Promise<T | string> {
  try {
    return await read().catch(read)
  } catch (error) {
    if (error instanceof DiskError && error.fault === 'io') return error.message
    throw error
  }
}

/** How many entries from the first on are present and valid. Reads no block beyond `end`. */
export async function countIntact(segment: SegmentLog, end: number): Promise<number> {
  let count = 0
  if (end === 0) return count
  try {
    for await (const entries of segment.salvage(0)) {
      count += entries.length
      if (count >= end) return end
    }
  } catch (error) {
    if (!(error instanceof EastGuardError) || error.code !== 'DAMAGED') throw error
  }
  return count
}
