// Appends group messages to the assignments topic and serves each group its own changes. When a
// member finds peers that timed out before it joined, this evicts them in its name.

import { utf8 } from '../../base/bytes.ts'
import { appendTo } from '../../base/collections/maps.ts'
import { ByteWriter } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import { repeat } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import type { GroupState } from '../../core/group/group-state.ts'
import { GROUPS_SECTION, type GroupTable } from '../../core/group/group-table.ts'
import { HeartbeatAges } from '../../core/group/heartbeat-ages.ts'
import { LEADING_CHECK_MS } from '../../core/group/timings.ts'
import {
  GROUP_MESSAGE,
  type GroupMessage,
  type GroupUpdate,
  type PublishRequest,
  type PublishResult,
  type WatchRequest,
} from '../../model/group/membership.ts'
import { checkGroupName } from '../../model/group/name.ts'
import type { GroupMember } from '../../model/group/summary.ts'
import { GROUP_WATCH_MS, MEMBER_RECONNECT_MS } from '../../model/group/timings.ts'
import { SYSTEM_PARTITIONS } from '../../model/segment/state-section.ts'
import { ASSIGNMENTS_TOPIC, groupPartition } from '../../model/topic/system-topics.ts'
import type { GroupsApi } from '../api/groups.ts'
import type { BrokerPorts } from '../common/options.ts'
import { timeoutCounter } from '../common/timeouts.ts'
import type { SystemTopics } from '../system/system-topics.ts'
import { GROUP_OUTAGE_MS_MAX, SLOW_HEARTBEAT_MS, WATCH_EXPIRY_STEP_MS } from './timings.ts'

type View<T> = (table: GroupTable, nextOffset: number) => T

interface Watcher {
  readonly notify: View<void>
  /** Answers that nothing has changed. */
  readonly end: () => void
}

export class GroupService {
  readonly api: GroupsApi = {
    publish: ({ principal }, request) => this.publish(request, principal?.name),
    watch: (_context, request) => this.watch(request),
  }
  private readonly topics: SystemTopics
  private readonly ports: BrokerPorts
  /**
   * The waiting watch requests of each group. The listeners' limits on requests in flight bound
   * their number.
   */
  private readonly watchers = new Map<string, Set<Watcher>>()
  /** The heartbeat ages for each partition of the assignments topic. */
  private readonly ages = Array.from({ length: SYSTEM_PARTITIONS }, () => new HeartbeatAges())

  constructor(scope: Scope, topics: SystemTopics, ports: BrokerPorts) {
    this.topics = topics
    this.ports = ports
    repeat(scope, { intervalMs: LEADING_CHECK_MS, aligned: true }, () =>
      this.observeLedPartitions(),
    )
    scope.onStop(() => {
      for (const watchers of this.watchers.values()) for (const { end } of watchers) end()
    })
  }

  /** The members whose session has not timed out. Rejects with NOT_LEADER on other brokers. */
  liveMembers(group: string): Promise<GroupMember[]> {
    return this.read(group, (table) => {
      const state = table.get(group)
      if (state === undefined) return []
      const owned = new Map<string, number[]>()
      for (const { memberId, topicId, partition } of state.owners.values()) {
        const key = `${memberId}:${topicId}`
        appendTo(owned, key, partition)
      }
      const nowMs = this.ports.clock.wall()
      const openedAtMs = this.topics.openedAtMs(ASSIGNMENTS_TOPIC, groupPartition(group))
      const isLive = (heartbeatMs: number, timeoutMs: number): boolean => {
        const excused = heartbeatMs < openedAtMs && nowMs - openedAtMs < MEMBER_RECONNECT_MS
        return nowMs - heartbeatMs < timeoutMs + (excused ? GROUP_OUTAGE_MS_MAX : 0)
      }
      const [ages, monotonicMs] = [this.agesOf(group), this.ports.clock.monotonic()]
      return [...state.members.values()]
        .filter((member) => !ages.hasTimedOut(member, monotonicMs))
        .filter(({ heartbeatTimeMs, profile }) => isLive(heartbeatTimeMs, profile.sessionTimeoutMs))
        .sort((a, b) => a.memberId - b.memberId)
        .map(({ memberId, profile, topics }) => ({
          memberId: String(memberId),
          clientId: profile.instanceId || profile.clientName,
          assignment: topics.map(({ name, topicId }) => ({
            topic: name,
            partitions: (owned.get(`${memberId}:${topicId}`) ?? []).sort((a, b) => a - b),
          })),
        }))
    })
  }

