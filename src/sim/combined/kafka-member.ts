// A member of a Kafka group with the classic protocol, eager rebalancing and
// `auto.offset.reset=earliest`. It makes one request at a time, and rejoins after any failure of
// its coordinator. The Java client's fatal errors fail the run.

import { EMPTY } from '../../base/bytes.ts'
import { sleep } from '../../base/timing.ts'
import { batchEndOffset, batchesIn, readRecords, recordsSection } from '../../model/batch/decode.ts'
import { batchCodec, leaderEpoch } from '../../model/batch/header.ts'
import { CONSUMER_PROTOCOL_TYPE } from '../../model/group/kafka-group.ts'
import { MIB } from '../../model/topic/policy.ts'
import {
  assignedTopics,
  encodeAssignment,
  encodeSubscription,
} from '../../wire/kafka/consumer-protocol.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { FETCH } from '../../wire/kafka/messages/fetch.ts'
import { FIND_COORDINATOR } from '../../wire/kafka/messages/find-coordinator.ts'
import { HEARTBEAT } from '../../wire/kafka/messages/heartbeat.ts'
import { JOIN_GROUP } from '../../wire/kafka/messages/join-group.ts'
import { LEAVE_GROUP } from '../../wire/kafka/messages/leave-group.ts'
import { LIST_OFFSETS } from '../../wire/kafka/messages/list-offsets.ts'
import { METADATA } from '../../wire/kafka/messages/metadata.ts'
import { OFFSET_COMMIT } from '../../wire/kafka/messages/offset-commit.ts'
import { OFFSET_FETCH } from '../../wire/kafka/messages/offset-fetch.ts'
import { SYNC_GROUP } from '../../wire/kafka/messages/sync-group.ts'
import { brokerHost } from '../cluster/step.ts'
import type { Member, MemberOptions } from './group.ts'
import { KafkaClient, KafkaRetry } from './kafka-client.ts'

const POLL_MS = 700
const SESSION_MS = 6000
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

interface Owned {
  readonly topic: string
  readonly partition: number
  /** Negative: the earliest offset has to be looked up. */
  position: number
  committed: number
  /** Of the last batch. librdkafka stops committing when it falls. */
  leaderEpoch: number
}

export class KafkaMember implements Member {
  private readonly options: MemberOptions
  private readonly client: KafkaClient
  private readonly groupId: string
  private memberId = ''
  private generationId = -1
  private coordinator = ''
  /** By topic, the host of each partition's leader. */
  private leaders = new Map<string, readonly (string | undefined)[]>()
  /** The number of partitions that this member assigned as the group's leader. */
  private assigned: number | undefined
  private bootstraps = 0
  private paused = false
  private closed = false

  constructor(options: MemberOptions) {
    this.options = options
    this.client = new KafkaClient(options.ports, options.host)
    this.groupId = options.plan.name
  }

  async run(): Promise<void> {
    while (!this.closed) {
      await this.consume().catch((error) => this.onFailure(error))
      await sleep(this.options.ports.clock, POLL_MS / 4)
    }
  }

  close(): void {
    this.closed = true
  }

  setPaused(paused: boolean): void {
    this.paused = paused
  }

  private onFailure(error: unknown): void {
    if (!(error instanceof KafkaRetry)) throw error
    this.options.context.trace(`${this.options.host}: ${error.message}`)
  }

  private check(request: { readonly name: string }, errorCode: number): void {
    if (errorCode === KAFKA_ERROR.NONE) return
    if (errorCode === KAFKA_ERROR.UNKNOWN_MEMBER_ID) this.memberId = ''
    const message = `${request.name} failed with Kafka error ${errorCode}`
    throw RETRIABLE.has(errorCode) ? new KafkaRetry(message) : new Error(message)
  }

  private get anyBroker(): string {
    return brokerHost(this.bootstraps++ % this.options.context.plan.brokers.length)
  }

  private get partitionCount(): number {
    return [...this.leaders.values()].flat().length
  }

