// A read-only view of a segment file with any interrupted truncation (segment/truncation.ts) applied.

import { getI64, getU32 } from '../../base/bytes.ts'
import { hasCode } from '../../base/has-code.ts'
import { type Disk, DiskError, type DiskFile } from '../../ports/disk.ts'
import { readChecked } from '../checked-file.ts'
import {
  BLOCK_FIXED_BYTES,
  type BlockHeader,
  blockHeaderBytes,
  getBlockHeader,
} from '../segment/format.ts'

const POSITION_BYTES = 8
/** Read size used to isolate bad sectors after a larger read fails. */
const READ_BYTES = 4096
const EMPTY: Uint8Array = new Uint8Array(0)

export class SegmentBytes {
  readonly path: string
  readonly size: number
  /** The error message if the .cut file is corrupt. */
  readonly cutFault: string | undefined
  private readonly file: DiskFile | undefined
  private readonly fileBytes: number
  private readonly added: Uint8Array

  private constructor(
    path: string,
    file: DiskFile | undefined,
    fileBytes: number,
    added: Uint8Array,
    cutFault: string | undefined,
  ) {
    this.path = path
    this.file = file
    this.fileBytes = fileBytes
    this.added = added
    this.size = fileBytes + added.length
    this.cutFault = cutFault
  }

  static async open(disk: Disk, base: string): Promise<SegmentBytes> {
    const path = `${base}.log`
    let cut: Uint8Array | undefined
    let cutFault: string | undefined
    try {
      cut = await readChecked(disk, `${base}.cut`)
    } catch (error) {
      if (!hasCode(error, 'DAMAGED')) throw error
      cutFault = error.message
    }
    const file = await openIfExists(disk, path)
    const size = file === undefined ? 0 : await file.size()
    if (cut === undefined) return new SegmentBytes(path, file, size, EMPTY, cutFault)
    const position = Math.min(size, getI64(cut, 0))
    return new SegmentBytes(path, file, position, cut.subarray(POSITION_BYTES), cutFault)
  }

  /** Bytes [position, position + length), fewer at the end. */
  async read(position: number, length: number): Promise<Uint8Array> {
    const end = Math.min(this.size, position + length)
    const bytes = new Uint8Array(Math.max(0, end - position))
    let at = 0
    const inFile = Math.min(bytes.length, this.fileBytes - position)
    while (at < inFile) {
      const bytesRead = await this.readFile(bytes.subarray(at, inFile), position + at)
      if (bytesRead === 0) return bytes.subarray(0, at)
      at += bytesRead
    }
    const from = position + at - this.fileBytes
    bytes.set(this.added.subarray(from, from + bytes.length - at), at)
    return bytes
  }

  /** Returns unreadable sectors as zeros, which fail validation later. */
  private async readFile(into: Uint8Array, position: number): Promise<number> {
    const file = this.file as DiskFile
    try {
      return await file.read(into, position)
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
    }
    const piece = into.subarray(0, Math.min(into.length, READ_BYTES - (position % READ_BYTES)))
    return await file.read(piece, position).catch(() => {
      piece.fill(0)
      return piece.length
    })
  }

  /** The block header at `position`; undefined when there is no valid one of this segment. */
  async blockAt(position: number, seed: number): Promise<BlockHeader | undefined> {
    const fixed = await this.read(position, BLOCK_FIXED_BYTES)
    if (fixed.length < BLOCK_FIXED_BYTES || blockHeaderBytes(fixed, 0) === undefined) {
      return undefined
    }
    const header = getBlockHeader(await this.read(position, getU32(fixed, 8)), 0, seed)
    return header?.position === position ? header : undefined
  }

  async close(): Promise<void> {
    await this.file?.close()
  }
}

async function openIfExists(disk: Disk, path: string): Promise<DiskFile | undefined> {
  try {
    return await disk.open(path, { mode: 'read' })
  } catch (error) {
    if (error instanceof DiskError && error.fault === 'not-found') return undefined
    throw error
  }
}
