// Coordinates the Kafka groups whose offsets partition this broker leads. Only groups with members
// stay in memory. Each request first reads the stored group, which requires the leader lease.

import { toHex } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { LogRateLimiter } from '../../../base/log-rate-limiter.ts'
import type {
  GroupSnapshot,
  GroupStatus,
  JoinRequest,
  MemberRequest,
} from '../../../model/group/kafka-group.ts'
import type { OffsetCommit, StoredGroup } from '../../../model/group/offsets.ts'
import { SYSTEM_PARTITIONS } from '../../../model/segment/state-section.ts'
import { groupPartition, OFFSETS_TOPIC } from '../../../model/topic/system-topics.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { KafkaGroupListing, KafkaGroupsApi } from '../../api/kafka-groups.ts'
import { msUntilAlignedTick } from '../../common/aligned-tick.ts'
import type { BrokerPorts } from '../../common/options.ts'
import type { OffsetCoordinator } from '../offset-coordinator.ts'
import type { SystemTopics, TransactionalAppend } from '../system-topics.ts'
import { LoadedGroup, type Operation } from './loaded-group.ts'
import { fromNative, fromStored } from './record.ts'

const LEADERSHIP_CHECK_MS = 1000
/** Covers leadership that moved away and back between two checks. */
const RESCAN_MS = 60_000
const LOADED_GROUPS_MAX = 20_000
const WARNING_INTERVAL_MS = 10_000
const WARNED_GROUPS_MAX = 16
const ID_PREFIX_CHARS_MAX = 64

export type GroupStore = Pick<
  OffsetCoordinator,
  'load' | 'save' | 'commit' | 'put' | 'reset' | 'groupsIn' | 'localGroups' | 'membersOf'
