// Coordinates the Kafka groups whose offsets partition this broker leads. Only groups with members
// stay in memory. Each request first reads the stored group, behind a barrier that stops a replaced
// coordinator. A commit needs the barrier only if it appends nothing.

import { assert } from '../../../base/assert.ts'
import { toHex } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { LogRateLimiter } from '../../../base/limits/log-rate-limiter.ts'
import { repeat } from '../../../base/periodic-task.ts'
import type { Scope } from '../../../base/scope.ts'
import { checkFetch } from '../../../core/kafka-group/consumer/offset-checks.ts'
import {
  type AnyGroupSnapshot,
  type HeartbeatResult,
  isConsumerGroup,
  JOIN_EPOCH,
  phaseOf,
} from '../../../model/group/consumer-group.ts'
import {
  CONSUMER_PROTOCOL_TYPE,
  type GroupStatus,
  type JoinRequest,
  type MemberCommit,
} from '../../../model/group/kafka-group.ts'
import type { StoredGroup } from '../../../model/group/offsets.ts'
import { SYSTEM_PARTITIONS } from '../../../model/segment/state-section.ts'
import { groupPartition, OFFSETS_TOPIC } from '../../../model/topic/system-topics.ts'
import type { KafkaGroupListing, KafkaGroupsApi, ViewedHeartbeat } from '../../api/kafka-groups.ts'
import { throwIfStopped } from '../../common/errors.ts'
import type { BrokerPorts } from '../../common/options.ts'
import type { SystemTopics, TransactionalAppend } from '../../system/system-topics.ts'
import type { OffsetCoordinator } from '../offset-coordinator.ts'
import { GROUP_LEADERSHIP_CHECK_MS, GROUP_RESCAN_MS } from '../timings.ts'
import { type CommitDeps, commitOffsets } from './commits.ts'
import { type LeaderChange, onLeaderChanges } from './leader-changes.ts'
import { LoadedGroup, type Operation } from './loaded-group.ts'
import { fromNative, fromStored } from './record.ts'
import type { LeftGroup, SessionHandover } from './session-handover.ts'
import { SubscriptionResolver } from './subscription-resolver.ts'
import type { Listing, TopicSource } from './topic-changes.ts'

const LOADED_GROUPS_MAX = 20_000
const WARNING_INTERVAL_MS = 10_000
const WARNED_GROUPS_MAX = 16
const ID_PREFIX_CHARS_MAX = 64

export type GroupStore = Pick<
  OffsetCoordinator,
  | 'load'
  | 'loadLocal'
  | 'decide'
  | 'save'
  | 'commit'
  | 'put'
  | 'reset'
  | 'groupsIn'
  | 'localGroups'
  | 'membersOf'
>
type Topics = Pick<SystemTopics, 'leads'>
type Ports = Pick<BrokerPorts, 'clock' | 'log' | 'metrics' | 'random'>

export class KafkaGroupCoordinator {
  readonly api: KafkaGroupsApi = {
    join: ({ principal }, request) =>
      this.runAs(principal?.name, request.group, (core, now, reply) =>
        core.join(request, this.newMemberId(request), now, reply),
      ),
    sync: ({ principal }, request) =>
      this.runAs(principal?.name, request.group, (core, now, reply) =>
        core.sync(request, now, reply),
      ),
    heartbeat: (_context, request) =>
      this.run(request.group, (core, now, reply) => reply(core.heartbeat(request, now)), false),
    leave: (_context, { group, members }) =>
      this.run(group, (core, now, reply) => reply(core.leave(members, now))),
    commit: ({ principal }, request) =>
      commitOffsets(this.commitDeps, request, { user: principal?.name }),
    consumerHeartbeat: ({ principal }, request) => this.consumerHeartbeat(request, principal?.name),
    checkFetch: (_context, { group, memberId, generationId }) =>
      this.run(
        group,
        ({ consumer }, _now, reply) =>
          reply(consumer ? checkFetch(consumer, memberId, generationId) : 'NONE'),
        false,
      ),
    describe: async (_context, group) => this.describe(group, await this.read(group)),
    listLocal: () => this.list(),
  }
  private readonly ports: Ports
  private readonly store: GroupStore
  private readonly topics: Topics
  private readonly resolver: SubscriptionResolver
  private readonly handover: SessionHandover | undefined
  private readonly commitDeps: CommitDeps
  private readonly loaded = new Map<string, LoadedGroup>()
  /** How many of the loaded groups each user's requests have loaded. */
  private readonly loadedByUser = new Map<string, number>()
  private readonly saveWarnings = new LogRateLimiter(WARNING_INTERVAL_MS, WARNED_GROUPS_MAX)
  /** When to look for unloaded groups next, for each partition in use here. */
  private readonly scanAt = new Map<number, number>()
  /** By group and member, its latest consumer heartbeat while that is being served. */
  private readonly heartbeats = new Map<string, ViewedHeartbeat>()
  private readonly scope: Scope

