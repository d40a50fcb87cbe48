// Reads one partition from local storage, across segments and ranges. `next` returns synchronously
// from the cache, or a promise if it must read a file.
//
//   segment 1 (sealed)   segment 2 (sealed)   segment 3 (open)
//   [0 ......... 812)    [812 ....... 1630)   [1630 ... high watermark)
//                  ^ cursor: looks up the next segment in the metadata when this one ends

import { assert } from '../../base/assert.ts'
import { EastGuardError } from '../../base/errors.ts'
import {
  activeRange,
  isOffloaded,
  rangeByNumber,
  type SegmentOfPartition,
  segmentAt,
  segmentByNumber,
} from '../../core/metadata/lookup.ts'
import type { Segment } from '../../core/metadata/types.ts'
import { isHole } from '../../model/batch/hole.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { GENERATION_BASE, storageNumber } from '../../model/segment/key.ts'
import { isLost } from '../../model/segment/lost.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import { isCompacted } from '../../model/topic/policy.ts'
import { redirectError } from '../../model/topic/redirect.ts'
import { batchBytesMax } from '../../model/topic/stored-policy.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import { READ_AHEAD_BYTES } from '../../storage/segment/reader.ts'
import type { SegmentLog } from '../../storage/types.ts'
import type { Watcher } from '../common/sinks.ts'
import { mayBeSealed, needsBarrier, passBarrier } from '../range/barrier.ts'
import type { RangeContext } from '../range/context.ts'
import { RangeLeader } from '../range/leader.ts'
import type { RangeReplica } from '../range/range-replica.ts'
import { isPastForcedEnd } from '../range/segment-sealer.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'
import { isCatchingUp, onCatchUpRead } from './catch-up.ts'
import type { FileReads, ReadAccount } from './file-reads.ts'
import type { OffloadedReads, OffloadedSegment } from './offloaded.ts'
import type { PartitionReader } from './partition-reader.ts'
import { detached } from './response-memory.ts'
import { isStale } from './staleness.ts'

const BARRIER_VALID_MS = 2000

/**
 * For each topic, its pending metadata read barrier, or the monotonic time until which the last one
 * counts as recent.
 */
const barriers = new WeakMap<TopicRuntime, Promise<void> | number>()

export type CursorDeps = Pick<
  RangeContext,
  | 'budget'
  | 'clock'
  | 'damaged'
  | 'deliveries'
  | 'leased'
  | 'metadata'
  | 'nodeId'
  | 'reachable'
  | 'store'
> & { readonly offloaded: OffloadedReads }

const NO_ENTRIES: readonly Entry[] = []

export class Cursor implements PartitionReader {
  readonly isolation: Isolation = 'uncommitted'
  readonly runtime: TopicRuntime
  readonly partition: number
  offset: number
  /** Only DeliveryMeter reads and writes this offset. */
  followedOffset = -1
  usesObjectStore = false
  /** See ReadPosition. */
  acceptsRuns = false
  private readonly context: CursorDeps
  private readonly reads: FileReads
  private readonly account: ReadAccount
  private log: SegmentLog | undefined
  private watched: RangeReplica | undefined
  private cancellations = 0
  /** The barrier (range/barrier.ts) that began after `offset` was given: running, passed or failed. */
  private barrier: Promise<void> | 'passed' | EastGuardError | undefined

  constructor(
    context: CursorDeps,
    reads: FileReads,
    runtime: TopicRuntime,
    partition: number,
    offset: number,
    account: ReadAccount,
  ) {
    this.account = account
    this.context = context
    this.reads = reads
    this.runtime = runtime
    this.partition = partition
    this.offset = offset
    void this.checkOffset()
  }

  get batchBytesMax(): number {
    return batchBytesMax(this.runtime.topic.policy)
  }

  get isSystemTopic(): boolean {
    return isSystemTopic(this.runtime.topic.name)
  }

