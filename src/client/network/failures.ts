// Chooses which error to report when retries failed in different ways. The most informative one
// wins, and the latest wins a tie:
//
//   cluster-wide error  >  redirect  >  error of one broker  >  timeout

import { assert } from '../../base/assert.ts'
import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { redirects } from '../../model/topic/redirect.ts'
import { CHANGES } from '../../wire/native/operations.ts'

/** Errors that may be specific to one broker. */
const SINGLE_BROKER_CODES: ReadonlySet<ErrorCode> = new Set([
  'CONNECTION_FAILED',
  'CONNECTION_LOST',
  'UNKNOWN_TOPIC',
  'UNKNOWN_PARTITION',
])

export function mostInformative(
  before: EastGuardError | undefined,
  now: EastGuardError,
): EastGuardError {
  return before !== undefined && weight(before) > weight(now) ? before : now
}

function weight({ code, detail }: EastGuardError): number {
  // A broker's own TIMEOUT names the metadata shard that did not commit.
  if (code === 'TIMEOUT') return 'shard' in detail ? 3 : 0
  if (SINGLE_BROKER_CODES.has(code)) return 1
  return redirects(code) ? 2 : 3
}

export function retriesTimedOut(what: string, last: EastGuardError): EastGuardError {
  if (last.code === 'TIMEOUT') return last
  // Keep the last error's code: it is more informative than TIMEOUT, and also retriable.
  const message = `${what} timed out: ${last.message}`
  const { code, hint, detail, retriable } = last
  // The caller cannot act on a redirect, so report that no leader was reached.
  if (redirects(code)) return new EastGuardError('METADATA_UNAVAILABLE', message, { cause: last })
  return new EastGuardError(code, message, { cause: last, hint, detail, retriable })
}

/** The broker closed the connection, and said that it had not started the request. */
export class NotStartedError extends EastGuardError {}

/** The client closed the connection, because the broker had not answered for too long. */
export class SilentBrokerError extends EastGuardError {}

/** Whether the connection was lost while the broker may have been executing the request. */
export function isInterrupted(error: EastGuardError): boolean {
  return error.code === 'CONNECTION_LOST' && !(error instanceof NotStartedError)
}

const UNKNOWN_OUTCOME = 'may or may not have been applied'

/** The failed attempts of one request that any broker can take or redirect. */
export class FailedAttempts {
  private readonly isChange: boolean
  private best: EastGuardError | undefined
  /** The latest attempt that may have reached a broker, and whose outcome is unknown. */
  private unanswered: EastGuardError | undefined

  constructor(operation: number) {
    this.isChange = CHANGES.has(operation)
  }

  get isEmpty(): boolean {
    return this.best === undefined
  }

  /** Without `isConnected`, a TIMEOUT means that the request was never sent. */
  add(error: EastGuardError, isConnected: boolean): void {
    this.best = mostInformative(this.best, error)
    const wasSent = error.code === 'TIMEOUT' && isConnected
    if (wasSent || (this.isChange && isInterrupted(error))) this.unanswered = error
    else if (error instanceof SilentBrokerError)
      this.unanswered = new EastGuardError('TIMEOUT', error.message, { cause: error })
  }

  /** The error to report at the deadline. */
  timedOut(what: string): EastGuardError {
    const { best, unanswered } = this
    assert(best !== undefined, 'an attempt has failed')
    if (unanswered === undefined) return retriesTimedOut(what, best)
    // CONNECTION_FAILED would say that no broker got the request.
    const error =
      best.code === 'CONNECTION_FAILED'
        ? new EastGuardError(
            unanswered.code,
            `${what} timed out: ${unanswered.message}; ${best.message}`,
            { cause: unanswered, hint: 'describe-cluster shows which brokers are missing' },
          )
        : retriesTimedOut(what, best)
    if (!this.isChange || error.message.includes(UNKNOWN_OUTCOME)) return error
    const { code, message, cause, hint, detail, retriable } = error
    const options = { cause, hint, detail, retriable }
    return new EastGuardError(code, `${message}; the change ${UNKNOWN_OUTCOME}`, options)
  }
}

/** The error for a peer that accepts the connection but does not complete the handshake. */
export function handshakeError(broker: string, cause: unknown): EastGuardError {
  const silent = cause instanceof EastGuardError && cause.code === 'TIMEOUT'
  const reason = silent ? 'it does not answer' : 'the peer is not an EastGuard broker'
  return new EastGuardError('CONNECTION_FAILED', `no connection to ${broker}: ${reason}`, { cause })
}
