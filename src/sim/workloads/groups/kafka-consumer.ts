// The common part of Kafka group members of both protocols. They fetch with
// `auto.offset.reset=earliest`, and commit. The Java client's fatal errors fail the run.

import { EMPTY } from '../../../base/bytes.ts'
import {
  batchEndOffset,
  batchesIn,
  readRecords,
  recordsSection,
} from '../../../model/batch/decode.ts'
import { batchCodec, leaderEpoch } from '../../../model/batch/header.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { FETCH } from '../../../wire/kafka/messages/fetch.ts'
import { FIND_COORDINATOR } from '../../../wire/kafka/messages/find-coordinator.ts'
import { LIST_OFFSETS } from '../../../wire/kafka/messages/list-offsets.ts'
import { METADATA } from '../../../wire/kafka/messages/metadata.ts'
import { OFFSET_COMMIT } from '../../../wire/kafka/messages/offset-commit.ts'
import type { Claim, Lease, Ownership } from '../../checkers/ownership.ts'
import { brokerHost } from '../../settings.ts'
import { KafkaClient, KafkaRetry } from '../kafka-client.ts'
import type { Member, MemberOptions } from './group.ts'

export const POLL_MS = 700
const EARLIEST = -2
const RETRIABLE: ReadonlySet<number> = new Set([
  KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  KAFKA_ERROR.LEADER_NOT_AVAILABLE,
  KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  KAFKA_ERROR.REQUEST_TIMED_OUT,
  KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
  KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE,
  KAFKA_ERROR.NOT_COORDINATOR,
  KAFKA_ERROR.ILLEGAL_GENERATION,
  KAFKA_ERROR.UNKNOWN_MEMBER_ID,
  KAFKA_ERROR.REBALANCE_IN_PROGRESS,
  KAFKA_ERROR.KAFKA_STORAGE_ERROR,
  KAFKA_ERROR.MEMBER_ID_REQUIRED,
])

export interface Owned {
  readonly topic: string
  readonly partition: number
  readonly claim: Claim
  /** Negative: the earliest offset has to be looked up. */
  position: number
  committed: number
  /** Of the last batch. librdkafka stops committing when it falls. */
  leaderEpoch: number
}

export abstract class KafkaConsumer implements Member {
  protected readonly options: MemberOptions
  protected readonly ownership: Ownership
  protected readonly lease: Lease
  protected readonly client: KafkaClient
  protected readonly groupId: string
  protected memberId = ''
  protected coordinator = ''
  /** By topic, the host of each partition's leader. */
  protected readonly leaders = new Map<string, readonly (string | undefined)[]>()
  /** By topic id. */
  protected readonly topicNames = new Map<string, string>()
  protected paused = false
  protected closed = false
  private bootstraps = 0

  constructor(options: MemberOptions, ownership: Ownership) {
    this.options = options
    this.ownership = ownership
    this.lease = { host: options.host, settledAtMs: 0 }
    this.client = new KafkaClient(options.ports, options.host)
    this.groupId = options.plan.name
  }

  abstract run(): Promise<void>

  close(): void {
    this.closed = true
  }

  setPaused(paused: boolean): void {
    this.paused = paused
  }

  protected onFailure(error: unknown): void {
    if (!(error instanceof KafkaRetry)) throw error
    this.options.context.trace(`${this.options.host}: ${error.message}`)
  }

  protected check(request: { readonly name: string }, errorCode: number): void {
    if (errorCode === KAFKA_ERROR.NONE) return
    const message = `${request.name} failed with Kafka error ${errorCode}`
    throw RETRIABLE.has(errorCode) ? new KafkaRetry(message) : new Error(message)
  }

  protected get anyBroker(): string {
    return brokerHost(this.bootstraps++ % this.options.context.cluster.machines.length)
  }

