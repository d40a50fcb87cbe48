// Topic administration. Each change is one metadata command. Local state follows only applied
// metadata, so a restart completes a change that a crash interrupted.

import { assert } from '../../base/assert.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { AddPartitions, PolicyChanges, Refusal } from '../../core/metadata/commands.ts'
import { featureLevel } from '../../core/metadata/features.ts'
import type { Placement, Topic } from '../../core/metadata/types.ts'
import { newTopicId, TOPIC_ID_RANDOM_BYTES } from '../../model/cluster/shards.ts'
import { FEATURE_LEVEL_2 } from '../../model/cluster/versions.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { checkTopicName } from '../../model/topic/name.ts'
import {
  minInsyncDefault,
  scaledRetentionBytes,
  type TopicPolicy,
} from '../../model/topic/policy.ts'
import { checkPolicy } from '../../model/topic/policy-check.ts'
import type { Clock } from '../../ports/clock.ts'
import type { LogStore } from '../../storage/types.ts'
import type { CreateTopicRequest, TopicPage } from '../api/topics.ts'
import type { BrokerOptions, BrokerPorts } from '../common/options.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import {
  PendingPlacements,
  type Place,
  placeRanges,
  usablePlaces,
} from '../coordinator/placement/new-ranges.ts'
import type { NodeLoad } from '../metadata/segment-load.ts'
import type { MetadataLog, TopicRef } from '../metadata/types.ts'
import type { CoordinatorClient } from '../range/types.ts'
import { TopicList } from './topic-list.ts'

export interface TopicServiceDeps {
  readonly metadata: MetadataLog
  readonly store: Pick<LogStore, 'room'>
  readonly ports: Pick<BrokerPorts, 'clock' | 'random'>
  readonly wallClocks: Pick<WallClocks, 'latest'>
}

type BrokerStatus = Pick<CoordinatorClient, 'isStopping' | 'diskFull' | 'loadOf'>

export interface CreatedTopic {
  readonly topic: Topic
  readonly existing: boolean
}

/** Producer ids that a broker reserves at a time. */
const PRODUCER_IDS_BLOCK = 1000
const ROUTE_FRESH_MS = 500
/** The hint for TOPIC_EXISTS when `ifNotExists` was set but the policies differ. */
const OTHER_POLICY_HINT =
  'use another name, request the existing policy, or change it with alter-topic'

export class TopicService {
  private readonly options: BrokerOptions
  private readonly parts: TopicServiceDeps
  private readonly brokers: BrokerStatus
  private readonly sorted: TopicList
  private readonly pending = new PendingPlacements()
  private nextProducerId = 0
  private producerIdsLeft = 0
  private allocating: Promise<void> | undefined

  constructor(options: BrokerOptions, parts: TopicServiceDeps, brokers: BrokerStatus) {
    this.options = options
    this.brokers = brokers
    this.parts = parts
    this.sorted = new TopicList(parts.metadata)
  }

  async create(request: CreateTopicRequest, system: boolean = false): Promise<CreatedTopic> {
    checkTopicName(request.name)
    // An existing topic needs no space, so a retry gets its usual result on a full disk.
    if (!this.parts.metadata.state.topicsByName.has(request.name)) this.checkSpace(system)
    const policy = this.policyOf(request.policy)
    const random = this.parts.ports.random.bytes(TOPIC_ID_RANDOM_BYTES)
    const topicId = newTopicId(request.name, random)
    const placement = this.placements(topicId, policy.ranges, policy)
    const proposal = this.parts.metadata.propose({
      kind: 'CreateTopic',
      name: request.name,
      topicId,
      policy,
      placement,
      creationToken: request.creationToken,
      ifNotExists: request.ifNotExists,
      system,
      timeMs: this.parts.wallClocks.latest(),
    })
    const result = await this.pending.track(placement, proposal)
    if (!result.ok) throw refused(result, request.ifNotExists ? OTHER_POLICY_HINT : undefined)
    return { topic: result.answer.topic, existing: result.answer.outcome === 'existing' }
  }

  /** Creates a system topic, or returns the one that another broker created first. */
  async createSystem(name: string, policy: Partial<TopicPolicy>): Promise<Topic> {
    try {
      await this.create({ name, policy, creationToken: '', ifNotExists: true }, true)
    } catch (error) {
      if (!(error instanceof EastGuardError) || error.code !== 'TOPIC_EXISTS') throw error
    }
    return this.findFresh({ name })
  }

