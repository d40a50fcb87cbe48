// Combines the topic lookups of a client into batches, and paces them. A topic that stays stalled is
// looked up again and again, by a broker that may be overloaded.

import type { Clock, Timer } from '../../ports/clock.ts'

const BATCH_TOPICS_MAX = 500
/** No batch is sent while this many topics await an answer, so a slow broker gets no backlog. */
const IN_FLIGHT_TOPICS_MAX = 500
/** The pause after a batch, in which the next one gathers. */
const PAUSE_MS_MIN = 20
/** Limits a client to 5,000 lookups a second. */
const PAUSE_MS_PER_TOPIC = 0.2
/** Polling that finds no change is limited to 1,000 topics a second. */
const PAUSE_MS_PER_UNCHANGED = 1

export class LookupBatcher<Lookup> {
  private readonly clock: Clock
  private readonly send: (batch: readonly Lookup[]) => Promise<number>
  /** At most one per topic, because callers share a topic's lookup. */
  private readonly waiting: Lookup[] = []
  private pausedUntilMs = 0
  private timer: Timer | undefined
  private isScheduled = false
  private inFlight = 0
  private closed = false

  /** `send` resolves with the number of topics that had not changed. It must not reject. */
  constructor(clock: Clock, send: (batch: readonly Lookup[]) => Promise<number>) {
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
    const { pausedUntilMs } = this
    const pauseMs = this.closed ? 0 : pausedUntilMs - this.clock.monotonic()
    if (pauseMs <= 0) return this.clock.nextTurn(() => this.sendBatch())
    this.timer = this.clock.after(pauseMs, () => {
      // An answer may have extended the pause.
      if (this.pausedUntilMs <= pausedUntilMs) return this.sendBatch()
      this.isScheduled = false
      this.schedule()
    })
  }

  private sendBatch(): void {
    this.isScheduled = false
    const batch = this.waiting.splice(0, BATCH_TOPICS_MAX)
    if (batch.length === 0) return
    const sentMs = this.clock.monotonic()
    const untilMs = sentMs + Math.max(PAUSE_MS_MIN, batch.length * PAUSE_MS_PER_TOPIC)
    this.pausedUntilMs = untilMs
    this.inFlight += batch.length
    this.schedule()
    void this.send(batch).then((unchanged) => {
      this.inFlight -= batch.length
      this.pausedUntilMs = Math.max(this.pausedUntilMs, sentMs + unchanged * PAUSE_MS_PER_UNCHANGED)
      // A caller that looks up one topic after another gains nothing from a pause.
      if (batch.length === 1 && this.pausedUntilMs === untilMs) this.pausedUntilMs = 0
      this.schedule()
    })
  }
}