  get isTopicDeleted(): boolean {
    return this.runtime.isDeletedForClients
  }

  get isInSealedSegment(): boolean {
    return segmentAt(this.runtime.topic, this.partition, this.offset)?.endOffset !== undefined
  }

  get logStart(): number {
    return this.runtime.topic.logStartOffsets[this.partition] ?? 0
  }

  highWatermark(): number | Promise<number> {
    return this.localEnd()
  }

  /** The `committedEnd` once the range is loaded. It asks no other broker for it. */
  localEnd(): number | Promise<number> {
    return this.prepare()?.then(() => this.localEnd()) ?? this.committedEnd()
  }

  /** Undefined once `committedEnd` and `offsetError` are valid. */
  private prepare(): Promise<void> | undefined {
    const replica = this.replica()
    if (replica === undefined) return undefined
    const loading = replica.ensureLoaded()
    return loading === undefined ? this.checkOffset() : this.loaded(replica, loading)
  }

  /** Ignores the failure if the replica is broken or was replaced: sealed segments stay readable. */
  private loaded(replica: RangeReplica, loading: Promise<void>): Promise<void> {
    return loading.catch((error: unknown) => {
      if (replica.status !== 'broken' && this.replica() === replica) throw error
    })
  }

  /** The error to report at the log end if the local open segment is damaged, stale or absent. */
  get tailError(): EastGuardError | undefined {
    const replica = this.replica()
    if (replica === undefined) return this.redirectToReplicas(this.openSegment())
    const { status, fault } = replica
    if (status !== 'broken' || fault === undefined) return this.staleness(replica)
    // Another replica may be intact.
    const { open } = replica
    if (open.replicas.length > 1) return this.redirectToReplicas(open)
    return new EastGuardError(fault.code, fault.message)
  }

  /**
   * The reason this broker cannot vouch for the log end, if any. Requires `confirmEnd` and a loaded
   * range. `code` is that of a redirect to the leader.
   */
  endError(code: 'NOT_LEADER' | 'NOT_REPLICA'): EastGuardError | undefined {
    const replica = this.replica()
    if (replica?.status !== 'live' || this.knowsEnd(replica)) return this.tailError
    const { open } = replica
    if (this.barrier instanceof EastGuardError && open.replicas.length === 1) return this.barrier
    const leader = `topic ${this.runtime.topic.name}, partition ${this.partition}: only the leader knows its end`
    const brokers = this.context.reachable(open.replicas.slice(0, 1))
    return redirectError(code, leader, { segment: open.segment, brokers })
  }

  committedEnd(): number {
    return this.logEnd()
  }

  /** Takes note of the `committedEnd` that a replica of the open segment has reported. */
  onRemoteEnd(_end: number): void {}

  /** Whether an open transaction keeps this reader from going on. It may ask another broker. */
  isBlocked(): Promise<boolean> {
    return Promise.resolve(false)
  }

  /** Without a loaded replica of the open segment, this is the end of the sealed segments. */
  logEnd(): number {
    const replica = this.replica()
    if (replica === undefined) return this.firstOffset(this.openSegment())
    return replica.state === undefined
      ? this.firstOffset(replica.open)
      : replica.committedEnd(this.partition)
  }

  offsetError(): EastGuardError | undefined {
    const end = this.logEnd()
    if (this.offset < this.logStart) return this.outOfRange(end)
    return this.offset > end && this.knowsEnd(this.replica()) ? this.outOfRange(end) : undefined
  }

  /**
   * Takes the barrier if this leader is about to refuse `offset`. It begins as soon as the offset is
   * given, so that the partitions of a fetch share it.
   */
  private checkOffset(): Promise<void> | undefined {
    const replica = this.runtime.replicaOf(this.partition)
    if (replica?.state === undefined) return undefined
    if (this.offset <= replica.state.committedOffset(this.partition)) return undefined
    const leader = this.servingLeader(replica)
    return leader === undefined || mayBeSealed(leader) ? undefined : this.takeBarrier(leader)
  }