  /** Consumes during one generation of the group. */
  private async consume(): Promise<void> {
    const { client, groupId } = this
    const owned = await this.committedOffsets(await this.join())
    const { coordinator, memberId, generationId } = this
    while (!this.closed) {
      await this.refreshMetadata().catch((error) => this.onFailure(error))
      if (this.partitionCount > (this.assigned ?? Infinity)) return
      for (const other of this.paused ? [] : owned)
        await this.fetch(other).catch((error) => this.onFailure(error))
      await this.commit(owned.filter(({ position, committed }) => position > committed))
      const beat = await client.call(coordinator, HEARTBEAT, 4, { groupId, memberId, generationId })
      this.check(HEARTBEAT, beat.errorCode)
      await sleep(this.options.ports.clock, POLL_MS)
    }
    await client.call(coordinator, LEAVE_GROUP, 2, { groupId, memberId })
  }

  private async refreshMetadata(): Promise<void> {
    const { brokers, topics } = await this.client.call(this.anyBroker, METADATA, 12, {
      topics: this.options.plan.topics.map((name) => ({ name })),
    })
    for (const { name, errorCode, partitions } of topics) {
      this.check(METADATA, errorCode)
      const hosts = partitions
        .toSorted((a, b) => a.partitionIndex - b.partitionIndex)
        .map(({ leaderId }) => brokers.find(({ nodeId }) => nodeId === leaderId)?.host)
      this.leaders.set(name ?? '', hosts)
    }
  }

  private async join(): Promise<ReturnType<typeof assignedTopics>> {
    const { client, groupId } = this
    await this.refreshMetadata()
    const found = await client.call(this.anyBroker, FIND_COORDINATOR, 3, { key: groupId })
    this.check(FIND_COORDINATOR, found.errorCode)
    this.coordinator = found.host
    const request = {
      groupId,
      memberId: this.memberId,
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: SESSION_MS,
      protocolType: CONSUMER_PROTOCOL_TYPE,
      protocols: [{ name: 'roundrobin', metadata: encodeSubscription(this.options.plan.topics) }],
    }
    const joined = await client.call(found.host, JOIN_GROUP, 5, request, 2 * SESSION_MS)
    if (joined.errorCode === KAFKA_ERROR.MEMBER_ID_REQUIRED) this.memberId = joined.memberId
    this.check(JOIN_GROUP, joined.errorCode)
    const { memberId, generationId, members } = joined
    this.memberId = memberId
    this.generationId = generationId
    this.assigned = joined.leader === memberId ? this.partitionCount : undefined
    const assignments = members.map((member, index) => ({
      memberId: member.memberId,
      assignment: encodeAssignment(
        [...this.leaders].map(([topic, hosts]) => ({
          topic,
          partitions: [...hosts.keys()].filter((one) => one % members.length === index),
        })),
      ),
    }))
    const sync = { groupId, memberId, generationId, assignments }
    const synced = await client.call(found.host, SYNC_GROUP, 3, sync, SESSION_MS)
    this.check(SYNC_GROUP, synced.errorCode)
    return assignedTopics(synced.assignment)
  }

  private async committedOffsets(assignment: ReturnType<typeof assignedTopics>): Promise<Owned[]> {
    const { errorCode, topics } = await this.client.call(this.coordinator, OFFSET_FETCH, 7, {
      groupId: this.groupId,
      topics: assignment.map(({ topic, partitions }) => ({
        name: topic,
        partitionIndexes: partitions,
      })),
    })
    this.check(OFFSET_FETCH, errorCode)
    return topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(
        ({ partitionIndex: partition, committedOffset: committed, errorCode: code }) => {
          this.check(OFFSET_FETCH, code)
          return { topic, partition, position: committed, committed, leaderEpoch: -1 }
        },
      ),
    )
  }

  private async fetch(owned: Owned): Promise<void> {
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

  private async commit(moved: readonly Owned[]): Promise<void> {
    if (moved.length === 0) return
    const { topics } = await this.client.call(this.coordinator, OFFSET_COMMIT, 8, {
      groupId: this.groupId,
      memberId: this.memberId,
      generationIdOrMemberEpoch: this.generationId,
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
    for (const owned of moved) owned.committed = owned.position
  }
}
