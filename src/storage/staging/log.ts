// The staging log holds the small range states and tails of all ranges, so that any number of
// concurrent rolls share one write and one sync.
//
//   put ──> queue ──> append + sync ──> in memory ──drop──> garbage ──> the file is rewritten
//
// A record is acknowledged only after its sync, and stays in the file until it is dropped. Drops are
// not logged: a record that returns after a restart is collected again. A record that cannot be
// read counts as a missing file, so a torn write and damage need not be told apart.

import { getU32 } from '../../base/bytes.ts'
import { nextTurn } from '../../base/timing.ts'
import type { TopicId } from '../../model/ids.ts'
import { SMALL_SNAPSHOT_BYTES_MAX } from '../../model/limits.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { type Disk, type DiskFile, isDiskFullError } from '../../ports/disk.ts'
import type { Log } from '../../ports/log.ts'
import type { Random } from '../../ports/random.ts'
import { replaceFile } from '../checked-file.ts'
import {
  encodeStaged,
  readStagedLog,
  STAGED_DIR,
  type StagedId,
  type StagedRecord,
  stagedLogPath,
} from './log-format.ts'

/** Limit of the records in use, all of which are kept in memory. */
const LIVE_BYTES_MAX = 32 * 1024 * 1024
/** The file is rewritten at once if its garbage exceeds both this and the records in use. */
const GARBAGE_BYTES_MIN = 4 * 1024 * 1024
/** Less garbage waits this long, or longer if rewrites would otherwise exceed the rate below. */
const REWRITE_DELAY_MS = 10_000
const REWRITE_BYTES_PER_MS = 256

export interface StagedLogEnv {
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** For an offline repair: sectors that cannot be read count as damaged records. */
  readonly unreadableIsDamage?: boolean
  /** The disk failed. Nothing more is acknowledged. */
  failed(error: Error): void
}

interface Batch {
  readonly records: StagedRecord[]
  readonly synced: Promise<void>
}

export class StagedLog {
  private readonly env: StagedLogEnv
  /** The durable records in use, by topic and range. */
  private readonly topics = new Map<TopicId, Map<number, readonly StagedRecord[]>>()
  private knownSalt: number | undefined
  private file: DiskFile | undefined
  private fileBytes = 0
  private liveBytes = 0
  private queuedBytes = 0
  /** A failed write may have left bytes beyond `fileBytes`. */
  private hasLeftovers = false
  /** The batch that has not started to be written. */
  private batch: Batch | undefined
  /** The end of the chain of appends and rewrites, which run one at a time. Never rejects. */
  private last: Promise<void> = Promise.resolve()
  private rewriteTimer: Timer | undefined
  private failure: Error | undefined
  private closed = false

  constructor(env: StagedLogEnv) {
    this.env = env
  }

  /** Rejects with DATA_DIR_NEWER or a disk error. */
  async open(): Promise<void> {
    const found = await readStagedLog(this.env.disk, this.env.unreadableIsDamage)
    if (found === undefined) return
    this.knownSalt = found.salt
    this.fileBytes = found.fileBytes
    for (const record of found.records) this.add(record)
    const [first] = found.invalid
    if (first === undefined) return
    const what = 'skipped unreadable bytes in the staging log: an interrupted write, or damage'
    this.env.log.warn(what, { path: this.path, ...first, spans: found.invalid.length })
    this.scheduleRewrite()
  }

  /** Whether content of this size belongs in the log rather than in a file of its own. */
  accepts(bytes: number): boolean {
    if (bytes > SMALL_SNAPSHOT_BYTES_MAX || this.closed) return false
    return this.liveBytes + this.queuedBytes + bytes <= LIVE_BYTES_MAX
  }

  /** Durable when it resolves. Call `accepts` first. */
  put(id: StagedId, content: Uint8Array): Promise<void> {
    const record = encodeStaged(id, content, this.salt)
    this.queuedBytes += record.bytes.length
    this.batch ??= this.startBatch()
    this.batch.records.push(record)
    return this.batch.synced
  }

  get(id: StagedId): Uint8Array | undefined {
    return this.ofRange(id.key).find((record) => isSame(record, id))?.content
  }

  *all(): Generator<StagedRecord> {
    for (const ranges of this.topics.values()) for (const records of ranges.values()) yield* records
  }

  hasTopic(topicId: TopicId): boolean {
    return this.topics.has(topicId)
  }

  topicIds(): Iterable<TopicId> {
    return this.topics.keys()
  }

  drop(id: StagedId): void {
    this.dropWhere(id.key, (record) => isSame(record, id))
  }

  dropWhere(range: Omit<SegmentKey, 'segment'>, matches: (record: StagedId) => boolean): void {
    const records = this.ofRange(range)
    const left = records.filter((record) => !matches(record))
    if (left.length === records.length) return
    this.setRange(range, left)
    this.scheduleRewrite()
  }

