// A client's connections to one broker. There is one, unless it carries both records and group
// requests. Heartbeats and commits cannot wait behind records on a slow line, nor while the broker
// stops reading a producer, so they take a second one, unless the broker refuses that.

import type { Clock } from '../../ports/clock.ts'
import { OPERATION } from '../../wire/native/operations.ts'
import type { BrokerConnection } from './connection.ts'
import { SECOND_CONNECTION_RETRY_MS } from './timings.ts'

const GROUP_OPERATIONS: ReadonlySet<number> = new Set([
  OPERATION.GROUP_PUBLISH,
  OPERATION.GROUP_WATCH,
  OPERATION.CLAIM_OFFSETS,
  OPERATION.CLAIM_PROGRESS,
  OPERATION.COMMIT_OFFSETS,
  OPERATION.FETCH_OFFSETS,
  OPERATION.COMMIT_PROGRESS,
  OPERATION.FETCH_PROGRESS,
  OPERATION.FETCH_RECORD_REQUESTS,
])

export class BrokerConnections {
  readonly shared: BrokerConnection
  private readonly clock: Clock
  private readonly create: () => BrokerConnection
  private forGroups: BrokerConnection | undefined
  private carriesRecords = false
  private hasUsedGroups = false
  private nextOpenMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, create: () => BrokerConnection) {
    this.clock = clock
    this.create = create
    this.shared = create()
  }

  get all(): readonly BrokerConnection[] {
    return this.forGroups === undefined ? [this.shared] : [this.shared, this.forGroups]
  }

  /** A second connection that is not open may only have been refused, at a limit for example. */
  get isSuspect(): boolean {
    const { shared, forGroups } = this
    return shared.isSuspect || (forGroups?.ready === true && forGroups.isSuspect)
  }

  for(operation: number): BrokerConnection {
    if (operation === OPERATION.PRODUCE || operation === OPERATION.CONSUME) {
      if (this.hasUsedGroups && !this.carriesRecords) (this.forGroups ??= this.create()).connect()
      this.carriesRecords = true
    }
    if (!GROUP_OPERATIONS.has(operation)) return this.shared
    this.hasUsedGroups = true
    if (!this.carriesRecords) return this.shared
    this.forGroups ??= this.create()
    if (!this.forGroups.isRefused) return this.forGroups
    const nowMs = this.clock.monotonic()
    if (this.shared.ready && nowMs >= this.nextOpenMs) {
      this.nextOpenMs = nowMs + SECOND_CONNECTION_RETRY_MS
      this.forGroups.connect()
    }
    return this.shared
  }
}
