// The lifetime of a group of components, like a context in Go. A component that is given a scope
// needs no stop method or flag of its own: it sets its timers on the scope, and registers there
// whatever else it must do at the end. Only the creator of a scope stops it.
//
// `stop` does three things, in this order:
//   1. It sets `stopped`, cancels the timers, ends the waits and begins to stop the children.
//   2. It runs the steps of `onStop` and stops the stages, one at a time, from the last to the first.
//   3. It waits for the children and the tracked work.

import type { Clock as MonotonicClock, Timer } from './timing.ts'

/** The whole Clock port, so that a component needs no clock beside its scope. */
type Clock = MonotonicClock & { wall(): number }

/** Begins a wait that calls `done` later, and returns the function that abandons it. */
export type Wait = (done: () => void) => () => void

const NO_TIMER: Timer = { cancel: () => {} }

export class Scope {
  /** Timers that are set directly on this clock outlive the scope. */
  readonly clock: Clock
  /** The timers, waits and children. Each removes itself when it ends. */
  private readonly pending = new Set<Timer>()
  private readonly steps: (() => unknown)[] = []
  private readonly tracked = new Set<Promise<unknown>>()
  private readonly failures: unknown[] = []
  private stopping: Promise<void> | undefined
  private onStopping: ((stopping: Promise<void>) => void) | undefined

  constructor(clock: Clock) {
    this.clock = clock
  }

  get stopped(): boolean {
    return this.stopping !== undefined
  }

  /** Runs `run` after `ms`, unless the scope has stopped by then. */
  after(ms: number, run: () => void): Timer {
    if (this.stopped) return NO_TIMER
    const onClock = this.clock.after(ms, () => {
      this.pending.delete(timer)
      run()
    })
    const timer: Timer = {
      cancel: () => {
        this.pending.delete(timer)
        onClock.cancel()
      },
    }
    this.pending.add(timer)
    return timer
  }

  /** Runs `run` in the next turn of the event loop, unless the scope has stopped by then. */
  nextTurn(run: () => void): void {
    this.clock.nextTurn(() => {
      if (!this.stopped) run()
    })
  }

  /** Resolves after `ms`, or when the scope stops. It always yields to the event loop. */
  sleep(ms: number): Promise<void> {
    if (ms <= 0) return new Promise((resolve) => this.clock.nextTurn(resolve))
    return this.wait((done) => {
      const timer = this.clock.after(ms, done)
      return () => timer.cancel()
    })
  }

  /** Resolves when the wait is over, or when the scope stops. */
  wait(begin: Wait): Promise<void> {
    if (this.stopped) return this.sleep(0)
    return new Promise((resolve) => {
      const done = (): void => {
        this.pending.delete(waiting)
        resolve()
      }
      const waiting: Timer = {
        cancel: () => {
          abandon()
          done()
        },
      }
      this.pending.add(waiting)
      const abandon = begin(done)
    })
  }

  /** Makes `stop` wait until `work` has settled. The caller still handles its failure. */
  track<T>(work: Promise<T>): Promise<T> {
    const forget = (): void => void this.tracked.delete(work)
    this.tracked.add(work)
    work.then(forget, forget)
    return work
  }

  /**
   * Adds a step to the stop. If it returns a promise, the steps that were added before it wait for
   * that promise. On a stopped scope the step runs at once.
   */
  onStop(step: () => unknown): void {
    if (this.stopped) this.join(step())
    else this.steps.push(step)
  }

  /** A scope that stops at the same moment as this one, unless it was stopped earlier. */
  child(): Scope {
    const child = new Scope(this.clock)
    const link: Timer = { cancel: () => void child.stop() }
    child.onStopping = (stopping) => {
      this.pending.delete(link)
      this.join(stopping)
    }
    if (this.stopped) link.cancel()
    else this.pending.add(link)
    return child
  }

  /** A scope that keeps running until the stages and steps that are added after it have finished. */
  stage(): Scope {
    const stage = new Scope(this.clock)
    this.onStop(() => stage.stop())
    return stage
  }

  /** Runs every step even if some fail, and then rejects with the first failure. It may be repeated. */
  stop(): Promise<void> {
    if (this.stopping !== undefined) return this.stopping
    // The promise must exist before the first step runs, because that step sees `stopped`.
    let resolve: (finished: Promise<void>) => void = () => {}
    this.stopping = new Promise((settle) => {
      resolve = settle
    })
    this.onStopping?.(this.stopping)
    resolve(this.finish())
    return this.stopping
  }

  /** Makes `stop` wait for a result, and report it if it fails while this scope is stopping. */
  private join(result: unknown): void {
    if (!(result instanceof Promise)) return
    this.track(result).catch((error: unknown) => {
      if (this.stopped) this.failures.push(error)
    })
  }

  private async finish(): Promise<void> {
    for (const pending of this.pending) pending.cancel()
    for (let step = this.steps.pop(); step !== undefined; step = this.steps.pop()) {
      try {
        const result = step()
        // Synchronous steps run without a gap, so that no other code sees only some of them done.
        if (result instanceof Promise) await result
      } catch (error) {
        this.failures.push(error)
      }
    }
    while (this.tracked.size > 0) await Promise.allSettled(this.tracked)
    if (this.failures.length > 0) throw this.failures[0]
  }
}
