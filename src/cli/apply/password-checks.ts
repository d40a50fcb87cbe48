// Finds out which passwords differ from the file's. Each wrong one is a failed login, and a broker
// refuses all logins from an address after 100 of those, of which it forgives two per second.

import { EastGuardError } from '../../base/errors.ts'
import { TokenBucket } from '../../base/limits/token-bucket.ts'
import type { UserInfo } from '../../model/access/types.ts'
import { accessOf } from '../commands/users.ts'
import type { CommandContext } from '../context.ts'
import { BULK_CALL_TIMEOUT_MS } from '../timings.ts'

export const PASSWORD_CHECKS_AT_ONCE = 4
/** A dry run and the run after it together leave room for the other clients at this address. */
const FAILURES_IN_A_BURST = 40
const FAILURE_EVERY_MS = 500
/** Leaves time for another attempt after a broker has not answered one. */
const RETRY_FOR_MS = 2 * BULK_CALL_TIMEOUT_MS

/** 'unknown' if the listener takes no passwords. */
type Comparison = 'same' | 'different' | 'unknown'
export type PasswordCheck = (user: UserInfo, password: string) => Promise<Comparison>

export function passwordChecks(context: CommandContext): PasswordCheck {
  const { time, signal } = context
  const failures = new TokenBucket(FAILURES_IN_A_BURST, FAILURE_EVERY_MS)
  return async ({ name, mechanisms: [first] }, password) => {
    if (first === undefined) return 'different'
    while (failures.debtMs(time.now()) > 0) await time.sleep(FAILURE_EVERY_MS, signal)
    for (const endMs = time.now() + RETRY_FOR_MS; ; await time.sleep(FAILURE_EVERY_MS, signal)) {
      try {
        if (await accessOf(context).checkPassword(name, password, { mechanism: first.mechanism }))
          return 'same'
        failures.charge(time.now())
        return 'different'
      } catch (error) {
        if (!(error instanceof EastGuardError)) throw error
        if (error.code === 'AUTHENTICATION_FAILED') return 'unknown'
        if (!(error.retriable || error.code === 'LOGIN_THROTTLED') || time.now() > endMs)
          throw error
      }
    }
  }
}
