// A consumer's prefetch queue. It delivers batches in arrival order, with no duplicates or gaps
// across reconnects and leader changes.
//
//   fetchOffset    the offset after the last batch received
//   position       the offset after the last record delivered;   position <= fetchOffset
//
//   broker ──push──> [ queue: bounded by credit ] ──take──> application
//                     fetchOffset moves           position moves
//
// When a partition switches broker (fetcher.ts), it resumes at its fetch offset and keeps its
// queued batches. Seek, pause and resume invalidate them by incrementing `epoch`, reset the fetch
// offset to the position, and reopen the streams. Credit is returned as batches are dequeued, so
// the queue holds at most `prefetchBytes` plus one batch per broker.

import { type Abortable, unwatchAbort, watchAbort } from '../../base/aborts.ts'
import { Deque } from '../../base/collections/deque.ts'
import type { EastGuardError } from '../../base/errors.ts'
import { aborted } from '../../base/timing.ts'
import { batchEndOffset, batchesIn } from '../../model/batch/decode.ts'
import { baseOffset, isTransactional } from '../../model/batch/header.ts'
import { type LogRange, outOfRange } from '../../model/topic/partitions.ts'
import { isHidden } from '../../model/transaction/marker.ts'
import type { ConsumeData } from '../../wire/native/consume-data.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { OFFSET_RESET } from '../offsets/lookup.ts'
import type { ReadPartition } from './fetch-state.ts'
import { asError, Fetcher } from './fetcher.ts'
import { IdleCheck } from './idle-check.ts'
import { IdleTimer } from './idle-timer.ts'
import { type ConsumerSettings, consumerSettings } from './settings.ts'
import { addedPartitions, resolveStart, type Start } from './start.ts'
import { type HeldRange, TransactionWait } from './transaction-wait.ts'

export interface FeedPartition extends ReadPartition {
  position: number
  fetchOffset: number
  /** The offset to stop at with `stopAtEnd`, otherwise Infinity. */
  readonly end: number
  paused: boolean
  /** Incremented to invalidate batches received earlier. */
  epoch: number
  /** The queued batch of an offset reset that the position has not reached yet. */
  reset: FetchedBatch | undefined
  /** The newest of its batches in the queue. */
  last: FetchedBatch | undefined
}

/** A class for the same reason as the producer's SentBatch. */
export class FetchedBatch {
  readonly from: FeedPartition
  readonly epoch: number
  /** Undefined if only the position advances: after key span filtering or an offset reset. */
  readonly batch: Uint8Array | undefined
  readonly nextOffset: number
  readonly highWatermark: number
  /** Set when the records before `nextOffset` were lost. */
  readonly lost: EastGuardError | undefined
  /** The partition's following batch in the queue. */
  next: FetchedBatch | undefined = undefined
  isReset = false
  /** It was delivered as part of an earlier batch. */
  isMerged = false
  /** The offsets from here to `nextOffset` are transaction markers or aborted records. */
  hiddenFrom: number = Infinity

  constructor(
    from: FeedPartition,
    batch: Uint8Array | undefined,
    nextOffset: number,
    highWatermark: number,
    lost?: EastGuardError,
  ) {
    this.from = from
    this.epoch = from.epoch
    this.batch = batch
    this.nextOffset = nextOffset
    this.highWatermark = highWatermark
    this.lost = lost
  }
}

function unbounded(): Deque<FetchedBatch> {
  return new Deque(Number.MAX_SAFE_INTEGER)
}

export class Feed implements Abortable {
  readonly partitions: Map<number, FeedPartition> = new Map()
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  /** Bounded by credit, not by count. A ring buffer, so dequeued batches are released at once. */
  private queue: Deque<FetchedBatch> = unbounded()
  private readonly fetcher: Fetcher<FeedPartition>
  private readonly transactionWait: TransactionWait
  private readonly idleCheck: IdleCheck
  private route: TopicRoute | undefined
  private starting: Promise<void> | undefined
  private readonly seeks = new Map<number, number>()
  /** By partition, the exceptions to `pausedAll`. */
  private readonly pauses = new Map<number, boolean>()
  private pausedAll = false
  private failure: EastGuardError | undefined
  private closed = false
  /** Aborts the lookup of start offsets on close. */
  private readonly closeController = new AbortController()
  private wake: (() => void) | undefined

