// One CONSUME stream from one broker, with credit-based flow control. Credit is returned in bulk,
// so that small batches do not cost a frame each.

import { EastGuardError, ERRORS } from '../../base/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { redirectError } from '../../model/topic/redirect.ts'
import {
  consume,
  consumeClose,
  consumeCredit,
  consumeUncommitted,
} from '../../wire/native/consume.ts'
import { type ConsumeData, readConsumeData } from '../../wire/native/consume-data.ts'
import { readResponse, requestFrame } from '../../wire/native/header.ts'
import { VERSION_MAX } from '../../wire/native/operations.ts'
import type { Redirecting } from '../../wire/native/redirect.ts'
import type { BrokerConnection, StreamHandler } from '../network/connection.ts'
import type { ConsumerSettings } from './settings.ts'

export interface StreamPartition {
  readonly partition: number
  readonly offset: number
}

export interface FetchStreamEvents {
  /** The broker has started streaming the partition. */
  opened(partition: number, highWatermark: number): void
  pushed(partition: number, data: ConsumeData): void
  /** One partition failed; the rest of the stream continues. */
  partitionFailed(partition: number, error: EastGuardError): void
  /** The whole stream failed. */
  lost(error: EastGuardError): void
}

export class FetchStream implements StreamHandler {
  private readonly connection: BrokerConnection
  private readonly topicName: string
  private readonly partitions: readonly StreamPartition[]
  private readonly creditBytes: number
  private readonly events: FetchStreamEvents
  private requestId = 0
  /** Negative while earlier streams have more than `creditBytes` queued. */
  private unreturnedBytes = 0
  /** Until then the request may wait for its connection, and a grant would be lost. */
  private isAnswered = false
  private closed = false
  /** Partitions that still use this stream. */
  private readonly live: Set<number>

  constructor(
    connection: BrokerConnection,
    topicName: string,
    partitions: readonly StreamPartition[],
    creditBytes: number,
    events: FetchStreamEvents,
  ) {
    this.connection = connection
    this.topicName = topicName
    this.partitions = partitions
    this.creditBytes = creditBytes
    this.events = events
    this.live = new Set(partitions.map(({ partition }) => partition))
  }

  /** The broker's `host:port`. */
  get name(): string {
    return this.connection.name
  }

  get isClosed(): boolean {
    return this.closed
  }

  /** `queuedBytes`, still queued from earlier streams, is deducted from the initial credit. */
  open(
    topicId: TopicId,
    { keySpan, isolation }: Pick<ConsumerSettings, 'keySpan' | 'isolation'>,
    queuedBytes: number,
    timeoutMs: number,
  ): void {
    const creditBytes = this.creditBytes - queuedBytes
    this.unreturnedBytes = Math.min(0, creditBytes)
    const request = {
      creditBytes: Math.max(0, creditBytes),
      keySpan,
      partitions: this.partitions.map(({ partition, offset }) => ({ topicId, partition, offset })),
    }
    const message = isolation === 'read-uncommitted' ? consumeUncommitted : consume
    const frame = requestFrame(message, VERSION_MAX, 0, request)
    this.requestId = this.connection.call([frame], timeoutMs, {
      onResponse: (payload) => this.onResponse(payload),
      onFailure: (error) => this.onLost(error),
    })
    if (!this.closed) this.connection.attach(this.requestId, this)
  }

  private onResponse(payload: Uint8Array): void {
    if (this.closed) return
    try {
      const response = readResponse(consume, payload)
      this.isAnswered = true
      this.returnCredit(0)
      for (const [i, { partition }] of this.partitions.entries()) {
        const reported = response.partitions[i]
        if (reported === undefined)
          throw new EastGuardError('DECODE_FAILED', `partition ${partition} has no answer`)
        if (reported.error === undefined) this.events.opened(partition, reported.highWatermark)
        else this.events.partitionFailed(partition, this.errorOf(reported, partition))
      }
    } catch (error) {
      this.onLost(asError(error))
    }
  }

  onPush(payload: Uint8Array): void {
    if (this.closed) return
    try {
      const data = readConsumeData(payload)
      const entry = this.partitions[data.index]
      if (entry === undefined) {
        throw new EastGuardError(
          'DECODE_FAILED',
          `received data for unknown partition index ${data.index}`,
        )
      }
      const { partition } = entry
      if (data.error === undefined) this.events.pushed(partition, data)
      else this.events.partitionFailed(partition, this.errorOf(data, partition, data.nextOffset))
    } catch (error) {
      this.onLost(asError(error))
    }
  }

  onLost(error: EastGuardError): void {
    if (this.closed) return
    this.close()
    this.events.lost(error)
  }

  /** Returns credit to the broker once a quarter of the window has been consumed. */
  returnCredit(bytes: number): void {
    if (this.closed) return
    this.unreturnedBytes += bytes
    if (!this.isAnswered || this.unreturnedBytes * 4 < this.creditBytes) return
    const grant = { bytes: this.unreturnedBytes }
    this.unreturnedBytes = 0
    this.connection.sendOneWay(requestFrame(consumeCredit, VERSION_MAX, this.requestId, grant))
  }

  /**
   * Removes a partition, and closes the stream if it was the last. The partition's queued bytes
   * count against its next stream, so this one gets their credit back now.
   */
  leave(partition: number, queuedBytes: number): void {
    this.live.delete(partition)
    if (this.live.size === 0) this.close()
    else this.returnCredit(queuedBytes)
  }

  close(): void {
    if (this.closed) return
    this.closed = true
    this.connection.detach(this.requestId)
    this.connection.forget(this.requestId)
    this.connection.sendOneWay(requestFrame(consumeClose, VERSION_MAX, this.requestId, {}))
  }

  /** `nextOffset` is the next readable offset, or -1 if unknown. */
  private errorOf(
    { error, redirect }: Redirecting,
    partition: number,
    nextOffset: number = -1,
  ): EastGuardError {
    const code = error ?? 'INTERNAL'
    const { meaning } = ERRORS[code]
    const where = `consuming '${this.topicName}', partition ${partition}, from ${this.name}`
    const what = `${where}: ${meaning}`
    if (redirect !== undefined && (code === 'NOT_LEADER' || code === 'NOT_REPLICA')) {
      return redirectError(code, what, redirect)
    }
    const detail = { topic: this.topicName, partition }
    if (code === 'AUTHENTICATION_FAILED') {
      // A stream carries only the code. The login had succeeded, so the password was not mistyped.
      const hint = 'a locked user needs eg-cli unlock-user; otherwise, log in with new credentials'
      const message = `${where}: the user is locked, or its credential has expired or was revoked`
      return new EastGuardError(code, message, { detail, hint })
    }
    if (nextOffset < 0) return new EastGuardError(code, what, { detail })
    const message = `${what}; the next offset that can be read is ${nextOffset}`
    return new EastGuardError(code, message, { detail: { ...detail, nextOffset } })
  }
}

function asError(error: unknown): EastGuardError {
  if (error instanceof EastGuardError) return error
  return new EastGuardError('DECODE_FAILED', 'received a malformed consume frame', { cause: error })
}