  private async publish(
    { group, version, previousHeartbeat, message }: PublishRequest,
    user?: string,
  ): Promise<PublishResult> {
    checkGroupName(group)
    await this.awaitLeader(group)
    const offset = await this.append(group, message, user).catch(async (error: unknown) => {
      const isFull = error instanceof EastGuardError && error.code === 'GROUP_FULL'
      if (!isFull || message.kind !== 'join') throw error
      await this.evictTimedOut(group)
      return this.append(group, message, user)
    })
    return this.readLocal(group, (table, nextOffset) => {
      const state = table.get(group)
      if (state === undefined || state.version === offset)
        for (const { notify } of this.watchers.get(group) ?? []) notify(table, nextOffset)
      if (message.kind === 'evict')
        this.reportEviction(group, offset, table.updateSince(group, offset - 1, nextOffset))
      const memberId = state?.senderOf(message)?.memberId ?? -1
      if (state !== undefined && (message.kind === 'join' || message.kind === 'heartbeat'))
        this.evictPredecessors(group, state, memberId)
      return {
        offset,
        memberId,
        update: table.updateSince(group, version, nextOffset),
        silent: state?.silentSince(previousHeartbeat) ?? [],
      }
    })
  }

  private async append(
    group: string,
    message: GroupMessage,
    user: string | undefined,
  ): Promise<number> {
    const { clock } = this.ports
    const ages = this.agesOf(group)
    const startMs = clock.monotonic()
    const w = new ByteWriter()
    GROUP_MESSAGE.write(w, message)
    try {
      const timeMs =
        message.kind === 'join'
          ? await this.readLocal(group, (table) =>
              table.joinTime(clock.wall(), (member) => ages.hasExpired(member, startMs)),
            )
          : clock.wall()
      const partition = groupPartition(group)
      return await this.topics.append(ASSIGNMENTS_TOPIC, partition, utf8(group), w.finish(), {
        user,
        timeMs,
      })
    } catch (error) {
      if (error instanceof EastGuardError && error.retriable) ages.onOutage(clock.monotonic())
      throw error
    } finally {
      if (message.kind === 'heartbeat' && clock.monotonic() - startMs > SLOW_HEARTBEAT_MS)
        ages.onOutage(clock.monotonic())
    }
  }

  /**
   * Evicts, in a member's name, the timed-out peers that have been silent since before it joined. A
   * member can measure a peer's silence only from its own join, so one that lives for less than a
   * session timeout would otherwise never get a crashed peer's partitions.
   */
  private evictPredecessors(group: string, state: GroupState, memberId: number): void {
    const [ages, nowMs] = [this.agesOf(group), this.ports.clock.monotonic()]
    const targets = state.silentSince(memberId, (member) => ages.hasTimedOut(member, nowMs))
    if (targets.length === 0) return
    const message = { kind: 'evict', memberId, targets } as const
    this.publish({ group, version: state.version, previousHeartbeat: -1, message }).catch(
      (err: unknown) => this.ports.log.debug('could not evict members; retrying', { group, err }),
    )
  }

  /** Evicts the timed-out members of a full group. */
  private async evictTimedOut(group: string): Promise<void> {
    const [ages, nowMs] = [this.agesOf(group), this.ports.clock.monotonic()]
    const request = await this.readLocal(group, (table): PublishRequest | undefined => {
      const state = table.get(group)
      if (state === undefined) return undefined
      const targets = state.silentSince(Infinity, (member) => ages.hasTimedOut(member, nowMs))
      // The log accepts an eviction only from a member of the group, but that member may itself be
      // among the evicted.
      const sender = [...state.members.values()].findLast(({ replaced }) => !replaced)
      if (sender === undefined || targets.length === 0) return undefined
      const message = { kind: 'evict', memberId: sender.memberId, targets } as const
      return { group, version: state.version, previousHeartbeat: -1, message }
    })
    if (request === undefined) return
    await this.publish(request).catch((error: unknown) => {
      // UNKNOWN_MEMBER means that a concurrent join has already evicted the sender and made room.
      if (!(error instanceof EastGuardError) || error.code !== 'UNKNOWN_MEMBER') throw error
    })
  }