  constructor(cluster: Cluster, settings: ConsumerSettings) {
    this.cluster = cluster
    this.settings = settings
    this.transactionWait = new TransactionWait(cluster, settings, this.partitions)
    this.idleCheck = new IdleCheck(cluster, settings, this.partitions, (range) =>
      uncommittedBatches(cluster, range, settings.prefetchBytes, this.closeController.signal),
    )
    this.fetcher = new Fetcher<FeedPartition>(cluster, settings, {
      pushed: (state, data) => this.onData(state, data),
      outOfRange: (state, range) => this.onOutOfRange(state, range),
      lost: (state, nextOffset, error) => this.onRecordsLost(state, nextOffset, error),
      failed: (error) => this.fail(error),
    })
    const { signal } = settings
    if (signal?.aborted === true) this.onAbort(signal)
    else if (signal !== undefined) watchAbort(signal, this)
  }

  onAbort(signal: AbortSignal): void {
    this.queue = unbounded()
    // Also invalidate batches that were dequeued but not fully delivered.
    for (const state of this.partitions.values()) state.epoch++
    this.fail(aborted(signal, `consuming '${this.settings.topic}'`))
  }

  /** The next batch; undefined at the end. Only one caller at a time. */
  async take(): Promise<FetchedBatch | undefined> {
    const { clock } = this.cluster.ports
    const idle = new IdleTimer(this.cluster, this.settings.idleTimeoutMs, clock.monotonic())
    if (this.starting === undefined && this.failure === undefined && !this.closed) {
      this.starting = this.start().catch((error: unknown) => this.fail(asError(error)))
    }
    await this.starting
    for (;;) {
      const queued = this.peek()
      if (queued !== undefined) {
        this.dequeue()
        return queued
      }
      if (this.failure !== undefined) throw this.failure
      if (this.closed || this.atEnd()) return undefined
      if (await this.waitForChange(idle.checkAtMs)) continue
      const isIdle = await idle
        .isIdle(this.idleWaitMs())
        .catch((error: unknown) => this.fail(asError(error)))
      if (isIdle === true) this.close()
    }
  }

  /** The batch that `take` would return at once, if any. */
  peek(): FetchedBatch | undefined {
    if (this.closed) return undefined
    for (let queued = this.queue.peek(); queued !== undefined; queued = this.queue.peek()) {
      const { from } = queued
      if (queued.epoch === from.epoch && from.position < from.end && !queued.isMerged) return queued
      this.dequeue()
    }
    return undefined
  }

  /** Removes the batch that `peek` returned, and returns its credit. */
  dequeue(): void {
    const queued = this.queue.shift()
    if (queued === undefined) return
    if (queued.from.last === queued) queued.from.last = undefined
    this.fetcher.returnCredit(queued.from, queued.batch?.length ?? 0)
  }

  private enqueue(batch: FetchedBatch): void {
    const { from } = batch
    if (from.last !== undefined) from.last.next = batch
    from.last = batch
    this.queue.push(batch)
  }

  /**
   * If `take` would only wait for the brokers, arranges for one call of `wake` at the next state
   * change and returns true. The idle timeout does not apply.
   */
  watch(wake: () => void): boolean {
    const reading = this.partitions.size > 0 && !this.closed && this.failure === undefined
    if (!reading || this.peek() !== undefined || this.atEnd()) return false
    this.wake = wake
    return true
  }

