// The open `.log` file of a packed segment. It holds no descriptor and reads from the segment's
// current pack. The first modification unpacks the segment, and the real file then serves all calls.

import { concatBytes } from '../../base/bytes.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import type { Access, DiskFile } from '../../ports/disk.ts'
import { encodeHeaderPage, HEADER_PAGE_BYTES } from '../segment/format.ts'
import type { Pack } from './pack.ts'

export interface PackedFileHost {
  /** Undefined once the segment is unpacked or removed. */
  packOf(path: string): Pack | undefined
  unpack(path: string): Promise<void>
  openReal(): Promise<DiskFile>
}

export class PackedFile implements DiskFile {
  readonly path: string
  private readonly key: SegmentKey
  private readonly host: PackedFileHost
  private readonly keepsBlocks: boolean
  private blocks: Uint8Array | undefined
  private real: Promise<DiskFile> | undefined

  /** Set `keepsBlocks` for a short-lived handle, which then reads the pack only once. */
  constructor(path: string, key: SegmentKey, host: PackedFileHost, keepsBlocks: boolean) {
    this.keepsBlocks = keepsBlocks
    this.path = path
    this.key = key
    this.host = host
  }

  async read(into: Uint8Array, position: number, access?: Access): Promise<number> {
    const page = position < HEADER_PAGE_BYTES ? encodeHeaderPage(segmentRefOf(this.key)) : undefined
    const blocks = this.blocks ?? (await this.fromPack((pack) => pack.read(this.path)))
    if (this.keepsBlocks) this.blocks = blocks
    if (blocks === undefined) return await (await this.openReal()).read(into, position, access)
    const rest =
      page === undefined
        ? blocks.subarray(position - HEADER_PAGE_BYTES)
        : concatBytes([page.subarray(position), blocks])
    into.set(rest.subarray(0, into.length))
    return Math.min(rest.length, into.length)
  }

  async size(): Promise<number> {
    const bytes = await this.fromPack((pack) => pack.size(this.path))
    return bytes === undefined ? await (await this.openReal()).size() : HEADER_PAGE_BYTES + bytes
  }

  async write(buffers: readonly Uint8Array[], position: number, access?: Access): Promise<void> {
    await (await this.unpacked()).write(buffers, position, access)
  }

  async truncate(length: number): Promise<void> {
    await (await this.unpacked()).truncate(length)
  }

  async allocate(length: number): Promise<void> {
    await (await this.unpacked()).allocate(length)
  }

  /** A pack is durable, and so is a file that was unpacked but not modified. */
  async sync(): Promise<void> {
    await (await this.real)?.sync()
  }

  async close(): Promise<void> {
    await (await this.real?.catch(() => undefined))?.close()
  }

  /** Follows a segment that moves to a newer pack during the call. */
  private async fromPack<T>(ask: (pack: Pack) => Promise<T | undefined>): Promise<T | undefined> {
    for (let asked: Pack | undefined; ; ) {
      const pack = this.host.packOf(this.path)
      if (pack === undefined || pack === asked) return undefined
      const found = await ask(pack)
      if (found !== undefined) return found
      asked = pack
    }
  }

  private async unpacked(): Promise<DiskFile> {
    await this.host.unpack(this.path)
    return await this.openReal()
  }

  private openReal(): Promise<DiskFile> {
    this.real ??= this.host.openReal().catch((error: unknown) => {
      this.real = undefined
      throw error
    })
    return this.real
  }
}
