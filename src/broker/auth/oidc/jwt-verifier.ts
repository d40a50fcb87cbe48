// Turns a JWT into a user name and the time for which it holds.

import { EastGuardError } from '../../../base/errors.ts'
import { PrioritySemaphore } from '../../../base/limits/priority-semaphore.ts'
import { deadlineIn, TIMER_MS_MAX, within } from '../../../base/timing.ts'
import {
  CLAIM_FORM,
  isUserClaim,
  JWT_BYTES_MAX,
  OIDC_USER_PREFIX,
} from '../../../model/access/oidc.ts'
import type { KeySet, RefusedJwt, VerifiedJwt } from '../../../ports/oidc.ts'
import type { BrokerPorts } from '../../common/options.ts'
import type { OidcOptions } from '../options.ts'
import { IssuerKeys } from './issuer-keys.ts'

/** Shorter than clients wait for a response to a login. */
const REFRESH_WAIT_MS = 3000
/** Signatures are checked on the thread pool that disk IO uses. */
const CHECKS_AT_ONCE = 2
const CHECKS_PENDING_MAX = 1000
/** A limit of its own, so that a slow issuer does not hold up the tokens of known keys. */
const REFRESH_WAITERS_MAX = 1000
/** For a token that is accepted only because of the clock tolerance. */
const LATE_LIFETIME_MS = 2000

/** The validity of a session's JWT. */
export interface JwtLease {
  /** Past the token's expiry and the clock tolerance, or the issuer has removed its key. */
  hasEnded(): boolean
  /** The time within which the client should renew the session. At least 1. */
  lifetimeMs(): number
}

export type JwtOutcome =
  | { readonly user: string; readonly lease: JwtLease }
  /** `subject` is set if the issuer has signed the token. */
  | { readonly fault: string; readonly subject?: string }
  /** No known key verifies the token, but the issuer may have one. The error is retriable. */
  | { readonly undecided: EastGuardError }

export class JwtVerifier {
  readonly keys: IssuerKeys
  private readonly options: OidcOptions
  private readonly ports: BrokerPorts
  private readonly checks = new PrioritySemaphore(CHECKS_AT_ONCE)
  private pendingChecks = 0
  private refreshWaiters = 0

  constructor(options: OidcOptions, ports: BrokerPorts) {
    this.options = options
    this.ports = ports
    this.keys = new IssuerKeys(options, ports)
  }

  /**
   * Calls `admit`, which may throw, when it is the token's turn. Rejects with NOT_READY if too many
   * tokens are waiting for theirs.
   */
  async verify(token: string, admit: () => void): Promise<JwtOutcome> {
    if (token.length > JWT_BYTES_MAX) return { fault: `the token exceeds ${JWT_BYTES_MAX} bytes` }
    await this.keys.loaded
    const known = this.keys.current
    let verdict = await this.check(known, token, admit)
    if (needsKey(verdict)) {
      const isCurrent = await this.refresh()
      if (this.keys.current !== known) verdict = await this.check(this.keys.current, token, admit)
      if (!isCurrent && needsKey(verdict))
        return { undecided: this.unavailable('no known key verifies the token') }
    }
    const outcome = 'fault' in verdict ? verdict : this.identify(verdict)
    if (!('fault' in outcome)) return outcome
    const { claims } = verdict
    if (claims === undefined) return { fault: outcome.fault }
    const subject = [claims[this.options.userClaim], claims['sub']].find(isUserClaim) ?? ''
    return { fault: outcome.fault, subject }
  }

  /** Rejects with NOT_READY if there is still no key after a refresh. */
  async awaitKeys(): Promise<void> {
    const hasKeys = (): boolean => this.keys.current.fingerprints.size > 0
    await this.keys.loaded
    if (!hasKeys()) await this.refresh()
    if (!hasKeys()) throw this.unavailable('no key is known')
  }

  private async check(
    keys: KeySet,
    token: string,
    admit: () => void,
  ): Promise<VerifiedJwt | RefusedJwt> {
    if (this.pendingChecks >= CHECKS_PENDING_MAX)
      throw new EastGuardError('NOT_READY', 'too many logins are waiting on this broker')
    this.pendingChecks++
    try {
      return await this.checks.run(() => {
        admit()
        return keys.verify(token, this.options, this.ports.clock.wall())
      })
    } finally {
      this.pendingChecks--
    }
  }

  /** Resolves with whether the keys are now current. */
  private async refresh(): Promise<boolean> {
    if (this.refreshWaiters >= REFRESH_WAITERS_MAX) return false
    const { clock } = this.ports
    const deadline = deadlineIn(clock, REFRESH_WAIT_MS)
    this.refreshWaiters++
    const isCurrent = await within(clock, deadline, 'a refresh', this.keys.refreshNow()).catch(
      () => false,
    )
    this.refreshWaiters--
    return isCurrent
  }

  private unavailable(what: string): EastGuardError {
    const message = `${what}, and the broker cannot refresh the OIDC issuer's keys now`
    const hint = this.keys.isFailing
      ? "retry; if it persists, the broker's log says why the refresh fails"
      : 'retry with a new token; the issuer is slow, or tokens have caused too many refreshes'
    return new EastGuardError('NOT_READY', message, { hint })
  }

  private identify({ claims, expiresAtMs, key }: VerifiedJwt): JwtOutcome {
    const { userClaim, toleranceMs } = this.options
    if (!Object.hasOwn(claims, userClaim))
      return { fault: `the token lacks the claim '${userClaim}'` }
    const name = claims[userClaim]
    if (!isUserClaim(name))
      return { fault: `the token's claim '${userClaim}' must be a text of ${CLAIM_FORM}` }
    // Many issuers let users enter any address. Some write the flag as text.
    const { email_verified: isVerified, cnf } = claims
    if (userClaim === 'email' && isVerified !== true && isVerified !== 'true')
      return { fault: "the token's email address is not verified: 'email_verified' must be true" }
    if (cnf !== undefined)
      return { fault: "the token is bound to a key by the claim 'cnf', which is not supported" }

    const { clock } = this.ports
    const endsAtMs = expiresAtMs + toleranceMs
    const lease: JwtLease = {
      hasEnded: () => clock.wall() >= endsAtMs || !this.keys.current.fingerprints.has(key),
      lifetimeMs() {
        // Earlier than the end, because a renewal may wait behind the client's other requests.
        const nowMs = clock.wall()
        const ms = Math.max(expiresAtMs - nowMs, Math.min(LATE_LIFETIME_MS, (endsAtMs - nowMs) / 2))
        return Math.max(1, Math.min(Math.floor(ms), TIMER_MS_MAX))
      },
    }
    return { user: OIDC_USER_PREFIX + name, lease }
  }
}

function needsKey(verdict: VerifiedJwt | RefusedJwt): boolean {
  return 'fault' in verdict && verdict.mayNeedNewKey
}
