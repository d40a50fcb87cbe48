// Bounds broker calls, whose own timeouts may be longer than a Walrus client waits.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn, remainingMs, sleep, within } from '../../base/timing.ts'
import type { Services } from './session.ts'
import { CALL_ATTEMPT_MS, CALL_RETRY_MS } from './timings.ts'

type Caller = { readonly ports: Pick<Services['ports'], 'clock'> }

/** In whole milliseconds. */
export function timeLeft({ ports }: Caller, deadline: Deadline): number {
  return Math.floor(remainingMs(ports.clock, deadline))
}

/** Rejects with TIMEOUT at the deadline, or after `ms`. The work itself continues. */
export function limit<T>(
  caller: Caller,
  deadline: Deadline,
  waitingFor: string,
  work: Promise<T>,
  ms: number = timeLeft(caller, deadline),
): Promise<T> {
  const { clock } = caller.ports
  return within(clock, deadlineIn(clock, ms), waitingFor, work, timedOut)
}

/**
 * Repeats an idempotent call that fails with a retriable error or gets no response. The first
 * repeat needs no pause, because it waits in the broker for a fail-over.
 */
export async function retry<T>(
  caller: Caller,
  deadline: Deadline,
  waitingFor: string,
  call: () => Promise<T>,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    try {
      const attemptMs = Math.min(CALL_ATTEMPT_MS, timeLeft(caller, deadline))
      return await limit(caller, deadline, waitingFor, call(), attemptMs)
    } catch (error) {
      const retriable = error instanceof EastGuardError && error.retriable
      if (!retriable || timeLeft(caller, deadline) <= CALL_RETRY_MS) throw error
      if (failures > 0) await sleep(caller.ports.clock, CALL_RETRY_MS)
    }
  }
}

export function timedOut(waitingFor: string): EastGuardError {
  return new EastGuardError('TIMEOUT', `timed out waiting for ${waitingFor}`, { retriable: true })
}
