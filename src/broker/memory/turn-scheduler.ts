// Runs work for clients a few pieces at a time, and for a limited time per event loop turn. Without
// it, pipelined requests would follow each other in microtasks and delay heartbeats.
//
// A heavy piece cannot be interrupted, and an ordinary request needs dozens of turns. So after a slow
// turn, heavy work pauses for as long as that turn took.

import { Deque } from '../../base/collections/deque.ts'
import type { Clock } from '../../ports/clock.ts'
import { SLOW_TURN_MS, TURN_BUDGET_MS, TURN_PAUSE_MS_MAX } from './timings.ts'

/** Light work goes first, but at most this many times in a row. */
const LIGHT_RUN_MAX = 16

export type Weight = 'light' | 'heavy'

export class TurnScheduler {
  private readonly clock: Clock
  private readonly permits: number
  /** Each client queues only a few at a time, which makes the order round-robin. */
  private readonly waiting = { light: new Deque<() => void>(), heavy: new Deque<() => void>() }
  private running = 0
  private lightRun = 0
  private turnStartMs: number | undefined
  private turnHasHeavy = false
  private isHeavyPaused = false

  constructor(clock: Clock, permits: number) {
    this.clock = clock
    this.permits = permits
  }

  async run<T>(weight: Weight, work: () => T | Promise<T>): Promise<T> {
    await new Promise<void>((start) => {
      this.waiting[weight].push(start)
      this.dispatch()
    })
    try {
      return await work()
    } finally {
      this.running--
      this.dispatch()
    }
  }

  /** The turn's time counts from the first call in it. */
  hasTimeLeft(): boolean {
    const now = this.clock.monotonic()
    if (this.turnStartMs !== undefined) return now - this.turnStartMs < TURN_BUDGET_MS
    this.turnStartMs = now
    this.clock.nextTurn(() => this.endTurn(this.clock.monotonic() - now))
    return true
  }

  private endTurn(elapsedMs: number): void {
    if (this.turnHasHeavy && elapsedMs >= SLOW_TURN_MS) {
      this.isHeavyPaused = true
      this.clock.after(Math.min(elapsedMs, TURN_PAUSE_MS_MAX), () => {
        this.isHeavyPaused = false
        this.dispatch()
      })
    }
    this.turnStartMs = undefined
    this.turnHasHeavy = false
    this.dispatch()
  }

  private dispatch(): void {
    const { light, heavy } = this.waiting
    while (this.running < this.permits) {
      // One heavy piece per turn, because most of its work may still be ahead, in microtasks.
      const mayRunHeavy = heavy.size > 0 && !this.isHeavyPaused && !this.turnHasHeavy
      if ((light.size === 0 && !mayRunHeavy) || !this.hasTimeLeft()) return
      const isLight = !mayRunHeavy || (light.size > 0 && this.lightRun < LIGHT_RUN_MAX)
      this.lightRun = isLight ? this.lightRun + 1 : 0
      this.turnHasHeavy ||= !isLight
      this.running++
      const start = (isLight ? light : heavy).shift()
      start?.()
    }
  }
}
