// Writes what a request's handler emits to the caller's partition.

import { firstValueFrom, type Observable, Subject, takeUntil } from 'rxjs'
import { messageOf } from '../../base/errors.ts'
import { TIMER_MS_MAX, waitAtMost } from '../../base/timing.ts'
import type { Producer } from '../../client/api.ts'
import type { RunContext } from '../../client/run/api.ts'
import { isRetryAfter } from '../../client/run/retry-after.ts'
import type { Connection } from './connection.ts'
import { type Reply, type ReplyAddress, replyRecord } from './messages.ts'

/** An observable cannot be slowed down, so one that is this far ahead of the brokers fails. */
const UNACKNOWLEDGED_BYTES_MAX = 16 * 1024 * 1024
/** About what a pending send takes besides its value. */
const SEND_BYTES = 512

export function errorReply(message: string): {
  readonly status: 'error'
  readonly message: string
} {
  return { status: 'error', message }
}

/** For one call of a handler. */
export class ReplyWriter {
  private readonly connection: Connection
  private readonly producer: Producer
  private readonly address: ReplyAddress
  private readonly call: RunContext
  private readonly sends = new Set<Promise<void>>()
  private readonly ended = new Subject<void>()
  private hasEnded = false
  /** The latest value waits a moment for the end, so that a single value takes one record. */
  private held: Reply | undefined
  private count = 0
  private unacknowledgedBytes = 0
  private retryAfter: Error | undefined
  private failure: { readonly index: number; readonly error: unknown } | undefined
  private signal: AbortSignal | undefined

  constructor(connection: Connection, producer: Producer, address: ReplyAddress, call: RunContext) {
    this.connection = connection
    this.producer = producer
    this.address = address
    this.call = call
  }

  /**
   * Resolves once the replies are stored, so that a crash before then repeats the request, or when
   * the request expires. Rejects only with the handler's `RetryAfter`.
   */
  async write(results: Observable<unknown>): Promise<void> {
    const { clock } = this.connection
    const leftMs = Math.min(this.address.expiresAtMs - clock.wall(), TIMER_MS_MAX)
    const stored = firstValueFrom(this.ended).then(() => this.untilStored())
    results.pipe(takeUntil(this.ended)).subscribe({
      next: (response) => this.onValue(response),
      error: (error) => this.onError(error),
      complete: () => this.finish({ response: this.held?.response, isDisposed: true }),
    })
    await waitAtMost(clock, leftMs, stored)
    this.end()
    if (this.retryAfter !== undefined) throw this.retryAfter
  }

  private onValue(response: unknown): void {
    this.flush()
    if (this.hasEnded) return
    this.held = { response }
    queueMicrotask(() => this.flush())
  }

  private onError(error: unknown): void {
    this.flush()
    if (!isRetryAfter(error)) return this.finish({ err: error || errorReply('the handler failed') })
    this.retryAfter = error
    this.end()
  }

  private flush(): void {
    const { held } = this
    this.held = undefined
    if (held === undefined || this.hasEnded) return
    if (this.unacknowledgedBytes > UNACKNOWLEDGED_BYTES_MAX)
      return this.finish({ err: errorReply('the handler emits faster than replies can be stored') })
    this.send(this.count++, held)
    if (!this.hasEnded) this.watchSignal()
  }

  /** A stream must not hold up a deploy. Other calls leave the signal alone, and are not repeated. */
  private watchSignal(): void {
    if (this.signal !== undefined) return
    this.signal = this.call.signal
    if (this.signal.aborted) this.end()
    else this.signal.addEventListener('abort', this.end)
  }

  private finish(last: Reply): void {
    if (!this.hasEnded) this.send(this.count++, last)
    this.end()
  }

  private readonly end = (): void => {
    if (this.hasEnded) return
    this.hasEnded = true
    this.signal?.removeEventListener('abort', this.end)
    this.ended.next()
  }

  private send(index: number, reply: Reply): void {
    const fail = (error: unknown): void => {
      this.failure ??= { index, error }
      this.end()
    }
    try {
      const record = replyRecord(this.address, index, reply)
      const bytes = record.value.length + SEND_BYTES
      const settle = (): void => {
        this.unacknowledgedBytes -= bytes
        this.sends.delete(sent)
      }
      const sent: Promise<void> = this.producer.send(record).then(settle, (error: unknown) => {
        settle()
        fail(error)
      })
      this.unacknowledgedBytes += bytes
      this.sends.add(sent)
    } catch (error) {
      fail(error)
    }
  }

  private async untilStored(): Promise<void> {
    await Promise.all(this.sends)
    if (this.failure === undefined) return
    const { index, error } = this.failure
    const { topic } = this.address
    this.connection.logSparingly('error', 'a reply could not be sent', { topic, err: error })
    // If the fault was in the value, such as its size, the caller need not wait for its time-out.
    this.send(index, { err: errorReply(`the reply could not be sent: ${messageOf(error)}`) })
    await Promise.all(this.sends)
  }
}