  /** Several members may evict the same peer; only the message that took effect is reported. */
  private reportEviction(group: string, offset: number, update: GroupUpdate): void {
    const change = 'changes' in update ? update.changes[0] : undefined
    if (change?.offset !== offset || change.message.kind !== 'evict') return
    for (const { memberId } of change.message.targets) {
      timeoutCounter(this.ports.metrics)('group_session')
      this.ports.log.warn('removed a member of a group: session timeout', { group, memberId })
    }
  }

  private async watch({ group, version }: WatchRequest): Promise<GroupUpdate> {
    checkGroupName(group)
    await this.awaitLeader(group)
    return await this.read(group, (table, nextOffset) => {
      const update = table.updateSince(group, version, nextOffset)
      return 'changes' in update && update.changes.length === 0
        ? this.nextChange(group, version)
        : update
    })
  }

  /** During a fail-over, a member is sent to the next leader, and not to the one that is down. */
  private async awaitLeader(group: string): Promise<void> {
    const partition = groupPartition(group)
    if (this.topics.leads(ASSIGNMENTS_TOPIC, partition)) return
    const { topicId } = await this.topics.ensure(ASSIGNMENTS_TOPIC)
    await this.topics.leaders.settleForClient({ topicId, partition })
  }

  private nextChange(group: string, version: number): Promise<GroupUpdate> {
    return new Promise((resolve) => {
      const watchers = this.watchers.get(group) ?? new Set()
      const finish = (update: GroupUpdate): void => {
        timer.cancel()
        watchers.delete(watcher)
        if (watchers.size === 0) this.watchers.delete(group)
        resolve(update)
      }
      const watcher: Watcher = {
        notify: (table, nextOffset) => finish(table.updateSince(group, version, nextOffset)),
        end: () => finish({ changes: [] }),
      }
      const waitMs =
        GROUP_WATCH_MS - ((this.ports.clock.monotonic() + GROUP_WATCH_MS) % WATCH_EXPIRY_STEP_MS)
      const timer = this.ports.clock.after(waitMs, watcher.end)
      this.watchers.set(group, watchers.add(watcher))
    })
  }

  private read<T>(group: string, view: View<T>): Promise<T> {
    const partition = groupPartition(group)
    return this.topics.read(
      ASSIGNMENTS_TOPIC,
      partition,
      GROUPS_SECTION,
      this.observing(group, view),
    )
  }

  /** See SystemTopics.readLocal. */
  private readLocal<T>(group: string, view: View<T>): Promise<T> {
    const observing = this.observing(group, view)
    return this.topics.readLocal(
      ASSIGNMENTS_TOPIC,
      groupPartition(group),
      GROUPS_SECTION,
      observing,
    )
  }

  private observing<T>(group: string, view: View<T>): View<T> {
    return (table, nextOffset) => {
      this.agesOf(group).observe(nextOffset, this.ports.clock.monotonic())
      return view(table, nextOffset)
    }
  }

  private agesOf(group: string): HeartbeatAges {
    return this.ages[groupPartition(group)] as HeartbeatAges
  }

  /** Dates the heartbeats from before a restart or fail-over, even if no request arrives. */
  private observeLedPartitions(): void {
    const { clock } = this.ports
    for (const [partition, ages] of this.ages.entries()) {
      if (!this.topics.leads(ASSIGNMENTS_TOPIC, partition)) continue
      ages.onLeading(clock.monotonic())
      ages.observe(this.topics.firstOpenOffset(ASSIGNMENTS_TOPIC, partition), clock.monotonic())
    }
  }
}
