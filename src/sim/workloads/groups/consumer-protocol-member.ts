// A member of a Kafka group with the consumer protocol (KIP-848). Like the Java client, it sends
// heartbeats in the background, with the fields that have changed, or all of them after an error. It
// commits before it acknowledges a revocation, and drops everything when it is fenced.

import { toHex } from '../../../base/bytes.ts'
import { sleep } from '../../../base/timing.ts'
import { ASSIGNORS, JOIN_EPOCH, LEAVE_EPOCH } from '../../../model/group/consumer-group.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { CONSUMER_GROUP_HEARTBEAT } from '../../../wire/kafka/messages/consumer-group-heartbeat.ts'
import { OFFSET_FETCH } from '../../../wire/kafka/messages/offset-fetch.ts'
import type { Decoded } from '../../../wire/kafka/schema.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { SESSION_MS } from '../../checkers/ownership.ts'
import { KafkaClient, KafkaRetry } from '../kafka-client.ts'
import { KafkaConsumer, type Owned, POLL_MS } from './kafka-consumer.ts'

const LOST_SHARE = 0.08
/** How long the application may take to give partitions up. */
const CALLBACK_MS_MAX = 2000
const FENCING: ReadonlySet<number> = new Set([
  KAFKA_ERROR.FENCED_MEMBER_EPOCH,
  KAFKA_ERROR.UNKNOWN_MEMBER_ID,
  KAFKA_ERROR.GROUP_ID_NOT_FOUND,
])

type Response = Decoded<typeof CONSUMER_GROUP_HEARTBEAT.response>

interface Assigned extends Owned {
  readonly topicId: string
  state: 'new' | 'consuming' | 'revoked'
}

export class ConsumerProtocolMember extends KafkaConsumer {
  private readonly background = new KafkaClient(this.options.ports, this.options.host)
  private epoch = JOIN_EPOCH
  private owned: Assigned[] = []
  /** The `owned` that the coordinator has seen. Undefined: the next heartbeat has all fields. */
  private reported: readonly Assigned[] | undefined
  /** The last commit of released partitions, to be sent again once another member may have them. */
  private repeated: { partitions: Assigned[]; epoch: number; atMs: number } | undefined
  private hasStopped = false

  async run(): Promise<void> {
    this.memberId = toHex(this.options.ports.random.bytes(8))
    await Promise.all([this.beatUntilStopped(), this.pollUntilClosed()])
  }

  protected override check(request: { readonly name: string }, errorCode: number): void {
    if (errorCode === KAFKA_ERROR.STALE_MEMBER_EPOCH || FENCING.has(errorCode))
      throw new KafkaRetry(`${request.name} failed with Kafka error ${errorCode}`)
    super.check(request, errorCode)
  }

  private attempt(work: Promise<void>): Promise<void> {
    return work.catch((error) => this.onFailure(error))
  }

  private async beatUntilStopped(): Promise<void> {
    const { ports } = this.options
    const assignor = ASSIGNORS[Math.floor(ports.random.float() * 3)] ?? null
    while (!this.hasStopped) {
      const intervalMs = await this.beat(assignor).catch((error) => {
        this.reported = undefined
        this.onFailure(error)
        return POLL_MS / 4
      })
      await sleep(ports.clock, intervalMs)
    }
    this.drop(this.owned)
    if (this.coordinator === '') return
    const request = { groupId: this.groupId, memberId: this.memberId, memberEpoch: LEAVE_EPOCH }
    await this.background
      .call(this.coordinator, CONSUMER_GROUP_HEARTBEAT, 1, request)
      .catch((error) => this.onFailure(error))
  }

  /** Returns the time until the next. */
  private async beat(serverAssignor: string | null): Promise<number> {
    const { context, plan, ports } = this.options
    if (this.topicNames.size < plan.topics.length) throw new KafkaRetry('no metadata yet')
    if (this.reported === undefined) await this.findCoordinator(this.background)
    const { groupId, memberId, epoch, owned, reported } = this
    const sentAtMs = context.nowMs()
    const response = await this.background.call(this.coordinator, CONSUMER_GROUP_HEARTBEAT, 1, {
      groupId,
      memberId,
      memberEpoch: epoch,
      ...(reported === undefined && {
        rebalanceTimeoutMs: SESSION_MS,
        subscribedTopicNames: plan.topics,
        serverAssignor,
      }),
      ...(owned !== reported && {
        topicPartitions: owned.map(({ topicId, partition }) => ({
          topicId,
          partitions: [partition],
        })),
      }),
    })
    if (ports.random.float() < LOST_SHARE) throw new KafkaRetry('the response is lost')
    if (FENCING.has(response.errorCode)) this.onFenced(response.errorCode)
    this.check(CONSUMER_GROUP_HEARTBEAT, response.errorCode)
    this.reported = owned
    this.onAccepted(response, sentAtMs)
    return response.heartbeatIntervalMs
  }

