// Sends the records of `produce` in chunks, with a bounded size in flight, so memory use does not
// depend on the input size.
//
// A refused record fails its whole batch, while other batches are stored. A record that may be refused
// is therefore sent alone: after all earlier ones are stored, and before any later one is sent.

import { EastGuardError } from '../../base/errors.ts'
import type { Producer, SendResult } from '../../client/api.ts'
import { throwIfInterrupted } from '../failure.ts'
import { type OutgoingRecord, type RefusalCheck, sizeBound } from './produce-refusals.ts'

/**
 * The memory of the records in flight. The window grows while sends are quick, to keep reading while
 * the brokers sync. It stays small under a quota or on a slow line, so that an interrupt ends soon.
 */
const WINDOW_BYTES = { min: 512 * 1024, max: 8 * 1024 * 1024 }
const QUICK_SEND_MS = 1000
/** The objects of a record that waits, and those of a call. */
const RECORD_MEMORY_BYTES = 200
const CALL_MEMORY_BYTES = 16 * 1024

interface SendFailure {
  readonly error: unknown
  /** The record's position in the input. */
  readonly position: number
  /** No other record can have caused the error. */
  readonly wasAlone: boolean
}

/** After a send has failed, the next call throws. */
export class Feeder {
  stored = 0
  /** The records whose ids were already stored. `stored` leaves them out. */
  duplicates = 0
  /** The last position whose record is stored or may be; 0 if there is none. */
  lastMaybeStored = 0
  /** The first record that is not known to be stored. Final once `settled` has ended. */
  failure: SendFailure | undefined
  private readonly producer: Producer
  private readonly mayBeRefused: RefusalCheck
  private readonly signal: AbortSignal
  /** The calls in flight, oldest first, each with the position of its first record. */
  private readonly waiting = new Map<Promise<void>, number>()
  private waitingBytes = 0
  private windowBytes = WINDOW_BYTES.min

  constructor(producer: Producer, mayBeRefused: RefusalCheck, signal: AbortSignal) {
    this.producer = producer
    this.mayBeRefused = mayBeRefused
    this.signal = signal
  }

  /** Each record ends up stored, or at or after `failure`. */
  async send(records: readonly OutgoingRecord[], positions: readonly number[]): Promise<void> {
    let from = 0
    let bytes = 0
    const start = (to: number, isAlone: boolean): void => {
      if (to > from) this.start(records.slice(from, to), positions.slice(from, to), bytes, isAlone)
      from = to
      bytes = 0
    }
    for (const [at, record] of records.entries()) {
      const size = sizeBound(record)
      bytes += size
      if (!this.mayBeRefused(record, size)) continue
      start(at, false)
      await this.drain()
      start(at + 1, true)
      await this.drain()
    }
    start(records.length, false)
    while (this.waitingBytes >= this.windowBytes) await Promise.race(this.waiting.keys())
    this.check()
  }

  /** While records are in flight, a position before which all are stored. */
  get storedBefore(): number | undefined {
    const [oldest] = this.waiting.values()
    return oldest && Math.min(oldest, this.failure?.position ?? Infinity)
  }

  async settled(): Promise<void> {
    await this.drain()
    this.check()
  }

  private async drain(): Promise<void> {
    await Promise.all([this.producer.flush(), ...this.waiting.keys()])
  }

  /**
   * Sends nothing after a failure. After an interrupt, the producer fails the records unsent. It does
   * not abort earlier calls, whose records would still be stored, but not counted.
   */
  private start(
    records: readonly OutgoingRecord[],
    positions: readonly number[],
    bytes: number,
    wasAlone: boolean,
  ): void {
    if (this.failure !== undefined) return
    const { signal } = this
    const sending = this.producer.sendBatch(records, signal.aborted ? { signal } : {}).then(
      (places) => {
        this.count(records.length, places.filter(({ duplicate }) => duplicate).length)
        this.lastMaybeStored = Math.max(this.lastMaybeStored, positions.at(-1) ?? 0)
      },
      (error: unknown) => this.onFailure(error, positions, wasAlone),
    )
    const memory = CALL_MEMORY_BYTES + RECORD_MEMORY_BYTES * records.length + bytes
    const sentMs = performance.now()
    const tracked = sending.finally(() => {
      this.waiting.delete(tracked)
      this.waitingBytes -= memory
      const isQuick = performance.now() - sentMs < QUICK_SEND_MS
      this.windowBytes = isQuick
        ? Math.min(WINDOW_BYTES.max, this.windowBytes + memory)
        : WINDOW_BYTES.min
    })
    this.waiting.set(tracked, positions[0] as number)
    this.waitingBytes += memory
  }

  private onFailure(error: unknown, positions: readonly number[], wasAlone: boolean): void {
    const detail = error instanceof EastGuardError ? error.detail : {}
    const { storedCount, results } = detail as { storedCount?: number; results?: SendResult[] }
    const duplicates = results?.filter((result) => result.status === 'stored' && result.duplicate)
    this.count(storedCount ?? 0, duplicates?.length ?? 0)
    for (const [at, position] of positions.entries()) {
      const result = results?.[at]
      const status = result?.status ?? 'unknown'
      if (status !== 'failed') this.lastMaybeStored = Math.max(this.lastMaybeStored, position)
      if (status === 'stored' || position >= (this.failure?.position ?? Infinity)) continue
      this.failure =
        result?.status === 'failed' && result.error.code === 'DEDUPLICATION_CONFLICT'
          ? { error: result.error, position, wasAlone: true }
          : { error, position, wasAlone }
    }
  }

  private count(acknowledged: number, duplicates: number): void {
    this.stored += acknowledged - duplicates
    this.duplicates += duplicates
  }

  private check(): void {
    throwIfInterrupted(this.signal)
    if (this.failure !== undefined) throw this.failure.error
  }
}
