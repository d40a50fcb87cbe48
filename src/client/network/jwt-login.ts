// Logs in with a JWT, and renews the session for as long as the connection is open. A renewal is an
// ordinary request, so other requests and streams continue. If it keeps failing, the broker closes
// the connection when the session ends.

import { utf8 } from '../../base/bytes.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { isLoopback } from '../../base/loopback.ts'
import { backoffMs, sleep } from '../../base/timing.ts'
import { looksLikeJwt } from '../../model/access/oidc.ts'
import { authenticate, decodeLifetime } from '../../wire/native/access.ts'
import type { ClientPorts } from '../ports.ts'
import { type LoginChannel, saslStep } from './sasl.ts'
import {
  LOGIN_RENEWAL_DELAY_MS_MIN,
  LOGIN_RENEWAL_RETRY_MS_MAX,
  LOGIN_RENEWAL_TIMEOUT_MS,
} from './timings.ts'
import type { Token, TokenSource } from './token-source.ts'

/** Of a session's lifetime. The kubelet replaces a token file after 0.8 of it. */
const RENEW_AFTER = 0.85

export async function logInWithJwt(
  channel: LoginChannel,
  ports: ClientPorts,
  source: TokenSource,
  token: Token,
): Promise<void> {
  const { tls, remote } = channel.stream
  if (tls === undefined && !isLoopback(remote.host)) {
    throw new EastGuardError(
      'AUTHENTICATION_FAILED',
      `a JWT is sent only over TLS or to loopback, and the connection to ${remote.host} is neither`,
      { hint: 'set the tls option of the client, or give eg-cli --tls or --tls-ca-file' },
    )
  }
  const explain = (error: EastGuardError): EastGuardError =>
    error.code === 'FRAME_TOO_LARGE' ? notAccepted(error) : source.onRefused(token, error)
  const lifetimeMs = decodeLifetime(await saslStep(channel, bearer(token), explain))
  source.onAccepted(token, lifetimeMs)
  // It rejects only when the connection has ended.
  keepRenewing(channel, ports, source, token, lifetimeMs).catch(() => {})
}

async function keepRenewing(
  channel: LoginChannel,
  { backgroundClock, clock, log }: ClientPorts,
  source: TokenSource,
  first: Token,
  firstLifetimeMs: number,
): Promise<void> {
  const { ended } = channel
  let token = first
  let delayMs = RENEW_AFTER * firstLifetimeMs
  for (let failures = 0; ; ) {
    await sleep(backgroundClock ?? clock, Math.max(LOGIN_RENEWAL_DELAY_MS_MIN, delayMs), ended)
    try {
      token = await source.get(token)
      delayMs = RENEW_AFTER * (await renew(channel, source, token))
      failures = 0
    } catch (error) {
      if (ended.aborted) return
      const { host, port } = channel.stream.remote
      if (failures === 0)
        log.warn(`cannot renew the session with ${host}:${port}: ${messageOf(error)}; retrying`)
      delayMs = backoffMs(++failures, LOGIN_RENEWAL_DELAY_MS_MIN, LOGIN_RENEWAL_RETRY_MS_MAX)
    }
  }
}

/** Resolves with the session's new lifetime. */
async function renew(channel: LoginChannel, source: TokenSource, token: Token): Promise<number> {
  if (!looksLikeJwt(token.text)) throw new Error('the token callback no longer returns a JWT')
  try {
    const request = bearer(token)
    const { response } = await channel.request(
      authenticate,
      request,
      LOGIN_RENEWAL_TIMEOUT_MS,
      channel.ended,
    )
    const lifetimeMs = decodeLifetime(response)
    source.onAccepted(token, lifetimeMs)
    return lifetimeMs
  } catch (error) {
    throw error instanceof EastGuardError ? source.onRefused(token, error) : error
  }
}

/** RFC 7628. */
function bearer({ text }: Token): { mechanism: string; message: Uint8Array } {
  return { mechanism: 'OAUTHBEARER', message: utf8(`n,,\u0001auth=Bearer ${text}\u0001\u0001`) }
}

/** A broker makes room for a long token only where it accepts JWTs. */
function notAccepted(cause: EastGuardError): EastGuardError {
  return new EastGuardError(
    'AUTHENTICATION_FAILED',
    'the broker accepts no JWT on this connection',
    {
      cause,
      hint: "check the broker's oidc_issuer and the login methods of its listener",
    },
  )
}