  constructor(
    scope: Scope,
    ports: Ports,
    store: GroupStore,
    topics: Topics,
    metadata: TopicSource,
    listing: Listing,
    handover?: SessionHandover,
  ) {
    this.scope = scope
    this.handover = handover
    this.ports = ports
    this.store = store
    this.topics = topics
    this.resolver = new SubscriptionResolver(metadata, listing, scope)
    this.commitDeps = {
      store,
      read: (group) => this.read(group, store.loadLocal(group)),
      open: (group, stored) => this.open(group, stored),
    }
    scope.onStop(onLeaderChanges(metadata, (changes) => this.onLeaderChanges(changes)))
    if (handover !== undefined) handover.onReceived = (...sessions) => this.onHandover(...sessions)
    repeat(scope, { intervalMs: GROUP_LEADERSHIP_CHECK_MS, aligned: true }, () => {
      for (let partition = 0; partition < SYSTEM_PARTITIONS; partition++)
        this.checkLeadership(partition)
      this.resolver.changes.sweep()
    })
    scope.onStop(() => {
      for (const loaded of this.loaded.values()) loaded.unload()
    })
  }

  /** Resolves once the group's changes so far are stored, or have failed to be. */
  async whenSaved(group: string): Promise<void> {
    const saved = this.loaded.get(group)?.run<void>((_core, _now, reply) => reply(), false)
    await Promise.allSettled([saved])
  }

  private async run<Result>(
    group: string,
    operation: Operation<Result>,
    changesMembers: boolean = true,
  ): Promise<Result> {
    return this.open(group, await this.read(group)).run(operation, changesMembers)
  }

  /** Like `run`, for a request that can make the group grow. */
  private async runAs<Result>(
    user: string | undefined,
    group: string,
    operation: Operation<Result>,
  ): Promise<Result> {
    const loaded = this.open(group, await this.read(group), user)
    loaded.user = user
    return loaded.run(operation, true)
  }

  private async read(
    group: string,
    loading: Promise<StoredGroup | undefined> = this.store.load(group),
  ): Promise<StoredGroup | undefined> {
    try {
      const stored = await loading
      const loaded = this.loaded.get(group)
      if (loaded?.isOutdated(stored) === true) loaded.unload()
      return stored
    } catch (error) {
      // Unloading the group stops its session timers, which must not expire while heartbeats cannot
      // be served.
      this.loaded.get(group)?.unload()
      throw error
    }
  }

