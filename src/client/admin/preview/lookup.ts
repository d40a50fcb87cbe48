// Lookups that only inform, so that their caller goes on without those that fail or are slow.

import { EastGuardError } from '../../../base/errors.ts'
import type { Admin, CallOptions } from '../../api.ts'

/** Undefined if the cluster refuses the call, or does not answer in time. */
export type Lookup = <T>(
  ask: (admin: Admin, call: CallOptions) => Promise<T>,
) => Promise<T | undefined>

/** All calls of the result share one time limit. */
export function lookupsWithin(
  admin: Admin,
  remainingMs: () => number,
  signal: AbortSignal | undefined,
): Lookup {
  return async (ask) => {
    const timeoutMs = Math.floor(remainingMs())
    if (timeoutMs <= 0) return undefined
    try {
      return await ask(admin, { timeoutMs, ...(signal && { signal }) })
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      // A further call would repeat a failed login, and brokers throttle those.
      if (['ABORTED', 'CLOSED', 'AUTHENTICATION_FAILED'].includes(error.code)) throw error
      return undefined
    }
  }
}