  protected async refreshMetadata(): Promise<void> {
    const { brokers, topics } = await this.client.call(this.anyBroker, METADATA, 12, {
      topics: this.options.plan.topics.map((name) => ({ name })),
    })
    for (const { name, topicId, errorCode, partitions } of topics) {
      this.check(METADATA, errorCode)
      const hosts = partitions
        .toSorted((a, b) => a.partitionIndex - b.partitionIndex)
        .map(({ leaderId }) => brokers.find(({ nodeId }) => nodeId === leaderId)?.host)
      this.leaders.set(name ?? '', hosts)
      this.topicNames.set(topicId, name ?? '')
    }
  }

  protected async fetch(owned: Owned): Promise<void> {
    const { topic, partition } = owned
    const leader = this.leaders.get(topic)?.[partition]
    if (leader === undefined) return
    if (owned.position < 0) owned.position = await this.earliestOffset(leader, owned)
    const { responses } = await this.client.call(leader, FETCH, 12, {
      topics: [
        { topic, partitions: [{ partition, fetchOffset: owned.position, partitionMaxBytes: MIB }] },
      ],
    })
    for (const { errorCode, records } of responses.flatMap(({ partitions }) => partitions)) {
      if (errorCode === KAFKA_ERROR.OFFSET_OUT_OF_RANGE) {
        this.options
          .historyOf(topic)
          .topic.onOutOfRange(this.options.host, partition, owned.position)
        owned.position = EARLIEST
        return
      }
      this.check(FETCH, errorCode)
      for (const batch of batchesIn(records ?? EMPTY)) await this.deliver(owned, batch)
    }
  }

  private async deliver(owned: Owned, batch: Uint8Array): Promise<void> {
    const { context, host, ports, historyOf } = this.options
    const epoch = leaderEpoch(batch)
    if (epoch < owned.leaderEpoch) {
      const where = `${owned.topic} ${owned.partition}@${owned.position}`
      context.violation(`${host} received epoch ${epoch} after ${owned.leaderEpoch} at ${where}`)
    }
    owned.leaderEpoch = epoch
    const codec = batchCodec(batch) ?? 'none'
    const records = await ports.compute.decompress(codec, recordsSection(batch), 16 * MIB)
    for (const record of readRecords(batch, records)) {
      if (record.offset >= owned.position)
        historyOf(owned.topic).onReceived({ ...record, partition: owned.partition })
    }
    await this.options.work()
    owned.position = Math.max(owned.position, batchEndOffset(batch))
  }

  private async earliestOffset(leader: string, { topic, partition }: Owned): Promise<number> {
    const { topics } = await this.client.call(leader, LIST_OFFSETS, 7, {
      replicaId: -1,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, timestamp: EARLIEST }] }],
    })
    const { errorCode = KAFKA_ERROR.UNKNOWN_SERVER_ERROR, offset = -1 } =
      topics[0]?.partitions[0] ?? {}
    this.check(LIST_OFFSETS, errorCode)
    return offset
  }

  protected async findCoordinator(client: KafkaClient = this.client): Promise<void> {
    const found = await client.call(this.anyBroker, FIND_COORDINATOR, 3, { key: this.groupId })
    this.check(FIND_COORDINATOR, found.errorCode)
    this.coordinator = found.host
  }

  protected async commit(moved: readonly Owned[], version: number, epoch: number): Promise<void> {
    if (moved.length === 0) return
    const sentAtMs = this.options.context.nowMs()
    const { topics } = await this.client.call(this.coordinator, OFFSET_COMMIT, version, {
      groupId: this.groupId,
      memberId: this.memberId,
      generationIdOrMemberEpoch: epoch,
      topics: [...new Set(moved.map(({ topic }) => topic))].map((name) => ({
        name,
        partitions: moved
          .filter(({ topic }) => topic === name)
          .map(({ partition, position }) => ({
            partitionIndex: partition,
            committedOffset: position,
          })),
      })),
    })
    for (const { errorCode } of topics.flatMap(({ partitions }) => partitions))
      this.check(OFFSET_COMMIT, errorCode)
    for (const owned of moved) {
      owned.committed = owned.position
      this.ownership.onCommitted(owned.claim, sentAtMs)
    }
  }
}