>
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
    commit: ({ principal }, request) => this.commit(request, request.offsets, principal?.name),
    describe: async (_context, group) => this.describe(group, await this.read(group)),
    listLocal: () => this.list(),
  }
  private readonly ports: Ports
  private readonly store: GroupStore
  private readonly topics: Pick<SystemTopics, 'leads'>
  private readonly loaded = new Map<string, LoadedGroup>()
  /** How many of the loaded groups each user's requests have loaded. */
  private readonly loadedByUser = new Map<string, number>()
  private readonly saveWarnings = new LogRateLimiter(WARNING_INTERVAL_MS, WARNED_GROUPS_MAX)
  /** When to look for unloaded groups next, for each partition in use here. */
  private readonly scanAt = new Map<number, number>()
  private timer: Timer
  private isStopped = false

  constructor(ports: Ports, store: GroupStore, topics: Pick<SystemTopics, 'leads'>) {
    this.ports = ports
    this.store = store
    this.topics = topics
    this.timer = this.scheduleCheck()
  }

  stop(): void {
    this.isStopped = true
    this.timer.cancel()
    for (const loaded of this.loaded.values()) loaded.unload()
  }

  /** Resolves once the group's changes so far are stored, or have failed to be. */
  async whenSaved(group: string): Promise<void> {
    const saved = this.loaded.get(group)?.run<void>((_core, _now, reply) => reply(), false)
    await Promise.allSettled([saved])
  }

  private async run<Result>(
    group: string,
    operation: Operation<Result>,
    movesDeadline: boolean = true,
  ): Promise<Result> {
    return this.open(group, await this.read(group)).run(operation, movesDeadline)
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

  private async read(group: string): Promise<StoredGroup | undefined> {
    try {
      const stored = await this.store.load(group)
      const loaded = this.loaded.get(group)
      if (loaded?.isOutdated(stored) === true) loaded.unload()
      return stored
    } catch (error) {
      // Sessions must not run out while heartbeats cannot be served.
      this.loaded.get(group)?.unload()
      throw error
    }
  }

  private open(group: string, stored: StoredGroup | undefined, user?: string): LoadedGroup {
    const known = this.loaded.get(group)
    if (known !== undefined) return known
    if (this.isStopped) throw new EastGuardError('BROKER_STOPPED', 'the broker is stopping')
    if (!stored?.members.length) this.checkRoom(user)
    this.countLoaded(user, 1)
    const partition = groupPartition(group)
    const onUnloaded = (): void => {
      this.loaded.delete(group)
      this.countLoaded(user, -1)
      if (!loaded.core.isIdle || loaded.core.revision > 0) this.scanAt.set(partition, 0)
    }
    const loaded = new LoadedGroup(group, stored, {
      ports: this.ports,
      store: this.store,
      onSaveFailed: (error) => this.onSaveFailed(group, error),
      onUnloaded,
    })
    this.loaded.set(group, loaded)
    if (!this.scanAt.has(partition)) this.scanAt.set(partition, 0)
    return loaded
  }

  /** A user may load half of the groups that the others leave room for. */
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

  /** Kafka's responses have no room for the reason. Clients can repeat a refusal at will. */
  private onSaveFailed(group: string, err: unknown): void {
    const { log, clock } = this.ports
    const message = 'could not save a Kafka group'
    if (err instanceof EastGuardError && err.retriable) return log.debug(message, { group, err })
    const suppressed = this.saveWarnings.next(group, clock.monotonic())
    if (suppressed !== undefined) log.warn(message, { group, err, suppressed })
  }

  private newMemberId({ groupInstanceId, clientId }: JoinRequest): string {
    const prefix = (groupInstanceId ?? clientId)
      .slice(0, ID_PREFIX_CHARS_MAX)
      .replace(/[^\w.-]/g, '_')
    return `${prefix}-${toHex(this.ports.random.bytes(16))}`
  }

  private async commit(
    request: MemberRequest,
    commits: readonly OffsetCommit[],
    user: string | undefined,
  ): Promise<GroupStatus> {
    const { group, generationId: epoch } = request
    try {
      const isFromMember = request.memberId !== '' || request.groupInstanceId !== null
      if (epoch < 0 && !(isFromMember && (await this.hasMembers(group)))) {
        // A request without a valid offset is only checked, so that it creates no group.
        if (commits.length === 0)
          return (await this.hasMembers(group)) ? 'UNKNOWN_MEMBER_ID' : 'NONE'
        await this.store.reset({ group, kind: 'kafka', offsets: commits, user }, 'kafka')
        return 'NONE'
      }
      const stored = await this.read(group)
      if (stored === undefined) return 'ILLEGAL_GENERATION'
      const status = await this.open(group, stored).run<GroupStatus>(
        (core, now, reply) => reply(core.checkCommit(request, now)),
        false,
      )
      if (status !== 'NONE') return status
      const offsets = commits.map((commit) => ({ ...commit, epoch }))
      await this.store.commit(
        { group, incarnation: stored.incarnation, rewind: true, offsets, user },
        'kafka',
      )
      return 'NONE'
    } catch (error) {
      const code = error instanceof EastGuardError ? error.code : undefined
      if (code === 'GROUP_ACTIVE') return 'UNKNOWN_MEMBER_ID'
      if (code === 'STALE_EPOCH') return 'REBALANCE_IN_PROGRESS'
      throw error
    }
  }

  /** Unlike `commit`, it is accepted while the group waits for its assignment. */
  async commitInTransaction(
    request: MemberRequest & { readonly offsets: readonly OffsetCommit[] },
    transaction: TransactionalAppend,
    user: string | undefined,
  ): Promise<GroupStatus> {
    const { group, generationId: epoch, memberId, groupInstanceId } = request
    try {
      const stored = await this.read(group)
      const namesMember = memberId !== '' || groupInstanceId !== null
      if (epoch < 0 && !(namesMember && (stored?.members.length ?? 0) > 0)) {
        await this.store.put({ group, offsets: request.offsets, user, transaction })
        return 'NONE'
      }
      if (stored === undefined) return 'ILLEGAL_GENERATION'
      const status = await this.open(group, stored).run<GroupStatus>(
        (core, now, reply) => reply(core.checkCommit(request, now)),
        false,
      )
      if (status !== 'NONE' && status !== 'REBALANCE_IN_PROGRESS') return status
      const offsets = request.offsets.map((commit) => ({ ...commit, epoch }))
      const { incarnation } = stored
      await this.store.commit(
        { group, incarnation, rewind: true, offsets, user, transaction },
        'kafka',
      )
      return 'NONE'
    } catch (error) {
      const code = error instanceof EastGuardError ? error.code : undefined
      if (code === 'GROUP_ACTIVE') return 'UNKNOWN_MEMBER_ID'
      if (code === 'STALE_EPOCH') return 'ILLEGAL_GENERATION'
      throw error
    }
  }

  private async hasMembers(group: string): Promise<boolean> {
    return ((await this.read(group))?.members.length ?? 0) > 0
  }

  private async describe(
    group: string,
    stored: StoredGroup | undefined,
  ): Promise<GroupSnapshot | undefined> {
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
      if (found !== undefined)
        listings.push({ group, phase: found.phase, protocolType: found.protocolType })
    }
    return listings
  }

  private scheduleCheck(): Timer {
    const { clock } = this.ports
    return clock.after(msUntilAlignedTick(clock, LEADERSHIP_CHECK_MS), () => {
      for (let partition = 0; partition < SYSTEM_PARTITIONS; partition++)
        this.checkLeadership(partition)
      this.timer = this.scheduleCheck()
    })
  }

  private checkLeadership(partition: number): void {
    const { clock, log } = this.ports
    if (this.topics.leads(OFFSETS_TOPIC, partition)) {
      if (clock.monotonic() < (this.scanAt.get(partition) ?? 0)) return
      this.scanAt.set(partition, clock.monotonic() + RESCAN_MS)
      this.loadActiveGroups(partition).catch((error: unknown) => {
        this.scanAt.set(partition, 0)
        log.debug('could not load Kafka groups; retrying', { partition, err: error })
      })
    } else if (this.scanAt.has(partition)) {
      for (const [group, loaded] of this.loaded)
        if (groupPartition(group) === partition) loaded.unload()
      this.scanAt.delete(partition)
    }
  }

  /** Starts the sessions of saved members, so that they expire even if no request ever arrives. */
  private async loadActiveGroups(partition: number): Promise<void> {
    for (const { header } of await this.store.groupsIn(partition)) {
      if (header.members.length > 0)
        await this.run<void>(header.group, (_core, _now, reply) => reply(), false)
    }
  }
}
