// A reader that checks the caller's grant before each read and applies the consume quota.
//
// Over quota, the first read returns nothing, so that a fetch responds with what it has or waits in
// `watch`. A stream reads again instead, and that read waits.

import type { EastGuardError } from '../../base/errors.ts'
import type { User } from '../../model/access/types.ts'
import { bytesFromOffset } from '../../model/batch/run.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Watcher } from '../common/sinks.ts'
import type { PartitionReader } from '../read/partition-reader.ts'
import type { LoginSession } from './sessions.ts'
import { READER_RECHECK_MS } from './timings.ts'

const NOTHING_CHARGED = { fromOffset: 0, endOffset: 0, bytes: 0, rate: 0 }

export class GuardedReader implements PartitionReader {
  private readonly reader: PartitionReader
  private readonly session: LoginSession
  private readonly clock: Clock
  private readonly authorize: () => User
  /** Set when the last read was skipped: the time to wait before the next. */
  private throttledMs = 0
  /** The records charged since the last `advance`. A long poll reads them repeatedly. */
  private charged = NOTHING_CHARGED
  private timer: Timer | undefined

  /** `authorize` throws if the caller may no longer read. */
  constructor(reader: PartitionReader, session: LoginSession, clock: Clock, authorize: () => User) {
    this.reader = reader
    this.session = session
    this.clock = clock
    this.authorize = authorize
  }

  next(maxBytes: number): readonly Entry[] | Promise<readonly Entry[]> {
    const rate = this.session.limitOf(this.authorize(), 'consumeBytesPerSecond')
    const wasThrottled = this.throttledMs > 0
    this.throttledMs = 0
    if (rate === 0) return this.reader.next(maxBytes)
    const delayMs = this.session.usage.consumed.delayMs(rate, this.clock.monotonic())
    const paidBytes = this.offset < this.charged.endOffset ? this.charged.bytes : 0
    if (delayMs === 0 || paidBytes > 0) {
      const read = this.reader.next(Math.min(maxBytes, paidBytes + (delayMs === 0 ? rate : 0)))
      return read instanceof Promise
        ? read.then((entries) => this.charge(entries, rate))
        : this.charge(read, rate)
    }
    this.throttledMs = Math.min(delayMs, READER_RECHECK_MS)
    // Callers use `committedEnd` after a read, which needs the high watermark.
    if (!wasThrottled) return Promise.resolve(this.reader.highWatermark()).then(() => [])
    return new Promise<void>((resolve) => this.afterThrottle(resolve)).then(() =>
      this.next(maxBytes),
    )
  }

  private charge(entries: readonly Entry[], rate: number): readonly Entry[] {
    let { fromOffset, endOffset, bytes } = this.charged
    if (bytes === 0) fromOffset = this.offset
    for (const { baseOffset, recordCount, batch } of entries) {
      if (baseOffset + recordCount <= endOffset) continue
      bytes += baseOffset < endOffset ? bytesFromOffset(batch, endOffset) : batch.length
      endOffset = baseOffset + recordCount
    }
    if (bytes > this.charged.bytes) {
      this.session.usage.consumed.charge(bytes - this.charged.bytes, rate, this.clock.monotonic())
      this.charged = { fromOffset, endOffset, bytes, rate }
    }
    return entries
  }

  private afterThrottle(run: () => void): void {
    this.timer?.cancel()
    this.timer = this.clock.after(this.throttledMs, run)
  }

  /** Refunds what was read but did not fit the response, because the next read is charged for it. */
  advance(entries: readonly Entry[]): void {
    const { bytes, rate } = this.charged
    const unsent = bytes === 0 ? 0 : entries.reduce((left, { batch }) => left - batch.length, bytes)
    if (unsent > 0) this.session.usage.consumed.charge(-unsent, rate, this.clock.monotonic())
    this.charged = NOTHING_CHARGED
    this.reader.advance(entries)
  }

  /** Throws if the grant was revoked since the last read, which no later sweep would notice. */
  watch(watcher: Watcher): void {
    this.authorize()
    this.session.watchers.set(watcher, this.reader)
    if (this.throttledMs > 0) this.afterThrottle(() => watcher.wake())
    else this.reader.watch(watcher)
    this.throttledMs = 0
  }

  unwatch(watcher: Watcher): void {
    this.timer?.cancel()
    this.session.watchers.delete(watcher)
    this.reader.unwatch(watcher)
  }

  cancelRead(): void {
    this.timer?.cancel()
    this.reader.cancelRead()
  }

  get isInSealedSegment(): boolean {
    return this.reader.isInSealedSegment
  }

  get isPaced(): boolean {
    return this.reader.isPaced === true
  }

  get usesObjectStore(): boolean {
    return this.reader.usesObjectStore === true
  }

  prefetch(maxBytes: number): boolean {
    return this.reader.prefetch?.(maxBytes) === true
  }

  get partition(): number {
    return this.reader.partition
  }

  get offset(): number {
    return this.reader.offset
  }
  seek(offset: number): void {
    const { fromOffset, endOffset } = this.charged
    if (offset < fromOffset || offset > endOffset) this.charged = NOTHING_CHARGED
    this.reader.seek(offset)
  }
  get logStart(): number {
    return this.reader.logStart
  }
  get batchBytesMax(): number {
    return this.reader.batchBytesMax
  }
  get isSystemTopic(): boolean {
    return this.reader.isSystemTopic
  }

  get isTopicDeleted(): boolean {
    return this.reader.isTopicDeleted
  }
  highWatermark(): number | Promise<number> {
    return this.reader.highWatermark()
  }
  committedEnd(): number {
    return this.reader.committedEnd()
  }
  /** A fetch calls this instead of `next` when it has no room for records. */
  offsetError(): EastGuardError | undefined {
    this.authorize()
    return this.reader.offsetError()
  }
}
