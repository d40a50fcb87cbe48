// The audit log: log lines with an `audit` field. Callers never pass secrets.

import { LogRateLimiter } from '../../base/log-rate-limiter.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log, LogFields } from '../../ports/log.ts'
import type { RequestContext } from '../api/request-context.ts'

const MESSAGES = {
  login: 'a client logged in',
  login_failed: 'a login failed',
  session_ended: 'a client was disconnected because its credential is no longer valid',
  denied: 'a request was denied',
  change: 'an administrative request completed',
} as const
type AuditEvent = keyof typeof MESSAGES

const REPEAT_MS = 1000
const DISTINCT_RECORDS_MAX = 1000

export class AuditLog {
  private readonly log: Log
  private readonly clock: Clock
  /** One per event, so that a flood of failures cannot hide a successful login. */
  private readonly limiters = new Map<AuditEvent, LogRateLimiter>()

  constructor(log: Log, clock: Clock) {
    this.log = log
    this.clock = clock
  }

  /** Repeats are counted instead of logged, except for changes. */
  record(event: AuditEvent, { remote, principal }: RequestContext, supplied: LogFields): void {
    const fields = {
      user: principal?.name,
      method: principal?.method,
      token: principal?.tokenId,
      ...supplied,
    }
    const suppressed =
      event === 'change' ? 0 : this.repeats(event, JSON.stringify([remote?.host, fields]))
    if (suppressed === undefined) return
    this.log.info(MESSAGES[event], {
      audit: event,
      client: remote && `${remote.host}:${remote.port}`,
      ...fields,
      ...(suppressed > 0 && { suppressed }),
    })
  }

  private repeats(event: AuditEvent, key: string): number | undefined {
    const limiter = this.limiters.get(event) ?? new LogRateLimiter(REPEAT_MS, DISTINCT_RECORDS_MAX)
    this.limiters.set(event, limiter)
    return limiter.next(key, this.clock.monotonic())
  }
}
