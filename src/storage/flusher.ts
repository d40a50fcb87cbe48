// The flusher schedules writes to segment files. A segment is flushed when it has a full block,
// within flushAgeMs, when it pins the oldest WAL file, or when unflushed memory runs short:
//
//   advance ──> a full block? ──────────────┐
//   tick ─────> old, or retry due? ─────────┼──> ready ──> two jobs at a time: blocks, then a sync ──> releaseBelow
//   walGrew ──> holds the oldest WAL file? ─┤
//   advance ──> memory short? the largest ──┘
//
// Tiny segments that are ready together and will not grow share one job and one file (pack/).
//
// With two jobs, one slow file does not block the rest and IO threads remain for the WAL. On a full
// disk or after a read error the flush is retried later; the entries are safe in the WAL. Any other
// failure is fatal, because the file's content is unknown after a failed write or sync.

import { appendTo } from '../base/collections/maps.ts'
import { RoundRobin } from '../base/collections/round-robin.ts'
import { EastGuardError } from '../base/errors.ts'
import { nextTurn } from '../base/timing.ts'
import { TINY_SEGMENT_BYTES_MAX } from '../model/limits.ts'
import type { SegmentKey } from '../model/segment/key.ts'
import type { Timer } from '../ports/clock.ts'
import { DiskError, isDiskFullError } from '../ports/disk.ts'
import { CacheBudget } from './cache/budget.ts'
import { TailCache } from './cache/tail.ts'
import { FlushDeadlines } from './flush-deadlines.ts'
import { flushThrottle } from './flush-pace.ts'
import { IndexCache } from './index/index-file.ts'
import { Packer } from './pack/packer.ts'
import type { FlushRequests, SegmentContext } from './segment/context.ts'
import { DigestThreads } from './segment/digest-thread.ts'
import { OpenFiles } from './segment/file.ts'
import { LaggingReads } from './segment/lagging-reads.ts'
import { matchingFileBytes, type OpenedFile, openSegmentFile } from './segment/open.ts'
import { segmentBase } from './segment/paths.ts'
import { ReadAhead } from './segment/reader.ts'
import { SlabPool } from './segment/slab-pool.ts'
import { resumeTruncation } from './segment/truncation.ts'
import type { OpenSegment, SegmentEngine, SegmentEnv, StoredSegment } from './segment/types.ts'
import { TopicDeleted } from './segment/writer.ts'
import { Segment } from './segment-log.ts'
import { FLUSH_RETRY_MS_MAX, FLUSH_RETRY_MS_MIN } from './timings.ts'
import type { SegmentListener } from './types.ts'

const JOBS_MAX = 2
/** Maximum full blocks written to one segment before its sync. */
const BLOCKS_PER_SYNC = 4
/**
 * A sealed segment is flushed at once, but only a burst of this many tiny ones, and then a few per
 * second. The others wait for a pack, or else for flushAgeMs.
 */
const TINY_SEALS_BURST = 16
const TINY_SEAL_INTERVAL_MS = 125
/** Finding the WAL's floor visits all dirty segments, so it waits for one sync per this many. */
const DIRTY_PER_SYNC = 16
/** Dirty segments that a tick visits, on average. */
const DIRTY_PER_TICK = 512
/**
 * While few segments are dirty, the WAL is kept this short. Flushing a quiet one early is cheaper
 * than preallocating more files.
 */
const WAL_FILES_USUAL = 3
const FEW_DIRTY = 16

/** What a flush job writes: only full blocks, or everything. */
type FlushLevel = 'blocks' | 'all'

interface Waiter {
  readonly until: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

export function openSegmentEngine(env: SegmentEnv): SegmentEngine {
  return new Flusher(env)
}

class Flusher implements SegmentEngine, FlushRequests<Segment> {
  private readonly context: SegmentContext<Segment>
  private readonly env: SegmentEnv
  private readonly segments: Set<Segment> = new Set()
  /** Segments with entries that are not yet synced to their file. */
  private readonly dirty: RoundRobin<Segment> = new RoundRobin()
  private readonly ready: Map<Segment, FlushLevel> = new Map()
  /** The ready segments that a pack could take. */
  private readonly packable: Set<Segment> = new Set()
  /** Tiny sealed segments that wait for a pack. */
  private readonly deferred: Set<Segment> = new Set()
  private readonly packer: Packer
  private jobs = 0
  private isLastFlush = false
  private readonly running: Map<Segment, Promise<void>> = new Map()
  private readonly backoffs: Map<Segment, { until: number; ms: number }> = new Map()
  private readonly waiters: Map<Segment, Waiter[]> = new Map()
  /** Segments whose flushing is paused while they are sealed and truncated. */
  private readonly paused: Set<Segment> = new Set()
  private readonly deadlines: FlushDeadlines<Segment>
  /** When a whole burst of tiny seals is allowed again. */
  private tinySealsRefillMs = Number.NEGATIVE_INFINITY
  /** Segments synced or dropped since the WAL's floor was last raised. */
  private unreleased = 0
  private timer: Timer | undefined
  private closed = false
  private failure: Error | undefined

