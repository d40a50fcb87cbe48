// Limits the time that one event loop turn spends on received data. Node reads up to 32 buffers from
// every ready socket per turn. Under overload that takes seconds, in which heartbeats, leases and
// acknowledgements time out. Over the budget, sockets with a backlog are paused instead, and TCP
// flow control slows their senders.
//
// Priority sockets, which connect brokers, resume in the next turn, so that accepted work finishes
// before more is accepted. The others resume in arrival order, one budget's worth per turn.

import type { Clock } from '../../ports/clock.ts'

const TURN_BUDGET_MS = 10
/** A smaller read has emptied its socket and is not counted. Must fit in a TLS record. */
export const BACKLOG_BYTES: number = 8 * 1024
/** After a turn this long, only priority sockets resume. */
const SLOW_TURN_MS = 50
/** Limits consecutive turns for priority sockets only, so that the others do not starve. */
const SKIPPED_TURNS_MAX = 3

export interface ScheduledReader {
  readonly hasReadPriority: boolean
  setThrottled(throttled: boolean): void
}

type TurnClock = Pick<Clock, 'monotonic' | 'nextTurn'>

export class ReadScheduler {
  private readonly clock: TurnClock
  /** Throttled readers in arrival order, with the duration of their last read. */
  private readonly waiting = new Map<ScheduledReader, number>()
  private readonly waitingWithPriority = new Set<ScheduledReader>()
  private inTurn = false
  private spentMs = 0
  private skippedTurns = 0

  constructor(clock: TurnClock) {
    this.clock = clock
  }

  /** Call after handling a read of at least `BACKLOG_BYTES`. */
  onRead(reader: ScheduledReader, elapsedMs: number): void {
    if (!this.inTurn) this.beginTurn(this.clock.monotonic() - elapsedMs)
    this.spentMs += elapsedMs
    if (this.spentMs < TURN_BUDGET_MS) return
    reader.setThrottled(true)
    if (reader.hasReadPriority) this.waitingWithPriority.add(reader)
    else this.waiting.set(reader, elapsedMs)
  }

  private beginTurn(nowMs: number): void {
    this.inTurn = true
    this.clock.nextTurn(() => this.endTurn(nowMs))
  }

  private endTurn(startMs: number): void {
    const nowMs = this.clock.monotonic()
    this.inTurn = false
    this.spentMs = 0
    for (const reader of this.waitingWithPriority) reader.setThrottled(false)
    this.waitingWithPriority.clear()
    if (nowMs - startMs >= SLOW_TURN_MS && this.skippedTurns < SKIPPED_TURNS_MAX)
      this.skippedTurns++
    else this.resumeOldest()
    if (this.waiting.size > 0) this.beginTurn(nowMs)
  }

  private resumeOldest(): void {
    this.skippedTurns = 0
    let expectedMs = 0
    for (const [reader, elapsedMs] of this.waiting) {
      this.waiting.delete(reader)
      reader.setThrottled(false)
      expectedMs += elapsedMs
      if (expectedMs >= TURN_BUDGET_MS) return
    }
  }
}