  policyOf(given: Partial<TopicPolicy>): TopicPolicy {
    const asked = given.replicationFactor ?? 0
    const replicationFactor = asked > 0 ? asked : this.replicasByDefault()
    this.checkBrokers(replicationFactor)
    const ranges = given.ranges ?? 1
    const defaults = this.options.defaultPolicy(replicationFactor)
    // With fewer replicas than the default, lower min ISR so that one failure need not stop writes.
    const fewer = replicationFactor < this.options.defaultReplicationFactor
    const minInsyncMost = fewer ? minInsyncDefault(replicationFactor) : replicationFactor
    const policy: TopicPolicy = {
      ...defaults,
      producerIdExpiryMs: this.options.producerIdExpiryMs,
      ...withoutDefaultLag(given, undefined),
      replicationFactor,
      minInsyncReplicas:
        given.minInsyncReplicas ?? Math.min(defaults.minInsyncReplicas, minInsyncMost),
      ranges,
      rangeMode: given.rangeMode ?? (ranges > 1 ? 'fixed' : 'auto'),
    }
    checkPolicy(policy)
    return policy
  }

  private replicasByDefault(): number {
    return Math.max(1, Math.min(this.options.defaultReplicationFactor, this.members()))
  }

  /**
   * Counts offline members too, so that a topic created during a restart gets the usual replication
   * factor.
   */
  private members(): number {
    const members = new Set(this.places().map(({ node }) => node))
    for (const [node, { role }] of this.parts.metadata.state.nodes) {
      if (role === 'member') members.add(node)
    }
    return members.size
  }

  private places(): readonly Place[] {
    return usablePlaces(this.options, this.parts.metadata.state.nodes)
  }

  /**
   * Excludes stopping brokers and full disks if enough others remain; missing replicas are added
   * later. Otherwise new topics could delay a graceful shutdown indefinitely.
   */
  private fitPlaces(leastReplicas: number): readonly Place[] {
    const fit = usablePlaces(this.options, this.parts.metadata.state.nodes, this.brokers)
    return fit.length >= leastReplicas ? fit : this.places()
  }

  private checkBrokers(asked: number): void {
    const brokers = this.members()
    if (asked <= brokers) return
    const there = brokers === 1 ? '1 broker' : `${brokers} brokers`
    const message = `${asked} replicas were requested, but the cluster has ${there} to hold them`
    throw new EastGuardError('NOT_ENOUGH_BROKERS', message, { detail: { asked, brokers } })
  }

  private placements(topicId: TopicId, ranges: number, policy: TopicPolicy): readonly Placement[] {
    const places = this.fitPlaces(policy.minInsyncReplicas)
    // Every broker sees the same loads and may be making the same choice, so a pending range counts
    // once per broker.
    const load = (node: NodeId): NodeLoad =>
      this.pending.addTo(node, this.brokers.loadOf(node), places.length)
    const nodes = placeRanges(ranges, policy.replicationFactor, places, load, topicId)
    return nodes.map((chosen) => ({ replicas: chosen, token: '', stateDigest: '' }))
  }

  async delete(ref: TopicRef): Promise<Topic> {
    const { topicId } = await this.findFresh(ref)
    const result = await this.parts.metadata.propose({ kind: 'DeleteTopic', topicId })
    if (!result.ok) throw refused(result)
    return result.answer.topic
  }

  async alter(ref: TopicRef, changes: PolicyChanges): Promise<Topic> {
    const topic = await this.findFresh(ref)
    const { replicationFactor = 0 } = changes
    if (replicationFactor > topic.policy.replicationFactor) this.checkBrokers(replicationFactor)
    checkPolicy({ ...topic.policy, ...changes })
    const result = await this.parts.metadata.propose({
      kind: 'AlterTopic',
      topicId: topic.topicId,
      changes: withoutDefaultLag(changes, topic.policy),
    })
    if (!result.ok) throw refused(result)
    return result.answer.topic
  }

  /** `scaleRetention` raises `retention_bytes` in proportion, in the same change. */
  async addPartitions(
    ref: TopicRef,
    partitions: number,
    scaleRetention: boolean = false,
  ): Promise<Topic> {
    const { metadata, wallClocks } = this.parts
    const topic = await this.findFresh(ref)
    const { topicId, policy } = topic
    this.checkSpace()
    const [placement] = this.placements(topicId, 1, policy)
    assert(placement !== undefined, 'there is a placement for each range')
    const timeMs = wallClocks.latest()
    const command = { kind: 'AddPartitions', topicId, partitions, placement, timeMs } as const
    if (!scaleRetention) return await this.proposeGrowth(command)
    if (featureLevel(metadata.state) >= FEATURE_LEVEL_2)
      return await this.proposeGrowth({ ...command, scaleRetention })
    return await this.growInTwoSteps(topic, command)
  }