  constructor(env: SegmentEnv) {
    this.env = env
    this.packer = new Packer(env)
    this.deadlines = new FlushDeadlines(env.options.flushAgeMs, this.tickMs)
    this.context = {
      env,
      get wal() {
        return env.wal()
      },
      budget: new CacheBudget(env.options.cacheBytes),
      openFiles: new OpenFiles(env.disk, env.options.openFilesMax),
      indexCache: new IndexCache(env.options.indexCacheBytes),
      ahead: new ReadAhead(),
      laggingReads: new LaggingReads(env.clock),
      slabs: new SlabPool(env.options.blockBytes, env.alignedMemory),
      digestThreads: new DigestThreads(env),
      flusher: this,
      turn: () => nextTurn(env.clock),
    }
  }

  get digestThreads(): DigestThreads {
    return this.context.digestThreads
  }

  get unflushedBytes(): number {
    return this.context.budget.unflushedBytes
  }

  create(key: SegmentKey, listener: SegmentListener, pathFree?: Promise<unknown>): StoredSegment {
    const segment = new Segment(this.context, key, listener, false)
    segment.pathFree = pathFree?.then(() => {
      segment.pathFree = undefined
    })
    this.segments.add(segment)
    return segment
  }

  async open(key: SegmentKey, options: OpenSegment): Promise<StoredSegment> {
    const segment = await openSegment(this.context, key, options)
    this.segments.add(segment)
    return segment
  }

  async packRecovered(recovered: Iterable<StoredSegment>): Promise<void> {
    const { packer } = this
    const tiny = [...recovered].filter((one) => one instanceof Segment && packer.accepts(one))
    while (packer.isWorthwhile(tiny.length)) {
      const batch = packer.nextBatch(tiny as Segment[])
      tiny.splice(0, batch.length)
      await packer.pack(batch)
    }
  }

  onDirty(segment: Segment): void {
    this.dirty.add(segment)
    this.deadlines.update(segment)
    this.schedule()
  }

  onFlushable(segment: Segment): void {
    const { options } = this.env
    if (segment.writer.flushableBytes >= options.blockBytes) this.requestFlush(segment, 'blocks')
    else if (segment.sealed && this.dirty.has(segment) && this.packer.accepts(segment)) {
      this.deferred.add(segment)
    }
    const { unflushedBytes } = this.context.budget
    const jobsMax = this.isMemoryShort ? JOBS_MAX : 1
    if (unflushedBytes * 2 > options.unflushedBytesMax && this.jobs < jobsMax) {
      this.flushLargest()
    }
  }

  private get isMemoryShort(): boolean {
    return this.unflushedBytes > 0.6 * this.env.options.unflushedBytesMax
  }

  onSynced(segment: Segment): void {
    // Segments are not tracked as dirty during recovery, when the new WAL does not exist yet.
    if (!this.dirty.has(segment)) return
    if (!segment.writer.dirty) this.dirty.delete(segment)
    this.deferred.delete(segment)
    this.deadlines.update(segment)
    const waiting = this.waiters.get(segment)
    if (waiting !== undefined) {
      // A clean segment resolves all waiters, including those for truncated entries.
      const synced = segment.writer.dirty ? segment.writer.syncedEnd : Number.POSITIVE_INFINITY
      const left = waiting.filter((waiter) => waiter.until > synced)
      for (const waiter of waiting) if (waiter.until <= synced) waiter.resolve()
      if (left.length === 0) this.waiters.delete(segment)
      else this.waiters.set(segment, left)
    }
    this.releaseSoon()
  }

  private releaseSoon(syncs: number = 1): void {
    this.unreleased += syncs
    if (this.unreleased * DIRTY_PER_SYNC >= this.dirty.size) this.release()
  }

  /** Tells the WAL the smallest LSN that is not in a segment file yet. */
  private release(): void {
    this.unreleased = 0
    let least = Number.POSITIVE_INFINITY
    for (const segment of this.dirty.values()) {
      const lsn = segment.lsns.at(0)
      if (lsn !== undefined && lsn < least) least = lsn
    }
    const { wal } = this.context
    this.env.releaseBelow(Math.min(least, wal.nextLsn))
  }