  /** Takes the barrier if this broker may then vouch for the log end. It does not reject. */
  async confirmEnd(): Promise<void> {
    const replica = this.replica()
    if (!(replica?.role instanceof RangeLeader)) return
    if (mayBeSealed(replica.role) || this.servingLeader(replica) !== undefined)
      await this.takeBarrier(replica.role)
  }

  /** Undefined once the barrier has passed or failed. */
  private takeBarrier(leader: RangeLeader): Promise<void> | undefined {
    if (this.barrier === undefined && !needsBarrier(leader)) this.barrier = 'passed'
    if (this.barrier === undefined) {
      const running: Promise<void> = passBarrier(this.context.metadata, leader).then((error) => {
        if (this.barrier === running) this.barrier = error ?? 'passed'
      })
      this.barrier = running
    }
    return this.barrier instanceof Promise ? this.barrier : undefined
  }

  /** Whether the log end covers all that was acknowledged at acks=all before `offset` was given. */
  private knowsEnd(replica: RangeReplica | undefined): boolean {
    if (replica?.state === undefined || this.servingLeader(replica) === undefined) return false
    return this.barrier === 'passed'
  }

  /** Without a lease, a leader sends its clients away and does not make them wait for the barrier. */
  private servingLeader({
    role,
    status,
    open,
    fenced,
    key,
  }: RangeReplica): RangeLeader | undefined {
    if (!(role instanceof RangeLeader) || status !== 'live') return undefined
    return open.replicas.length === 1 || (!fenced && this.context.leased(key)) ? role : undefined
  }

  next(maxBytes: number): readonly Entry[] | Promise<readonly Entry[]> {
    const preparing = this.prepare()
    if (preparing !== undefined) return preparing.then(() => this.next(maxBytes))
    const end = this.committedEnd()
    const misplaced = this.offsetError()
    if (misplaced !== undefined) throw misplaced
    if (this.barrier instanceof EastGuardError && this.offset > this.logEnd())
      throw this.redirectToReplicas(this.openSegment())
    if (this.offset >= end) {
      const { tailError } = this
      if (tailError !== undefined) throw tailError
      return NO_ENTRIES
    }
    const refreshing = this.refreshGenerations()
    return refreshing === undefined
      ? this.read(maxBytes)
      : refreshing.then(() => this.next(maxBytes))
  }

  /**
   * Waits for recent metadata before a compacted topic is read; see `refreshMetadata`. A live
   * replica of the open segment is in touch with the cluster and need not wait.
   */
  private refreshGenerations(): Promise<void> | undefined {
    const { runtime } = this
    if (!isCompacted(runtime.topic.policy) || this.tailError === undefined) return undefined
    return refreshMetadata(this.context, runtime)?.catch(() => {
      throw this.redirectToReplicas(
        segmentAt(runtime.topic, this.partition, this.offset)?.segment ?? this.openSegment(),
      )
    })
  }

  private read(maxBytes: number): readonly Entry[] | Promise<readonly Entry[]> {
    if (this.log !== undefined) {
      const entries = this.log.readCached(this.partition, this.offset, maxBytes)
      if (entries === undefined) return this.readFile(this.log, maxBytes)
      if (entries.length > 0) return this.fromCache(this.log, entries)
    }
    const source = this.locate()
    if ('isOffloaded' in source) return this.readOffloaded(source, maxBytes)
    this.log = source
    const entries = this.log.readCached(this.partition, this.offset, maxBytes)
    if (entries === undefined) return this.readFile(this.log, maxBytes)
    if (entries.length === 0) throw this.missing(this.log)
    return this.fromCache(this.log, entries)
  }

