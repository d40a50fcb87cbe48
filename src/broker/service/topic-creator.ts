// Creates topics: completes and checks the policy, and proposes the topic.

import { EastGuardError } from '../../base/errors.ts'
import { featureLevel } from '../../core/metadata/features.ts'
import { deletionFault } from '../../core/metadata/pending-removals.ts'
import { unitOf } from '../../core/metadata/servers.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { serverId } from '../../model/cluster/servers.ts'
import { newTopicId, TOPIC_ID_RANDOM_BYTES } from '../../model/cluster/shards.ts'
import type { TopicId } from '../../model/ids.ts'
import { defaultMode } from '../../model/topic/deduplication-mode.ts'
import { checkTopicName } from '../../model/topic/name.ts'
import {
  hasRemoteStorage,
  minInsyncDefault,
  OWN_RANGE_PARTITIONS_MAX,
  RANGES_MAX,
  type TopicPolicy,
} from '../../model/topic/policy.ts'
import { checkPolicy } from '../../model/topic/policy-check.ts'
import { policyDifferences } from '../../model/topic/policy-keys.ts'
import {
  type StoredChanges,
  type StoredPolicy,
  withoutKafkaConfigs,
} from '../../model/topic/stored-policy.ts'
import type { LogStore } from '../../storage/types.ts'
import type { CreateTopicRequest } from '../api/topics.ts'
import type { BrokerOptions, BrokerPorts } from '../common/options.ts'
import { refused } from '../metadata/refused.ts'
import type { StoreConnection } from '../object-storage/store/store-connection.ts'
import { type BrokerStatus, RangePlacer, type RangePlacerDeps } from './range-placer.ts'
import { findFresh } from './topic-lookup.ts'

export interface TopicCreatorDeps extends RangePlacerDeps {
  readonly store: Pick<LogStore, 'capacity'>
  readonly ports: Pick<BrokerPorts, 'random' | 'clock'>
  readonly storeConnection: Pick<StoreConnection, 'knownFault'>
}

interface CreatedTopic {
  readonly topic: Topic
  readonly existing: boolean
}

export class TopicCreator {
  private readonly options: BrokerOptions
  private readonly parts: TopicCreatorDeps
  readonly placer: RangePlacer

  constructor(options: BrokerOptions, parts: TopicCreatorDeps, brokers: BrokerStatus) {
    this.options = options
    this.placer = new RangePlacer(options, parts, brokers)
    this.parts = parts
  }

  async create(request: CreateTopicRequest, system: boolean = false): Promise<CreatedTopic> {
    checkTopicName(request.name)
    const beganMs = this.parts.ports.clock.monotonic()
    const isKnown = (await this.parts.metadata.load({ name: request.name })) !== undefined
    const existing = isKnown && request.ifNotExists ? await this.findExisting(request) : undefined
    if (existing !== undefined) return existing
    // An existing topic needs no space, so a retry gets its usual result on a full disk.
    if (!isKnown) this.checkSpace(system)
    const policy = this.policyOf(
      system
        ? { loweredDefaults: 'none', transactions: 'enabled', ...request.policy }
        : request.policy,
    )
    const random = this.parts.ports.random.bytes(TOPIC_ID_RANDOM_BYTES)
    const topicId = newTopicId(request.name, random)
    const wanted = {
      topicId,
      ranges: policy.ranges,
      policy,
      requested: request.replicas,
      system,
      beganMs,
    }
    const result = await this.placer.place(wanted, (placement) =>
      this.parts.metadata.propose({
        kind: 'CreateTopic',
        name: request.name,
        topicId,
        policy,
        placement,
        creationToken: request.creationToken,
        ifNotExists: request.ifNotExists,
        system,
        timeMs: this.parts.wallClocks.latest(),
      }),
    )
    if (result.ok)
      return { topic: result.answer.topic, existing: result.answer.outcome === 'existing' }
    if (!request.ifNotExists || result.code !== 'TOPIC_EXISTS') throw refused(result)
    // The state machine compares whole policies, including the defaults that were filled in.
    return (await this.findExisting(request)) ?? (await this.create(request, system))
  }