  private open(group: string, stored: StoredGroup | undefined, user?: string): LoadedGroup {
    const known = this.loaded.get(group)
    if (known !== undefined) return known
    throwIfStopped(this.scope)
    if (!stored?.members.length) this.checkRoom(user)
    this.countLoaded(user, 1)
    const partition = groupPartition(group)
    const onUnloaded = (): void => {
      assert(this.loaded.get(group) === loaded, 'a group is loaded once')
      this.loaded.delete(group)
      this.countLoaded(user, -1)
      if (!loaded.core.isIdle || loaded.core.revision > 0) this.scanAt.set(partition, 0)
      if (!loaded.core.isIdle) this.handover?.onUnloaded(partition)
    }
    const loaded = new LoadedGroup(group, stored, {
      ports: this.ports,
      store: this.store,
      lookUp: (name) => this.resolver.changes.lookUp(name),
      onSaveFailed: (error) => this.onSaveFailed(group, error),
      onUnloaded,
    })
    this.loaded.set(group, loaded)
    loaded.resumeSessions(this.handover?.take(partition, group))
    if (!this.scanAt.has(partition)) this.scanAt.set(partition, 0)
    return loaded
  }

  /**
   * Throws NOT_READY if no further group may be loaded. One user may take at most half of the
   * capacity that the other users leave free.
   */
  private checkRoom(user: string | undefined): void {
    const free = LOADED_GROUPS_MAX - this.loaded.size
    const held = user === undefined ? 0 : (this.loadedByUser.get(user) ?? 0)
    if (held < free) return
    const message =
      free > 0
        ? `user '${user}' already has ${held} active groups on this broker`
        : `this broker already has ${LOADED_GROUPS_MAX} active groups`
    throw new EastGuardError('NOT_READY', message)
  }

  private countLoaded(user: string | undefined, change: number): void {
    if (user === undefined) return
    const count = (this.loadedByUser.get(user) ?? 0) + change
    if (count === 0) this.loadedByUser.delete(user)
    else this.loadedByUser.set(user, count)
  }

  /**
   * Logs why a save failed, because Kafka's responses cannot carry the reason. The warnings are
   * rate-limited, because a client can repeat a refused request at will.
   */
  private onSaveFailed(group: string, err: unknown): void {
    const { log, clock } = this.ports
    const message = 'could not save a Kafka group'
    if (err instanceof EastGuardError && err.retriable) return log.debug(message, { group, err })
    const suppressed = this.saveWarnings.next(group, clock.monotonic())
    if (suppressed !== undefined) log.warn(message, { group, err, suppressed })
  }

  private newMemberId({
    groupInstanceId,
    clientId,
  }: Pick<JoinRequest, 'groupInstanceId' | 'clientId'>): string {
    const prefix = (groupInstanceId ?? clientId)
      .slice(0, ID_PREFIX_CHARS_MAX)
      .replace(/[^\w.-]/g, '_')
    return `${prefix}-${toHex(this.ports.random.bytes(16))}`
  }

  commitInTransaction(
    request: MemberCommit,
    transaction: TransactionalAppend,
    user: string | undefined,
  ): Promise<GroupStatus> {
    return commitOffsets(
      this.commitDeps,
      { ...request, mayHaveMemberEpoch: true },
      { user, transaction },
    )
  }

  /** A heartbeat may wait for lookups. If its member's next one overtakes it, it is out of date. */
  private async consumerHeartbeat(
    request: ViewedHeartbeat,
    user: string | undefined,
  ): Promise<HeartbeatResult> {
    const { heartbeats } = this
    const key = JSON.stringify([request.group, request.memberId])
    const isLatest = (): boolean => request.memberId === '' || heartbeats.get(key) === request
    heartbeats.set(key, request)
    try {
      return await this.serveHeartbeat(request, user, isLatest)
    } finally {
      if (isLatest()) heartbeats.delete(key)
    }
  }

  private async serveHeartbeat(
    request: ViewedHeartbeat,
    user: string | undefined,
    isLatest: () => boolean,
  ): Promise<HeartbeatResult> {
    const { group, mayDescribe = () => true } = request
    let stored = await this.read(group)
    const confirmed = new Set<string>()
    const lookups = this.resolver.prepare(request, stored, this.loaded.get(group), confirmed)
    if (lookups !== undefined) {
      if ('status' in lookups) return lookups
      await lookups
      stored = await this.read(group)
    }
    // A forwarding broker does not retry STALE_EPOCH. A retry would apply this heartbeat after the
    // later one.
    if (!isLatest())
      throw new EastGuardError('STALE_EPOCH', 'the member has sent a later heartbeat')
    this.resolver.checkConversion(request, stored, this.loaded.get(group), confirmed)
    const viewer = { user: user ?? '', mayDescribe }
    const resolved = {
      ...request,
      memberId: request.memberId || this.newMemberId(request),
      user: viewer.user,
      matchesOf: (pattern: string) => this.resolver.matchesOf(pattern, viewer),
    }
    const loaded = this.open(group, stored, user)
    loaded.user = user
    return await loaded.run(
      (core, now, reply) => reply(core.consumerHeartbeat(resolved, now)),
      request.memberEpoch === JOIN_EPOCH,
    )
  }