  /**
   * Checks the entries of a cached read. Only sealed and compacted segments are searched for holes,
   * because only compaction and the copy of a restored segment put holes in the cache.
   */
  private fromCache(log: SegmentLog, entries: readonly Entry[]): readonly Entry[] {
    const { key, sealed, highWatermark } = log
    const last = entries[entries.length - 1] as Entry
    assert(last.entryNumber < highWatermark, 'a reader gets only committed entries')
    assert(last.partition === this.partition, 'a reader gets only the entries of its partition')
    return sealed || key.segment >= GENERATION_BASE ? this.withoutHoles(entries) : entries
  }

  seek(offset: number): void {
    this.offset = offset
    this.log = undefined
    this.barrier = undefined
    void this.checkOffset()
  }

  advance(entries: readonly Entry[]): void {
    this.offset = this.context.deliveries.onDelivered(this.account, this, entries)
  }

  private async readFile(log: SegmentLog, maxBytes: number): Promise<readonly Entry[]> {
    const joins = this.acceptsRuns && !this.context.deliveries.timesEachBatch(this.account, this)
    let entries: readonly Entry[]
    try {
      entries = await this.paced(() =>
        this.withReadBudget(maxBytes, () => log.read(this.partition, this.offset, maxBytes, joins)),
      )
    } catch (error) {
      return this.onReadFailed(log, error, maxBytes)
    }
    if (entries.length > 0) return detached(this.withoutHoles(entries))
    if (log !== this.log) return this.next(maxBytes)
    const next = this.locate()
    if (next === log) throw this.missing(log)
    this.log = 'isOffloaded' in next ? undefined : next
    return this.next(maxBytes)
  }

  private async readOffloaded(
    source: OffloadedSegment,
    maxBytes: number,
  ): Promise<readonly Entry[]> {
    this.log = undefined
    this.usesObjectStore = true
    try {
      const entries = await this.paced(() => source.read(this.partition, this.offset, maxBytes))
      return detached(this.withoutHoles(entries))
    } catch (error) {
      // The topic may have been deleted or trimmed during the read; report that instead.
      this.replica()
      throw this.offset < this.logStart ? this.outOfRange(this.committedEnd()) : error
    }
  }

  get isPaced(): boolean {
    return this.account.turn !== undefined && isCatchingUp(this.offset, this.logEnd())
  }

  /**
   * Runs a read, after a wait for the background budget if the reader is catching up. The promise
   * never settles if the read is cancelled during that wait.
   */
  private async paced(read: () => Promise<readonly Entry[]>): Promise<readonly Entry[]> {
    if (!isCatchingUp(this.offset, this.logEnd())) return await read()
    const { account, cancellations } = this
    if (account.turn !== undefined) await account.turn
    if (cancellations !== this.cancellations) return await new Promise(() => {})
    const entries = await read()
    onCatchUpRead(this.context, account, this, entries)
    return entries
  }

  prefetch(maxBytes: number): boolean {
    const { runtime, partition, offset } = this
    const located = segmentAt(runtime.topic, partition, offset)
    if (located?.segment.upload === undefined || !isOffloaded(located.segment)) return false
    this.context.offloaded.prefetch(runtime.topic, located, partition, { offset, maxBytes })
    return true
  }

  /** Runs a file read once the read budget can cover `bytes` plus one batch. */
  withReadBudget<T>(bytes: number, read: () => Promise<T>): Promise<T> {
    const max = Math.max(bytes, READ_AHEAD_BYTES) + this.batchBytesMax
    return this.reads.run(this.account, this, max, read)
  }

  cancelRead(): void {
    this.cancellations++
    this.reads.cancel(this.account, this)
  }

  private onReadFailed(
    log: SegmentLog,
    error: unknown,
    maxBytes: number,
  ): readonly Entry[] | Promise<readonly Entry[]> {
    // The topic may have been deleted or trimmed during the read; report that instead.
    this.replica()
    if (this.offset < this.logStart) throw this.outOfRange(this.committedEnd())
    const failure = this.readError(log, error)
    if (failure !== undefined) throw failure
    this.log = undefined
    return this.next(maxBytes)
  }

