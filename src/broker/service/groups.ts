// Appends group messages to the assignments topic and serves each group its own changes.

import { utf8 } from '../../base/bytes.ts'
import { ByteWriter } from '../../base/cursor.ts'
import { GROUPS_SECTION, type GroupTable } from '../../core/group/group-table.ts'
import {
  type GroupUpdate,
  type PublishRequest,
  type PublishResult,
  WATCH_MS,
  type WatchRequest,
} from '../../model/group-membership.ts'
import { writeGroupMessage } from '../../model/group-membership-codec.ts'
import { checkGroupName } from '../../model/group-name.ts'
import type { GroupMember } from '../../model/offsets.ts'
import { ASSIGNMENTS_TOPIC, groupPartition } from '../../model/system-topics.ts'
import type { GroupsApi } from '../api/groups.ts'
import type { BrokerPorts } from '../common/options.ts'
import { timeoutCounter } from '../common/timeouts.ts'
import type { SystemTopics } from '../system/system-topics.ts'

/** Idle watches end at multiples of this, so that one wake-up answers many. */
const EXPIRY_STEP_MS = 100
/** How long members have to reconnect after a roll or fail-over before they count as timed out. */
const RECONNECT_MS = 5000
/** The longest outage that is excused in this way. */
const OUTAGE_MS_MAX = 60_000

type View<T> = (table: GroupTable, nextOffset: number) => T

export class GroupService {
  readonly api: GroupsApi = {
    publish: (_context, request) => this.publish(request),
    watch: (_context, request) => this.watch(request),
  }
  private readonly topics: SystemTopics
  private readonly ports: BrokerPorts
  /** Bounded by the listeners' limits on requests in flight. */
  private readonly watchers = new Map<string, Set<View<void>>>()

  constructor(topics: SystemTopics, ports: BrokerPorts) {
    this.topics = topics
    this.ports = ports
  }

  /** The members whose session has not timed out. Rejects with NOT_LEADER on other brokers. */
  liveMembers(group: string): Promise<GroupMember[]> {
    return this.read(group, (table) => {
      const state = table.get(group)
      if (state === undefined) return []
      const owned = new Map<string, number[]>()
      for (const { memberId, topicId, partition } of state.owners.values()) {
        const key = `${memberId}:${topicId}`
        const partitions = owned.get(key) ?? []
        partitions.push(partition)
        owned.set(key, partitions)
      }
      const nowMs = this.ports.clock.wall()
      const openedAtMs = this.topics.openedAtMs(ASSIGNMENTS_TOPIC, groupPartition(group))
      const isLive = (heartbeatMs: number, timeoutMs: number): boolean => {
        const excused = heartbeatMs < openedAtMs && nowMs - openedAtMs < RECONNECT_MS
        return nowMs - heartbeatMs < timeoutMs + (excused ? OUTAGE_MS_MAX : 0)
      }
      return [...state.members.values()]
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

  private async publish({
    group,
    version,
    previousHeartbeat,
    message,
  }: PublishRequest): Promise<PublishResult> {
    checkGroupName(group)
    const w = new ByteWriter()
    writeGroupMessage(w, message)
    const offset = await this.topics.append(
      ASSIGNMENTS_TOPIC,
      groupPartition(group),
      utf8(group),
      w.finish(),
    )
    return this.read(group, (table, nextOffset) => {
      const state = table.get(group)
      if (state === undefined || state.version === offset)
        for (const notify of this.watchers.get(group) ?? []) notify(table, nextOffset)
      if (message.kind === 'evict')
        this.reportEviction(group, offset, table.updateSince(group, offset - 1, nextOffset))
      return {
        offset,
        memberId: state?.senderOf(message)?.memberId ?? -1,
        update: table.updateSince(group, version, nextOffset),
        silent: state?.silentSince(previousHeartbeat) ?? [],
      }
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
    return await this.read(group, (table, nextOffset) => {
      const update = table.updateSince(group, version, nextOffset)
      return 'changes' in update && update.changes.length === 0
        ? this.nextChange(group, version)
        : update
    })
  }

  private nextChange(group: string, version: number): Promise<GroupUpdate> {
    return new Promise((resolve) => {
      const watchers = this.watchers.get(group) ?? new Set()
      const finish = (update: GroupUpdate): void => {
        timer.cancel()
        watchers.delete(notify)
        if (watchers.size === 0) this.watchers.delete(group)
        resolve(update)
      }
      const notify: View<void> = (table, nextOffset) =>
        finish(table.updateSince(group, version, nextOffset))
      const waitMs = WATCH_MS - ((this.ports.clock.monotonic() + WATCH_MS) % EXPIRY_STEP_MS)
      const timer = this.ports.clock.after(waitMs, () => finish({ changes: [] }))
      this.watchers.set(group, watchers.add(notify))
    })
  }

  private read<T>(group: string, view: View<T>): Promise<T> {
    return this.topics.read(ASSIGNMENTS_TOPIC, groupPartition(group), GROUPS_SECTION, view)
  }
}
