// One pack. It is written whole and atomically, and never grows. Removing segments replaces it, so
// that their records leave the disk. Reads and removals take turns, because positions change.

import { getU32 } from '../../base/bytes.ts'
import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import { type Disk, DiskError, type DiskFile, isDiskFullError } from '../../ports/disk.ts'
import { prepareReplacement, readWhole, replaceFile, withFile } from '../checked-file.ts'
import { segmentBase } from '../segment/paths.ts'
import {
  decodeDirectory,
  encodeEnds,
  encodePack,
  LENGTH_BYTES,
  PACKS_DIR,
  type PackEntry,
  type PackedSegment,
  type SegmentBlocks,
} from './format.ts'

/** The path of the segment file that a packed segment stands for. */
export function logPathOf({ topicName, key }: PackedSegment): string {
  return `${segmentBase(topicName, key)}.log`
}

/** Reads that wait together become one, if that has at most this many bytes for each. */
const SHARED_READ_BYTES = 64 * 1024

const COPIES = ['head', 'tail'] as const
type Copy = (typeof COPIES)[number]

interface WaitingRead {
  readonly logPath: string
  blocks: Uint8Array | undefined
}

export class Pack {
  readonly path: string
  /** The copies of the directory that were last found to be damaged or outdated. */
  badCopies: readonly Copy[] = []
  /** The whole file, while start-up opens its segments, or as a snapshot. */
  cached: Uint8Array | undefined
  private readonly disk: Disk
  /** The directory on disk, by log path. */
  private entries: ReadonlyMap<string, PackEntry>
  private readonly removals = new Set<string>()
  /** The reads that wait for their turn. An earlier one may fill in their blocks. */
  private readonly waiting = new Set<WaitingRead>()
  private readonly turns = new PrioritySemaphore(1)
  /** After a failed replacement, `entries` may not describe the file, so it is not used again. */
  private failure: Error | undefined

  private constructor(disk: Disk, path: string, entries: readonly PackEntry[]) {
    this.disk = disk
    this.path = path
    this.entries = byLogPath(entries)
  }

  /** Durable when it resolves. */
  static async create(disk: Disk, path: string, segments: readonly SegmentBlocks[]): Promise<Pack> {
    const { entries, buffers } = encodePack(segments)
    await replaceFile(disk, path, buffers)
    return new Pack(disk, path, entries)
  }

  /**
   * Undefined if both copies of the directory are damaged. Rejects if one cannot be read. A
   * `snapshot` keeps the file in memory, because a running broker may replace it.
   */
  static open(disk: Disk, path: string, use?: 'snapshot'): Promise<Pack | undefined> {
    return withFile(disk.open(path, { mode: 'read' }), async (file) => {
      const found = await readDirectories(file)
      const entries = found.find((copy) => Array.isArray(copy)) as readonly PackEntry[] | undefined
      const error = found.find((copy) => copy instanceof DiskError)
      if (entries === undefined && error !== undefined) throw error
      if (entries === undefined) return undefined
      const pack = new Pack(disk, path, entries)
      pack.badCopies = differing(found, entries)
      // After an error, each segment is read by itself.
      if (use === 'snapshot')
        pack.cached = await readAt(file, 0, await file.size()).catch(() => undefined)
      return pack
    })
  }

  get segments(): ReadonlyMap<string, PackEntry> {
    return this.entries
  }

  /** The segment's blocks, or as much as a truncated file has. Undefined once it is removed. */
  read(logPath: string): Promise<Uint8Array | undefined> {
    const read: WaitingRead = { logPath, blocks: undefined }
    if (this.failure === undefined) this.waiting.add(read)
    return this.inTurn(async () => {
      if (this.cached === undefined && this.waiting.size > 1 && this.waiting.has(read))
        await this.readWaiting()
      this.waiting.delete(read)
      const entry = this.entries.get(logPath)
      if (entry === undefined) return undefined
      const { position, bytes } = entry
      if (this.cached !== undefined) return this.cached.subarray(position, position + bytes)
      return read.blocks ?? (await this.readSpan(position, bytes))
    })
  }

  private async readWaiting(): Promise<void> {
    const reads = new Map<WaitingRead, PackEntry>()
    let from = Infinity
    let end = 0
    for (const read of this.waiting) {
      const entry = this.entries.get(read.logPath)
      if (entry === undefined) continue
      reads.set(read, entry)
      from = Math.min(from, entry.position)
      end = Math.max(end, entry.position + entry.bytes)
    }
    this.waiting.clear()
    if (reads.size < 2 || end - from > reads.size * SHARED_READ_BYTES) return
    // After an error, each segment is read by itself.
    const span = await this.readSpan(from, end - from).catch(() => undefined)
    for (const [read, { position, bytes }] of reads)
      read.blocks = span?.subarray(position - from, position - from + bytes)
  }

  private readSpan(position: number, bytes: number): Promise<Uint8Array> {
    return withFile(this.disk.open(this.path, { mode: 'read' }), (file) =>
      readAt(file, position, bytes),
    )
  }

  /** The length of what `read` would return, without reading it. */
  size(logPath: string): Promise<number | undefined> {
    return this.inTurn(async () => {
      const entry = this.entries.get(logPath)
      if (entry === undefined) return undefined
      const fileBytes =
        this.cached?.length ??
        (await withFile(this.disk.open(this.path, { mode: 'read' }), (file) => file.size()))
      return Math.max(0, Math.min(entry.bytes, fileBytes - entry.position))
    })
  }