  /**
   * The error to report after a read of `log` failed. Undefined if the segment was deleted, moved
   * or replaced meanwhile, in which case the caller looks it up again.
   */
  readError(log: SegmentLog, error: unknown): unknown {
    this.replica()
    return this.context.store.find(log.key) === log ? this.handleDamage(log, error) : undefined
  }

  /**
   * Returns the entries before the first hole (lost records). Throws RECORDS_LOST inside a hole.
   */
  private withoutHoles(entries: readonly Entry[]): readonly Entry[] {
    const hole = entries.findIndex(({ batch, recordCount }) => recordCount > 0 && isHole(batch))
    const part = hole < 0 ? entries : entries.slice(0, hole)
    // Skip holes that cover no offsets.
    if (part.length > 0) return part.filter(({ batch }) => !isHole(batch))
    let nextOffset = this.offset
    for (const { batch, baseOffset, recordCount } of entries) {
      if (!isHole(batch)) break
      nextOffset = baseOffset + recordCount
    }
    throw this.lostUntil(nextOffset)
  }

  protected lostUntil(nextOffset: number): EastGuardError {
    const { name } = this.runtime.topic
    return new EastGuardError(
      'RECORDS_LOST',
      `topic ${name}, partition ${this.partition}: offsets ${this.offset} to ${nextOffset - 1} were lost; the next that can be read is ${nextOffset}`,
      { detail: { nextOffset } },
    )
  }

  private locate(): SegmentLog | OffloadedSegment {
    const located = segmentAt(this.runtime.topic, this.partition, this.offset)
    if (located === undefined) throw this.outOfRange(this.committedEnd())
    if (isLost(located.segment)) throw this.lostUntil(located.endOffset as number)
    const log = this.logOf(located)
    if (log !== undefined) return log
    const { name } = this.runtime.topic
    throw new EastGuardError(
      'DAMAGED',
      `topic ${name}, partition ${this.partition}, segment ${located.segment.segment}: its data is not on this disk`,
    )
  }

  /**
   * The segment's local log, or undefined if it has no entries here. If it is incomplete or
   * damaged, throws NOT_REPLICA, or DAMAGED when there is no other replica and no upload.
   */
  logOf(located: SegmentOfPartition): SegmentLog | OffloadedSegment | undefined {
    const { range } = located.range
    const { segment: target } = located
    if (isLost(target)) return undefined
    const { offloaded } = this.context
    const { topicId, name } = this.runtime.topic
    const { segment, endEntry, replicas } = target
    const log = this.context.store.find({ topicId, range, segment: storageNumber(target) })
    const whole =
      endEntry === undefined ||
      ((log?.highWatermark ?? 0) >= endEntry &&
        (log === undefined || !isPastForcedEnd(log, endEntry)))
    if (log?.damage === undefined && whole) return log
    if (log?.damage !== undefined) this.context.damaged(log.key)
    if (offloaded.serves(target)) return offloaded.open(this.runtime.topic, located)
    if (replicas.some((node) => node !== this.context.nodeId)) throw this.redirectToReplicas(target)
    const what = log?.damage ?? 'its data is not on this disk'
    throw new EastGuardError(
      'DAMAGED',
      `topic ${name}, partition ${this.partition}, segment ${segment}: ${what}`,
    )
  }

  /** On DAMAGED, triggers a repair and redirects the client to another replica if there is one. */
  private handleDamage(log: SegmentLog, error: unknown): unknown {
    if (!(error instanceof EastGuardError) || error.code !== 'DAMAGED') return error
    this.context.damaged(log.key)
    const range = rangeByNumber(this.runtime.topic, log.key.range)
    const segment = range === undefined ? undefined : segmentByNumber(range, log.key.segment)
    if (segment?.upload !== undefined && log.damage !== undefined) return undefined
    const others = segment?.replicas.some((node) => node !== this.context.nodeId) ?? false
    return segment !== undefined && others ? this.redirectToReplicas(segment) : error
  }

