// Keeps a consumer in its group: joins, keeps the subscription current, and rejoins after eviction.

import { toHex } from '../../base/bytes.ts'
import { hasCode } from '../../base/has-code.ts'
import { backoffMs, type Deadline, deadlineIn, sleep } from '../../base/timing.ts'
import type { GroupState } from '../../core/group/group-state.ts'
import {
  MEMBER_NAME_MAX,
  type MemberProfile,
  partitionKey,
  type SubscribedTopic,
} from '../../model/group/membership.ts'
import { groupWatch } from '../../wire/native/groups.ts'
import type { Cluster } from '../network/cluster.ts'
import { withRunningTime } from '../suspension.ts'
import { BlockMeter } from './block-meter.ts'
import { GroupChannel } from './channel.ts'
import { GroupStart } from './group-start.ts'
import { isTransient, MemberOffsets } from './member-offsets.ts'
import type { OwnedPartition } from './owned-partition.ts'
import { type RebalanceEvents, Rebalancer } from './rebalancer.ts'
import { GroupSession } from './session.ts'
import type { GroupSettings } from './settings.ts'
import { Subscription, sameTopics } from './subscription.ts'
import {
  EVENT_LOOP_BLOCK_MS_MAX,
  LEAVE_TIMEOUT_MS,
  PEER_CHECK_MS,
  REJOIN_BACKOFF_MS_MAX,
  REJOIN_BACKOFF_MS_MIN,
  STABLE_SESSION_MS,
} from './timings.ts'

interface MemberEvents extends RebalanceEvents {
  /** The lease or the group has changed. */
  onProgress(): void
}

/** Follows the group's state, and can keep the member from taking partitions. */
export interface MemberPolicy {
  /** Called for each state in turn, before the member acts on it. */
  onState(state: GroupState, memberId: number, followsGap: boolean): void
  /** The part of its subscription that the member announces. Asked at each refresh of the topics. */
  topicsToRead(
    topics: readonly SubscribedTopic[],
    state: GroupState,
    memberId: number,
  ): readonly SubscribedTopic[]
}

export class Member {
  readonly offsets: MemberOffsets
  session: GroupSession | undefined
  rebalancer: Rebalancer | undefined
  /** Set it before `start`. */
  policy: MemberPolicy | undefined
  /** Runs at `close`, once all partitions are given up. It must not reject. */
  onLeave: ((deadline: Deadline) => Promise<void>) | undefined
  private readonly cluster: Cluster
  private readonly settings: GroupSettings
  private readonly events: MemberEvents
  private readonly channel: GroupChannel
  private readonly subscription: Subscription
  private profile: MemberProfile
  private readonly closed = new AbortController()
  private topics: readonly SubscribedTopic[] = []
  /** The subscribed topics when the consumer started. */
  private initialTopics: readonly SubscribedTopic[] = []
  private evictions = 0
  private hasBlocked = false

  constructor(cluster: Cluster, settings: GroupSettings, events: MemberEvents) {
    this.cluster = cluster
    this.settings = settings
    this.events = events
    this.subscription = new Subscription(cluster, settings)
    this.channel = new GroupChannel(cluster, settings)
    this.offsets = new MemberOffsets(cluster, settings)
    this.profile = {
      consumerId: toHex(cluster.ports.random.bytes(12)),
      instanceId: settings.instanceId,
      clientName: cluster.settings.clientName.slice(0, MEMBER_NAME_MAX),
      sessionTimeoutMs: settings.sessionTimeoutMs,
    }
  }

  get topicCount(): number {
    return Math.max(1, this.topics.length)
  }

  hasLease(nowMs: number): boolean {
    return this.session !== undefined && nowMs < this.session.liveness.leaseEndMs
  }

  /** Whether that many evicted peers may be blocked. A supervisor would have replaced crashed ones. */
  mayHaveBlockedPeers(count: number): boolean {
    return this.hasBlocked || (this.session?.missingPeers ?? 0) >= count
  }

  start(): void {
    this.background(this.firstJoin())
  }

  /** Makes the partition's next automatic commit now. */
  commitSoon(owned: OwnedPartition): void {
    const { session } = this
    session?.background(this.offsets.commitSoon(owned, session.signal))
  }

  /** Runs a task whose signal fires at `close`. An earlier failure of it fails the consumer. */
  untilClosed(task: (signal: AbortSignal) => Promise<void>): void {
    this.background(task(this.closed.signal))
  }

  /** Never rejects. */
  async close(keepMembership: boolean): Promise<void> {
    this.closed.abort()
    await this.rebalancer?.close().catch((err: unknown) => {
      if (this.session?.signal.aborted === true) return
      this.cluster.ports.log.warn('could not commit offsets on close', {
        group: this.settings.group,
        err,
      })
    })
    const deadline = deadlineIn(this.cluster.ports.clock, LEAVE_TIMEOUT_MS)
    await Promise.all([this.onLeave?.(deadline), this.session?.leave(keepMembership, deadline)])
  }

  private async firstJoin(): Promise<void> {
    const { cluster, settings } = this
    const what = `joining group '${settings.group}'`
    const { requestTimeoutMs } = cluster.settings
    await withRunningTime(
      cluster.ports.clock,
      requestTimeoutMs,
      this.closed.signal,
      async (deadline) => {
        await cluster.discover(what, deadline)
        await cluster.checkSeeds(what, deadline)
        this.topics = await this.subscription.topics(true, deadline)
      },
    )
    this.initialTopics = this.topics
    this.join(false, requestTimeoutMs)
  }

