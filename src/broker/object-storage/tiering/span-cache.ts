// The bytes that were read from the object store, or are being read, under one memory limit. Readers
// share them, because a Kafka fetch keeps no position between requests.

import { assert } from '../../../base/assert.ts'
import { PeriodicTask } from '../../../base/periodic-task.ts'
import type { Scope } from '../../../base/scope.ts'
import type { Clock } from '../../../base/timing.ts'
import type { RemotePiece } from '../../../storage/remote/remote-index.ts'
import { bytesOfPieces, type RemoteSpan } from '../../../storage/remote/remote-segment.ts'
import { CACHE_IDLE_MS } from '../timings.ts'

/**
 * Read-ahead may fill this share of the cache. The rest is kept for the reads that a client waits
 * for.
 */
const AHEAD_SHARE = 3 / 4

export interface CachedSpan {
  /** Names the upload and the partition. */
  readonly reader: string
  readonly firstOffset: number
  readonly nextOffset: number
  readonly bytes: number
  readonly loading: Promise<RemoteSpan>
  isLoaded: boolean
  /** Its last entry was returned, so it is the first to be evicted. */
  isConsumed: boolean
  usedMs: number
}

export class SpanCache {
  readonly bytesMax: number
  bytes = 0
  private readonly clock: Clock
  private readonly byReader = new Map<string, CachedSpan[]>()
  /** Least recently used first. */
  private readonly spans = new Set<CachedSpan>()
  private readonly expiry: PeriodicTask

  constructor(scope: Scope, bytesMax: number) {
    this.clock = scope.clock
    const schedule = { intervalMs: CACHE_IDLE_MS, repeatWhile: () => this.spans.size > 0 }
    this.expiry = new PeriodicTask(scope, schedule, () => this.removeIdle())
    this.bytesMax = bytesMax
  }

  /** The number of readers that have a cached span which they have not finished. */
  get readers(): number {
    const waiting = new Set<string>()
    for (const { reader, isConsumed } of this.spans) if (!isConsumed) waiting.add(reader)
    return waiting.size
  }

  find(reader: string, offset: number): CachedSpan | undefined {
    const span = this.byReader
      .get(reader)
      ?.find(({ firstOffset, nextOffset }) => firstOffset <= offset && offset < nextOffset)
    if (span === undefined) return undefined
    span.usedMs = this.clock.monotonic()
    this.spans.delete(span)
    this.spans.add(span)
    return span
  }

  /** Starts `load`, unless there is no room. A span that fails to load is forgotten. */
  add(
    reader: string,
    pieces: readonly RemotePiece[],
    isAwaited: boolean,
    load: () => Promise<RemoteSpan>,
  ): CachedSpan | undefined {
    const bytes = bytesOfPieces(pieces)
    if (!this.makeRoom(bytes, isAwaited)) return undefined
    const span: CachedSpan = {
      reader,
      firstOffset: (pieces[0] as RemotePiece).firstOffset,
      nextOffset: (pieces.at(-1) as RemotePiece).nextOffset,
      bytes,
      loading: load(),
      isLoaded: false,
      isConsumed: false,
      usedMs: this.clock.monotonic(),
    }
    assert(
      this.bytes + bytes <= this.bytesMax || this.bytes === 0,
      'only a lone span exceeds the limit',
    )
    this.bytes += bytes
    this.spans.add(span)
    this.byReader.set(reader, [...(this.byReader.get(reader) ?? []), span])
    span.loading.then(
      () => {
        span.isLoaded = true
      },
      () => this.remove(span),
    )
    this.expiry.start()
    return span
  }

  /** Resolves when a read in progress has ended, which may make room. */
  async whenOneEnds(): Promise<void> {
    const pending = [...this.spans].filter(({ isLoaded }) => !isLoaded)
    if (pending.length > 0)
      await Promise.race(pending.map(({ loading }) => loading)).catch(() => {})
  }

  remove(span: CachedSpan): void {
    if (!this.spans.delete(span)) return
    this.bytes -= span.bytes
    assert(this.spans.size > 0 || this.bytes === 0, 'an empty cache holds no bytes')
    const others = this.byReader.get(span.reader)?.filter((other) => other !== span) ?? []
    if (others.length > 0) this.byReader.set(span.reader, others)
    else this.byReader.delete(span.reader)
  }

  private makeRoom(bytes: number, isAwaited: boolean): boolean {
    const limit = isAwaited ? this.bytesMax : this.bytesMax * AHEAD_SHARE
    const evict = (mayGo: (span: CachedSpan) => boolean): boolean => {
      for (const span of this.spans) {
        if (this.bytes + bytes <= limit) break
        if (mayGo(span)) this.remove(span)
      }
      return this.bytes + bytes <= limit
    }
    if (evict(({ isConsumed }) => isConsumed)) return true
    // An empty cache accepts a span of any size, because one batch may be larger than the limit.
    return isAwaited && (evict(({ isLoaded }) => isLoaded) || this.bytes === 0)
  }

  private removeIdle(): void {
    const idleBeforeMs = this.clock.monotonic() - CACHE_IDLE_MS
    for (const span of this.spans)
      if (span.isLoaded && span.usedMs <= idleBeforeMs) this.remove(span)
  }
}
