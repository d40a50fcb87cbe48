// The default linger. All open batches become due together, so each broker gets one request.
//
//   nothing in flight               send at the end of the event loop turn
//   sent in reaction to a response  send once nothing is in flight: the callers await their sends,
//                                   so waiting longer would add no records
//   otherwise                       wait for ADAPTIVE_LINGER_MS, and then until nothing is in flight
//
// No batch waits longer than three round trips or ADAPTIVE_LINGER_MS_MAX, whichever is less. So rounds are
// frequent while the brokers keep up, and carry more records when they do not.

import type { Clock, Timer } from '../../ports/clock.ts'
import type { ProducerBatch } from './batch.ts'
import type { Lane } from './lane.ts'
import { ADAPTIVE_LINGER_MS, ADAPTIVE_LINGER_MS_MAX } from './timings.ts'

const LINGER_ROUND_TRIPS = 3

export class AdaptiveLinger {
  private readonly clock: Clock
  private readonly onDue: (lane: Lane, batch: ProducerBatch) => void
  private lanes: Lane[] = []
  private timer: Timer | undefined
  private inFlight = 0
  private busySinceMs = 0
  /** The length of the last period with requests in flight. */
  private roundTripMs = ADAPTIVE_LINGER_MS_MAX
  private checkDue = false
  /** A request ended in this turn. */
  private responded = false
  private sendWhenIdle = false

  constructor(clock: Clock, onDue: (lane: Lane, batch: ProducerBatch) => void) {
    this.clock = clock
    this.onDue = onDue
  }

  /** Registers the lane's new batch. */
  watch(lane: Lane): void {
    const first = this.lanes.length === 0
    if (this.responded || (first && this.inFlight === 0)) this.sendWhenIdle = true
    if (first) this.checkAfterTurn()
    if (!lane.lingering) this.lanes.push(lane)
    lane.lingering = true
  }

  onInFlight(requests: number): void {
    if (requests < this.inFlight) {
      this.responded = true
      this.checkAfterTurn()
    }
    if (this.inFlight === 0) this.busySinceMs = this.clock.monotonic()
    else if (requests === 0) this.roundTripMs = this.clock.monotonic() - this.busySinceMs
    this.inFlight = requests
  }

  stop(): void {
    this.timer?.cancel()
    this.timer = undefined
    this.lanes = []
  }

  private checkAfterTurn(): void {
    if (this.checkDue) return
    this.checkDue = true
    this.clock.nextTurn(() => {
      this.checkDue = false
      this.responded = false
      if (this.lanes.length === 0) return
      if (this.sendWhenIdle && this.inFlight === 0) this.release()
      else if (this.timer === undefined) this.linger(this.lingerMs())
    })
  }

  private linger(limitMs: number): void {
    this.timer = this.clock.after(Math.min(ADAPTIVE_LINGER_MS, limitMs), () => {
      if (this.inFlight === 0 || limitMs <= ADAPTIVE_LINGER_MS) return this.release()
      this.sendWhenIdle = true
      this.timer = this.clock.after(limitMs - ADAPTIVE_LINGER_MS, () => this.release())
    })
  }

  private lingerMs(): number {
    const busyMs = this.inFlight === 0 ? 0 : this.clock.monotonic() - this.busySinceMs
    return Math.min(ADAPTIVE_LINGER_MS_MAX, LINGER_ROUND_TRIPS * Math.max(this.roundTripMs, busyMs))
  }

  private release(): void {
    const { lanes } = this
    this.stop()
    this.sendWhenIdle = false
    for (const lane of lanes) {
      lane.lingering = false
      if (lane.queue.open !== undefined) this.onDue(lane, lane.queue.open)
    }
  }
}