  async pause(segment: Segment): Promise<void> {
    this.paused.add(segment)
    this.unqueue(segment)
    await this.running.get(segment)
    this.unqueue(segment)
    // A sync that succeeds after a failed one does not prove durability.
    if (this.failure !== undefined) throw this.failure
  }

  resume(segment: Segment): void {
    this.paused.delete(segment)
    if (segment.retired) return
    if (segment.writer.dirty) {
      const isTiny = segment.bytes <= TINY_SEGMENT_BYTES_MAX && !this.waiters.has(segment)
      if (isTiny && !this.admitsTinySeal()) this.deferred.add(segment)
      else this.requestFlush(segment, 'all')
    } else {
      segment.writer.dirtySince = undefined
      this.onSynced(segment)
    }
  }

  /** Refused seals count too, up to a second burst, because a fail-over seals in several waves. */
  private admitsTinySeal(): boolean {
    const nowMs = this.env.clock.monotonic()
    const burstMs = TINY_SEALS_BURST * TINY_SEAL_INTERVAL_MS
    const usedMs = Math.max(0, this.tinySealsRefillMs - nowMs) + TINY_SEAL_INTERVAL_MS
    this.tinySealsRefillMs = nowMs + Math.min(usedMs, 2 * burstMs)
    return usedMs <= burstMs
  }

  async forget(segment: Segment): Promise<void> {
    this.unqueue(segment)
    await this.running.get(segment)
    this.unqueue(segment)
    this.deferred.delete(segment)
    this.backoffs.delete(segment)
    this.paused.delete(segment)
    this.segments.delete(segment)
    for (const waiter of this.waiters.get(segment) ?? []) waiter.resolve()
    this.waiters.delete(segment)
    this.deadlines.delete(segment)
    const wasDirty = this.dirty.has(segment)
    this.dirty.delete(segment)
    if (wasDirty && !this.closed) this.releaseSoon()
  }

  onWalRotated(): void {
    const { wal } = this.context
    const isAtLimit = wal.filesInUse > this.env.options.walFilesMax
    if (!isAtLimit && (wal.filesInUse <= WAL_FILES_USUAL || this.dirty.size > FEW_DIRTY)) return
    const below = wal.oldestFileEndLsn
    const pinning = [...this.dirty.values()].filter(
      (segment) => (segment.lsns.at(0) ?? below) < below,
    )
    pinning.sort((a, b) => (a.lsns.at(0) ?? 0) - (b.lsns.at(0) ?? 0))
    for (const segment of pinning) this.queue(segment, 'all')
    this.pump()
    // No segment pins the oldest WAL file: its remaining records belong to deleted segments.
    if (pinning.length === 0) this.release()
  }

  async flush(isLast: boolean = false): Promise<void> {
    this.isLastFlush = isLast
    const all = [...this.dirty.values()].map((segment) => this.flushed(segment))
    this.pump()
    const failed = (await Promise.allSettled(all)).find((result) => result.status === 'rejected')
    if (failed !== undefined) throw failed.reason
    if (this.unreleased > 0) this.release()
  }

  private flushed(segment: Segment): Promise<void> {
    const until = segment.flushLimit
    if (segment.writer.syncedEnd >= until) return Promise.resolve()
    return new Promise((resolve, reject) => {
      appendTo(this.waiters, segment, { until, resolve, reject })
      // A caller is waiting, so skip the disk-full back-off.
      const late = this.backoffs.get(segment)
      if (late !== undefined) late.until = 0
      this.queue(segment, 'all')
    })
  }

  async close(): Promise<void> {
    this.closed = true
    this.timer?.cancel()
    this.timer = undefined
    this.ready.clear()
    this.packable.clear()
    await Promise.all([this.context.digestThreads.close(), ...this.running.values()])
    for (const segment of this.segments) await segment.closeFiles()
  }

  private requestFlush(segment: Segment, level: FlushLevel): void {
    this.queue(segment, level)
    this.pump()
  }

  private queue(segment: Segment, level: FlushLevel): void {
    if (this.closed || this.failure !== undefined || segment.retired || this.paused.has(segment))
      return
    if (this.ready.get(segment) !== 'all') this.ready.set(segment, level)
    const isFinal = this.isLastFlush || !segment.mayGrow
    const isFree = !this.running.has(segment) && !this.isBackingOff(segment)
    if (isFinal && isFree && this.packer.accepts(segment)) this.packable.add(segment)
  }

