// Serves the groups whose offsets partition this broker leads. Other groups get NOT_LEADER.
//
// A write that needs an inactive group reads the group's version, looks for members, and appends a
// command with that version. A member that starts in between changes it, and the command fails.

import { assert } from '../../base/assert.ts'
import { utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { featureLevel } from '../../core/metadata/features.ts'
import { unlessDeleted } from '../../core/metadata/pending-removals.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { encodeCommand, type OffsetCommand } from '../../core/offsets/commands.ts'
import {
  checkSize,
  isLackOfRoom,
  OFFSETS_SECTION,
  type OffsetStore,
} from '../../core/offsets/offset-store.ts'
import {
  type GroupState,
  otherKindActive,
  positionKey,
  positionOf,
} from '../../core/offsets/rules.ts'
import { FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import { groupActive, unknownGroup } from '../../model/group/errors.ts'
import { hasBacklog } from '../../model/group/lag.ts'
import { GROUP_PARTITIONS_MAX } from '../../model/group/membership.ts'
import { checkGroupName, isProducerGroup } from '../../model/group/name.ts'
import {
  type AdvanceRequest,
  type ClaimRequest,
  type ClaimResult,
  COMMIT_METADATA_BYTES_MAX,
  type CommitRequest,
  GROUP_BYTES_MAX,
  type GroupOffsets,
  type KafkaGroupOffsets,
  NO_LEADER_EPOCH,
  NO_OFFSET,
  NOT_STARTED,
  type OffsetCommit,
  type ResetRequest,
  type SaveGroupRequest,
  type StoredGroup,
  type TopicPartition,
  withLeaderEpoch,
} from '../../model/group/offsets.ts'
import type { ProgressPage } from '../../model/group/progress-messages.ts'
import type { GroupMember } from '../../model/group/summary.ts'
import type { TopicId } from '../../model/ids.ts'
import { SYSTEM_PARTITIONS } from '../../model/segment/state-section.ts'
import { groupPartition, OFFSETS_TOPIC } from '../../model/topic/system-topics.ts'
import type { BrokerPorts } from '../common/options.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { Uses } from '../rpc/service-parts.ts'
import type { SystemTopics, TransactionalAppend } from '../system/system-topics.ts'
import { IdleGroups } from './idle-groups.ts'
import { topicsInUse } from './kafka/record.ts'
import { MissedRecords } from './missed-records.ts'
import { forNative, fromKafka } from './negative-offsets.ts'
import { OutputPositions } from './output-positions.ts'
import {
  areAtEnd,
  checkRewind,
  type PinDependencies,
  pinnedOutputs,
  withPins,
} from './pipeline-pins.ts'

interface Dependencies extends PinDependencies, Uses<'calls' | 'runtimes'> {
  readonly ports: Pick<BrokerPorts, 'clock' | 'log'>
  readonly systemTopics: SystemTopics
  readonly metadata: MetadataLog
  readonly wallClocks: Pick<WallClocks, 'latest'>
  /** The native members whose sessions have not expired. */
  nativeMembers(group: string): Promise<readonly GroupMember[]>
  /** Resolves once the group's changes are saved. Until then, a Kafka member whose session has expired is still stored. */
  kafkaGroupSaved(group: string): Promise<void>
}

/** Only a Kafka client may commit an offset below NO_OFFSET. */
type Sender = 'native' | 'kafka'

type GroupView<T> = (state: GroupState | undefined, store: OffsetStore) => T

/** A write, with the user towards whose share it counts. */
export type ByUser<Request> = Request & {
  readonly user?: string | undefined
  readonly transaction?: TransactionalAppend | undefined
  readonly precondition?: (() => void) | undefined
}

export class OffsetCoordinator {
  readonly missed: MissedRecords
  readonly idle: IdleGroups
  readonly outputs: OutputPositions
  private readonly deps: Dependencies
  /** The latest native reset of each group, while it runs. */
  private readonly resets = new Map<string, Promise<void>>()
  /** The producer names that were read since their last write, which replaces the state object. */
  private readonly checkedNames = new WeakSet<GroupState>()

  constructor(deps: Dependencies) {
    this.deps = deps
    this.missed = new MissedRecords(deps)
    this.idle = new IdleGroups(this, deps.ports)
    this.outputs = new OutputPositions({ ...deps, leaders: deps.systemTopics.leaders })
  }

  async claim(
    request: ByUser<ClaimRequest>,
    type: 'claim' | 'claimProgress' = 'claim',
  ): Promise<ClaimResult> {
    const topics = await this.checkPartitions(request.partitions)
    if (hasOnlyResets(await this.loadLocal(request.group))) await this.markUnread(request)
    // Reading first would miss a commit of the previous owner that lands before the claim.
    await this.append({ ...request, type })
    return this.readLocal(request.group, (state, store) => {
      if (state === undefined) throw unknownGroup(request.group)
      checkStable(request, store.unstable(request.group))
      const offsets = request.partitions.map((claimed) =>
        forNative(withoutEpoch(positionOf(state, claimed)), topics),
      )
      return { incarnation: state.header.incarnation, offsets }
    })
  }

  async commit(request: ByUser<CommitRequest>, sender: Sender = 'native'): Promise<void> {
    const offsets = await this.toStored(request.offsets, sender)
    await this.append({ ...request, offsets, type: 'commit' })
  }

  /** A Kafka producer's commit that names no member. It is not fenced by the group. */
  async put(request: ByUser<Pick<ResetRequest, 'group' | 'offsets'>>): Promise<void> {
    const offsets = await this.toStored(request.offsets, 'kafka')
    const { group } = request
    await this.decide(group, async () => {
      if ((await this.loadLocal(group))?.kind === 'native') await this.inactiveVersion(group)
      await this.append({ ...request, offsets, type: 'put' })
    })
  }

  async reset(request: ByUser<ResetRequest>, sender: Sender = 'native'): Promise<void> {
    const offsets = await this.toStored(request.offsets, sender)
    const { group } = request
    const run = async (): Promise<void> => {
      await this.deps.kafkaGroupSaved(group)
      const version = await this.inactiveVersion(group)
      const others = sender === 'native' ? await this.leftOut(group, offsets) : []
      const state = await this.readLocal(group, (each) => each)
      // It may be the first commit of a returning consumer that assigns its own partitions.
      if (sender === 'kafka' && hasBacklog(group)) this.missed.check(group, offsets)
      await checkRewind(state, offsets, this.outputs)
      const pinned = await withPins(state, offsets, this.deps)
      await this.append({ ...request, offsets: [...pinned, ...others], type: 'reset', version })
    }
    const decide = (): Promise<void> => this.decide(group, run)
    await (sender === 'kafka' ? decide() : this.runSerially(group, decide))
  }

  /** Runs a group's resets one at a time, or a reset could mark a partition that another has just set. */
  private async runSerially(group: string, run: () => Promise<void>): Promise<void> {
    const done = (this.resets.get(group) ?? Promise.resolve()).then(run, run)
    this.resets.set(group, done)
    await done.finally(() => {
      assert(
        this.resets.has(group),
        'the resets of a group finish in the order in which they began',
      )
      if (this.resets.get(group) === done) this.resets.delete(group)
    })
  }

  /** Marks the partitions that a topic's first reset omits, so that `from` still applies to them. */
  private async leftOut(group: string, offsets: readonly OffsetCommit[]): Promise<OffsetCommit[]> {
    const topics = await this.topicsOf(offsets)
    return await this.readLocal(group, (state) => {
      const requested = new Set(offsets.map(positionKey))
      return [...unreadTopics(state, offsets)].flatMap((topicId) => {
        const count = topics.get(topicId)?.policy.partitions ?? 0
        if (count > GROUP_PARTITIONS_MAX) return []
        return Array.from({ length: count }, (_, partition) => ({ topicId, partition }))
          .filter((id) => !requested.has(positionKey(id)))
          .map(notStarted)
      })
    })
  }

  /**
   * Marks the topics without offsets in the first claim after a reset created the group. Until the
   * claimant commits, they would look like topics that came to match its pattern later.
   */
  private markUnread({ group, partitions, user }: ByUser<ClaimRequest>): Promise<void> {
    return this.runSerially(group, async () => {
      const offsets = await this.readLocal(group, (state) => {
        if (!hasOnlyResets(state?.header)) return []
        const unread = unreadTopics(state, partitions)
        return partitions.filter(({ topicId }) => unread.has(topicId)).map(notStarted)
      })
      if (offsets.length === 0) return
      try {
        await this.append({ type: 'reset', group, kind: 'native', offsets, version: 0, user })
      } catch (error) {
        // Another claim came first.
        if (!(error instanceof EastGuardError) || error.code !== 'GROUP_ACTIVE') throw error
      }
    })
  }

  async advance(request: ByUser<AdvanceRequest>): Promise<boolean> {
    await this.checkOffsets([request])
    try {
      await this.append({ ...request, type: 'advance' })
      return true
    } catch (error) {
      if (error instanceof EastGuardError && error.code === 'STALE_EPOCH') return false
      throw error
    }
  }

  /**
   * Stores a Kafka group's state. Rejects with STALE_EPOCH if the version has changed, or
   * GROUP_ACTIVE if a group of another kind is using the name.
   */
  async save(request: ByUser<SaveGroupRequest>): Promise<StoredGroup> {
    const { group } = request
    await this.decide(group, async () => {
      const header = await this.loadLocal(group)
      if (header?.kind === 'native' && (await this.membersOf(header)).length > 0)
        throw otherKindActive(group, 'SDK')
      await this.append({ ...request, type: 'save' })
    })
    const saved = await this.loadLocal(group)
    if (saved === undefined) throw unknownGroup(group)
    return saved
  }

  load(group: string): Promise<StoredGroup | undefined> {
    return this.read(group, (state) => state?.header)
  }

  /** See SystemTopics.readLocal. */
  loadLocal(group: string): Promise<StoredGroup | undefined> {
    return this.readLocal(group, (state) => state?.header)
  }

  /**
   * The offsets as stored. See negative-offsets.ts. A read that may be a named producer's check of
   * its registration has a `checker`, and keeps the name from expiring unless another user holds it.
   */
  async fetch(
    group: string,
    checker?: { readonly user?: string | undefined },
  ): Promise<KafkaGroupOffsets | undefined> {
    const isCheck = checker !== undefined && isProducerGroup(group)
    const [header, positions, unstable] = await this.read(group, (state, store) => {
      const owner = checker?.user === undefined ? undefined : store.userOf(group)
      const renews = isCheck && (owner === undefined || owner === checker.user)
      if (state !== undefined && renews) this.checkedNames.add(state)
      return [state?.header, [...(state?.positions.values() ?? [])], store.unstable(group)] as const
    })
    if (header === undefined) return undefined
    // A consumer that got no offset just before an undo would apply its reset policy.
    const topics = await this.keptTopicsOf(positions)
    const offsets = positions.flatMap((position) => {
      const topic = topics.get(position.topicId)?.name
      if (topic === undefined || position.offset === NO_OFFSET) return []
      return withLeaderEpoch(
        { topic, ...withoutEpoch(position) },
        position.leaderEpoch ?? NO_LEADER_EPOCH,
      )
    })
    return { ...header, offsets, ...(unstable.length > 0 && { unstable }) }
  }

  /** The result of `fetch` for anyone but a Kafka client. Works on any broker. */
  async nativeView(found: GroupOffsets): Promise<GroupOffsets> {
    const negative = found.offsets.filter(({ offset }) => offset < NO_OFFSET)
    const topics = await this.keptTopicsOf(negative)
    const offsets = found.offsets.map((each) => forNative(withoutLeaderEpoch(each), topics))
    return { ...found, offsets: offsets.filter(({ offset }) => offset !== NO_OFFSET) }
  }

  async delete(group: string): Promise<void> {
    await this.deps.kafkaGroupSaved(group)
    await this.decide(group, async () =>
      this.append({ type: 'delete', group, version: await this.inactiveVersion(group) }),
    )
  }

  async deleteOffsets(group: string, partitions: readonly TopicPartition[]): Promise<void> {
    await this.deps.kafkaGroupSaved(group)
    const header = await this.load(group)
    if (header === undefined) throw unknownGroup(group)
    const topics = await this.topicsOf(partitions)
    const names = new Set(partitions.map(({ topicId }) => topics.get(topicId)?.name))
    for (const { assignment } of await this.membersOf(header)) {
      if (assignment.some(({ topic }) => names.has(topic))) throw groupActive(group)
    }
    if (topicsInUse(header).some((topic) => names.has(topic))) throw groupActive(group)
    await this.append({ type: 'remove', group, version: header.version, partitions })
  }

  async membersOf({ group, kind, members }: StoredGroup): Promise<readonly GroupMember[]> {
    return kind === 'native' ? await this.deps.nativeMembers(group) : members
  }

  /** A named producer is no member, but reads its registration before each request. */
  async isInUse(state: GroupState): Promise<boolean> {
    return this.checkedNames.has(state) || (await this.membersOf(state.header)).length > 0
  }

  /** Whether dropped topics and idle groups can be marked. */
  get storesIdleMarks(): boolean {
    return featureLevel(this.deps.metadata.state) >= FEATURE_LEVEL_6
  }

  /**
   * The topics in which the group has offsets, but to which none of its members subscribes. Undefined
   * if it has no members with a known subscription.
   */
  async droppedTopics({ header, positions }: GroupState): Promise<Set<TopicId> | undefined> {
    if (positions.size === 0 || isProducerGroup(header.group)) return undefined
    // A native member's assignment lists all its topics, even those of which it has no partition.
    const subscribed = new Set([
      ...(await this.membersOf(header)).flatMap(({ assignment }) =>
        assignment.map(({ topic }) => topic),
      ),
      ...topicsInUse(header),
    ])
    if (subscribed.size === 0) return undefined
    const topics = [...(await this.topicsOf([...positions.values()])).values()]
    return new Set(topics.filter(({ name }) => !subscribed.has(name)).map(({ topicId }) => topicId))
  }

  areAtEnd(offsets: readonly OffsetCommit[]): Promise<boolean> {
    return areAtEnd(offsets, this.deps)
  }

  /** Rejects with GROUP_ACTIVE if the group has been written since. */
  expire({ header, activeAtMs }: GroupState): Promise<void> {
    return this.append({ type: 'expire', group: header.group, activeAtMs })
  }

  /** See SystemTopics.readLocal. */
  storeOf<T>(partition: number, view: (store: OffsetStore) => T): Promise<T> {
    return this.deps.systemTopics.readLocal(OFFSETS_TOPIC, partition, OFFSETS_SECTION, view)
  }

  /** Whether the group has an offset in a topic whose deletion can still be undone. */
  async awaitsUndo({ positions }: GroupState): Promise<boolean> {
    const topics = await this.keptTopicsOf([...positions.values()])
    return [...topics.values()].some(({ deletion }) => deletion !== undefined)
  }

  /** Whether this is a pipeline's group, and its output topic still exists. */
  async pinsOutput(state: GroupState): Promise<boolean> {
    const outputs = pinnedOutputs(state).map((topicId) => ({ topicId, partition: 0 }))
    return (await this.ofDeletedTopics(outputs)).length < outputs.length
  }

  lastWriter(group: string): Promise<string | undefined> {
    return this.deps.systemTopics.read(
      OFFSETS_TOPIC,
      groupPartition(group),
      OFFSETS_SECTION,
      (store) => store.userOf(group),
    )
  }

  groupsIn(partition: number): Promise<readonly GroupState[]> {
    return this.deps.systemTopics.read(OFFSETS_TOPIC, partition, OFFSETS_SECTION, (store) => [
      ...store.groups.values(),
    ])
  }

  progressIn(partition: number): Promise<ProgressPage> {
    return this.deps.systemTopics.read(OFFSETS_TOPIC, partition, OFFSETS_SECTION, (store) =>
      store.progress.page(),
    )
  }

  /** A native member claims its partitions, which gives them a position before any commit. */
  async readersIn(partition: number, topicId: TopicId): Promise<readonly GroupState[]> {
    const name = (await this.deps.metadata.load({ topicId }))?.name
    return (await this.groupsIn(partition)).filter(({ header, positions }) => {
      if (isProducerGroup(header.group)) return false
      for (const position of positions.values()) if (position.topicId === topicId) return true
      return header.members.some(({ assignment }) => assignment.some(({ topic }) => topic === name))
    })
  }

  async localGroups(): Promise<readonly GroupState[]> {
    const all = Array.from({ length: SYSTEM_PARTITIONS }, (_, partition) => partition)
    const led = all.filter((partition) => this.deps.systemTopics.leads(OFFSETS_TOPIC, partition))
    return (await Promise.all(led.map((partition) => this.groupsIn(partition)))).flat()
  }

  async append(command: ByUser<OffsetCommand>): Promise<void> {
    const { group, user } = command
    for (;;) {
      try {
        return await this.appendOnce(command)
      } catch (error) {
        if (!isLackOfRoom(error) || !(await this.idle.makeRoom(groupPartition(group), user, group)))
          throw error
      }
    }
  }

  private async appendOnce(command: ByUser<OffsetCommand>): Promise<void> {
    const { group, user, transaction, precondition } = command
    const value = encodeCommand(command, Math.floor(this.deps.wallClocks.latest()))
    const progressBytes =
      'progress' in command ? command.progress.reduce((sum, { length }) => sum + 4 + length, 4) : 0
    checkSize(`a request for group '${group}'`, value.length - progressBytes, GROUP_BYTES_MAX)
    this.missed.beforeAppend(command)
    await this.deps.systemTopics.append(OFFSETS_TOPIC, groupPartition(group), utf8(group), value, {
      user,
      transaction,
      precondition,
    })
    this.missed.afterAppend(command)
  }

  /**
   * The topics by id, after catching up on any that lack one of these partitions locally. One that
   * is left out was deleted. Rejects with METADATA_UNAVAILABLE.
   */
  async topicsOf(partitions: readonly TopicPartition[]): Promise<ReadonlyMap<TopicId, Topic>> {
    return await this.lookUpTopics(partitions, unlessDeleted)
  }

  /** Like `topicsOf`, with the topics whose deletion can still be undone. */
  private keptTopicsOf(
    partitions: readonly TopicPartition[],
  ): Promise<ReadonlyMap<TopicId, Topic>> {
    return this.lookUpTopics(partitions, (topic) => topic)
  }

  private async lookUpTopics(
    partitions: readonly TopicPartition[],
    ifWanted: typeof unlessDeleted,
  ): Promise<ReadonlyMap<TopicId, Topic>> {
    const { metadata } = this.deps
    const topics = new Map<TopicId, Topic>()
    const missing = new Set<TopicId>()
    for (const { topicId, partition } of partitions) {
      if (missing.has(topicId)) continue
      const topic = topics.get(topicId) ?? ifWanted(ifPresent(metadata.watch({ topicId })))
      if (topic === undefined || partition >= topic.policy.partitions) missing.add(topicId)
      else topics.set(topicId, topic)
    }
    const lookups = Array.from(missing, async (topicId) => {
      const topic = ifWanted(await metadata.readBarrier({ topicId }))
      if (topic === undefined) topics.delete(topicId)
      else topics.set(topicId, topic)
    })
    await Promise.all(lookups)
    return topics
  }

  /** A restore stores the offsets of a topic before it creates the topic. */
  async ofDeletedTopics(all: readonly TopicPartition[]): Promise<readonly TopicPartition[]> {
    const { metadata } = this.deps
    const topics = await this.topicsOf(all)
    return all.filter(
      ({ topicId }) =>
        !topics.has(topicId) &&
        metadata.topic(topicId) === 'absent' &&
        metadata.reservation({ topicId }) === undefined,
    )
  }

  /** Call it inside `decide`. */
  private async inactiveVersion(group: string): Promise<number> {
    const header = await this.loadLocal(group)
    if (header === undefined) return 0
    if ((await this.membersOf(header)).length > 0) throw groupActive(group)
    return header.version
  }

  /** See SystemTopics.decide. */
  async decide<T>(group: string, request: () => Promise<T>): Promise<T> {
    checkGroupName(group)
    return await this.deps.systemTopics.decide(OFFSETS_TOPIC, groupPartition(group), request)
  }

  /** See SystemTopics.readLocal. */
  async readLocal<T>(group: string, view: GroupView<T>): Promise<T> {
    checkGroupName(group)
    return await this.storeOf(groupPartition(group), (store) =>
      view(store.groups.get(group), store),
    )
  }

  async read<T>(group: string, view: GroupView<T>): Promise<T> {
    checkGroupName(group)
    return await this.deps.systemTopics.read(
      OFFSETS_TOPIC,
      groupPartition(group),
      OFFSETS_SECTION,
      (store) => view(store.groups.get(group), store),
    )
  }

  private async toStored<T extends OffsetCommit>(
    offsets: readonly T[],
    sender: Sender,
  ): Promise<readonly T[]> {
    await this.checkOffsets(offsets, sender === 'kafka' ? -Infinity : NO_OFFSET)
    return sender === 'kafka' ? offsets.map(fromKafka) : offsets
  }

  async checkOffsets(offsets: readonly OffsetCommit[], least: number = NO_OFFSET): Promise<void> {
    for (const { offset, metadata } of offsets) {
      if (!Number.isSafeInteger(offset) || offset < least) {
        throw new EastGuardError('INVALID_ARGUMENT', `${offset} is not a valid offset`)
      }
      if (metadata !== '')
        checkSize('commit metadata', utf8(metadata).length, COMMIT_METADATA_BYTES_MAX)
    }
    await this.checkPartitions(offsets)
  }

  /** Returns the partitions' topics. Rejects with UNKNOWN_TOPIC or UNKNOWN_PARTITION. */
  async checkPartitions(
    partitions: readonly TopicPartition[],
  ): Promise<ReadonlyMap<TopicId, Topic>> {
    const topics = await this.topicsOf(partitions)
    for (const { topicId, partition } of partitions) {
      const topic = topics.get(topicId)
      const detail = { topicId, partition }
      if (topic === undefined) {
        const message = `there is no topic with the id ${topicId}; it may have been deleted`
        throw new EastGuardError('UNKNOWN_TOPIC', message, { detail })
      }
      if (partition < 0 || partition >= topic.policy.partitions) {
        const message = `topic '${topic.name}' has no partition ${partition}`
        throw new EastGuardError('UNKNOWN_PARTITION', message, { detail })
      }
    }
    return topics
  }
}

/** The previous owner's transaction may still move the offsets. Clients retry this error. */
function checkStable(
  { group, partitions }: ClaimRequest,
  unstable: readonly TopicPartition[],
): void {
  const pending = new Set(unstable.map(positionKey))
  if (pending.size === 0 || !partitions.some((each) => pending.has(positionKey(each)))) return
  throw new EastGuardError('NOT_READY', `an open transaction has offsets of group '${group}'`)
}

function hasOnlyResets(header: StoredGroup | undefined): boolean {
  return header?.version === 0 && header.kind !== 'cursor'
}

/** The topics of these partitions for which the group has no offset. */
function unreadTopics(
  state: GroupState | undefined,
  partitions: readonly TopicPartition[],
): Set<TopicId> {
  const unread = new Set(partitions.map(({ topicId }) => topicId))
  for (const { topicId, offset } of state?.positions.values() ?? [])
    if (offset !== NO_OFFSET) unread.delete(topicId)
  return unread
}

function notStarted({ topicId, partition }: TopicPartition): OffsetCommit {
  return { topicId, partition, offset: NO_OFFSET, metadata: NOT_STARTED }
}

function withoutEpoch({ topicId, partition, offset, metadata }: OffsetCommit): OffsetCommit {
  return { topicId, partition, offset, metadata }
}

function withoutLeaderEpoch<T extends OffsetCommit>(commit: T): T {
  if (commit.leaderEpoch === undefined) return commit
  const { leaderEpoch: _leaderEpoch, ...others } = commit
  return others as T
}