  /** Durable when it resolves. Concurrent calls share the work. */
  remove(logPath: string): Promise<void> {
    this.removals.add(logPath)
    return this.inTurn(async () => {
      // Lets the caller's other removals join.
      await Promise.resolve()
      if (!this.entries.has(logPath)) return
      const kept = new Map(this.entries)
      for (const path of this.removals.add(logPath)) kept.delete(path)
      this.removals.clear()
      await this.change([...kept.values()])
    })
  }

  /** Reads both copies of the directory again, and updates `badCopies`. */
  checkDirectory(): Promise<void> {
    return this.inTurn(async () => {
      if (this.entries.size === 0) return
      const found = await withFile(this.disk.open(this.path, { mode: 'read' }), readDirectories)
      this.badCopies = differing(found, [...this.entries.values()])
    })
  }

  /** Restores the bad copies from memory. */
  repairDirectory(): Promise<void> {
    return this.inTurn(async () => {
      if (this.entries.size > 0) await this.change([...this.entries.values()])
    })
  }

  private inTurn<T>(work: () => Promise<T>): Promise<T> {
    return this.turns.run(() =>
      this.failure === undefined ? work() : Promise.reject(this.failure),
    )
  }

  private async change(kept: readonly PackEntry[]): Promise<void> {
    this.cached = undefined
    this.entries = byLogPath(await this.keepOnly(kept))
    this.badCopies = []
  }

  private async replacing(step: () => Promise<void>): Promise<void> {
    try {
      await step()
    } catch (error) {
      if (!isDiskFullError(error)) this.failure = error as Error
      throw error
    }
  }

  private async keepOnly(kept: readonly PackEntry[]): Promise<readonly PackEntry[]> {
    const { disk, path } = this
    if (kept.length === 0) {
      await this.replacing(() => disk.remove(path).then(() => disk.syncDir(PACKS_DIR)))
      return kept
    }
    const file = await readWhole(disk, path).catch((error: unknown) => {
      if (!(error instanceof DiskError)) throw error
      return error
    })
    if (file instanceof DiskError) {
      // A missing pack has nothing to remove, and reads of its segments report it.
      return file.fault === 'not-found' ? kept : await this.overwriteDirectory(kept)
    }
    const { entries, buffers } = encodePack(
      kept.map(({ topicName, key, position, bytes }) => {
        return { topicName, key, blocks: file.subarray(position, position + bytes) }
      }),
    )
    try {
      await this.replacing(await prepareReplacement(disk, path, buffers))
      return entries
    } catch (error) {
      if (!isDiskFullError(error)) throw error
      return await this.overwriteDirectory(kept)
    }
  }

  /** Needs no new file and no read. The blocks stay where they are, and a bad copy goes first. */
  private async overwriteDirectory(kept: readonly PackEntry[]): Promise<readonly PackEntry[]> {
    const ends = encodeEnds(kept)
    const blocksEnd = Math.max(...kept.map(({ position, bytes }) => position + bytes))
    await withFile(this.disk.open(this.path, { mode: 'write' }), async (file) => {
      const tailAt = (await file.size()) - ends.tail.length
      for (const copy of new Set([...this.badCopies, ...COPIES])) {
        // A truncated pack has no second copy, and must not lose blocks to a new one.
        if (copy === 'tail' && tailAt < blocksEnd) continue
        // If this write is torn, the next attempt must start with it.
        this.badCopies = [...new Set([copy, ...this.badCopies])]
        await file.write([ends[copy]], copy === 'head' ? 0 : tailAt)
        await file.sync()
      }
    })
    return kept
  }
}

type FoundCopy = readonly PackEntry[] | DiskError | undefined

/** In the order of COPIES. Undefined stands for an invalid copy. */
async function readDirectories(file: DiskFile): Promise<readonly FoundCopy[]> {
  const found: FoundCopy[] = []
  for (const copy of COPIES) {
    try {
      found.push(await readDirectory(file, copy))
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      found.push(error)
    }
  }
  return found
}

/** A directory only ever loses entries, so an outdated copy has more of them. */
function differing(found: readonly FoundCopy[], entries: readonly PackEntry[]): readonly Copy[] {
  return COPIES.filter((_, i) => {
    const copy = found[i]
    return copy instanceof DiskError || copy?.length !== entries.length
  })
}

function byLogPath(entries: readonly PackEntry[]): ReadonlyMap<string, PackEntry> {
  return new Map(entries.map((entry) => [logPathOf(entry), entry]))
}

async function readDirectory(
  file: DiskFile,
  copy: Copy,
): Promise<readonly PackEntry[] | undefined> {
  const lastLengthAt = (await file.size()) - LENGTH_BYTES
  if (lastLengthAt <= 0) return undefined
  const length = getU32(await readAt(file, copy === 'head' ? 0 : lastLengthAt, LENGTH_BYTES), 0)
  if (length > lastLengthAt) return undefined
  const position = copy === 'head' ? LENGTH_BYTES : lastLengthAt - length
  return decodeDirectory(await readAt(file, position, length), file.path)
}

async function readAt(file: DiskFile, position: number, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(length)
  return bytes.subarray(0, await file.read(bytes, position))
}
