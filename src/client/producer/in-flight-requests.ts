// Tracks in-flight PRODUCE requests and reroutes them after a leader change. The routes of a
// request are watched while it is slow or its broker is suspect. If a batch's leader has changed:
//
//   not yet written            cancel the request and send to the new leader
//   written, idempotent        resend to the new leader, which deduplicates; likewise for a pipeline
//   written, not idempotent    keep waiting until the request completes or fails

import type { Clock, Timer } from '../../ports/clock.ts'
import { hasMoved, type ProducerTopic, targetOf } from './lane.ts'
import { ProgressPoller } from './progress-poller.ts'
import type { InFlightRequest, SentBatch } from './sent-batch.ts'
import { LONG_STALL_MS, REQUEST_CHECK_MS_MAX, STALLED_REQUEST_MS } from './timings.ts'

interface InFlightHooks {
  /** Reports the number of requests in flight. */
  onInFlight(requests: number): void
  /** Waits for the topic's next route, which leads to a call of `reroute`. */
  watch(topic: ProducerTopic): void
  /** A request has waited for longer than a fail-over takes. */
  onLongStall(): void
  onStored(part: SentBatch, baseOffset: number): void
  /** Requeues the batch. `maybeArrived` is true if the broker may have received it. */
  requeue(part: SentBatch, maybeArrived: boolean): void
}

/** A tick visits every slow request, so many of them lengthen the interval. */
const TICK_MS_PER_REQUEST = 0.25

export class InFlightRequests {
  private readonly clock: Clock
  private readonly hooks: InFlightHooks
  /** Replaced whenever it empties, for the reason given in PendingCalls. */
  private requests = new Set<InFlightRequest>()
  private refreshed = new Set<ProducerTopic>()
  private readonly poller: ProgressPoller
  private timer: Timer | undefined
  private lastSentMs = 0

  constructor(clock: Clock, hooks: InFlightHooks) {
    this.clock = clock
    this.hooks = hooks
    this.poller = new ProgressPoller((part, baseOffset) => {
      hooks.onStored(part, baseOffset)
      part.isDetached = true
      part.isStored = true
    })
  }

  add(flight: InFlightRequest): void {
    this.requests.add(flight)
    this.hooks.onInFlight(this.requests.size)
    this.lastSentMs = this.clock.monotonic()
    if (flight.connection.isSuspect) this.watch(flight)
    if (this.timer !== undefined) return
    this.timer = this.clock.after(this.poller.slowMs, () => this.tick())
  }

  /** Stops tracking a completed request. */
  end(flight: InFlightRequest): void {
    if (this.requests.delete(flight)) this.poller.onEnded(flight, this.clock.monotonic())
    this.hooks.onInFlight(this.requests.size)
    if (this.requests.size > 0) return
    this.requests = new Set()
    this.timer?.cancel()
    this.timer = undefined
  }

  private tick(): void {
    const nowMs = this.clock.monotonic()
    const pollMs = Math.max(
      this.poller.slowMs / 2,
      this.requests.size * TICK_MS_PER_REQUEST,
      (nowMs - this.lastSentMs) / 4,
    )
    const tickMs = Math.min(REQUEST_CHECK_MS_MAX, pollMs)
    this.timer = this.clock.after(Math.ceil(tickMs), () => this.tick())
    this.poller.tick(this.requests, nowMs)
    this.checkStalled(nowMs)
  }

  private checkStalled(nowMs: number): void {
    for (const flight of this.requests) {
      const ageMs = nowMs - flight.sentAtMs
      if (ageMs >= LONG_STALL_MS) this.hooks.onLongStall()
      if (ageMs >= STALLED_REQUEST_MS || flight.connection.isSuspect) this.watch(flight)
    }
  }

  private watch({ parts }: InFlightRequest): void {
    for (const { lane, isDetached } of parts) if (!isDetached) this.hooks.watch(lane.topic)
  }

  /** After a route refresh, reroutes the batches whose leader has changed. */
  reroute(topic: ProducerTopic): void {
    // One pass serves all topics of a batch of lookups.
    if (this.refreshed.size === 0) queueMicrotask(() => this.rerouteRefreshed())
    this.refreshed.add(topic)
  }

  private rerouteRefreshed(): void {
    const { refreshed } = this
    this.refreshed = new Set()
    for (const flight of this.requests) {
      const mustLeave = (part: SentBatch): boolean =>
        refreshed.has(part.lane.topic) && hasLeaderChanged(flight, part)
      if (flight.parts.some(mustLeave)) this.leave(flight)
    }
    this.checkStalled(this.clock.monotonic())
  }

  private leave(flight: InFlightRequest): void {
    const { connection, requestId, parts } = flight
    if (connection.withdraw(requestId)) {
      this.end(flight)
      for (const part of parts) if (!part.isDetached) this.hooks.requeue(part, false)
      return
    }
    for (const part of parts) {
      const mayRepeat = part.lane.queue.idempotent || part.batch.hasSourcePosition
      if (!mayRepeat || !hasLeaderChanged(flight, part)) continue
      part.isDetached = true
      this.hooks.requeue(part, true)
    }
    if (!parts.every(({ isDetached }) => isDetached)) return
    connection.forget(requestId)
    this.end(flight)
  }
}

function hasLeaderChanged(
  { connection }: InFlightRequest,
  { lane, segment, isDetached }: SentBatch,
): boolean {
  return !isDetached && hasMoved(targetOf(lane), { address: connection.address, segment })
}
