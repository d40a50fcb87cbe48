// The groups that have outlived `offsets_retention_ms`, and stay because their commits still matter.
// They are the only groups that give way when their user runs out of room in an offsets partition.

import { groupBy } from '../../base/collections/maps.ts'
import { hasCode } from '../../base/has-code.ts'
import type { OffsetStore } from '../../core/offsets/offset-store.ts'
import type { GroupState } from '../../core/offsets/rules.ts'
import { groupPartition } from '../../model/topic/system-topics.ts'
import type { BrokerPorts } from '../common/options.ts'
import { EVICTION_ALERT_MS } from './timings.ts'

interface Coordinator {
  storeOf<T>(partition: number, view: (store: OffsetStore) => T): Promise<T>
  isInUse(state: GroupState): Promise<boolean>
  expire(state: GroupState): Promise<void>
}

/** Chooses among a user's idle groups those that may be evicted. */
type Choice = (idle: readonly string[], store: OffsetStore) => readonly string[]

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

  /** From `watchedAtMs` on, a monotonic time, the group may be evicted. */
  keep(state: GroupState, watchedAtMs: number): void {
    if (!this.kept.has(state)) this.kept.set(state, watchedAtMs)
  }

  wasWatched(state: GroupState): boolean {
    return (
      state.isIdle === true || this.ports.clock.monotonic() >= (this.kept.get(state) ?? Infinity)
    )
  }

  /** Evicts idle groups until the users of these groups have room to spare in the groups' partitions. */
  async relieveUsersOf(groups: readonly string[]): Promise<void> {
    for (const [partition, names] of groupBy(groups, groupPartition)) {
      const users = await this.coordinator.storeOf(
        partition,
        (store) => new Set(names.map((group) => store.userOf(group))),
      )
      for (const user of users)
        while (await this.evict(partition, user, (idle, store) => store.crowding(user, idle)));
    }
  }

  /** Evicts the user's longest idle group in the partition, other than `writer`. See `evict`. */
  makeRoom(partition: number, user: string | undefined, writer: string): Promise<boolean> {
    return this.evict(partition, user, (idle) => idle.filter((group) => group !== writer))
  }

  /** Resolves with false if no group can go, and with true if the caller should look at the room again. */
  private async evict(
    partition: number,
    user: string | undefined,
    choose: Choice,
  ): Promise<boolean> {
    while (this.eviction !== undefined) if (await this.eviction.catch(() => false)) return true
    this.eviction = this.evictOldest(partition, user, choose)
    try {
      return await this.eviction
    } finally {
      this.eviction = undefined
    }
  }

  private async evictOldest(
    partition: number,
    user: string | undefined,
    choose: Choice,
  ): Promise<boolean> {
    const { coordinator, ports } = this
    const idle = await coordinator.storeOf(partition, (store) => {
      const names = [...store.groups]
        .filter(([group, state]) => store.userOf(group) === user && this.wasWatched(state))
        .map(([group]) => group)
      return choose(names, store).flatMap((group) => store.groups.get(group) ?? [])
    })
    idle.sort((a, b) => a.activeAtMs - b.activeAtMs)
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
