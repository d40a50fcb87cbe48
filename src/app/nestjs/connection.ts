// The SDK client of a server or a proxy, with its log, clock and close.

import { Logger } from '@nestjs/common'
import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import type { ClientLog, ClientOptions } from '../../client/api.ts'
import { adaptedLog } from '../../client/log.ts'
import { systemClock } from '../../io/clock/system-clock.ts'
import type { Clock } from '../../ports/clock.ts'
import type { LogFields } from '../../ports/log.ts'
import { EastGuard } from '../client.ts'

const REPEAT_LOG_MS = 10_000
const LOGGED_TOPICS_MAX = 100

export class Connection {
  readonly client: EastGuard
  readonly clock: Clock = systemClock({ keepAlive: true })
  readonly log: ClientLog
  private readonly repeats = new LogRateLimiter(REPEAT_LOG_MS, LOGGED_TOPICS_MAX)

  /** Throws INVALID_ARGUMENT. */
  constructor(options: ClientOptions) {
    const log = options.log ?? new Logger('EastGuard')
    this.client = new EastGuard({ ...options, log })
    this.log = adaptedLog(log)
  }

  /** For what can happen to every record of a topic. */
  logSparingly(
    level: 'warn' | 'error',
    message: string,
    fields: LogFields & { readonly topic: string },
  ): void {
    const suppressed = this.repeats.next(message + fields.topic, this.clock.monotonic())
    if (suppressed === undefined) return
    this.log[level](message, suppressed === 0 ? fields : { ...fields, suppressed })
  }

  /** Never rejects, because NestJS would then skip the application's remaining shutdown hooks. */
  async close(timeoutMs: number): Promise<void> {
    await this.client
      .close({ timeoutMs })
      .catch((err: unknown) =>
        this.log.error('the NestJS transport did not close in time', { err }),
      )
  }
}
