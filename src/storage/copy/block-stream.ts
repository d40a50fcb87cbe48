// Divides the bytes of a segment file into blocks as they arrive, and verifies each one. It holds
// one block at a time.

import { EMPTY } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { SegmentRef } from '../../model/segment/entry.ts'
import { blockFault } from '../segment/check.ts'
import {
  BLOCK_FIXED_BYTES,
  type BlockHeader,
  blockEnd,
  blockHeaderBytes,
  checksumSeed,
  getBlockHeader,
  HEADER_PAGE_BYTES,
} from '../segment/format.ts'

/** Blocks differ a little in size, and each larger one would otherwise need a new buffer. */
const GROWTH = 1.125

export interface VerifiedBlock {
  readonly header: BlockHeader
  /** With the header. Valid until the next block is taken. */
  readonly bytes: Uint8Array
}

export class BlockStream {
  /** Where the verified blocks end. */
  position: number = HEADER_PAGE_BYTES
  entryEnd = 0
  private readonly ref: SegmentRef
  private readonly seed: number
  private readonly fileBytes: number
  private readonly turn: () => Promise<void>
  private buffer: Uint8Array = EMPTY
  private length = 0
  /** The length at which the fixed fields, the header or the whole block is complete. */
  private needed = BLOCK_FIXED_BYTES
  private header: BlockHeader | undefined

  constructor(ref: SegmentRef, fileBytes: number, turn: () => Promise<void>) {
    this.ref = ref
    this.seed = checksumSeed(ref)
    this.fileBytes = fileBytes
    this.turn = turn
  }

  /** Yields the blocks that these bytes complete. Rejects with DAMAGED. */
  async *push(chunk: Uint8Array): AsyncGenerator<VerifiedBlock> {
    for (let at = 0; at < chunk.length; ) {
      at += this.take(chunk.subarray(at, at + this.needed - this.length))
      if (this.length < this.needed) return
      const { header } = this
      const bytes = this.buffer.subarray(0, this.length)
      if (header === undefined) {
        this.needed = this.readHeader(bytes)
        continue
      }
      const fault = await blockFault(this.ref, header, bytes, this.turn)
      if (fault !== undefined) this.fail(fault.reason)
      this.position = blockEnd(header)
      this.entryEnd += header.entryCount
      this.header = undefined
      this.length = 0
      this.needed = BLOCK_FIXED_BYTES
      yield { header, bytes }
    }
  }

  /** A block spans chunks, so they are copied together. */
  private take(bytes: Uint8Array): number {
    if (this.buffer.length < this.needed) {
      const larger = Buffer.allocUnsafeSlow(Math.ceil(GROWTH * this.needed))
      larger.set(this.buffer.subarray(0, this.length))
      this.buffer = larger
    }
    this.buffer.set(bytes, this.length)
    this.length += bytes.length
    return bytes.length
  }

  /** Returns the length that the next step needs. */
  private readHeader(bytes: Uint8Array): number {
    const headerBytes = blockHeaderBytes(bytes, 0) ?? 0
    if (bytes.length < headerBytes) return headerBytes
    const header = getBlockHeader(bytes, 0, this.seed)
    if (header === undefined || !piecesFillBody(header)) this.fail('no valid block header')
    if (header.position !== this.position || header.firstEntry !== this.entryEnd)
      this.fail('the block does not follow the previous one')
    if (blockEnd(header) > this.fileBytes) this.fail('the block is cut off')
    this.header = header
    return headerBytes + header.bodyBytes
  }

  private fail(reason: string): never {
    const message = `the file is damaged in the block at byte ${this.position}: ${reason}`
    throw new EastGuardError('DAMAGED', message)
  }
}

function piecesFillBody({ pieces, headerBytes, bodyBytes }: BlockHeader): boolean {
  let end = headerBytes
  for (const { at, bytes } of pieces) {
    if (at !== end) return false
    end += bytes
  }
  return end === headerBytes + bodyBytes
}
