// A client's connections to one broker. There is one, unless the client sends both produce requests
// and group requests. A broker stops reading a connection while its produce requests wait, which
// heartbeats and commits cannot afford, so they move to a second one as soon as that is ready.

import type { Clock } from '../../ports/clock.ts'
import { OPERATION } from '../../wire/native/operations.ts'
import type { BrokerConnection } from './connection.ts'

const GROUP_OPERATIONS: ReadonlySet<number> = new Set([
  OPERATION.GROUP_PUBLISH,
  OPERATION.GROUP_WATCH,
  OPERATION.CLAIM_OFFSETS,
  OPERATION.COMMIT_OFFSETS,
  OPERATION.FETCH_OFFSETS,
])
/** The broker may keep refusing the second connection, at a connection limit for example. */
const REOPEN_MS = 10_000

export class BrokerConnections {
  readonly shared: BrokerConnection
  private readonly clock: Clock
  private readonly create: () => BrokerConnection
  private forGroups: BrokerConnection | undefined
  private hasProduced = false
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

  for(operation: number): BrokerConnection {
    if (operation === OPERATION.PRODUCE && !this.hasProduced) {
      this.hasProduced = true
      if (this.hasUsedGroups) this.openForGroups()
    }
    if (!GROUP_OPERATIONS.has(operation)) return this.shared
    this.hasUsedGroups = true
    if (this.forGroups?.ready === true) return this.forGroups
    if (this.hasProduced) this.openForGroups()
    return this.shared
  }

  private openForGroups(): void {
    const nowMs = this.clock.monotonic()
    if (nowMs < this.nextOpenMs) return
    this.nextOpenMs = nowMs + REOPEN_MS
    this.forGroups ??= this.create()
    this.forGroups.connect()
  }
}
