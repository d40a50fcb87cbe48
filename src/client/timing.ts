// Deadlines and abortable waits on the injected clock. Each timer is cancelled when its wait ends,
// so an idle client has none.

import { EastGuardError } from '../base/errors.ts'
import type { Clock } from '../ports/clock.ts'
import { type Abortable, unwatchAbort, watchAbort } from './aborts.ts'

/** The longest delay that Node timers support. */
export const TIMER_MS_MAX = 0x7fff_ffff

/** A call's deadline on the monotonic clock, and its abort signal. */
export interface Deadline {
  readonly atMs: number
  readonly signal: AbortSignal | undefined
}

export function deadlineIn(clock: Clock, ms: number, signal?: AbortSignal): Deadline {
  return { atMs: clock.monotonic() + ms, signal }
}

export function aborted(signal: AbortSignal, what: string): EastGuardError {
  return new EastGuardError('ABORTED', `${what} was aborted by the caller`, {
    cause: signal.reason,
  })
}

/** Resolves after `ms`; rejects with ABORTED as soon as the signal fires. */
export function pause(clock: Clock, ms: number, signal?: AbortSignal): Promise<void> {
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

/**
 * Waits for `work`, rejecting with TIMEOUT at the deadline or ABORTED on the signal. `work` is not
 * cancelled, so it must be safe to leave running.
 */
export function within<T>(
  clock: Clock,
  deadline: Deadline,
  what: string,
  work: Promise<T>,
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
    const timer = clock.after(Math.max(0, deadline.atMs - clock.monotonic()), () => {
      settle()
      reject(new EastGuardError('TIMEOUT', `${what} timed out`))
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
