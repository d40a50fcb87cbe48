// Waits for a condition in virtual time.

import { sleep } from '../base/timing.ts'
import type { Clock } from '../ports/clock.ts'

const WITHIN_MS = 30_000
const POLL_MS = 10
/** For a condition that returns a promise, because it usually sends a request. */
const ASYNC_POLL_MS = 100

type Condition<T> = () => T | Promise<T>

/** Without `what`, a timeout quotes the source of the condition. */
export type Wait<T> =
  | [what: string, holds: Condition<T>, withinMs?: number | undefined]
  | [holds: Condition<T>, withinMs?: number | undefined]

export type Truthy<T> = Exclude<T, false | undefined | null>

/** Resolves with the condition's first truthy result, or rejects after `withinMs`. */
export async function until<T>(clock: Clock, ...wait: Wait<T>): Promise<Truthy<T>> {
  const [what, holds, withinMs = WITHIN_MS] = (
    typeof wait[0] === 'string' ? wait : [wait[0], ...wait]
  ) as [unknown, Condition<T>, number?]
  const deadline = clock.monotonic() + withinMs
  for (;;) {
    const pending = holds()
    const result = await pending
    if (result) return result as Truthy<T>
    if (clock.monotonic() >= deadline) throw new Error(`not within ${withinMs} ms: ${String(what)}`)
    await sleep(clock, pending instanceof Promise ? ASYNC_POLL_MS : POLL_MS)
  }
}
