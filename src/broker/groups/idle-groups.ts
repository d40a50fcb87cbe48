// The groups that have outlived `offsets_retention_ms`, and stay because their commits still matter.
// They are the only groups that give way when their user runs out of room in an offsets partition.

import { hasCode } from '../../base/has-code.ts'
import type { GroupState } from '../../core/offsets/rules.ts'
import type { BrokerPorts } from '../common/options.ts'
import { EVICTION_ALERT_MS } from './timings.ts'

interface Coordinator {
  groupsOfUser(partition: number, user: string | undefined): Promise<readonly GroupState[]>
  isInUse(state: GroupState): Promise<boolean>
  expire(state: GroupState): Promise<void>
}

export class IdleGroups {
  private readonly coordinator: Coordinator
  private readonly ports: Pick<BrokerPorts, 'clock' | 'log'>
  /**
   * Each write replaces a group's state object, and so removes the group from here. The value is
   * the monotonic time from which the group has been empty for a whole period that no outage or wrong
   * clock has shortened.
   */
  private readonly kept = new WeakMap<GroupState, number>()
  /** The latest eviction. They run one at a time, so that concurrent writes do not each evict. */
  private eviction: Promise<boolean> | undefined
  private evictions = 0
  private evictedAtMs = Number.NEGATIVE_INFINITY

  constructor(coordinator: Coordinator, ports: Pick<BrokerPorts, 'clock' | 'log'>) {
    this.coordinator = coordinator
    this.ports = ports
  }

  /** The number of evicted groups, until `EVICTION_ALERT_MS` after the last. */
  get recentEvictions(): number {
    return this.ports.clock.monotonic() - this.evictedAtMs < EVICTION_ALERT_MS ? this.evictions : 0
  }

  /** `unwatchedMs` is the part of the period that this broker has not seen pass. */
  keep(state: GroupState, unwatchedMs: number): void {
    if (!this.kept.has(state)) this.kept.set(state, this.ports.clock.monotonic() + unwatchedMs)
  }

  wasWatched(state: GroupState): boolean {
    return this.ports.clock.monotonic() >= (this.kept.get(state) ?? Infinity)
  }

  /**
   * Evicts the user's longest idle group in the partition, other than `writer`. Resolves with false if
   * there is none, and with true if the caller should look at the room again.
   */
  async makeRoom(partition: number, user: string | undefined, writer?: string): Promise<boolean> {
    while (this.eviction !== undefined) if (await this.eviction.catch(() => false)) return true
    this.eviction = this.evictOldest(partition, user, writer)
    try {
      return await this.eviction
    } finally {
      this.eviction = undefined
    }
  }

  private async evictOldest(
    partition: number,
    user: string | undefined,
    writer: string | undefined,
  ): Promise<boolean> {
    const { coordinator, ports } = this
    const idle = (await coordinator.groupsOfUser(partition, user))
      .filter((state) => this.kept.has(state) && state.header.group !== writer)
      .sort((a, b) => a.activeAtMs - b.activeAtMs)
    for (const state of idle) {
      if (await coordinator.isInUse(state)) continue
      try {
        await coordinator.expire(state)
      } catch (error) {
        if (hasCode(error, 'GROUP_ACTIVE', 'UNKNOWN_GROUP')) continue
        throw error
      }
      this.evictions = this.recentEvictions + 1
      this.evictedAtMs = ports.clock.monotonic()
      ports.log.warn('evicted an idle group to make room', { group: state.header.group, user })
      return true
    }
    return false
  }
}