  private async proposeGrowth(command: AddPartitions): Promise<Topic> {
    const result = await this.parts.metadata.propose(command)
    if (!result.ok) throw refused(result)
    return result.answer.topic
  }

  /**
   * For feature level 1. The limit grows first, so that nothing is deleted early, and is restored
   * after a failure, so that a retry does not multiply it again.
   */
  private async growInTwoSteps({ topicId, policy }: Topic, command: AddPartitions): Promise<Topic> {
    const retentionBytes = scaledRetentionBytes(policy, command.partitions)
    if (retentionBytes < 0 || command.partitions <= policy.partitions)
      return await this.proposeGrowth(command)
    try {
      await this.alter({ topicId }, { retentionBytes })
      return await this.proposeGrowth(command)
    } catch (error) {
      const { policy: left } = await this.findFresh({ topicId })
      if (left.partitions === policy.partitions && left.retentionBytes === retentionBytes)
        await this.alter({ topicId }, { retentionBytes: policy.retentionBytes })
      throw error
    }
  }

  /** Rejects growth on a full disk, keeping the remaining space for deletions. */
  private checkSpace(mayUseReserve: boolean = false): void {
    if (this.parts.store.room(0, mayUseReserve) !== 'full') return
    throw new EastGuardError('STORAGE_FULL', 'the disk of the broker is full')
  }

  /** A linearizable lookup. Rejects with UNKNOWN_TOPIC or METADATA_UNAVAILABLE. */
  async findFresh(ref: TopicRef): Promise<Topic> {
    await this.parts.metadata.readBarrier(ref)
    return this.find(ref)
  }

  /**
   * Like `findFresh`, but falls back to local metadata after ROUTE_FRESH_MS, so that local data
   * stays readable during a partition. Redirects correct a stale route.
   */
  async findRoute(ref: TopicRef): Promise<Topic> {
    const { metadata, ports } = this.parts
    const fresh = metadata.readBarrier(ref)
    await settledWithin(ports.clock, fresh, ROUTE_FRESH_MS)
    const known = this.findLocal(ref)
    if (known !== undefined) return known
    await fresh
    return this.find(ref)
  }

  findLocal(ref: TopicRef): Topic | undefined {
    const { state } = this.parts.metadata
    return ref.name !== undefined ? state.topicsByName.get(ref.name) : state.topics.get(ref.topicId)
  }

  /** Looks up local metadata, which may be stale. Throws UNKNOWN_TOPIC. */
  find(ref: TopicRef): Topic {
    const topic = this.findLocal(ref)
    if (topic !== undefined) return topic
    const what = ref.name !== undefined ? `named '${ref.name}'` : `with the id ${ref.topicId}`
    throw new EastGuardError('UNKNOWN_TOPIC', `there is no topic ${what}`)
  }

  /** All topics except the system topics, sorted by name. */
  list(page?: TopicPage): readonly Topic[] {
    return this.sorted.read(page)
  }

  /** Never reuses an id: after a restart, the rest of the reserved block is skipped. */
  async allocateProducerId(): Promise<number> {
    while (this.producerIdsLeft === 0) {
      this.allocating ??= this.allocateBlock().finally(() => {
        this.allocating = undefined
      })
      await this.allocating
    }
    this.producerIdsLeft--
    return this.nextProducerId++
  }

  private async allocateBlock(): Promise<void> {
    const result = await this.parts.metadata.propose({
      kind: 'AllocateProducerIds',
      count: PRODUCER_IDS_BLOCK,
    })
    if (!result.ok) throw refused(result)
    this.nextProducerId = result.answer.first
    this.producerIdsLeft = result.answer.count
  }
}

/** Tools write every default back, which must also work below the key's feature level. */
function withoutDefaultLag(
  changes: Partial<TopicPolicy>,
  current: TopicPolicy | undefined,
): Partial<TopicPolicy> {
  const { maxCompactionLagMs, ...others } = changes
  return maxCompactionLagMs === -1 && current?.maxCompactionLagMs === undefined ? others : changes
}

function refused(refusal: Refusal, existsHint?: string): EastGuardError {
  const { code, message, detail } = refusal
  const hint = code === 'TOPIC_EXISTS' ? existsHint : undefined
  return new EastGuardError(code, message, { detail, ...(hint === undefined ? {} : { hint }) })
}

/** Resolves when the promise settles or after `ms`, whichever is first. */
function settledWithin(clock: Clock, promise: Promise<unknown>, ms: number): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.after(ms, resolve)
    const settled = (): void => {
      timer.cancel()
      resolve()
    }
    promise.then(settled, settled)
  })
}
