// Presents all shards as one metadata log: routes each command to its topic's shard and merges the
// applied states.

import { EastGuardError } from '../../base/errors.ts'
import { decodeCommand, encodeCommand, requirementOf } from '../../core/metadata/command-codec.ts'
import type { Command, CommandKind, ResultOf } from '../../core/metadata/commands.ts'
import type { ClusterView, Topic } from '../../core/metadata/types.ts'
import { CLUSTER_SHARD, shardOfName, shardOfTopic } from '../../model/cluster/shards.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Log } from '../../ports/log.ts'
import type { Journal } from '../../storage/journal/journal.ts'
import { requireFeatureLevel } from './feature-level.ts'
import { unavailable } from './shards/proposals.ts'
import type { ShardStateMachine } from './shards/shard-state-machine.ts'
import { Shards } from './shards/shards.ts'
import type { ShardsOptions } from './shards/types.ts'
import { ifPresent, type TopicLookup, type TopicRef } from './topic-lookup.ts'
import type { MetadataListener, MetadataLog } from './types.ts'

export type ShardedLogOptions = Omit<ShardsOptions, 'isGrowing'>

/** Commands refused on a full disk. The others free space or keep existing topics available. */
const GROWING: ReadonlySet<CommandKind> = new Set<CommandKind>(['CreateTopic', 'AddPartitions'])

/** Failed read barriers after which start-up continues without a shard. */
const ROUNDS_BEFORE_DEFERRING = 2

function deferredShard(shard: number): EastGuardError {
  return unavailable(shard, 'it has had no quorum since this broker started')
}

/** Throws DAMAGED if the journal cannot be decoded. */
export function openShardedLog(options: ShardedLogOptions): ShardedLog {
  return new ShardedLog(options)
}

export class ShardedLog implements MetadataLog {
  readonly shards: Shards
  readonly state: ClusterView
  /**
   * Shards that have not caught up since this broker started. Their local state may be older than
   * the data on disk, so their topics are left out of `state` until `activate`.
   */
  readonly deferred: Set<number> = new Set()
  private readonly journal: Journal
  private readonly log: Log
  private readonly topics = new Map<TopicId, Topic>()
  private readonly topicsByName = new Map<string, Topic>()
  private readonly listeners = new Set<MetadataListener>()

  constructor(options: ShardedLogOptions) {
    this.journal = options.journal
    this.log = options.ports.log
    const shards = new Shards(
      { ...options, isGrowing: (bytes) => GROWING.has(decodeCommand(bytes).kind) },
      (stateMachine, changed) => this.onShardChanged(stateMachine, changed),
    )
    this.shards = shards
    this.state = {
      get nextProducerId() {
        return shards.stateMachineOf(CLUSTER_SHARD).state.nextProducerId
      },
      get cluster() {
        return shards.stateMachineOf(CLUSTER_SHARD).state.cluster
      },
      get access() {
        return shards.stateMachineOf(CLUSTER_SHARD).state.access
      },
      get nodes() {
        return shards.stateMachineOf(CLUSTER_SHARD).state.nodes
      },
      get appliedIndex() {
        return shards.stateMachineOf(CLUSTER_SHARD).appliedIndex
      },
    }
  }

  async propose<C extends Command>(command: C, term?: number): Promise<ResultOf<C['kind']>> {
    requireFeatureLevel(this, requirementOf(command))
    const bytes = encodeCommand(command)
    // Decode first, so that a command that replicas could not read never reaches the log.
    const exact = decodeCommand(bytes)
    const shard = this.shardOfCommand(exact)
    if ('topicId' in exact && this.deferred.has(shard)) throw deferredShard(shard)
    const result = await this.shards.propose(shard, bytes, term)
    // `apply` always returns the result type that matches the command's kind.
    return result as ResultOf<C['kind']>
  }

  private shardOfCommand(command: Command): number {
    const { count } = this.shards
    if (command.kind === 'CreateTopic') return shardOfName(command.name, count)
    if ('topicId' in command) return shardOfTopic(command.topicId, count)
    return CLUSTER_SHARD
  }

  topic(topicId: TopicId): TopicLookup {
    return this.topics.get(topicId) ?? this.missing({ topicId })
  }

  topicNamed(name: string): TopicLookup {
    return this.topicsByName.get(name) ?? this.missing({ name })
  }