  /** The result of `ifNotExists` for an existing topic, or undefined if there is none. */
  private async findExisting(request: CreateTopicRequest): Promise<CreatedTopic | undefined> {
    const { metadata } = this.parts
    const { name, creationToken } = request
    const topic = await metadata.readBarrier({ name })
    if (topic === undefined) return undefined
    const deleted = deletionFault(topic, 'TOPIC_DELETED')
    if (deleted !== undefined) throw refused(deleted)
    if (creationToken !== '' && creationToken === topic.creationToken)
      return { topic, existing: false }
    // A replication factor of 0 asks for the default. The producer id expiry cannot be altered.
    const { replicationFactor = 0, producerIdExpiryMs: _expiry, ...given } = request.policy
    const requested = { ...given, ...(replicationFactor > 0 && { replicationFactor }) }
    const differences = policyDifferences(topic.policy, requested).join(', ')
    if (differences === '') return { topic, existing: true }
    const message = `the topic '${name}' exists with another policy: ${differences}`
    throw new EastGuardError('TOPIC_EXISTS', message, {
      detail: { name, topicId: topic.topicId, policy: withoutKafkaConfigs(topic.policy) },
      hint: 'leave these keys out to use the topic as it is, or change them with alter-topic',
    })
  }

  /** Creates a system topic, or returns the one that another broker created first. */
  async createSystem(name: string, policy: Partial<TopicPolicy>): Promise<Topic> {
    try {
      await this.create({ name, policy, creationToken: '', ifNotExists: true }, true)
    } catch (error) {
      if (!(error instanceof EastGuardError) || error.code !== 'TOPIC_EXISTS') throw error
    }
    return findFresh(this.parts.metadata, { name })
  }

  /** Succeeds also if another broker has created it first. */
  async createScheduleLog(
    name: string,
    topicId: TopicId,
    overrides: Partial<TopicPolicy>,
  ): Promise<void> {
    const { metadata, wallClocks, ports } = this.parts
    this.checkSpace()
    const policy = this.policyOf(overrides)
    const wanted = { topicId, ranges: 1, policy, beganMs: ports.clock.monotonic() }
    const result = await this.placer.place({ ...wanted, requested: undefined }, (placement) =>
      metadata.propose({
        kind: 'CreateTopic',
        name,
        topicId,
        policy,
        placement,
        creationToken: '',
        ifNotExists: false,
        system: true,
        timeMs: wallClocks.latest(),
      }),
    )
    if (!result.ok && result.code !== 'TOPIC_EXISTS') throw refused(result)
  }

  policyOf(overrides: Partial<StoredPolicy>): StoredPolicy {
    const requested = overrides.replicationFactor ?? 0
    const replicationFactor = requested > 0 ? requested : this.replicasByDefault()
    this.checkBrokers(replicationFactor)
    const { segmentMsMode, transactions, ...defaults } =
      this.options.defaultPolicy(replicationFactor)
    const isPerRange = overrides.retentionScope === 'range' && overrides.rangeMode !== 'auto'
    const ownRanges = Math.min(
      overrides.partitions ?? defaults.partitions,
      OWN_RANGE_PARTITIONS_MAX,
    )
    const ranges = overrides.ranges ?? (isPerRange ? ownRanges : 1)
    const isAdaptive =
      segmentMsMode === 'adaptive' && (overrides.segmentMs ?? overrides.segmentMsMode) === undefined
    // With fewer replicas than the default, lower min ISR so that one failure need not stop writes.
    const fewer = replicationFactor < this.options.defaultReplicationFactor
    const minInsyncMax = fewer ? minInsyncDefault(replicationFactor) : replicationFactor
    const minInsyncReplicas = Math.min(defaults.minInsyncReplicas, minInsyncMax)
    const policy: TopicPolicy = {
      ...defaults,
      producerIdExpiryMs: this.options.producerIdExpiryMs,
      ...(isAdaptive && { segmentMsMode }),
      ...((overrides.transactions ?? transactions) === 'disabled' && { transactions: 'disabled' }),
      ...this.storable(overrides, undefined),
      replicationFactor,
      minInsyncReplicas: overrides.minInsyncReplicas ?? minInsyncReplicas,
      ...(fewer && this.loweredDefaults(overrides, minInsyncReplicas)),
      ranges,
      rangeMode: overrides.rangeMode ?? (ranges > 1 || isPerRange ? 'fixed' : 'auto'),
    }
    checkPolicy(policy)
    if (ranges > RANGES_MAX) {
      throw new EastGuardError(
        'INVALID_POLICY',
        `ranges is ${ranges}; at most ${RANGES_MAX} are allowed`,
        {
          hint: 'ask for fewer ranges: each can hold many partitions',
        },
      )
    }
    return policy
  }