  /** Waits for a state change. Resolves with false if there is none by `idleAtMs`. */
  private waitForChange(idleAtMs: number): Promise<boolean> {
    const { clock } = this.cluster.ports
    return new Promise((resolve) => {
      const inMs = Math.max(0, idleAtMs - clock.monotonic())
      const timer = inMs === Infinity ? undefined : clock.after(inMs, () => resolve(false))
      this.wake = () => {
        timer?.cancel()
        resolve(true)
      }
    })
  }

  /**
   * For when the idle timeout has passed. Resolves with 0 if every partition has been read to its
   * end, or with the time until the next call if records are expected. Otherwise it rejects.
   */
  async idleWaitMs(): Promise<number> {
    const unread = this.transactionWait.error('idleTimeoutMs') ?? this.fetcher.unread()
    if (unread !== undefined) throw unread
    if (this.route === undefined) return 0
    const waitMs = await this.idleCheck.waitMs(this.route, this.closeController.signal)
    // Records may have arrived during the check.
    return this.peek() === undefined ? waitMs : 1
  }

  /** Moves the position past a batch that has no records for the application. */
  skip(batch: FetchedBatch, position: number): void {
    const { from } = batch
    const isReset = from.reset === batch
    if (isReset) from.reset = undefined
    from.position = position
    this.settings.onMoved?.(from.partition, position, isReset, Math.min(batch.hiddenFrom, position))
  }

  /** Moves the positions to their pending offset resets, before the queue is discarded. */
  applyResets(): void {
    for (const state of this.partitions.values()) if (state.reset !== undefined) this.restart(state)
  }

  seek(partition: number, offset: number): void {
    const state = this.partitions.get(partition)
    if (state === undefined) {
      this.seeks.set(partition, offset)
      return
    }
    state.position = offset
    state.reset = undefined
    this.restart(state)
    this.fetcher.reopen()
    if (this.atEnd()) this.wakeUp()
  }

  setPaused(partitions: readonly number[] | undefined, paused: boolean): void {
    // These apply to the partitions that are not read yet.
    if (partitions === undefined) {
      this.pausedAll = paused
      this.pauses.clear()
    }
    for (const partition of partitions ?? []) this.pauses.set(partition, paused)
    for (const partition of partitions ?? this.partitions.keys()) {
      const state = this.partitions.get(partition)
      if (state === undefined || state.paused === paused) continue
      state.paused = paused
      this.restart(state)
      this.fetcher.reopen()
    }
  }

  close(): void {
    if (this.closed) return
    this.closed = true
    this.end()
  }

  private end(): void {
    const { signal } = this.settings
    if (signal !== undefined) unwatchAbort(signal, this)
    this.fetcher.close()
    this.closeController.abort()
    this.wakeUp()
  }

  /** Stops fetching. `take` rejects with the error once the queue is empty. */
  fail(error: EastGuardError): void {
    if (this.failure !== undefined || this.closed) return
    this.failure = error
    this.end()
  }

  private wakeUp(): void {
    const { wake } = this
    this.wake = undefined
    wake?.()
  }

  private atEnd(): boolean {
    if (!this.settings.stopAtEnd) return false
    for (const state of this.partitions.values()) if (state.position < state.end) return false
    return true
  }

  private async start(): Promise<void> {
    const { cluster, settings } = this
    const { signal } = this.closeController
    const startedMs = settings.startedMs ?? cluster.ports.clock.monotonic()
    const started = { ...settings, startedMs }
    const { route, starts } = await resolveStart(cluster, started, this.seeks, signal)
    this.add(route, starts)
    if (this.closed) return
    const { stopAtEnd, isolation, onOpenTransaction } = settings
    if (!stopAtEnd && settings.partitions === undefined) void this.followAddedPartitions(route)
    if (!stopAtEnd || isolation !== 'read-committed' || onOpenTransaction !== 'wait') return
    void this.transactionWait.run(route, signal).then((error) => {
      if (error !== undefined) this.fail(error)
    })
  }

  private async followAddedPartitions(first: TopicRoute): Promise<void> {
    const { cluster, settings, closeController } = this
    for await (const added of addedPartitions(cluster, settings, first, closeController.signal))
      this.add(added.route, added.starts)
  }

