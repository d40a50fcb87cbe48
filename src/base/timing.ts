// Sleeps, deadlines and back-off on an injected clock. Each timer is cancelled when its wait ends.

import { type Abortable, unwatchAbort, watchAbort } from './aborts.ts'
import { EastGuardError } from './errors.ts'

export interface Timer {
  cancel(): void
}

/** The part of the Clock port that is used here; base may not import ports. */
export interface Clock {
  monotonic(): number
  after(ms: number, run: () => void): Timer
  nextTurn(run: () => void): void
}

/** The longest delay that Node timers support. */
export const TIMER_MS_MAX = 0x7fff_ffff

export function aborted(signal: AbortSignal, what: string): EastGuardError {
  return new EastGuardError('ABORTED', `${what} was aborted by the caller`, {
    cause: signal.reason,
  })
}

/** Resolves after `ms`; rejects with ABORTED as soon as the signal fires. */
export function sleep(clock: Clock, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) {
      reject(aborted(signal, 'a pause'))
      return
    }
    const timer = clock.after(ms, () => {
      if (signal !== undefined) unwatchAbort(signal, waiting)
      resolve()
    })
    const waiting: Abortable = {
      onAbort: (by) => {
        timer.cancel()
        reject(aborted(by, 'a pause'))
      },
    }
    if (signal !== undefined) watchAbort(signal, waiting)
  })
}

/** Lets the event loop handle the events that are ready. */
export function nextTurn(clock: Pick<Clock, 'nextTurn'>): Promise<void> {
  return new Promise((resolve) => clock.nextTurn(resolve))
}

/** A point on the monotonic clock, and the caller's abort signal. */
export interface Deadline {
  readonly atMs: number
  readonly signal?: AbortSignal | undefined
}

export function deadlineIn(clock: Clock, ms: number, signal?: AbortSignal): Deadline {
  return { atMs: clock.monotonic() + ms, signal }
}

export function remainingMs(clock: Clock, { atMs }: Deadline): number {
  return Math.max(0, atMs - clock.monotonic())
}

/**
 * Waits for `work`, rejecting with TIMEOUT at the deadline or ABORTED on the signal. `work` is not
 * cancelled, so it must be safe to leave running.
 */
export function within<T>(
  clock: Clock,
  deadline: Deadline,
  what: string,
  work: Promise<T>,
  timedOut?: (what: string) => EastGuardError,
): Promise<T> {
  const { signal } = deadline
  return new Promise((resolve, reject) => {
    const settle = (): void => {
      timer.cancel()
      if (signal !== undefined) unwatchAbort(signal, waiting)
    }
    const waiting: Abortable = {
      onAbort: (by) => {
        settle()
        reject(aborted(by, what))
      },
    }
    const timer = clock.after(remainingMs(clock, deadline), () => {
      settle()
      reject(timedOut?.(what) ?? new EastGuardError('TIMEOUT', `${what} timed out`))
    })
    work.then(
      (value) => {
        settle()
        resolve(value)
      },
      (error: unknown) => {
        settle()
        reject(error instanceof Error ? error : new Error(String(error)))
      },
    )
    if (signal?.aborted === true) waiting.onAbort(signal)
    else if (signal !== undefined) watchAbort(signal, waiting)
  })
}

/** Waits for `work`, but resolves after `ms` at the latest. Rejects if `work` does before that. */
export function waitAtMost(clock: Clock, ms: number, work: Promise<unknown>): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(ms, resolve)
    work.finally(() => timer.cancel()).then(() => resolve(), reject)
  })
}

/** Exponential back-off: `minMs` after the first failure, doubling up to `maxMs`. */
export function backoffMs(failures: number, minMs: number, maxMs: number): number {
  return Math.min(maxMs, minMs * 2 ** Math.min(failures - 1, 30))
}

/** A random 50-100% of `backoffMs`, to spread retries. */
export function jitteredBackoffMs(
  random: { float(): number },
  failures: number,
  minMs: number,
  maxMs: number,
): number {
  return backoffMs(failures, minMs, maxMs) * (0.5 + random.float() / 2)
}

/** Counts failures for `jitteredBackoffMs`. */
export class Backoff {
  private failures = 0
  private readonly random: { float(): number }
  private readonly minMs: number
  private readonly maxMs: number

  constructor(random: { float(): number }, minMs: number, maxMs: number) {
    this.random = random
    this.minMs = minMs
    this.maxMs = maxMs
  }

  next(): number {
    return jitteredBackoffMs(this.random, ++this.failures, this.minMs, this.maxMs)
  }

  reset(): void {
    this.failures = 0
  }
}
