// Reads uploaded segments for clients, with read-ahead across segments.
//
// A client waits only briefly, so that a slow store does not hold up the other partitions of its
// fetch. The request to the store goes on, and the client's retry finds its result.

import { LruMap } from '../../../base/collections/lru-map.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { Scope } from '../../../base/scope.ts'
import { type Deadline, deadlineIn, within } from '../../../base/timing.ts'
import { isOffloaded, type SegmentOfPartition, segmentAt } from '../../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../../core/metadata/types.ts'
import { maxTimestamp } from '../../../model/batch/header.ts'
import type { Entry } from '../../../model/segment/entry.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { type RemoteIndex } from '../../../storage/remote/remote-index.ts'
import { RemoteSegment, type RemoteSpan } from '../../../storage/remote/remote-segment.ts'
import { PIECE_BYTES } from '../../../storage/remote/remote-writer.ts'
import type { BrokerOptions } from '../../common/options.ts'
import { endOf } from '../../read/committed.ts'
import type { OffloadedReads, OffloadedSegment, Position } from '../../read/offloaded.ts'
import { asBrokerError, type StoreConnection } from '../store/store-connection.ts'
import { READ_PROBE_MS, READ_STALL_MS, READ_WAIT_MS } from '../timings.ts'
import type { DamagedUploads } from './damaged-uploads.ts'
import { isAlive, keyOf } from './request-upload.ts'
import { type CachedSpan, SpanCache } from './span-cache.ts'

/**
 * The most that one request reads from the store. It is kept small, because a response that uses
 * less than half of a span must copy its part.
 */
const SPAN_BYTES_MAX = 2 * MIB
const SPANS_AHEAD = 6
const INDEX_OVERHEAD_BYTES = 512
/** The indexes get this share of the memory. */
const INDEX_SHARE = 1 / 8

interface Dependencies {
  readonly scope: Scope
  readonly options: Pick<BrokerOptions, 'nodeId' | 'others'>
  readonly connection: StoreConnection
  readonly damaged: DamagedUploads
  readonly memoryBytes: number
}

/** One partition of an uploaded segment. */
interface Source {
  readonly topic: Topic
  readonly located: SegmentOfPartition
  readonly partition: number
}

export class OffloadedReader implements OffloadedReads {
  private readonly deps: Dependencies
  /** By upload directory. */
  private readonly indexes: LruMap<string, RemoteIndex>
  private readonly loadingIndexes = new Map<string, Promise<RemoteIndex>>()
  private readonly spans: SpanCache
  /**
   * Set from a time-out or failure until the store answers again. Clients do not wait for the store
   * meanwhile.
   */
  private stall: { readonly why: string; readonly atMs: number } | undefined
  private probedMs = -Infinity

  constructor(deps: Dependencies) {
    this.deps = deps
    this.indexes = new LruMap(deps.memoryBytes * INDEX_SHARE, {
      weightOf: ({ bytes }) => bytes.length + INDEX_OVERHEAD_BYTES,
    })
    this.spans = new SpanCache(deps.scope, deps.memoryBytes * (1 - INDEX_SHARE))
  }

  get cachedBytes(): number {
    return this.spans.bytes
  }

  serves({ upload, replicas }: Segment): boolean {
    const { options } = this.deps
    if (upload === undefined) return false
    return !replicas.some((node) => node !== options.nodeId && isAlive(options, node))
  }

  open(topic: Topic, located: SegmentOfPartition): OffloadedSegment {
    return {
      isOffloaded: true,
      read: (partition, offset, maxBytes) =>
        this.guarded({ topic, located, partition }, (source, untilMs) =>
          this.read(source, offset, maxBytes, untilMs),
        ),
      readByTime: (partition, timestamp) =>
        this.guarded({ topic, located, partition }, (source, untilMs) =>
          this.readByTime(source, timestamp, untilMs),
        ),
    }
  }

  prefetch(topic: Topic, located: SegmentOfPartition, partition: number, at: Position): void {
    const source = { topic, located, partition }
    if (this.stallReason() !== undefined) return
    const bytes = Math.min(at.maxBytes, SPAN_BYTES_MAX)
    this.segmentOf(source)
      .then((segment) => this.spanAt(source, segment, at.offset, bytes, false))
      .catch(() => {})
  }

  private stallReason(): string | undefined {
    const { stall } = this
    return stall && this.deps.scope.clock.monotonic() - stall.atMs < READ_STALL_MS
      ? stall.why
      : undefined
  }

  /**
   * Records that the store is stalled. The stall is dated no later than the client's deadline,
   * because a request that fails after it does not show that the store is still down.
   */
  private stalled(topic: Topic, why: string, deadline: Deadline): EastGuardError {
    const failedMs = Math.min(this.deps.scope.clock.monotonic(), deadline.atMs)
    this.stall = { why, atMs: Math.max(failedMs, this.stall?.atMs ?? failedMs) }
    return unavailable(topic, why)
  }

  private async guarded<T>(
    source: Source,
    read: (source: Source, untilMs: number) => Promise<T>,
  ): Promise<T> {
    const { connection, damaged } = this.deps
    const { clock } = this.deps.scope
    const { topic, located } = source
    const why = this.stallReason()
    if (why !== undefined) {
      if (clock.monotonic() - this.probedMs < READ_PROBE_MS) throw unavailable(topic, why)
      this.probedMs = clock.monotonic()
    }
    const deadline = deadlineIn(clock, why === undefined ? READ_WAIT_MS : 0)
    const reading = read(source, deadline.atMs).catch(async (thrown: unknown) => {
      const error = asBrokerError(thrown)
      if (error.code === 'OBJECT_STORE_UNAVAILABLE')
        throw this.stalled(topic, error.message, deadline)
      if (error.code === 'DAMAGED') {
        this.stall = undefined
        await connection.verify().catch((cause: Error) => {
          throw unavailable(topic, cause.message)
        })
        throw await damaged.confirm(topic, located, error)
      }
      throw error.code === 'INTERNAL' ? error : unavailable(topic, error.message)
    })
    return await within(clock, deadline, 'reading', reading, () =>
      this.stalled(topic, this.stallReason() ?? 'it is slow to respond', deadline),
    )
  }

