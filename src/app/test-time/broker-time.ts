// Applies a test's shift of time to one broker. No program but a test broker imports this file.

import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BrokerHooks } from '../../server/types.ts'

type Broker = Parameters<NonNullable<BrokerHooks['onBroker']>>[0]

const POLL_MS = 5

export class BrokerTime {
  private shiftMs: number
  private broker: Broker | undefined

  constructor(shiftMs: number) {
    this.shiftMs = shiftMs
  }

  /** For the hook `onBroker`, which runs before the broker fires or stamps a record. */
  attach(broker: Broker): void {
    this.broker = broker
    broker.schedules.shiftTime(this.shiftMs)
  }

  /** Ends the waits of `shiftTo`. */
  detach(): void {
    this.broker = undefined
  }

  /** Resolves with whether the due records of the broker's schedule logs were delivered in time. */
  async shiftTo(shiftMs: number, timeoutMs: number): Promise<boolean> {
    this.shiftMs = shiftMs
    if (this.broker === undefined) return true
    const { schedules } = this.broker
    schedules.shiftTime(shiftMs)
    // Delays count from this clock, which is a little ahead of the one that fires them.
    const dueMs = schedules.clock.stamp()
    const deadlineMs = performance.now() + timeoutMs
    while (!(await schedules.hasDelivered(dueMs))) {
      await sleep(POLL_MS)
      if (this.broker === undefined || performance.now() > deadlineMs) return false
    }
    return true
  }
}
