// Base class of the scenarios: holds the world, trace and violations, and runs events until a
// condition holds. Promises settle between events (ports/clock.ts).

import { assert } from '../base/assert.ts'
import { sleep } from '../base/timing.ts'
import { checkLinearizable } from './checkers/linear/check.ts'
import type { Attempt } from './checkers/linear/types.ts'
import type { Watcher } from './machine.ts'
import { type NetworkConditions, simWorld, type World } from './world.ts'

const POLL_MS = 100
const CONVERGENCE_POLL_MS = 200

/** Operations that need the real event loop, supplied by the caller. */
export interface Loop {
  /** Calls `step` until it returns false or throws, draining microtasks between calls. */
  repeat(step: () => boolean): Promise<void>
  /** Returns an uncaught error, if one has occurred. */
  uncaught(): Error | undefined
}

export class Simulation implements Watcher {
  readonly world: World
  protected readonly traceLines: string[] = []
  protected readonly violations: string[] = []
  /** Event limit, to detect livelock. */
  protected readonly eventsMax: number = 5_000_000
  private events = 0
  private readonly loop: Loop

  constructor(seed: number, loop: Loop, conditions: NetworkConditions = {}) {
    this.world = simWorld(seed, conditions)
    this.loop = loop
  }

  trace(line: string): void {
    this.traceLines.push(`${this.world.clock.monotonic().toFixed(3).padStart(10)} ${line}`)
  }

  violation(what: string): void {
    this.violations.push(what)
    this.trace(`VIOLATION: ${what}`)
  }

  /** Whether the run should stop early. */
  protected get over(): boolean {
    return this.violations.length > 0
  }

  protected pause(ms: number): Promise<void> {
    return sleep(this.world.clock, ms)
  }

  /** Calls `run` once the condition holds. */
  protected when(what: () => boolean, run: () => void): void {
    if (what()) run()
    else this.world.clock.after(POLL_MS, () => this.when(what, run))
  }

  /** Runs events until `done` or a violation. Timing out is a violation. */
  protected async until(what: string, done: () => boolean, withinMs: number): Promise<void> {
    if (this.over) return
    const { clock } = this.world
    const deadline = clock.monotonic() + withinMs
    const over = (): boolean =>
      clock.monotonic() > deadline || ++this.events > this.eventsMax || this.over
    try {
      await this.loop.repeat(() => {
        this.recordUncaught()
        if (done() || over()) return false
        assert(clock.step(), 'the simulation has come to a standstill')
        return true
      })
    } catch (error) {
      // An event threw: that ends a real process.
      this.violation(`uncaught error: ${error instanceof Error ? error.stack : String(error)}`)
    }
    if (!done() && !this.over) this.violation(`timed out waiting until: ${what}`)
  }

  /** Runs until `missing` returns undefined. On timeout, reports its last result as a violation. */
  protected async untilConverged(
    missing: () => string | undefined,
    withinMs: number,
  ): Promise<void> {
    const { clock } = this.world
    const deadline = clock.monotonic() + withinMs
    let lookAt = 0
    let left: string | undefined = 'not checked yet'
    const look = (): boolean => {
      // Throttled, because the check costs more than most events.
      if (clock.monotonic() >= lookAt) {
        lookAt = clock.monotonic() + CONVERGENCE_POLL_MS
        left = missing()
      }
      return left === undefined || clock.monotonic() > deadline
    }
    await this.until('the cluster converges', look, 2 * withinMs)
    if (left !== undefined && !this.over) this.violation(`the cluster did not converge: ${left}`)
  }

  /** Runs until all promises settle. A rejection or a string result is a violation. */
  protected async untilAll(
    what: string,
    work: readonly Promise<string | undefined | void>[],
    withinMs: number,
  ): Promise<void> {
    let left = work.length
    for (const one of work) {
      one.then(
        (failure) => {
          left--
          if (failure !== undefined) this.violation(`${what}: ${failure}`)
        },
        (error: unknown) => {
          left--
          this.violation(`${what}: ${error instanceof Error ? error.stack : String(error)}`)
        },
      )
    }
    await this.until(what, () => left === 0, withinMs)
  }

  protected checkHistories(attempts: readonly Attempt[]): void {
    const verdict = checkLinearizable(attempts)
    if (!verdict.ok) this.violation(`${verdict.name} is not linearizable:\n${verdict.explanation}`)
  }

  private recordUncaught(): void {
    const error = this.loop.uncaught()
    if (error !== undefined) this.violation(`uncaught error: ${error.stack ?? error.message}`)
  }
}
