// Loads, caches and persists segment indexes. The .index file is a copy of the .log's block
// headers, so it loads in one sequential read. It is derived data: written without a sync, trusted
// only while its checksums and positions are valid, and completed by scanning the .log. Indexes are
// loaded on demand into a size-bounded LRU cache.

import { LruMap } from '../../base/collections/lru-map.ts'
import { EastGuardError } from '../../base/errors.ts'
import { DiskError } from '../../ports/disk.ts'
import type { Log } from '../../ports/log.ts'
import type { LogFile } from '../segment/file.ts'
import { type BlockHeader, blockEnd, getBlockHeader, putBlockHeader } from '../segment/format.ts'
import { SegmentIndex } from './segment-index.ts'

/** Memory for the indexes of all segments of a broker. */
const INDEX_CACHE_BYTES_MAX: number = 64 * 1024 * 1024

/** The loaded indexes, and the memory that each needs. */
export class IndexCache extends LruMap<IndexSlot, number> {
  constructor(limitBytes: number = INDEX_CACHE_BYTES_MAX) {
    super(limitBytes, { weightOf: (bytes) => bytes, onEvict: (slot) => slot.unload() })
  }
}

export class IndexSlot {
  private readonly indexCache: IndexCache
  private readonly logFile: LogFile
  private readonly indexFile: LogFile
  private readonly seed: number
  private readonly log: Log
  /** A packed segment has few blocks, and no index file. */
  private readonly isPacked: () => boolean
  private loaded: SegmentIndex | undefined
  private loading: Promise<SegmentIndex> | undefined
  /** Length of the index file's valid prefix. Undefined if unknown, which disables writes. */
  private writtenBytes: number | undefined

  constructor(
    indexCache: IndexCache,
    logFile: LogFile,
    indexFile: LogFile,
    seed: number,
    log: Log,
    isPacked: () => boolean,
  ) {
    this.isPacked = isPacked
    this.indexCache = indexCache
    this.logFile = logFile
    this.indexFile = indexFile
    this.seed = seed
    this.log = log
  }

  /** For a segment without blocks: an empty index is complete. */
  startEmpty(): void {
    this.loaded = new SegmentIndex()
    this.writtenBytes = this.isPacked() ? undefined : 0
  }

  /** The index when it is in memory. */
  get now(): SegmentIndex | undefined {
    return this.loaded
  }

  unload(): void {
    this.loaded = undefined
  }

  /** Adds a block to the in-memory index. `write` persists its header. */
  add(block: BlockHeader): void {
    this.loaded?.add(block)
    if (this.loaded !== undefined) this.indexCache.set(this, this.loaded.memoryBytes)
  }

  /** Appends a header to the index file. A failure only means rescanning the .log later. */
  async write(headerBytes: Uint8Array): Promise<void> {
    const at = this.writtenBytes
    if (at === undefined) return
    this.writtenBytes = at + headerBytes.length
    try {
      await this.indexFile.write([headerBytes], at)
    } catch (err) {
      this.writtenBytes = undefined
      this.log.warn('an index file could not be written; it will be rebuilt', {
        path: this.indexFile.path,
        err,
      })
    }
  }

  /**
   * Needed after recovery has rewritten blocks: a power loss could otherwise restore stale headers
   * with valid checksums. A failure is fatal.
   */
  async sync(): Promise<void> {
    if (this.writtenBytes === undefined || this.writtenBytes === 0) return
    await this.indexFile.sync()
  }

  /** The index of the first `fileBytes()` bytes of the file; that may grow while it loads. */
  get(fileBytes: () => number): Promise<SegmentIndex> | SegmentIndex {
    if (this.loaded !== undefined) {
      this.indexCache.set(this, this.loaded.memoryBytes)
      return this.loaded
    }
    this.loading ??= this.load(fileBytes, true).finally(() => {
      this.loading = undefined
    })
    return this.loading
  }

  /** Rejects with DAMAGED if `rebuild` would, but keeps the index. */
  async checkHeaders(fileBytes: () => number): Promise<void> {
    const index = new SegmentIndex()
    while (index.fileEnd < fileBytes()) index.add(await this.nextBlock(index, fileBytes))
  }

  /** Discards the index file and rebuilds it from the segment file. */
  async rebuild(fileBytes: () => number): Promise<SegmentIndex> {
    await this.loading?.catch(() => undefined)
    this.loaded = undefined
    this.loading = this.load(fileBytes, false).finally(() => {
      this.loading = undefined
    })
    return this.loading
  }

  /** Reads the valid prefix of the index file, up to the first block that `accept` rejects. */
  async readFile(accept: (block: BlockHeader) => boolean): Promise<SegmentIndex> {
    const index = new SegmentIndex()
    if (this.isPacked()) return index
    let at = 0
    let bytes: Uint8Array
    try {
      bytes = await this.indexFile.read(0, await this.indexFile.size())
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      this.writtenBytes = error.fault === 'not-found' ? 0 : undefined
      return index
    }
    for (;;) {
      const block = getBlockHeader(bytes, at, this.seed)
      if (block === undefined || !index.follows(block) || !accept(block)) break
      index.add(block)
      at += block.headerBytes
    }
    this.writtenBytes = at
    if (at < bytes.length) await this.cutFile(at)
    return index
  }

  private async cutFile(length: number): Promise<void> {
    try {
      await this.indexFile.truncate(length)
    } catch (err) {
      this.writtenBytes = undefined
      this.log.warn('an index file could not be shortened', { path: this.indexFile.path, err })
    }
  }

  private async load(fileBytes: () => number, fromFile: boolean): Promise<SegmentIndex> {
    // Disable index writes while loading. The scan below picks up any new blocks.
    this.writtenBytes = undefined
    const index = await this.readFile((block) => fromFile && blockEnd(block) <= fileBytes())
    const missing: Uint8Array[] = []
    let missingBytes = 0
    const start = this.writtenBytes
    this.writtenBytes = undefined
    while (index.fileEnd < fileBytes()) {
      const block = await this.nextBlock(index, fileBytes)
      index.add(block)
      const header = new Uint8Array(block.headerBytes)
      putBlockHeader(header, block, this.seed)
      missing.push(header)
      missingBytes += header.length
    }
    this.loaded = index
    this.indexCache.set(this, index.memoryBytes)
    if (start !== undefined) this.writtenBytes = start + missingBytes
    if (start !== undefined && missingBytes > 0) await this.repair(missing, start)
    return index
  }

  /** Reads the header that follows `index` from the segment file. Rejects with DAMAGED. */
  private async nextBlock(index: SegmentIndex, fileBytes: () => number): Promise<BlockHeader> {
    const block = await this.logFile.readBlockHeader(index.fileEnd, this.seed)
    if (block !== undefined && index.follows(block) && blockEnd(block) <= fileBytes()) return block
    const message = `${this.logFile.path} has no valid block at byte ${index.fileEnd}`
    throw new EastGuardError('DAMAGED', message)
  }

  private async repair(missing: readonly Uint8Array[], at: number): Promise<void> {
    try {
      await this.indexFile.write(missing, at)
    } catch (err) {
      this.writtenBytes = undefined
      this.log.warn('an index file could not be repaired', { path: this.indexFile.path, err })
    }
  }

  async close(): Promise<void> {
    this.indexCache.delete(this)
    this.loaded = undefined
    await this.indexFile.close()
  }
}