  /** Also drops the topic's records that are being written. No new ones may be put. */
  async dropTopic(topicId: TopicId): Promise<void> {
    await this.last
    for (const range of Array.from(this.topics.get(topicId)?.keys() ?? [])) {
      this.dropWhere({ topicId, range }, () => true)
    }
  }

  async close(): Promise<void> {
    this.closed = true
    this.rewriteTimer?.cancel()
    await this.rewriteInTurn()
    await this.closeFile()
  }

  private get salt(): number {
    this.knownSalt ??= getU32(this.env.random.bytes(4), 0)
    return this.knownSalt
  }

  private get path(): string {
    return stagedLogPath(this.salt)
  }

  private ofRange({ topicId, range }: Omit<SegmentKey, 'segment'>): readonly StagedRecord[] {
    return this.topics.get(topicId)?.get(range) ?? []
  }

  private setRange(key: Omit<SegmentKey, 'segment'>, records: readonly StagedRecord[]): void {
    this.liveBytes += bytesOf(records) - bytesOf(this.ofRange(key))
    const ranges = this.topics.get(key.topicId) ?? new Map<number, readonly StagedRecord[]>()
    if (records.length > 0) ranges.set(key.range, records)
    else ranges.delete(key.range)
    if (ranges.size > 0) this.topics.set(key.topicId, ranges)
    else this.topics.delete(key.topicId)
  }

  private add(record: StagedRecord): void {
    const others = this.ofRange(record.key).filter((other) => !isSame(other, record))
    this.setRange(record.key, [...others, record])
  }

  /** Runs `work` after all earlier work. As in the WAL, only a full disk may be retried. */
  private inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.last.then(work)
    this.last = done.catch((error: unknown) => {
      if (isDiskFullError(error) || this.failure !== undefined) return
      this.failure = error as Error
      this.env.failed(this.failure)
    })
    return done
  }

  private startBatch(): Batch {
    const records: StagedRecord[] = []
    const synced = this.inTurn(async () => {
      await nextTurn(this.env.clock)
      this.batch = undefined
      try {
        await this.append(records)
      } catch (error) {
        this.hasLeftovers ||= this.file !== undefined
        this.scheduleRewrite()
        throw error
      } finally {
        this.queuedBytes -= bytesOf(records)
      }
      if (this.garbageBytes > Math.max(GARBAGE_BYTES_MIN, this.liveBytes)) void this.rewriteInTurn()
    })
    return { records, synced }
  }

  private async append(records: readonly StagedRecord[]): Promise<void> {
    if (this.failure !== undefined) throw this.failure
    const file = this.file ?? (await this.openFile())
    await file.write(
      records.map(({ bytes }) => bytes),
      this.fileBytes,
    )
    await file.sync()
    this.fileBytes += bytesOf(records)
    for (const record of records) this.add(record)
  }

  /** Syncs the directories too: an earlier process may have been killed before it did. */
  private async openFile(): Promise<DiskFile> {
    const { disk } = this.env
    await disk.makeDir(STAGED_DIR)
    const file = await disk.open(this.path, { mode: 'create' })
    try {
      await Promise.all([disk.syncDir(STAGED_DIR), disk.syncDir('.')])
    } catch (error) {
      await file.close().catch(() => undefined)
      throw error
    }
    this.file = file
    return file
  }

  private async closeFile(): Promise<void> {
    const { file } = this
    this.file = undefined
    // Everything acknowledged is synced, so an error here loses nothing.
    await file?.close().catch(() => undefined)
  }

  private get garbageBytes(): number {
    return this.fileBytes - this.liveBytes
  }

  private scheduleRewrite(): void {
    if (this.closed || this.failure !== undefined || this.rewriteTimer !== undefined) return
    const delayMs = Math.max(REWRITE_DELAY_MS, this.liveBytes / REWRITE_BYTES_PER_MS)
    this.rewriteTimer = this.env.clock.after(delayMs, () => {
      this.rewriteTimer = undefined
      void this.rewriteInTurn()
    })
  }

  /** Never rejects. After a full disk the rewrite is tried again later. */
  private rewriteInTurn(): Promise<void> {
    return this.inTurn(() => this.rewrite()).catch(() => this.scheduleRewrite())
  }

  private async rewrite(): Promise<void> {
    if (this.failure !== undefined || (this.garbageBytes === 0 && !this.hasLeftovers)) return
    await this.closeFile()
    const { liveBytes } = this
    const records = Array.from(this.all(), ({ bytes }) => bytes)
    await replaceFile(this.env.disk, this.path, records)
    this.fileBytes = liveBytes
    this.hasLeftovers = false
  }
}

/** Compares two ids of one range. */
function isSame(a: StagedId, b: StagedId): boolean {
  return a.kind === b.kind && a.key.segment === b.key.segment && a.token === b.token
}

function bytesOf(records: readonly StagedRecord[]): number {
  return records.reduce((sum, { bytes }) => sum + bytes.length, 0)
}