  private isBackingOff(segment: Segment): boolean {
    return this.env.clock.monotonic() < (this.backoffs.get(segment)?.until ?? 0)
  }

  private unqueue(segment: Segment): void {
    this.ready.delete(segment)
    this.packable.delete(segment)
  }

  private get mayStartJob(): boolean {
    return this.jobs < JOBS_MAX && !this.closed && this.failure === undefined
  }

  private pump(): void {
    const { packer, packable } = this
    for (const [segment, level] of this.ready) {
      if (!this.mayStartJob) return
      if (this.running.has(segment) || this.isBackingOff(segment)) continue
      if (packable.has(segment) && packer.isWorthwhile(packable.size)) {
        const batch = packer.nextBatch(packable)
        this.start(batch, () => this.packJob(batch))
      } else this.start([segment], () => this.job(segment, level))
    }
  }

  private start(segments: readonly Segment[], job: () => Promise<void>): void {
    this.jobs++
    for (const segment of segments) this.unqueue(segment)
    const running = this.run(segments, job)
    for (const segment of segments) this.running.set(segment, running)
  }

  /** Never rejects. */
  private async run(segments: readonly Segment[], job: () => Promise<void>): Promise<void> {
    try {
      await job()
      for (const segment of segments) this.backoffs.delete(segment)
    } catch (error) {
      this.jobFailed(
        segments.filter(({ retired }) => !retired),
        error,
      )
    }
    this.jobs--
    for (const segment of segments) {
      this.running.delete(segment)
      // Queued again, a segment that a pack has left out would join the next pack, without end.
      const hasBlock = segment.writer.flushableBytes >= this.env.options.blockBytes
      if (hasBlock && !this.ready.has(segment)) this.queue(segment, 'blocks')
    }
    this.schedule()
    this.pump()
  }

  private async packJob(segments: readonly Segment[]): Promise<void> {
    // They count as running, so they do not join another pack.
    for (const segment of await this.packer.pack(segments)) this.queue(segment, 'all')
  }

  private async job(segment: Segment, level: FlushLevel): Promise<void> {
    const { writer } = segment
    const { blockBytes } = this.env.options
    // Entries that arrive during this job wait for the next, so that no segment starves.
    const limit = segment.flushLimit
    const throttle = flushThrottle(this.env.budget, () => this.isUrgent(segment), this.context.turn)
    if (this.isLastFlush) segment.flushDigest.abandon()
    let blocks = 0
    while (!segment.retired) {
      if (level === 'blocks' && (writer.flushableBytes < blockBytes || blocks >= BLOCKS_PER_SYNC)) {
        break
      }
      if (!(await writer.writeBlock(limit, throttle))) break
      blocks++
    }
    // Unsynced blocks of many segments would be written back in one burst, which stalls the WAL.
    if (!segment.retired) await writer.sync()
  }

  /** Whether a caller waits for the flush, or producers soon would. */
  private isUrgent(segment: Segment): boolean {
    const { blockBytes, walFilesMax } = this.env.options
    if (this.closed || this.waiters.size > 0 || this.paused.has(segment) || segment.retired)
      return true
    const isBehind = segment.writer.flushableBytes > 2 * blockBytes
    return isBehind || this.isMemoryShort || this.context.wal.filesInUse >= walFilesMax
  }

  private jobFailed(segments: readonly Segment[], error: unknown): void {
    const [first] = segments
    if (first === undefined) return
    if (error instanceof TopicDeleted) {
      // The topic was deleted, so discard the entries. The log store drops the segment.
      void first.retire()
      return
    }
    const cause = retriableCause(error)
    if (cause === undefined) return this.fail(error)
    const what =
      cause.code === 'STORAGE_FULL'
        ? 'no space for a segment file'
        : 'a packed segment is unreadable'
    const { topicId: topic, segment: number } = first.key
    this.env.log.warn(`${what}; its entries stay in the WAL`, {
      topic,
      segment: number,
      err: error,
    })
    for (const segment of segments) {
      this.backOff(segment)
      for (const waiter of this.waiters.get(segment) ?? []) waiter.reject(cause)
      this.waiters.delete(segment)
    }
  }

  fail(error: unknown): void {
    if (this.failure !== undefined) return
    const failure = error instanceof Error ? error : new Error(String(error))
    this.failure = failure
    for (const waiting of this.waiters.values()) {
      for (const waiter of waiting) waiter.reject(failure)
    }
    this.waiters.clear()
    this.env.failed(failure)
  }