  private onAccepted({ memberEpoch, assignment }: Response, sentAtMs: number): void {
    const { lease, ownership } = this
    this.epoch = memberEpoch
    this.options.context.count('consumer heartbeats')
    const assigned =
      assignment?.topicPartitions.flatMap(({ topicId, partitions }) =>
        partitions.map((partition) => ({ topicId, partition })),
      ) ?? this.owned
    const isIn = (
      list: typeof assigned,
      { topicId, partition }: (typeof assigned)[number],
    ): boolean => list.some((each) => each.topicId === topicId && each.partition === partition)
    for (const each of this.owned) if (!isIn(assigned, each)) each.state = 'revoked'
    // The rebalance time-out runs until the coordinator has seen the release.
    if (this.reported?.every(({ state }) => state !== 'revoked')) lease.settledAtMs = sentAtMs
    for (const { topicId, partition } of assigned.filter((each) => !isIn(this.owned, each))) {
      const topic = this.topicNames.get(topicId) as string
      const claim = ownership.acquire(lease, topic, partition)
      const start = { position: -1, committed: -1, leaderEpoch: -1, state: 'new' } as const
      this.owned = [...this.owned, { topic, topicId, partition, claim, ...start }]
    }
  }

  private onFenced(errorCode: number): void {
    const { context, host } = this.options
    if (this.epoch === JOIN_EPOCH)
      context.violation(`${host} cannot join: Kafka error ${errorCode}`)
    this.ownership.onFenced(this.lease, errorCode)
    this.drop(this.owned)
    this.lease.settledAtMs = -Infinity
    this.epoch = JOIN_EPOCH
    this.repeated = undefined
    if (errorCode === KAFKA_ERROR.GROUP_ID_NOT_FOUND && exempt('group-became-classic')) this.close()
  }

  private drop(partitions: readonly Assigned[]): void {
    if (partitions.length === 0) return
    for (const { claim } of partitions) this.ownership.release(claim)
    this.owned = this.owned.filter((each) => !partitions.includes(each))
  }

  private inState(state: Assigned['state']): Assigned[] {
    return this.owned.filter((each) => each.state === state)
  }

  private async pollUntilClosed(): Promise<void> {
    while (!this.closed) {
      await this.attempt(this.refreshMetadata())
      await this.attempt(this.findPositions(this.inState('new')))
      for (const each of this.paused ? [] : this.inState('consuming'))
        if (each.state === 'consuming') await this.attempt(this.fetch(each))
      await this.commitMoved(this.inState('consuming'))
      await this.release(this.inState('revoked'))
      await this.repeatCommit()
      await sleep(this.options.ports.clock, POLL_MS)
    }
    await this.release(this.owned)
    this.hasStopped = true
  }

  private commitMoved(partitions: readonly Assigned[]): Promise<void> {
    const moved = partitions.filter(({ position, committed }) => position > committed)
    return this.attempt(this.commit(moved, 9, this.epoch))
  }

  private async release(revoked: readonly Assigned[]): Promise<void> {
    if (revoked.length === 0) return
    const { context, ports } = this.options
    await sleep(ports.clock, Math.ceil(ports.random.float() * CALLBACK_MS_MAX))
    // It may have been fenced meanwhile. As in Kafka, its new epoch could commit any partition.
    const partitions = revoked.filter((each) => this.owned.includes(each))
    const read = partitions.filter(({ position }) => position >= 0)
    if (read.length > 0) {
      context.count('revocations')
      this.repeated = { partitions: read, epoch: this.epoch, atMs: context.nowMs() + 3 * POLL_MS }
    }
    await this.commitMoved(partitions)
    this.drop(partitions)
  }

  private async repeatCommit(): Promise<void> {
    const { repeated, options } = this
    if (repeated === undefined || options.context.nowMs() < repeated.atMs) return
    this.repeated = undefined
    options.context.count('stale commits')
    await this.attempt(this.commit(repeated.partitions, 9, repeated.epoch))
  }

  private async findPositions(partitions: readonly Assigned[]): Promise<void> {
    if (partitions.length === 0) return
    const { groupId, memberId, epoch: memberEpoch } = this
    const topics = [...new Set(partitions.map(({ topic }) => topic))].map((name) => ({
      name,
      partitionIndexes: partitions.flatMap((each) => (each.topic === name ? each.partition : [])),
    }))
    const { groups } = await this.client.call(this.coordinator, OFFSET_FETCH, 9, {
      groups: [{ groupId, memberId, memberEpoch, topics }],
    })
    this.check(OFFSET_FETCH, groups[0]?.errorCode ?? KAFKA_ERROR.UNKNOWN_SERVER_ERROR)
    for (const each of partitions) {
      const found = groups[0]?.topics
        .find(({ name }) => name === each.topic)
        ?.partitions.find(({ partitionIndex }) => partitionIndex === each.partition)
      this.check(OFFSET_FETCH, found?.errorCode ?? KAFKA_ERROR.UNKNOWN_SERVER_ERROR)
      each.position = found?.committedOffset ?? -1
      each.committed = each.position
      if (each.state === 'new') each.state = 'consuming'
    }
  }
}
