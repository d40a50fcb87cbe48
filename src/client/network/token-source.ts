// Shares the results of the token callback among a client's connections. The callback is called only
// when there is no token or a renewal needs a newer one, and at most once per second.

import { EastGuardError, messageOf } from '../../base/errors.ts'
import { deadlineIn, sleep, within } from '../../base/timing.ts'
import { tokenIdOf } from '../../model/access/credentials.ts'
import { JWT_BYTES_MAX, looksLikeJwt, withoutJwts } from '../../model/access/oidc.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ClientPorts } from '../ports.ts'
import { retriable } from './sasl.ts'
import { TOKEN_CALL_INTERVAL_MS, TOKEN_CALL_TIMEOUT_MS, TOKEN_FRESH_MS } from './timings.ts'

/** One result of the callback. */
export interface Token {
  readonly text: string
  readonly receivedAtMs: number
  wasAccepted: boolean
  /** A broker could not verify it. The issuer may have withdrawn its key. */
  isDoubted: boolean
  /** When its first session was due for renewal at the latest. Later logins get a new token. */
  staleAtMs: number
}

export class TokenSource {
  private readonly clock: Clock
  private readonly callback: () => unknown
  private token: Token | undefined
  private pending: Promise<Token> | undefined
  private nextCallMs = Number.NEGATIVE_INFINITY
  private hasLoggedIn = false

  constructor(ports: ClientPorts, callback: () => unknown) {
    // A request that waits for a login keeps the process alive by its own timer.
    this.clock = ports.backgroundClock ?? ports.clock
    this.callback = callback
  }

  /** Calls the callback if the latest token is stale, refused, doubted or `outdated`. */
  async get(outdated?: Token): Promise<Token> {
    const { token } = this
    const isUsable =
      token !== undefined && token !== outdated && this.clock.monotonic() < token.staleAtMs
    if (isUsable && !token.isDoubted) return token
    this.pending ??= this.call().finally(() => {
      this.pending = undefined
    })
    try {
      return await this.pending
    } catch (error) {
      if (!isUsable || this.token !== token) throw error
      // The issuer may be down, and other brokers may have the token's key.
      token.isDoubted = false
      return token
    }
  }

  onAccepted(token: Token, lifetimeMs: number = Infinity): void {
    this.hasLoggedIn = true
    token.wasAccepted = true
    token.staleAtMs = Math.min(token.staleAtMs, this.clock.monotonic() + lifetimeMs)
  }

  /** Returns the error to report. It is retriable if the callback may have a better token. */
  onRefused(token: Token, error: EastGuardError): EastGuardError {
    if (error.code === 'NOT_READY') token.isDoubted = true
    // A throttle says nothing about the token, and a new one would only load the issuer.
    if (error.code === 'LOGIN_THROTTLED') return this.hasLoggedIn ? retriable(error) : error
    if (error.code !== 'AUTHENTICATION_FAILED') return error
    if (this.token === token) this.token = undefined
    const mayPass =
      token.wasAccepted || this.clock.monotonic() - token.receivedAtMs > TOKEN_FRESH_MS
    return mayPass ? retriable(error) : error
  }

  private async call(): Promise<Token> {
    const { clock } = this
    const waitMs = this.nextCallMs - clock.monotonic()
    if (waitMs > 0) await sleep(clock, waitMs)
    this.nextCallMs = clock.monotonic() + TOKEN_CALL_INTERVAL_MS
    const timedOut = (): EastGuardError =>
      failed(`did not return within ${TOKEN_CALL_TIMEOUT_MS} ms`)
    return await within(
      clock,
      deadlineIn(clock, TOKEN_CALL_TIMEOUT_MS),
      '',
      this.receive(),
      timedOut,
    )
  }

  private async receive(): Promise<Token> {
    const { callback } = this
    let result: unknown
    try {
      result = await callback()
    } catch (error) {
      // Not kept as the cause, because its stack and fields may hold a token or a client secret.
      throw failed(`failed: ${withoutJwts(messageOf(error))}`)
    }
    const text = typeof result === 'string' ? result.trim() : ''
    if (text.length > JWT_BYTES_MAX)
      throw new EastGuardError('INVALID_ARGUMENT', `the token exceeds ${JWT_BYTES_MAX} bytes`)
    if (!looksLikeJwt(text) && tokenIdOf(text) === undefined) {
      // For a running client, it may have read a file that was being replaced.
      const error = failed('returned neither a JWT nor a token of the cluster')
      throw this.hasLoggedIn ? error : new EastGuardError('INVALID_ARGUMENT', error.message)
    }
    const receivedAtMs = this.clock.monotonic()
    this.token = { text, receivedAtMs, wasAccepted: false, isDoubted: false, staleAtMs: Infinity }
    return this.token
  }
}

function failed(what: string): EastGuardError {
  return new EastGuardError('AUTHENTICATION_FAILED', `the token callback ${what}`, {
    retriable: true,
    hint: 'check the function in credentials.token, and the issuer or file that it reads',
  })
}