  /** Adds the mode of a new deduplication window. Throws if remote storage cannot be enabled. */
  storable(changes: StoredChanges, current: StoredPolicy | undefined): StoredChanges {
    if (hasRemoteStorage(changes) && !hasRemoteStorage(current ?? {})) this.checkObjectStore()
    if (changes.deduplicationWindowMs === undefined) return changes
    const level = featureLevel(this.parts.metadata.state)
    return { ...changes, ...defaultMode(current ?? {}, { ...current, ...changes }, level) }
  }

  /** Notes which keys of a topic with too few replicas its creator left to the defaults. */
  private loweredDefaults(
    given: Partial<StoredPolicy>,
    loweredMinimum: number,
  ): Pick<TopicPolicy, 'loweredDefaults'> {
    const { loweredDefaults, replicationFactor = 0, minInsyncReplicas, replicationMode } = given
    // The Kafka listener resolves the defaults first, and applies the request's configs to them.
    if (loweredDefaults === 'all') {
      const isChosen =
        (minInsyncReplicas ?? loweredMinimum) !== loweredMinimum ||
        given.kafkaConfigs?.['min.insync.replicas'] !== undefined
      return isChosen ? { loweredDefaults: 'replicas' } : {}
    }
    if (loweredDefaults !== undefined || replicationFactor > 0 || replicationMode === 'auto')
      return {}
    return { loweredDefaults: minInsyncReplicas === undefined ? 'all' : 'replicas' }
  }

  private checkObjectStore(): void {
    const fault = this.parts.storeConnection.knownFault
    if (fault === undefined) return
    const message = `remote_storage cannot be enabled: ${fault.message}`
    throw new EastGuardError('INVALID_POLICY', message, { hint: fault.hint })
  }

  private replicasByDefault(): number {
    return Math.max(1, Math.min(this.options.defaultReplicationFactor, this.members()))
  }

  /**
   * Counts servers. Offline ones count too, so that a topic created during a restart gets the usual replication
   * factor.
   */
  private members(): number {
    const members = new Set(this.placer.locations().map(serverId))
    for (const [node, { role, server }] of this.parts.metadata.state.nodes) {
      if (role === 'member') members.add(server?.id ?? node)
    }
    return members.size
  }

  checkBrokers(asked: number): void {
    const brokers = this.members()
    if (asked <= brokers) return
    const unit = unitOf(this.parts.metadata.state.nodes)
    const available = `${brokers} ${unit}${brokers === 1 ? '' : 's'}`
    const message = `${asked} replicas were requested, but the cluster has ${available} to hold them`
    throw new EastGuardError('NOT_ENOUGH_BROKERS', message, { detail: { asked, brokers } })
  }

  /** Rejects growth on a full disk, keeping the remaining space for deletions. */
  checkSpace(mayUseReserve: boolean = false): void {
    if (this.parts.store.capacity(0, mayUseReserve) !== 'full') return
    throw new EastGuardError('STORAGE_FULL', 'the disk of the broker is full')
  }
}
