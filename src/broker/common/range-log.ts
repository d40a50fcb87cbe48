// The log for events that a fail-over causes in every range. It keeps the first few hundred lines
// of each kind, and adds the number that it left out to the next one.

import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log, LogFields } from '../../ports/log.ts'

const PERIOD_MS = 10_000
const LINES_PER_PERIOD = 200
const KINDS_MAX = 64

export class RangeLog {
  private readonly log: Log
  private readonly clock: Clock
  private readonly limiter = new LogRateLimiter(PERIOD_MS, KINDS_MAX, LINES_PER_PERIOD)

  constructor({ log, clock }: { readonly log: Log; readonly clock: Clock }) {
    this.log = log
    this.clock = clock
  }

  write(level: 'info' | 'warn' | 'error', text: string, fields: () => LogFields): void {
    const leftOut = level === 'error' ? 0 : this.limiter.next(text, this.clock.monotonic())
    if (leftOut === undefined) return
    this.log[level](text, leftOut === 0 ? fields() : { ...fields(), alsoSinceLastLine: leftOut })
  }
}