  private backOff(segment: Segment): void {
    const before = this.backoffs.get(segment)?.ms ?? 0
    const ms = Math.min(FLUSH_RETRY_MS_MAX, Math.max(FLUSH_RETRY_MS_MIN, 2 * before))
    this.backoffs.set(segment, { until: this.env.clock.monotonic() + ms, ms })
  }

  private flushLargest(): void {
    let largest: Segment | undefined
    for (const segment of this.dirty.values()) {
      if (this.running.has(segment) || this.backoffs.has(segment)) continue
      if (segment.writer.flushableBytes > (largest?.writer.flushableBytes ?? 0)) largest = segment
    }
    if (largest !== undefined) this.requestFlush(largest, 'all')
  }

  private get tickMs(): number {
    const ms = Math.max(5, Math.floor(this.env.options.flushAgeMs / 4))
    return Math.min(ms, FLUSH_RETRY_MS_MIN)
  }

  private schedule(): void {
    if (this.timer !== undefined || this.dirty.size === 0 || this.closed) return
    if (this.failure !== undefined) return
    this.timer = this.env.clock.after(this.tickMs, () => this.tick())
  }

  private tick(): void {
    this.timer = undefined
    const now = this.env.clock.monotonic()
    for (const segment of this.dirty.next(DIRTY_PER_TICK)) segment.checkStalled(now)
    if (this.packer.isWorthwhile(this.deferred.size)) {
      for (const segment of this.deferred) this.queue(segment, 'all')
      this.deferred.clear()
    }
    for (const segment of this.deadlines.due(now)) this.queue(segment, 'all')
    if (this.unreleased > 0) this.releaseSoon(DIRTY_PER_TICK / DIRTY_PER_SYNC)
    this.onWalRotated()
    this.pump()
    this.schedule()
  }
}

/** A full disk, or a packed segment that could not be read in order to extend it. */
function retriableCause(error: unknown): EastGuardError | undefined {
  if (isDiskFullError(error)) {
    return new EastGuardError('STORAGE_FULL', error.message, { cause: error })
  }
  return error instanceof EastGuardError && error.code === 'DAMAGED' ? error : undefined
}

/**
 * Builds a Segment from its file at start-up.
 * A missing file gives an empty segment.
 */
async function openSegment(
  context: SegmentContext<Segment>,
  key: SegmentKey,
  options: OpenSegment,
): Promise<Segment> {
  const { disk, unreadableIsDamage } = context.env
  const segment = new Segment(context, key, undefined, true)
  segment.repairable = options.repairable === true
  if (options.hasNoFiles === true && options.walFirst === 0) return segment
  const base = segmentBase(options.topicName, key)
  const { log, index } = segment.useFiles(base)
  const { isPacked } = segment
  const verified = isPacked ? undefined : options.verified
  const fileBytes = verified && (await matchingFileBytes(disk, base, verified.bytes))
  if (verified !== undefined && fileBytes !== undefined) {
    segment.onFoundVerified(fileBytes, verified)
    return segment
  }
  const cutDamage = isPacked ? undefined : await damageOf(resumeTruncation(disk, base, log))
  const found = await openSegmentFile(segment.ref, log, index, { ...options, isPacked }).catch(
    (error: unknown): OpenedFile => {
      if (!(error instanceof DiskError && error.fault === 'io' && unreadableIsDamage)) throw error
      // Treat the file as absent, so that it is left untouched and WAL entries go to .salvage.
      return { fileBytes: 0, entryEnd: 0, entryBytes: 0, damage: error.message, absent: true }
    },
  )
  if (found.absent) {
    // As with a new segment, the file is created when the first block is written.
    await segment.closeFiles()
    segment.files = undefined
  } else {
    const unconfirmed = options.walFirst !== undefined && !segment.isPacked
    segment.writer.onOpened(found.fileBytes, found.entryEnd, unconfirmed)
    segment.tail = new TailCache(context.budget, segment.ref, found.entryEnd)
  }
  segment.end = found.entryEnd
  segment.durableEnd = found.entryEnd
  segment.bytes = found.entryBytes
  const damage = cutDamage ?? found.damage
  if (damage !== undefined) segment.markDamaged(damage)
  return segment
}

/** Returns a DAMAGED error as a message, so that one bad segment does not fail the others. */
async function damageOf(work: Promise<void>): Promise<string | undefined> {
  try {
    await work
    return undefined
  } catch (error) {
    if (error instanceof EastGuardError && error.code === 'DAMAGED') return error.message
    throw error
  }
}