  private async describe(
    group: string,
    stored: StoredGroup | undefined,
  ): Promise<AnyGroupSnapshot | undefined> {
    if (stored?.kind === 'native') return fromNative(await this.store.membersOf(stored))
    return this.loaded.get(group)?.core.snapshot(true) ?? (stored && fromStored(stored))
  }

  private async list(): Promise<KafkaGroupListing[]> {
    const stored = new Map(
      (await this.store.localGroups()).map(({ header }) => [header.group, header]),
    )
    const listings: KafkaGroupListing[] = []
    for (const group of new Set([...stored.keys(), ...this.loaded.keys()])) {
      const found = await this.describe(group, stored.get(group))
      if (found === undefined) continue
      listings.push(
        isConsumerGroup(found)
          ? { group, type: 'consumer', phase: phaseOf(found), protocolType: CONSUMER_PROTOCOL_TYPE }
          : { group, type: 'classic', phase: found.phase, protocolType: found.protocolType },
      )
    }
    return listings
  }

  private checkLeadership(partition: number): void {
    const { clock, log } = this.ports
    if (this.topics.leads(OFFSETS_TOPIC, partition)) {
      if (clock.monotonic() < (this.scanAt.get(partition) ?? 0)) return
      this.scanAt.set(partition, clock.monotonic() + GROUP_RESCAN_MS)
      this.loadActiveGroups(partition).catch((error: unknown) => {
        this.scanAt.set(partition, 0)
        log.debug('could not load Kafka groups; retrying', { partition, err: error })
      })
    } else {
      this.unloadGroups(partition)
      this.scanAt.delete(partition)
    }
  }

  /**
   * Unloads the groups of the partitions whose leader has changed. Their loaded state may become
   * outdated, because another coordinator can renew sessions and raise epochs without saving the
   * group.
   */
  private onLeaderChanges(changes: readonly LeaderChange[]): void {
    const now = this.ports.clock.monotonic()
    const left = new Map(changes.map(({ partition }): [number, LeftGroup[]] => [partition, []]))
    for (const [group, loaded] of this.loaded) {
      const { core, partition } = loaded
      if (!left.has(partition)) continue
      left.get(partition)?.push([group, () => core.silences(now)])
      loaded.unload()
    }
    for (const change of changes)
      this.handover?.onLeaderChange(change, left.get(change.partition) ?? [])
  }

  private onHandover(partition: number, groups: readonly string[]): void {
    if (this.scope.stopped) return
    for (const group of groups)
      this.loaded.get(group)?.resumeSessions(this.handover?.take(partition, group))
    // The partition's groups are loaded now, because sessions expire only while their group is
    // loaded.
    this.checkLeadership(partition)
  }

  private unloadGroups(partition: number): void {
    if (!this.scanAt.has(partition)) return
    for (const loaded of this.loaded.values()) if (loaded.partition === partition) loaded.unload()
  }

  /** Starts the sessions of saved members, so that they expire even if no request ever arrives. */
  private async loadActiveGroups(partition: number): Promise<void> {
    for (const { header } of await this.store.groupsIn(partition)) {
      const { group, members } = header
      if (members.length === 0) continue
      const stored = await this.read(group, this.store.loadLocal(group))
      await this.open(group, stored).run<void>((_core, _now, reply) => reply(), false)
    }
  }
}
