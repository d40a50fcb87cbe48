// Combines the topic lookups of a client into batches, and paces them. During a fail-over every
// stalled topic is looked up again and again, by a broker that is busy with the rolls.

import type { Clock, Timer } from '../../ports/clock.ts'
import { DESCRIBE_TOPICS_MAX } from '../../wire/native/describe-topics.ts'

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
  private closed = false

  /** `send` must not reject. */
  constructor(clock: Clock, send: (batch: readonly Lookup[]) => Promise<void>) {
    this.clock = clock
    this.send = send
  }

  add(lookup: Lookup): void {
    if (this.waiting.push(lookup) === 1) this.schedule()
  }

  /** Sends the waiting lookups at once, so that they fail on the closed connections. */
  close(): void {
    this.closed = true
    this.timer?.cancel()
    this.sendBatch()
  }

  private schedule(): void {
    const pauseMs = this.closed ? 0 : this.pausedUntilMs - this.clock.monotonic()
    if (pauseMs > 0) this.timer = this.clock.after(pauseMs, () => this.sendBatch())
    else this.clock.nextTurn(() => this.sendBatch())
  }

  private sendBatch(): void {
    const batch = this.waiting.splice(0, DESCRIBE_TOPICS_MAX)
    if (batch.length === 0) return
    const untilMs =
      this.clock.monotonic() + Math.max(PAUSE_MS_MIN, batch.length * PAUSE_MS_PER_TOPIC)
    this.pausedUntilMs = untilMs
    if (this.waiting.length > 0) this.schedule()
    void this.send(batch).then(() => {
      // A caller that looks up one topic after another gains nothing from a pause.
      if (batch.length === 1 && this.pausedUntilMs === untilMs) this.pausedUntilMs = 0
    })
  }
}
