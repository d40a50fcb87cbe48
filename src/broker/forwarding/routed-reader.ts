// A partition reader that reads locally where it can and from other replicas otherwise. On opening
// it asks the leader for the log end, so it sees every write that was committed before.

import { EastGuardError } from '../../base/errors.ts'
import { segmentAt } from '../../core/metadata/lookup.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { MIB } from '../../model/topic/policy.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { Watcher } from '../common/sinks.ts'
import { endOf } from '../read/committed.ts'
import type { Cursor } from '../read/cursor.ts'
import type { FileReads, ReadAccount } from '../read/file-reads.ts'
import type { PartitionReader } from '../read/partition-reader.ts'
import type { Condition } from '../rpc/peer-calls.ts'
import { idOf, openReplicas, partitionName, readersOf } from './locations.ts'
import { READ } from './record-methods.ts'
import type { RemoteTails } from './remote-tails.ts'
import type { Router } from './router.ts'
import { LEADER_END_TIMEOUT_MS, READ_FAIL_FAST_MS, ROUTED_READ_TIMEOUT_MS } from './timings.ts'

const READ_BYTES_MAX = 4 * MIB

export interface RemoteReads {
  readonly router: Router
  readonly tails: RemoteTails
  /** Separate from the file read budget: brokers reading from each other would deadlock on it. */
  readonly budget: FileReads
  /** When each caller's latest remote read timed out, on the monotonic clock. */
  readonly timedOutAt: WeakMap<ReadAccount, number>
}

type Entries = readonly Entry[]

export class RoutedReader implements PartitionReader {
  private readonly remote: RemoteReads
  private readonly cursor: Cursor
  private readonly account: ReadAccount
  /** When it was opened or last stopped waiting. A fetch session keeps it for many fetches. */
  private readingSinceMs: number
  /** The greatest high watermark reported by another broker. */
  private remoteEnd = 0
  private opening: Promise<void> | undefined
  /** The leader reported `remoteEnd` on opening, and no remote read has been needed since. */
  private endIsFresh = false
  private outOfRange: EastGuardError | undefined
  private cancelWatch: (() => void) | undefined

  constructor(remote: RemoteReads, cursor: Cursor, account: ReadAccount) {
    this.remote = remote
    this.cursor = cursor
    this.account = account
    const { router } = remote
    this.readingSinceMs = router.clock.monotonic()
    const [leader] = openReplicas(cursor)
    if (leader === undefined || leader === router.calls.nodeId || router.isSkipped(leader)) return
    this.opening = this.loadEnd(leader)
  }

  get partition(): number {
    return this.cursor.partition
  }

  get offset(): number {
    return this.cursor.offset
  }

  seek(offset: number): void {
    this.cursor.seek(offset)
  }

  get logStart(): number {
    return this.cursor.logStart
  }

  get batchBytesMax(): number {
    return this.cursor.batchBytesMax
  }

  get isSystemTopic(): boolean {
    return this.cursor.isSystemTopic
  }

  get isTopicDeleted(): boolean {
    return this.cursor.isTopicDeleted
  }

  get isInSealedSegment(): boolean {
    return this.cursor.isInSealedSegment
  }

  get isPaced(): boolean {
    return this.cursor.isPaced
  }

  get usesObjectStore(): boolean {
    return this.cursor.usesObjectStore
  }

  prefetch(maxBytes: number): boolean {
    return this.cursor.prefetch(maxBytes)
  }

  highWatermark(): number | Promise<number> {
    if (this.opening !== undefined) return this.opening.then(() => this.highWatermark())
    const { cursor } = this
    const local =
      this.isAtStableEnd && !this.endIsCurrent ? cursor.highWatermark() : cursor.localEnd()
    return local instanceof Promise ? local.then(() => this.committedEnd()) : this.committedEnd()
  }

  committedEnd(): number {
    return Math.max(this.cursor.committedEnd(), this.remoteEnd)
  }

  offsetError(): EastGuardError | undefined {
    return this.outOfRange ?? this.cursor.offsetError()
  }

  next(maxBytes: number): Entries | Promise<Entries> {
    if (this.opening !== undefined) return this.opening.then(() => this.next(maxBytes))
    if (this.outOfRange !== undefined) throw this.outOfRange
    const onRead = (entries: Entries): Entries | Promise<Entries> =>
      entries.length === 0 && this.offset < this.remoteEnd ? this.readRemote(maxBytes) : entries
    const onError = (error: unknown): Promise<Entries> => {
      if (toEastGuardError(error).code !== 'NOT_REPLICA') throw error
      return this.readRemote(maxBytes)
    }
    try {
      const read = this.cursor.next(maxBytes)
      return read instanceof Promise ? read.then(onRead, onError) : onRead(read)
    } catch (error) {
      return onError(error)
    }
  }

  advance(entries: Entries): void {
    this.cursor.advance(entries)
  }