  private join(rejoin: boolean, timeoutMs: number): void {
    if (this.closed.signal.aborted) return
    const { settings, events, profile, topics } = this
    const { ports } = this.cluster
    const startMs = ports.clock.monotonic()
    const session: GroupSession = new GroupSession(
      ports,
      settings,
      this.channel,
      { kind: 'join', profile, topics, rejoin },
      {
        onJoined: (state) => start.onJoined(state),
        onState: (followsGap) => this.policy?.onState(session.state, session.memberId, followsGap),
        onChange: () => {
          rebalancer.reconcile()
          events.onProgress()
        },
        onHeartbeat: () => {
          if (rebalancer.hasProbationEnded) rebalancer.reconcile()
          events.onProgress()
        },
        onError: (error) =>
          this.background(
            this.recover(rebalancer, error, ports.clock.monotonic() - startMs, meter.blockedMs),
          ),
      },
    )
    const meter: BlockMeter = new BlockMeter(
      ports.clock,
      session.liveness.heartbeatMs,
      session.signal,
    )
    const start: GroupStart = new GroupStart(this.cluster, settings, session, this.initialTopics)
    const rebalancer: Rebalancer = new Rebalancer(
      ports,
      settings,
      session,
      start,
      this.offsets,
      events,
    )
    this.session = session
    this.rebalancer = rebalancer
    session.background(session.join(timeoutMs).then(() => this.followTopics(session)))
    session.background(rebalancer.commitPeriodically())
  }

  private async recover(
    rebalancer: Rebalancer,
    error: unknown,
    durationMs: number,
    blockedMs: number,
  ): Promise<void> {
    await rebalancer.abandon()
    if (!hasCode(error, 'UNKNOWN_MEMBER')) throw error
    const { clock, log } = this.cluster.ports
    const { group, reading } = this.settings
    const { uncommitted } = rebalancer
    const wasBlocked =
      blockedMs > 0 && blockedMs <= EVENT_LOOP_BLOCK_MS_MAX && uncommitted.length > 0
    // A peer started the same work about one session later, and so ends it that much later.
    const peerDoneMs = clock.monotonic() + 2 * Math.min(blockedMs, this.profile.sessionTimeoutMs)
    if (wasBlocked) this.onBlocked(blockedMs)
    const { sessionTimeoutMs } = this.profile
    this.evictions = durationMs > STABLE_SESSION_MS + sessionTimeoutMs ? 1 : this.evictions + 1
    const delayMs =
      this.evictions === 1
        ? 0
        : backoffMs(this.evictions - 1, REJOIN_BACKOFF_MS_MIN, REJOIN_BACKOFF_MS_MAX)
    log.warn(
      'the consumer missed its heartbeats and was evicted; rejoining. If the event loop blocks, raise sessionTimeoutMs',
      { group, sessionTimeoutMs, blockedMs: Math.round(blockedMs), backoffMs: delayMs },
    )
    await sleep(clock, delayMs, this.closed.signal)
    if (wasBlocked && (await this.waitForPeers(peerDoneMs, new Set(uncommitted))))
      this.onBlocked(blockedMs)
    this.join(true, reading.unavailableTimeoutMs)
  }

  /** A longer session delays the fail-over after a crash, so a single block does not change it. */
  private onBlocked(blockedMs: number): void {
    const sessionTimeoutMs = Math.max(this.profile.sessionTimeoutMs, Math.ceil(2 * blockedMs))
    if (this.hasBlocked) this.profile = { ...this.profile, sessionTimeoutMs }
    this.hasBlocked = true
  }

  /**
   * Stays out of the group until `atMs`, unless it is empty. The record that blocked this member now
   * blocks its next owner, and evicting that one would run the record a third time. Resolves with
   * whether an owner of one of `partitions` has dropped out too, as the next would without a longer session.
   */
  private async waitForPeers(atMs: number, partitions: ReadonlySet<string>): Promise<boolean> {
    const { clock } = this.cluster.ports
    const { signal } = this.closed
    const request = { group: this.settings.group, version: -1 }
    const owners = new Set<number>()
    try {
      while (clock.monotonic() < atMs) {
        const { response } = await this.channel.call(groupWatch, request, { atMs, signal })
        if ('members' in response) {
          const members = new Set(response.members.map(({ memberId }) => memberId))
          if (members.size === 0) return false
          if ([...owners].some((id) => !members.has(id))) return true
          for (const owner of response.owners)
            if (partitions.has(partitionKey(owner))) owners.add(owner.memberId)
        }
        await sleep(clock, PEER_CHECK_MS, signal)
      }
    } catch (error) {
      if (!isTransient(error)) throw error
    }
    return false
  }

  private async followTopics(session: GroupSession): Promise<void> {
    const { cluster, settings } = this
    for (;;) {
      await sleep(cluster.ports.clock, settings.metadataRefreshMs, session.signal)
      try {
        this.topics = await this.subscription.topics(false, this.deadline(session.signal))
      } catch (error) {
        if (!isTransient(error)) throw error
      }
      const { state, memberId } = session
      const topics = this.policy?.topicsToRead(this.topics, state, memberId) ?? this.topics
      const published = state.members.get(memberId)?.topics ?? []
      if (sameTopics(topics, published)) continue
      const ids = new Set(this.topics.map(({ topicId }) => topicId))
      for (const { name, topicId } of published)
        if (!ids.has(topicId))
          cluster.ports.log.warn('a subscribed topic was deleted', {
            group: settings.group,
            topic: name,
          })
      await session.publish({ kind: 'subscribe', topics })
    }
  }

  private background(task: Promise<void>): void {
    task.catch((error: unknown) => {
      if (!this.closed.signal.aborted) this.events.onError(error)
    })
  }

  private deadline(signal: AbortSignal): Deadline {
    return deadlineIn(this.cluster.ports.clock, this.cluster.settings.requestTimeoutMs, signal)
  }
}
