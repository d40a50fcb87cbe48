// Real-time utilities for tests with child processes. Simulated tests use the virtual clock.

import type { Truthy } from '../../src/sim/until.ts'

const POLL_MS = 5
/** For a condition that returns a promise, because it usually asks another process. */
const ASYNC_POLL_MS = 50

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/**
 * Resolves with the condition's first truthy result, or rejects after `ms`. If `what` is a
 * function, it is called for the message of that error.
 */
export async function within<T>(
  ms: number,
  what: string | (() => string),
  holds: () => T | Promise<T>,
  everyMs?: number,
): Promise<Truthy<T>> {
  const deadline = performance.now() + ms
  for (;;) {
    const pending = holds()
    const result = await pending
    if (result) return result as Truthy<T>
    if (performance.now() > deadline)
      throw new Error(`not within ${ms} ms: ${typeof what === 'string' ? what : what()}`)
    await pause(everyMs ?? (pending instanceof Promise ? ASYNC_POLL_MS : POLL_MS))
  }
}

/** For people. */
export function secondsSince(beganMs: number): string {
  return ((performance.now() - beganMs) / 1000).toFixed(1)
}

/** A promise and the function that resolves it. */
export function deferred<T = void>(): [promise: Promise<T>, resolve: (value: T) => void] {
  let resolve: (value: T) => void = () => {}
  const promise = new Promise<T>((settle) => {
    resolve = settle
  })
  return [promise, resolve]
}