  private add(route: TopicRoute, starts: readonly Start[]): void {
    const added = starts.map(({ partition, offset, end, isReset }) => {
      // Check again: `seek` may have been called during the lookup.
      const position = this.seeks.get(partition) ?? offset
      const state: FeedPartition = {
        partition,
        position,
        fetchOffset: position,
        end,
        paused: this.pauses.get(partition) ?? this.pausedAll,
        epoch: 0,
        reset: undefined,
        last: undefined,
      }
      this.partitions.set(partition, state)
      this.settings.onStarted?.(partition, position)
      if (isReset) this.settings.onMoved?.(partition, position, true, position)
      return state
    })
    this.route = route
    if (!this.closed) this.fetcher.add(route, added)
  }

  /** Invalidates the partition's prefetched batches and rewinds fetching to its position. */
  private restart(state: FeedPartition): void {
    // Resolving 'latest' again would skip the records written since.
    if (state.reset !== undefined) this.skip(state.reset, state.reset.nextOffset)
    state.epoch++
    state.fetchOffset = state.position
  }

  private onData(state: FeedPartition, data: ConsumeData): void {
    const batches = batchesIn(data.batches)
    for (const [i, batch] of batches.entries()) {
      const last = i === batches.length - 1
      const nextOffset = last ? data.nextOffset : batchEndOffset(batch)
      const fetched = new FetchedBatch(state, batch, nextOffset, data.highWatermark)
      if (isHidden(batch)) fetched.hiddenFrom = baseOffset(batch)
      else if (isTransactional(batch) && baseOffset(batch) < state.end)
        this.settings.onTransactional?.(state.partition, batch)
      this.enqueue(fetched)
    }
    if (batches.length === 0)
      this.enqueue(new FetchedBatch(state, undefined, data.nextOffset, data.highWatermark))
    state.fetchOffset = data.nextOffset
    this.wakeUp()
  }

  /** Queues the hole like a batch, so that it is reported in offset order, and fetches past it. */
  private onRecordsLost(from: FeedPartition, nextOffset: number, lost: EastGuardError): void {
    this.enqueue(new FetchedBatch(from, undefined, nextOffset, nextOffset, lost))
    from.fetchOffset = nextOffset
    this.wakeUp()
    this.fetcher.restart(from)
  }

  /** Applies `onOffsetOutOfRange`: fails, or resets to the earliest or latest offset. */
  private onOutOfRange(state: FeedPartition, range: LogRange): void {
    const { partition, fetchOffset } = state
    const { topic, onOffsetOutOfRange } = this.settings
    if (onOffsetOutOfRange === 'error') {
      this.fail(outOfRange(topic, partition, fetchOffset, range))
      return
    }
    const to = range[onOffsetOutOfRange]
    this.cluster.ports.log.warn(OFFSET_RESET, { topic, partition, offset: fetchOffset, to })
    state.fetchOffset = to
    state.reset = new FetchedBatch(state, undefined, to, to)
    state.reset.isReset = true
    this.enqueue(state.reset)
    this.wakeUp()
    this.fetcher.restart(state)
  }
}

/** Yields the batches of a range, including markers and the batches of open transactions. */
export async function* uncommittedBatches(
  cluster: Cluster,
  { topic, partition, offset, highWatermark }: HeldRange,
  prefetchBytes: number,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const settings = consumerSettings({
    topic,
    partitions: [partition],
    from: { offset },
    stopAtEnd: true,
    endOffsets: { [partition]: highWatermark },
    isolation: 'read-uncommitted',
    prefetchBytes,
    signal,
  })
  const feed = new Feed(cluster, settings)
  try {
    for (let taken = await feed.take(); taken !== undefined; taken = await feed.take()) {
      if (taken.batch !== undefined) yield taken.batch
      feed.skip(taken, taken.nextOffset)
    }
  } finally {
    feed.close()
  }
}
