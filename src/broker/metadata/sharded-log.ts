// Presents all shards as one metadata log: routes each command to its topic's shard and merges the
// applied states.

import type { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { decodeCommand, encodeCommand, requirementOf } from '../../core/metadata/command-codec.ts'
import type { Command, CommandKind, Result, ResultOf } from '../../core/metadata/commands.ts'
import type { ClusterView, Reservation, Topic } from '../../core/metadata/types.ts'
import {
  CLUSTER_SHARD,
  hashOfName,
  hashOfTopic,
  shardOfHash,
  shardOfTopic,
} from '../../model/cluster/shards.ts'
import type { TopicId } from '../../model/ids.ts'
import { SYSTEM_TOPICS } from '../../model/topic/system-topics.ts'
import type { Log } from '../../ports/log.ts'
import type { Journal } from '../../storage/journal/journal.ts'
import { requireFeatureLevel } from './feature-level.ts'
import { stateAtEnd } from './shards/journaled-state.ts'
import { unavailable } from './shards/proposals.ts'
import type { AppliedShard } from './shards/shard-state-machine.ts'
import { Shards } from './shards/shards.ts'
import type { ShardsOptions } from './shards/types.ts'
import { tooManyWatches, type Watches } from './shards/views/watches.ts'
import { ifPresent, type TopicLookup, type TopicRef } from './topic-lookup.ts'
import type { MetadataListener, MetadataLog } from './types.ts'

export type ShardedLogOptions = Omit<ShardsOptions, 'isGrowing'> & {
  /** This broker's recovery file. It applies before shard 0 has it. */
  readonly recovery?: { readonly isCollectionSuspended: boolean }
  /** See cluster-state-file.ts. */
  readonly savedClusterState?: ClusterView | undefined
}

/** Commands refused on a full disk. The others free space or keep existing topics available. */
const GROWING: ReadonlySet<CommandKind> = new Set<CommandKind>([
  'CreateTopic',
  'AddPartitions',
  'AddPartitionsAt',
  'RestoreTopic',
  'RestoreReservedTopic',
])

/** Failed read barriers after which start-up continues without a shard. */
const ROUNDS_BEFORE_DEFERRING = 2

export function deferredShard(shard: number): EastGuardError {
  return unavailable(shard, 'it has had no quorum since this broker started')
}

function hashOfRef(ref: TopicRef | Topic): number {
  return ref.topicId === undefined ? hashOfName(ref.name) : hashOfTopic(ref.topicId)
}

function hashOfCommand(command: Command): number | undefined {
  if (command.kind === 'CreateTopic') return hashOfName(command.name)
  return 'topicId' in command ? hashOfTopic(command.topicId) : undefined
}

/** Throws DAMAGED if the journal cannot be decoded. */
export function openShardedLog(options: ShardedLogOptions): ShardedLog {
  return new ShardedLog(options)
}

/** The commands whose effect depends on their order, and that no version or attempt guards. */
const OPERATOR_CHANGES: ReadonlySet<Command['kind']> = new Set([
  'AddPartitions',
  'AddPartitionsAt',
  'AlterAccess',
  'AlterConfig',
  'AlterGroupConfig',
  'AlterTopic',
  'DeleteTopic',
  'DrainNode',
  'EndRemoval',
  'SetLogStart',
  'SetNodeRole',
])

function isOperatorChange(command: Command): boolean {
  return command.kind === 'CreateTopic' ? !command.system : OPERATOR_CHANGES.has(command.kind)
}

export class ShardedLog implements MetadataLog {
  readonly shards: Shards
  readonly state: ClusterView
  readonly shardCount: number
  /**
   * Shards that have not caught up since this broker started. Their local state may be older than
   * the data on disk, so their topics are left out of `state` until `activate`.
   */
  readonly deferred: Set<number> = new Set()
  private readonly journal: Journal
  private readonly log: Log
  private readonly recovery: ShardedLogOptions['recovery']
  /**
   * The newest state of shard 0 on this disk, until that shard has caught up. Raft delivers nothing
   * but its snapshot without a quorum, and that may be empty, or have users that are long deleted.
   */
  private unconfirmed: ClusterView | undefined
  private readonly watches: Watches
  /** By shard, the hashes of the topics that were on disk at start-up, while they are pinned. */
  private readonly recovered = new Map<number, Set<number>>()
  private readonly topics = new Map<TopicId, Topic>()
  private readonly topicsByName = new Map<string, Topic>()
  private readonly listeners = new Set<MetadataListener>()

  constructor(options: ShardedLogOptions) {
    this.journal = options.journal
    this.log = options.ports.log
    this.recovery = options.recovery
    const shards = new Shards(
      { ...options, isGrowing: (bytes) => GROWING.has(decodeCommand(bytes).kind) },
      (copy, changed) => this.onShardChanged(copy, changed),
    )
    this.shards = shards
    this.shardCount = shards.count
    this.watches = shards.copies.watches
    for (const name of SYSTEM_TOPICS) this.watches.pin(hashOfName(name))
    options.ports.metrics.gauge(
      'eastguard_metadata_topics_in_memory',
      'Topics whose metadata this broker keeps',
      () => this.topics.size,
    )
    options.ports.metrics.gauge(
      'eastguard_collection_suspended',
      '1 from a metadata recovery until the operator resumes garbage collection',
      () => Number(this.isCollectionSuspended),
    )
    const saved = options.savedClusterState
    const logged = stateAtEnd(CLUSTER_SHARD, shards.groups.logOf(CLUSTER_SHARD))
    this.unconfirmed = saved && saved.appliedIndex > logged.appliedIndex ? saved : logged
    const current = (): ClusterView => {
      const { state } = shards.stateMachineOf(CLUSTER_SHARD)
      const { unconfirmed } = this
      return unconfirmed && unconfirmed.appliedIndex > state.appliedIndex ? unconfirmed : state
    }
    this.state = {
      get nextProducerId() {
        return current().nextProducerId
      },
      get cluster() {
        return current().cluster
      },
      get groupConfigs() {
        return current().groupConfigs
      },
      get access() {
        return current().access
      },
      get nodes() {
        return current().nodes
      },
      get appliedIndex() {
        return shards.stateMachineOf(CLUSTER_SHARD).appliedIndex
      },
    }
  }

  get isCollectionSuspended(): boolean {
    return (
      this.recovery?.isCollectionSuspended === true ||
      this.state.cluster?.recovery?.isCollectionSuspended === true
    )
  }

  async propose<C extends Command>(command: C, term?: number): Promise<ResultOf<C['kind']>> {
    requireFeatureLevel(this, requirementOf(command))
    const bytes = encodeCommand(command)
    // Decode first, so that a command that replicas could not read never reaches the log.
    const exact = decodeCommand(bytes)
    const hash = hashOfCommand(exact)
    const shard = hash === undefined ? CLUSTER_SHARD : this.shardOfHash(hash)
    if ('topicId' in exact && this.deferred.has(shard)) throw deferredShard(shard)
    const propose = (): Promise<Result> => {
      if (isOperatorChange(command)) this.refuseAfterStall()
      return this.shards.propose(shard, bytes, term)
    }
    // The result comes from applying the command here, so a view must cover its topic.
    const result = await (hash === undefined ? propose() : this.whileCovered(hash, propose))
    // `apply` always returns the result type that matches the command's kind.
    return result as ResultOf<C['kind']>
  }

  refuseAfterStall(): void {
    this.shards.refuseAfterStall()
  }

  private async whileCovered<T>(hash: number, work: () => Promise<T>): Promise<T> {
    const { watches } = this
    watches.pin(hash)
    try {
      if (!watches.covers(hash)) await watches.whenCovered(hash)
      return await work()
    } finally {
      watches.unpin(hash)
    }
  }

  topic(topicId: TopicId): TopicLookup {
    return this.topics.get(topicId) ?? this.missing({ topicId })
  }

  topicNamed(name: string): TopicLookup {
    return this.topicsByName.get(name) ?? this.missing({ name })
  }

  reservation(ref: TopicRef): Reservation | undefined {
    const hash = hashOfRef(ref)
    return this.shards.copies
      .of(this.shardOfHash(hash))
      .current.reservations.get(hash)
      ?.find(({ name, topicId }) => name === ref.name || topicId === ref.topicId)
  }

  private missing(ref: TopicRef): 'absent' | 'unknown' {
    if (!this.mayLackTopics) return 'absent'
    const hash = hashOfRef(ref)
    const isKnown = this.watches.covers(hash) && !this.deferred.has(this.shardOfHash(hash))
    return isKnown ? 'absent' : 'unknown'
  }

  /** Whether some shard is deferred, or is a partial view. */
  get mayLackTopics(): boolean {
    return this.deferred.size > 0 || this.shards.copies.viewCount > 0
  }

  localTopics(): ReadonlyMap<TopicId, Topic> {
    return this.topics
  }

  watch(ref: TopicRef): TopicLookup {
    const found = this.lookUp(ref)
    if (this.shards.copies.viewCount > 0) this.watches.watch(hashOfRef(ifPresent(found) ?? ref))
    return found
  }

  private lookUp(ref: TopicRef): TopicLookup {
    return ref.name === undefined ? this.topic(ref.topicId) : this.topicNamed(ref.name)
  }

  async load(ref: TopicRef): Promise<Topic | undefined> {
    const found = this.watch(ref)
    if (found !== 'unknown') return ifPresent(found)
    return await this.forClient(ref, async () => ifPresent(this.lookUp(ref)))
  }

  /** Only clients are limited, so that they cannot keep a topic from staging or from a proposal. */
  private forClient<T>(ref: TopicRef, work: () => Promise<T>): Promise<T> {
    if (!this.watches.watch(hashOfRef(ref))) return Promise.reject(tooManyWatches())
    return this.whileKnown(ref, work)
  }

  async whileKnown<T>(ref: TopicRef, work: () => Promise<T>): Promise<T> {
    const hash = hashOfRef(ref)
    const shard = this.shardOfHash(hash)
    if (this.deferred.has(shard)) throw deferredShard(shard)
    return await this.whileCovered(hash, work)
  }

  readBarrier(ref: TopicRef): Promise<Topic | undefined> {
    return this.forClient(ref, async () => {
      await this.shards.readBarrier(this.shardOfHash(hashOfRef(ref)))
      return ifPresent(this.lookUp(ref))
    })
  }

  async readBarrierOnAll(): Promise<void> {
    const all = Array.from({ length: this.shardCount }, (_, shard) =>
      this.shards.readBarrier(shard),
    )
    await Promise.all(all)
  }

  isComplete(shard: number): boolean {
    return !this.deferred.has(shard) && !this.shards.hasPartialView(shard)
  }

  reportedTotals(shard: number): Uint8Array | undefined {
    return this.shards.copies.reportedTotals(shard)
  }

  serveTotals(totalsOf: (shard: number) => Uint8Array | undefined): void {
    this.shards.copies.totalsSource = totalsOf
  }

  private shardOfHash(hash: number): number {
    return shardOfHash(hash, this.shardCount)
  }

  shardOf(topicId: TopicId): number {
    return shardOfTopic(topicId, this.shardCount)
  }

  appliedOf(shard: number): number {
    return this.shards.appliedOf(shard)
  }

  /**
   * Resolves when every shard has caught up with its leader. It also resolves when some shards have,
   * and `mayDefer` accepts each of those that still have no quorum; those are then `deferred`.
   */
  async catchUpAll(mayDefer: (shard: number) => boolean = () => false): Promise<void> {
    let waiting = Array.from({ length: this.shardCount }, (_, shard) => shard)
    for (let round = 0, partialRounds = 0; ; round++) {
      const failures = await Promise.all(waiting.map((shard) => this.tryCatchUp(shard)))
      waiting = waiting.filter((_, i) => failures[i] !== undefined)
      const failure = failures.find((error) => error !== undefined)
      if (failure === undefined) return
      if (round === 0)
        this.log.warn(`waiting for metadata: ${failure.message}`, { hint: failure.hint })
      if (waiting.length < this.shardCount) partialRounds++
      if (partialRounds >= ROUNDS_BEFORE_DEFERRING && waiting.every(mayDefer))
        return this.defer(waiting)
    }
  }

  /** Defers every shard without a quorum. */
  async startForRecovery(): Promise<void> {
    const all = Array.from({ length: this.shardCount }, (_, shard) => shard)
    const failures = await Promise.all(all.map((shard) => this.tryCatchUp(shard)))
    const waiting = all.filter((shard) => failures[shard] !== undefined)
    if (waiting.length > 0) this.defer(waiting)
  }

  /** Resolves when the shard has caught up with its leader, however long that takes. */
  async catchUp(shard: number): Promise<void> {
    while ((await this.tryCatchUp(shard)) !== undefined);
  }

  /** Resolves with the error if the shard has no quorum. */
  async tryCatchUp(shard: number): Promise<EastGuardError | undefined> {
    try {
      await this.shards.readBarrier(shard)
      if (shard === CLUSTER_SHARD) this.unconfirmed = undefined
      await this.whenRecoveredAreCovered(shard)
      return undefined
    } catch (error) {
      if (hasCode(error, 'METADATA_UNAVAILABLE')) return error
      throw error
    }
  }

  /**
   * Makes the topics that are on disk known, and defers the shards that do not answer. They stay
   * known until `finishRecovery`.
   */
  async loadRecovered(topicIds: Iterable<TopicId>): Promise<void> {
    for (const topicId of topicIds) {
      const hash = hashOfTopic(topicId)
      const hashes = this.recovered.get(this.shardOf(topicId)) ?? new Set<number>()
      if (!hashes.has(hash)) this.watches.pin(hash)
      this.recovered.set(this.shardOf(topicId), hashes.add(hash))
    }
    const silent: number[] = []
    const load = (shard: number): Promise<void> =>
      this.whenRecoveredAreCovered(shard).catch((error: unknown) => {
        if (!hasCode(error, 'METADATA_UNAVAILABLE')) throw error
        silent.push(shard)
      })
    await Promise.all([...this.recovered.keys()].filter((at) => !this.deferred.has(at)).map(load))
    if (silent.length > 0) this.defer(silent)
  }

  private async whenRecoveredAreCovered(shard: number): Promise<void> {
    const missing = [...(this.recovered.get(shard) ?? [])].filter((at) => !this.watches.covers(at))
    await Promise.all(missing.map((hash) => this.watches.whenCovered(hash)))
  }

  /**
   * Lets the topics of the shards that are not deferred leave memory, unless this broker holds them
   * or `isNeeded` says otherwise.
   */
  finishRecovery(isNeeded: (topicId: TopicId) => boolean): void {
    this.watches.startEvicting(isNeeded)
    for (const [shard, hashes] of this.recovered) {
      if (this.deferred.has(shard)) continue
      this.recovered.delete(shard)
      for (const hash of hashes) this.watches.unpin(hash)
    }
  }

  /** The topics that this broker has of a shard, even if it is deferred. */
  topicsOf(shard: number): ReadonlyMap<TopicId, Topic> {
    return this.shards.copies.of(shard).current.topics
  }

  private defer(shards: readonly number[]): void {
    this.log.warn('starting without the topics of metadata shards that have no quorum', { shards })
    for (const shard of shards) {
      this.deferred.add(shard)
      for (const { topicId, name } of this.topicsOf(shard).values()) {
        this.topics.delete(topicId)
        this.topicsByName.delete(name)
      }
    }
  }

  /** Adds the topics of a deferred shard to `state`. `catchUp` must have resolved. */
  activate(shard: number): void {
    this.deferred.delete(shard)
    const { current } = this.shards.copies.of(shard)
    this.onShardChanged(current, [...current.topics.keys()])
  }

  async activateAll(): Promise<void> {
    const shards = [...this.deferred]
    if (shards.length === 0) return
    this.log.warn('the data directory is damaged; recovery waits for all metadata shards', {
      shards,
    })
    await Promise.all(shards.map((shard) => this.catchUp(shard)))
    for (const shard of shards) this.activate(shard)
  }

  private onShardChanged({ shard, topics }: AppliedShard, changed: readonly TopicId[]): void {
    if (this.deferred.has(shard)) return
    for (const topicId of changed) {
      const before = this.topics.get(topicId)
      const topic = topics.get(topicId)
      if (topic !== undefined) {
        this.topics.set(topicId, topic)
        this.topicsByName.set(topic.name, topic)
      } else if (before !== undefined) {
        this.topics.delete(topicId)
        // One snapshot may both delete a topic and reuse its name.
        if (this.topicsByName.get(before.name) === before) this.topicsByName.delete(before.name)
      }
    }
    for (const listener of this.listeners) listener(changed, shard)
  }

  onChange(listener: MetadataListener): () => void {
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }

  async close(): Promise<void> {
    await this.shards.close()
    await this.journal.close()
  }
}