  private async read(
    source: Source,
    offset: number,
    maxBytes: number,
    untilMs: number,
    // An offset lookup asks for a single batch and reads no further, so it needs no read-ahead.
    readsAhead: boolean = maxBytes > 1,
  ): Promise<readonly Entry[]> {
    if (offset >= (source.located.endOffset ?? 0)) return []
    const segment = await this.segmentOf(source)
    const bytes = Math.min(maxBytes, SPAN_BYTES_MAX)
    let cached = await this.spanAt(source, segment, offset, bytes, true)
    while (cached === undefined) {
      await this.spans.whenOneEnds()
      if (this.deps.scope.clock.monotonic() > untilMs)
        throw new EastGuardError(
          'TIMEOUT',
          'other reads that wait for the store are using all of the read cache',
        )
      cached = await this.spanAt(source, segment, offset, bytes, true)
    }
    if (readsAhead) this.readAhead(source, cached.nextOffset).catch(() => {})
    const span = await cached.loading
    try {
      const entries = entriesFrom(segment, span, offset, maxBytes)
      cached.isConsumed = endOf(entries) === cached.nextOffset
      return entries
    } catch (error) {
      // The span is evicted so that a retry fetches it again, because it may have been corrupted in
      // transit.
      this.spans.remove(cached)
      throw error
    }
  }

  private async readByTime(
    source: Source,
    timestamp: number,
    untilMs: number,
  ): Promise<Entry | undefined> {
    const index = await this.indexOf(await this.segmentOf(source))
    const offset = index.findTime(source.partition, timestamp)
    if (offset === undefined) return undefined
    const entries = await this.read(source, offset, PIECE_BYTES, untilMs, false)
    return entries.find(({ batch }) => maxTimestamp(batch) >= timestamp)
  }

  /** A failure is left to the read that needs these bytes. */
  private async readAhead({ topic, partition }: Source, from: number): Promise<void> {
    const share = this.spans.bytesMax / ((SPANS_AHEAD + 2) * (this.spans.readers + 1))
    for (let ahead = 0, offset = from; ahead < SPANS_AHEAD; ahead++) {
      const located = segmentAt(topic, partition, offset)
      if (located?.segment.upload === undefined || !isOffloaded(located.segment)) return
      const source = { topic, located, partition }
      const segment = await this.segmentOf(source)
      const cached = await this.spanAt(
        source,
        segment,
        offset,
        Math.min(share, SPAN_BYTES_MAX),
        false,
      )
      if (cached === undefined) return
      offset = cached.nextOffset
    }
  }

  /**
   * Finds the span with `offset` in the cache, or starts to load it. Returns undefined if the cache
   * has no room for it.
   */
  private async spanAt(
    { partition }: Source,
    segment: RemoteSegment,
    offset: number,
    bytes: number,
    isAwaited: boolean,
  ): Promise<CachedSpan | undefined> {
    const reader = `${segment.dir}${partition}`
    const known = this.spans.find(reader, offset)
    if (known !== undefined) return known
    const pieces = segment.piecesAt(await this.indexOf(segment), partition, offset, bytes)
    const load = async (): Promise<RemoteSpan> => {
      const span = await segment.loadSpan(pieces)
      this.stall = undefined
      return span
    }
    return this.spans.find(reader, offset) ?? this.spans.add(reader, pieces, isAwaited, load)
  }

  private indexOf(segment: RemoteSegment): Promise<RemoteIndex> {
    const { dir } = segment
    const index = this.indexes.get(dir)
    if (index !== undefined) return Promise.resolve(this.indexes.set(dir, index))
    const loading =
      this.loadingIndexes.get(dir) ??
      segment
        .loadIndex()
        .finally(() => this.loadingIndexes.delete(dir))
        .then((loaded) => this.indexes.set(dir, loaded))
    this.loadingIndexes.set(dir, loading)
    return loading
  }

  private async segmentOf({ topic, located }: Source): Promise<RemoteSegment> {
    const store = await this.deps.connection.reader()
    return new RemoteSegment(store, keyOf(topic, located), located.segment.upload?.id ?? '')
  }
}

/** Ends with a whole piece if one fits, so that the next read need not verify it again. */
function entriesFrom(
  segment: RemoteSegment,
  span: RemoteSpan,
  offset: number,
  maxBytes: number,
): readonly Entry[] {
  const entries: Entry[] = []
  let bytes = 0
  for (const piece of span.pieces) {
    if (piece.nextOffset <= offset) continue
    if (entries.length > 0 && bytes + piece.bytes > maxBytes) break
    for (const entry of segment.entriesOf(span, piece)) {
      if (entry.baseOffset + entry.recordCount <= offset) continue
      bytes += entry.batch.length
      if (entries.length > 0 && bytes > maxBytes) return entries
      entries.push(entry)
    }
  }
  return entries
}

/** The error uses NOT_READY, because released clients know that this code is retriable. */
function unavailable({ name }: Topic, why: string): EastGuardError {
  const message = `these records of topic ${name} are in the object store, which cannot be read now: ${why}`
  return new EastGuardError('NOT_READY', message, {
    hint: 'retry; if it persists, see docs/operate/object-storage.md',
    detail: { isOffloaded: true },
  })
}
