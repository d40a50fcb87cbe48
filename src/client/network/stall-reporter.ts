// Logs a warning when partitions have been failing for longer than a normal fail-over. Partitions
// tend to fail together, so their warnings are combined.

import { getOrAdd } from '../../base/collections/maps.ts'
import type { EastGuardError } from '../../base/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ClientLog } from '../api.ts'
import { STALL_GATHER_MS, STALL_WARNING_MS } from './timings.ts'

const WARNINGS_PER_GATHER = 5

/** Limits the warnings of all of a client's topics. One that is over the limit comes later. */
export class StallWarningLimit {
  private left = 0
  private renewAtMs = -Infinity

  take(nowMs: number): boolean {
    if (nowMs >= this.renewAtMs) {
      this.left = WARNINGS_PER_GATHER
      this.renewAtMs = nowMs + STALL_GATHER_MS
    }
    return this.left-- > 0
  }
}

interface Client {
  readonly ports: { readonly clock: Clock; readonly log: ClientLog }
  readonly stallWarnings: StallWarningLimit
}

export class StallReporter {
  private readonly clock: Clock
  private readonly log: ClientLog
  private readonly limit: StallWarningLimit
  private readonly topic: string
  private readonly done: 'written' | 'read'
  /** The time of the first failure, by failing partition. */
  private readonly sinceMs = new Map<number, number>()
  private readonly reported = new Set<number>()
  private reportedAtMs: number | undefined

  /** `done` completes the message "could not be ...". */
  constructor({ ports, stallWarnings }: Client, topic: string, done: 'written' | 'read') {
    this.clock = ports.clock
    this.log = ports.log
    this.limit = stallWarnings
    this.topic = topic
    this.done = done
  }

  /** `errorOf` is called only for a warning. */
  onFailure(partition: number, errorOf: () => EastGuardError): void {
    const nowMs = this.clock.monotonic()
    const since = getOrAdd(this.sinceMs, partition, () => nowMs)
    if (this.reported.has(partition) || nowMs - since < STALL_WARNING_MS) return
    if (this.reportedAtMs !== undefined && nowMs - this.reportedAtMs < STALL_GATHER_MS) return
    if (!this.limit.take(nowMs)) return
    const first = this.reported.size === 0
    this.reportedAtMs = nowMs
    const stalled = [...this.sinceMs].filter(([, ms]) => nowMs - ms >= STALL_WARNING_MS)
    const unreported = stalled.map(([one]) => one).filter((one) => !this.reported.has(one))
    for (const one of unreported) this.reported.add(one)
    const more = first ? '' : 'more '
    const which =
      unreported.length === 1 ? `partition ${partition}` : `${unreported.length} ${more}partitions`
    const seconds = Math.round((nowMs - since) / 1000)
    const { code, message } = errorOf()
    this.log.warn(
      `${which} of '${this.topic}' could not be ${this.done} for ${seconds} s, still retrying: ${message}`,
      { code },
    )
  }

  onSuccess(partition: number): void {
    if (!this.sinceMs.delete(partition) || !this.reported.delete(partition)) return
    if (this.reported.size > 0) return
    this.reportedAtMs = undefined
    this.log.info(`recovered: '${this.topic}' can be ${this.done} again`)
  }
}
