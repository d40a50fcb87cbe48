// Combines the topic lookups of a client into batches, and paces them. During a fail-over every
// stalled topic is looked up again and again, by a broker that is busy with the rolls.

import type { Clock, Timer } from '../../ports/clock.ts'

const BATCH_TOPICS_MAX = 500
/** No batch is sent while this many topics await an answer, so a slow broker gets no backlog. */
const IN_FLIGHT_TOPICS_MAX = 500
/** The pause after a batch, in which the next one gathers. */
const PAUSE_MS_MIN = 20
/** Limits a client to 5,000 lookups a second. */
const PAUSE_MS_PER_TOPIC = 0.2

export class LookupBatcher<Lookup> {
  private readonly clock: Clock
  private readonly send: (batch: readonly Lookup[]) => Promise<void>
  /** At most one per topic, because callers share a topic's lookup. */
  private readonly waiting: Lookup[] = []
  private pausedUntilMs = 0
  private timer: Timer | undefined
  private isScheduled = false
  private inFlight = 0
  private closed = false

  /** `send` must not reject. */
  constructor(clock: Clock, send: (batch: readonly Lookup[]) => Promise<void>) {
    this.clock = clock
    this.send = send
  }

  add(lookup: Lookup): void {
    this.waiting.push(lookup)
    this.schedule()
  }

  /** Sends the waiting lookups at once, so that they fail on the closed connections. */
  close(): void {
    this.closed = true
    this.timer?.cancel()
    this.sendBatch()
  }

  private schedule(): void {
    if (this.isScheduled || this.waiting.length === 0 || this.inFlight >= IN_FLIGHT_TOPICS_MAX)
      return
    this.isScheduled = true
    const pauseMs = this.closed ? 0 : this.pausedUntilMs - this.clock.monotonic()
    if (pauseMs > 0) this.timer = this.clock.after(pauseMs, () => this.sendBatch())
    else this.clock.nextTurn(() => this.sendBatch())
  }

  private sendBatch(): void {
    this.isScheduled = false
    const batch = this.waiting.splice(0, BATCH_TOPICS_MAX)
    if (batch.length === 0) return
    const untilMs =
      this.clock.monotonic() + Math.max(PAUSE_MS_MIN, batch.length * PAUSE_MS_PER_TOPIC)
    this.pausedUntilMs = untilMs
    this.inFlight += batch.length
    this.schedule()
    void this.send(batch).then(() => {
      this.inFlight -= batch.length
      // A caller that looks up one topic after another gains nothing from a pause.
      if (batch.length === 1 && this.pausedUntilMs === untilMs) this.pausedUntilMs = 0
      this.schedule()
    })
  }
}
