// Asks which batches of a slow PRODUCE request are already stored. A request is answered when its
// last batch is, so one range that waits for a roll would hold up all those sent with it.

import { EastGuardError } from '../../base/errors.ts'
import { produceProgress } from '../../wire/native/records.ts'
import type { BrokerConnection } from '../network/connection.ts'
import type { InFlightRequest, SentBatch } from './sent-batch.ts'
import { PROGRESS_POLL_TIMEOUT_MS, SLOW_REQUEST_MS_MAX, SLOW_REQUEST_MS_MIN } from './timings.ts'

/** A request is slow after this multiple of the usual response time, within the bounds below. */
const SLOW_FACTOR = 3
/** The estimate moves by this factor per response, and so follows the median response time. */
const MEDIAN_STEP = 1.02
/** The pause between two polls of a request, as a share of its age. */
const PAUSE_SHARE = 0.25
/** Per connection. Keeps polling cheap when all requests are slow. */
const POLLS_MAX = 32
/**
 * Limits the total size of polled requests. Their stored batches no longer count towards the
 * producer's buffer, but both sides hold the whole request until it is answered.
 */
const POLLED_BYTES_MAX = 32 * 1024 * 1024

export class ProgressPoller {
  private readonly onStored: (part: SentBatch, baseOffset: number) => void
  /** Infinite while a poll is unanswered. */
  private readonly nextPollMs = new WeakMap<InFlightRequest, number>()
  private readonly polls = new WeakMap<BrokerConnection, number>()

  /** Requests of this age are polled. */
  slowMs: number = SLOW_REQUEST_MS_MAX

  constructor(onStored: (part: SentBatch, baseOffset: number) => void) {
    this.onStored = onStored
  }

  onEnded({ sentAtMs }: InFlightRequest, nowMs: number): void {
    const step = SLOW_FACTOR * (nowMs - sentAtMs) > this.slowMs ? MEDIAN_STEP : 1 / MEDIAN_STEP
    this.slowMs = Math.min(SLOW_REQUEST_MS_MAX, Math.max(SLOW_REQUEST_MS_MIN, this.slowMs * step))
  }

  /** `requests` are in the order of sending. */
  tick(requests: Iterable<InFlightRequest>, nowMs: number): void {
    const slow: InFlightRequest[] = []
    let polledBytes = 0
    for (const request of requests) {
      if (nowMs - request.sentAtMs < this.slowMs) break
      slow.push(request)
      if (this.nextPollMs.has(request)) polledBytes += request.bytes
    }
    for (const request of slow) {
      const { connection, bytes } = request
      if (!connection.ready) continue
      const dueMs = this.nextPollMs.get(request)
      if (dueMs === undefined ? polledBytes + bytes > POLLED_BYTES_MAX : nowMs < dueMs) continue
      if ((this.polls.get(connection) ?? 0) >= POLLS_MAX || !mayBeHeldUp(request)) continue
      if (dueMs === undefined) polledBytes += bytes
      void this.poll(request, nowMs + (nowMs - request.sentAtMs) * PAUSE_SHARE)
    }
  }

  private async poll(request: InFlightRequest, nextPollMs: number): Promise<void> {
    const { connection, requestId, parts } = request
    this.countPolls(connection, 1)
    this.nextPollMs.set(request, Number.POSITIVE_INFINITY)
    try {
      const { stored } = await connection.request(
        produceProgress,
        { requestId },
        PROGRESS_POLL_TIMEOUT_MS,
      )
      for (const { slot, baseOffset } of stored) {
        const part = parts[slot]
        if (part !== undefined) this.onStored(part, baseOffset)
      }
    } catch (error) {
      // Other errors reach the PRODUCE request too.
      if (!(error instanceof EastGuardError)) throw error
    } finally {
      this.countPolls(connection, -1)
      this.nextPollMs.set(request, nextPollMs)
    }
  }

  private countPolls(connection: BrokerConnection, change: number): void {
    this.polls.set(connection, (this.polls.get(connection) ?? 0) + change)
  }
}

/** Whether a batch that the producer still waits for may itself be waiting for another. */
function mayBeHeldUp({ parts }: InFlightRequest): boolean {
  const unstored = parts.filter(({ isStored }) => !isStored)
  return unstored.length > 1 && unstored.some(({ isDetached }) => !isDetached)
}