  /** A NOT_REPLICA redirect to the segment's other replicas. */
  protected redirectToReplicas({ segment, replicas }: Segment): EastGuardError {
    const others = replicas.filter((node) => node !== this.context.nodeId)
    const message = `topic ${this.runtime.topic.name}, partition ${this.partition}: this broker cannot read segment ${segment}; try another replica`
    return redirectError('NOT_REPLICA', message, {
      segment,
      brokers: this.context.reachable(others),
    })
  }

  /** Redirects readers away from a stale replica, which may lag by any amount. */
  private staleness(replica: RangeReplica): EastGuardError | undefined {
    return isStale(replica) ? this.redirectToReplicas(replica.open) : undefined
  }

  private missing(log: SegmentLog): EastGuardError {
    const { name } = this.runtime.topic
    return new EastGuardError(
      'DAMAGED',
      `topic ${name}, partition ${this.partition}: offset ${this.offset} is missing in segment ${log.key.segment}`,
    )
  }

  private outOfRange(end: number): EastGuardError {
    const { name } = this.runtime.topic
    return new EastGuardError(
      'OFFSET_OUT_OF_RANGE',
      `topic ${name}, partition ${this.partition}: offset ${this.offset} is not within ${this.logStart} to ${end}`,
      { detail: { logStart: this.logStart, end } },
    )
  }

  protected openSegment(): Segment {
    const { runtime, partition } = this
    const open = runtime.openSegment(partition)
    if (open !== undefined) return open
    throw new EastGuardError(
      'UNKNOWN_PARTITION',
      `the topic ${runtime.topic.name} has no partition ${partition}`,
    )
  }

  private firstOffset({ firstOffsets }: Segment): number {
    const range = activeRange(this.runtime.topic, this.partition)
    return firstOffsets[this.partition - (range?.firstPartition ?? 0)] ?? 0
  }

  /** Undefined when this broker has no replica of the open segment. */
  private replica(): RangeReplica | undefined {
    const { runtime, partition } = this
    runtime.use()
    const replica = runtime.replicaOf(partition)
    if (replica === undefined) {
      this.openSegment()
      return undefined
    }
    // The open segment has moved to other brokers; sealed segments may still be local.
    if (replica.fault?.code === 'NOT_LEADER') return undefined
    if (replica.fault !== undefined && replica.status === 'gone')
      throw new EastGuardError(replica.fault.code, replica.fault.message)
    return replica
  }

  watch(watcher: Watcher): void {
    const replica = this.replica()
    if (replica === undefined) {
      // Without a local replica, no commit would ever wake the watcher.
      watcher.wake()
      return
    }
    this.context.deliveries.onWaiting(this)
    replica.watchers.add(this.partition, watcher)
    replica.context.watched.add(replica)
    this.watched = replica
  }

  unwatch(watcher: Watcher): void {
    this.watched?.watchers.remove(this.partition, watcher)
    this.watched = undefined
  }
}

/**
 * A broker that is cut off may hold values that compaction has removed elsewhere, along with their
 * tombstones. It therefore serves a compacted topic only after a recent metadata read barrier.
 * Undefined if the metadata is fresh. Otherwise resolves when it is, or rejects.
 */
function refreshMetadata(
  { clock, metadata }: Pick<RangeContext, 'clock' | 'metadata'>,
  runtime: TopicRuntime,
): Promise<void> | undefined {
  const last = barriers.get(runtime) ?? Number.NEGATIVE_INFINITY
  if (typeof last !== 'number') return last
  if (clock.monotonic() < last) return undefined
  const barrier = metadata.readBarrier({ topicId: runtime.topic.topicId }).then(
    () => void barriers.set(runtime, clock.monotonic() + BARRIER_VALID_MS),
    (error: unknown) => {
      barriers.delete(runtime)
      throw error
    },
  )
  barriers.set(runtime, barrier)
  return barrier
}
