// Keep-alive pings that detect a dead broker. A powered-off machine or suspended process does not
// close its sockets, so it looks like an idle topic. While requests or streams are open:
//
//   silent for 2 s ──> ping ──any data──> reset
//                       └────5 s more───> dead
//
// Silence is counted in timer ticks, so that a pause of the client is not blamed on the broker. If
// back-pressure blocks the ping, the broker may only be busy and gets 20 s. On a slow line the ping
// waits behind the requests, and the broker's receipts are the data.

import type { Clock, Timer } from '../../ports/clock.ts'
import { DEAD_TICKS, DEAD_WITHOUT_PING_TICKS, KEEP_ALIVE_TICK_MS, PING_TICKS } from './timings.ts'

interface KeepAliveHooks {
  /** Whether any request or stream is open. */
  isWaiting(): boolean
  /** Sends a ping. Returns false if back-pressure prevents it. */
  ping(): boolean
  onDead(): void
}

export class KeepAlive {
  private readonly clock: Clock
  private readonly hooks: KeepAliveHooks
  private timer: Timer | undefined
  private receivedData = false
  private silentTicks = 0
  private pinged = false

  constructor(clock: Clock, hooks: KeepAliveHooks) {
    this.clock = clock
    this.hooks = hooks
  }

  /** Starts monitoring, unless it is already running. */
  begin(): void {
    if (this.timer !== undefined) return
    this.silentTicks = 0
    this.pinged = false
    this.timer = this.clock.after(KEEP_ALIVE_TICK_MS, () => this.tick())
  }

  /** Records that data arrived. */
  onData(): void {
    this.receivedData = true
  }

  stop(): void {
    this.timer?.cancel()
    this.timer = undefined
  }

  private tick(): void {
    if (!this.hooks.isWaiting()) {
      this.timer = undefined
      return
    }
    if (this.receivedData) {
      this.silentTicks = 0
      this.pinged = false
    } else this.silentTicks++
    this.receivedData = false
    if (this.silentTicks >= (this.pinged ? DEAD_TICKS : DEAD_WITHOUT_PING_TICKS)) {
      this.hooks.onDead()
      return
    }
    if (this.silentTicks >= PING_TICKS && !this.pinged) this.pinged = this.hooks.ping()
    this.timer = this.clock.after(KEEP_ALIVE_TICK_MS, () => this.tick())
  }
}
