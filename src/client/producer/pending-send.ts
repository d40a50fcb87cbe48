// The completion state of records, from send() to their outcome. It lives as long as the batch, so
// it is kept apart from the record's bytes, which can be collected once they are copied into the
// batch. Only records waiting for buffer space or metadata hold both.

import { type Abortable, unwatchAbort, watchAbort } from '../../base/aborts.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { RecordHeaderBytes } from '../../model/batch/encode.ts'
import type { RecordPlace, SendResult } from '../api.ts'
import type { FlushRound } from './flush-tracker.ts'

export interface RecordBytes {
  readonly topic: string
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeaderBytes[]
  readonly timestamp: number
  /** The explicit partition; undefined to choose by key or use the sticky partition. */
  readonly partition: number | undefined
  /** Its last header is its deduplication id. */
  readonly hasId?: boolean
  /** Some of the bytes may be the caller's, which can change once `send` has returned. */
  readonly shared: boolean
}

/** A record that cannot go into a batch yet. */
export interface WaitingRecord {
  record: RecordBytes
  readonly outgoing: PendingSend
  sizeBytes: number
  /** An asynchronous serializer has yet to supply the key or the value. */
  isSerializing: boolean
  /** Delivery deadline, on the monotonic clock. */
  readonly deadlineMs: number
}

/** Callbacks for the outcome of one record. Exactly one is called, once. */
export interface Completion {
  readonly timestamp: number
  readonly round: FlushRound
  stored(place: RecordPlace): void
  failed(error: EastGuardError): void
}

export class PendingSend implements Completion {
  readonly timestamp: number
  readonly round: FlushRound
  /** The record is in a batch, so aborting no longer prevents sending it. */
  batched = false
  done = false
  private readonly call: SendCall
  private readonly slot: number

  constructor(timestamp: number, round: FlushRound, call: SendCall, slot: number) {
    this.timestamp = timestamp
    this.round = round
    this.call = call
    this.slot = slot
  }

  stored(place: RecordPlace): void {
    if (this.done) return
    this.done = true
    this.call.stored(this.slot, place)
  }

  failed(error: EastGuardError): void {
    if (this.done) return
    this.done = true
    this.call.failed(this.slot, error)
  }
}

/** A call of `send` or `sendBatch`. Its records share it, so that each needs only one object. */
export abstract class SendCall implements Abortable {
  readonly signal: AbortSignal | undefined
  private watched: PendingSend[] | undefined

  constructor(signal: AbortSignal | undefined) {
    this.signal = signal
  }

  /** One of these is called once for each record. */
  abstract stored(slot: number, place: RecordPlace): void
  abstract failed(slot: number, error: EastGuardError): void

  /** Aborting rejects immediately, but a record that is already in a batch is still sent. */
  watch(send: PendingSend): void {
    if (this.signal === undefined) return
    if (this.watched === undefined) watchAbort(this.signal, this)
    this.watched ??= []
    this.watched.push(send)
  }

  onAbort(signal: AbortSignal): void {
    for (const send of this.watched ?? []) {
      if (send.done) continue
      const options = { cause: signal.reason, detail: { maybeStored: send.batched } }
      send.failed(new EastGuardError('ABORTED', 'send was aborted by the caller', options))
    }
  }

  protected unwatch(): void {
    if (this.signal !== undefined) unwatchAbort(this.signal, this)
  }
}

export class SingleSend extends SendCall {
  private readonly resolve: (place: RecordPlace) => void
  private readonly reject: (error: EastGuardError) => void

  constructor(
    signal: AbortSignal | undefined,
    resolve: (place: RecordPlace) => void,
    reject: (error: EastGuardError) => void,
  ) {
    super(signal)
    this.resolve = resolve
    this.reject = reject
  }

  stored(_slot: number, place: RecordPlace): void {
    this.unwatch()
    this.resolve(place)
  }

  failed(_slot: number, error: EastGuardError): void {
    this.unwatch()
    this.reject(error)
  }
}

/**
 * The result of `sendBatch`. Waits for all records, then rejects with the first failure, if any.
 */
export class PendingSendBatch extends SendCall {
  private readonly places: RecordPlace[]
  private readonly errors: (EastGuardError | undefined)[] = []
  private left: number
  private failure: EastGuardError | undefined
  private readonly resolve: (places: readonly RecordPlace[]) => void
  private readonly reject: (error: EastGuardError) => void

  constructor(
    count: number,
    signal: AbortSignal | undefined,
    resolve: (places: readonly RecordPlace[]) => void,
    reject: (error: EastGuardError) => void,
  ) {
    super(signal)
    this.places = Array<RecordPlace>(count)
    this.left = count
    this.resolve = resolve
    this.reject = reject
  }

  stored(slot: number, place: RecordPlace): void {
    this.places[slot] = place
    this.countDown()
  }

  failed(slot: number, error: EastGuardError): void {
    this.errors[slot] = error
    this.failure ??= error
    this.countDown()
  }

  private countDown(): void {
    this.left--
    if (this.left > 0) return
    this.unwatch()
    if (this.failure === undefined) this.resolve(this.places)
    else this.reject(this.withResults(this.failure))
  }

  /** Builds a new error, because other calls with records in the same batch share `first`. */
  private withResults(first: EastGuardError): EastGuardError {
    const results = Array.from(this.places, (place, slot): SendResult => {
      const error = this.errors[slot]
      if (error === undefined) return { status: 'stored', ...place }
      return { status: error.detail['maybeStored'] === true ? 'unknown' : 'failed', error }
    })
    const storedCount = results.filter(({ status }) => status === 'stored').length
    const maybeStored = results.some(({ status }) => status === 'unknown')
    const stored = `; ${storedCount} of the ${results.length} records were stored, as detail.results shows`
    const message = storedCount === 0 ? first.message : first.message + stored
    const { code, hint, retriable, cause } = first
    const detail = { ...first.detail, maybeStored, storedCount, results }
    return new EastGuardError(code, message, { hint, retriable, cause, detail })
  }
}