  private missing(ref: TopicRef): 'absent' | 'unknown' {
    return this.deferred.size > 0 && this.deferred.has(this.shardOfRef(ref)) ? 'unknown' : 'absent'
  }

  localTopics(): ReadonlyMap<TopicId, Topic> {
    return this.topics
  }

  watch(ref: TopicRef): TopicLookup {
    return ref.name === undefined ? this.topic(ref.topicId) : this.topicNamed(ref.name)
  }

  async load(ref: TopicRef): Promise<Topic | undefined> {
    const found = this.watch(ref)
    if (found === 'unknown') throw deferredShard(this.shardOfRef(ref))
    return ifPresent(found)
  }

  async whileKnown<T>(ref: TopicRef, work: () => Promise<T>): Promise<T> {
    if (this.watch(ref) === 'unknown') await this.load(ref)
    return await work()
  }

  async readBarrier(ref: TopicRef): Promise<Topic | undefined> {
    const shard = this.shardOfRef(ref)
    if (this.deferred.has(shard)) throw deferredShard(shard)
    await this.shards.readBarrier(shard)
    return ifPresent(this.watch(ref))
  }

  private shardOfRef({ name, topicId }: TopicRef): number {
    return name !== undefined ? shardOfName(name, this.shards.count) : this.shardOf(topicId)
  }

  isComplete(shard: number): boolean {
    return !this.deferred.has(shard)
  }

  shardOf(topicId: TopicId): number {
    return shardOfTopic(topicId, this.shards.count)
  }

  appliedOf(shard: number): number {
    return this.shards.stateMachineOf(shard).appliedIndex
  }

  /**
   * Resolves when every shard has caught up with its leader. With `mayDefer`, it also resolves when
   * some shards have and the others still have no quorum; those are then `deferred`.
   */
  async catchUpAll(mayDefer: boolean = false): Promise<void> {
    let waiting = Array.from({ length: this.shards.count }, (_, shard) => shard)
    for (let round = 0, partialRounds = 0; ; round++) {
      const failures = await Promise.all(waiting.map((shard) => this.tryCatchUp(shard)))
      waiting = waiting.filter((_, i) => failures[i] !== undefined)
      const failure = failures.find((error) => error !== undefined)
      if (failure === undefined) return
      if (round === 0) this.log.warn(`waiting for metadata: ${failure.message}`)
      if (waiting.length < this.shards.count) partialRounds++
      if (mayDefer && partialRounds >= ROUNDS_BEFORE_DEFERRING) return this.defer(waiting)
    }
  }

  /** Resolves when the shard has caught up with its leader, however long that takes. */
  async catchUp(shard: number): Promise<void> {
    while ((await this.tryCatchUp(shard)) !== undefined);
  }

  private async tryCatchUp(shard: number): Promise<EastGuardError | undefined> {
    try {
      await this.shards.readBarrier(shard)
      return undefined
    } catch (error) {
      if (error instanceof EastGuardError && error.code === 'METADATA_UNAVAILABLE') return error
      throw error
    }
  }

  private defer(shards: readonly number[]): void {
    this.log.warn('starting without the topics of metadata shards that have no quorum', { shards })
    for (const shard of shards) {
      this.deferred.add(shard)
      for (const { topicId, name } of this.shards.stateMachineOf(shard).state.topics.values()) {
        this.topics.delete(topicId)
        this.topicsByName.delete(name)
      }
    }
  }

  /** Adds the topics of a deferred shard to `state`. `catchUp` must have resolved. */
  activate(shard: number): void {
    this.deferred.delete(shard)
    const machine = this.shards.stateMachineOf(shard)
    this.onShardChanged(machine, [...machine.state.topics.keys()])
  }

  async activateAll(): Promise<void> {
    const shards = [...this.deferred]
    this.log.warn('the data directory is damaged; recovery waits for all metadata shards', {
      shards,
    })
    await Promise.all(shards.map((shard) => this.catchUp(shard)))
    for (const shard of shards) this.activate(shard)
  }

  private onShardChanged({ shard, state }: ShardStateMachine, changed: readonly TopicId[]): void {
    if (this.deferred.has(shard)) return
    for (const topicId of changed) {
      const before = this.topics.get(topicId)
      const topic = state.topics.get(topicId)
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