  watch(watcher: Watcher): void {
    if (this.cursor.tailError?.code !== 'NOT_REPLICA') {
      this.cursor.watch(watcher)
      return
    }
    this.cancelWatch = this.remote.tails.watch(this.cursor, this.committedEnd(), (end) => {
      this.raiseEnd(end)
      watcher.wake()
    })
  }

  unwatch(watcher: Watcher): void {
    this.readingSinceMs = this.remote.router.clock.monotonic()
    this.cursor.unwatch(watcher)
    this.cancelWatch?.()
    this.cancelWatch = undefined
  }

  cancelRead(): void {
    this.cursor.cancelRead()
    this.remote.budget.cancel(this.account, this)
  }

  /** Whether a `stable` reader needs a newer last stable offset before it can go on. */
  private get isAtStableEnd(): boolean {
    return this.cursor.isolation === 'stable' && this.offset >= this.committedEnd()
  }

  private get endIsCurrent(): boolean {
    return this.endIsFresh || this.remote.tails.isWaiting(this.cursor, this.committedEnd())
  }

  private raiseEnd(end: number): void {
    this.remoteEnd = Math.max(this.remoteEnd, end)
    this.cursor.onRemoteEnd(end)
  }

  /** If the leader is unavailable, reading continues with what the other replicas have. */
  private async loadEnd(leader: NodeId): Promise<void> {
    const { leaders } = this.remote.router
    try {
      await this.readFrom(
        leader,
        0,
        LEADER_END_TIMEOUT_MS,
        leaders.failedOver(leader, [idOf(this.cursor)]),
      )
      this.endIsFresh = true
    } catch (thrown) {
      const error = toEastGuardError(thrown)
      this.remote.router.onFailure(leader, error)
      if (error.code === 'OFFSET_OUT_OF_RANGE') this.outOfRange = error
    }
    this.opening = undefined
  }

  private async readRemote(maxBytes: number): Promise<Entries> {
    const { router, budget, timedOutAt } = this.remote
    const { cursor, offset, endIsCurrent, isAtStableEnd } = this
    const end = this.committedEnd()
    this.endIsFresh = false
    if (offset === end && endIsCurrent) return []
    const bytes = isAtStableEnd ? 0 : Math.max(1, Math.min(maxBytes, READ_BYTES_MAX))
    const what = `reading offset ${offset} in ${partitionName(cursor)}`
    const lastTimeoutMs = timedOutAt.get(this.account) ?? -Infinity
    if (
      lastTimeoutMs > this.readingSinceMs &&
      router.clock.monotonic() - lastTimeoutMs < READ_FAIL_FAST_MS
    )
      throw new EastGuardError('TIMEOUT', `${what} was skipped because another read timed out`)
    const read = router.run({
      what,
      timeoutMs: ROUTED_READ_TIMEOUT_MS,
      ref: cursor,
      isRead: true,
      candidates: () =>
        isAtStableEnd
          ? openReplicas(cursor)
          : readersOf(cursor, segmentAt(cursor.runtime.topic, cursor.partition, offset)?.segment),
      attempt: async (node, timeoutMs, giveUp) => {
        const entries = await budget.run(this.account, this, bytes + this.batchBytesMax, () =>
          this.readFrom(node, bytes, timeoutMs, giveUp),
        )
        if (entries.length > 0 || offset >= end || (await this.isBlocked())) return entries
        throw new EastGuardError(
          'NOT_REPLICA',
          `the replica on ${this.remote.router.calls.nameOf(node)} is behind`,
        )
      },
    })
    const found = await read.catch((error: unknown) => {
      if (toEastGuardError(error).code === 'TIMEOUT')
        timedOutAt.set(this.account, router.clock.monotonic())
      throw error
    })
    return isAtStableEnd && !this.isAtStableEnd ? await this.next(maxBytes) : found
  }

  private async isBlocked(): Promise<boolean> {
    // A failure counts as a replica that is behind, so that the next one is tried.
    return await this.cursor.isBlocked().catch(() => false)
  }

  private async readFrom(
    node: NodeId,
    maxBytes: number,
    timeoutMs: number,
    giveUp?: Condition,
  ): Promise<Entries> {
    const { runtime, partition, offset, isolation } = this.cursor
    const request = { topicId: runtime.topic.topicId, partition, offset, isolation, maxBytes }
    const { calls } = this.remote.router
    if (isolation === 'stable' && maxBytes > 0) {
      // A broker without the range state would have to ask for the last stable offset, so this
      // broker applies it.
      const stableOffset = this.committedEnd()
      const all = await calls.call(
        node,
        READ,
        { ...request, isolation: 'uncommitted' },
        timeoutMs,
        giveUp,
      )
      return all.entries.filter(({ baseOffset }) => baseOffset < stableOffset)
    }
    const { end, entries } = await calls.call(node, READ, request, timeoutMs, giveUp)
    // Only the replicas of the open segment know the last stable offset. Other brokers refuse a
    // read of no bytes.
    const knowsEnd =
      maxBytes === 0 || isolation === 'uncommitted' || openReplicas(this.cursor).includes(node)
    this.raiseEnd(knowsEnd ? end : endOf(entries))
    return entries
  }
}
