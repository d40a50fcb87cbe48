// The members of one group with the consumer protocol (KIP-848), and the requests that they send.
// Their ids are fixed and they ask for the range assignor, so both brokers compute one assignment.

import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { CONSUMER_GROUP_DESCRIBE } from '../../../../src/wire/kafka/messages/consumer-group-describe.ts'
import { CONSUMER_GROUP_HEARTBEAT } from '../../../../src/wire/kafka/messages/consumer-group-heartbeat.ts'
import { HEARTBEAT } from '../../../../src/wire/kafka/messages/heartbeat.ts'
import { SYNC_GROUP } from '../../../../src/wire/kafka/messages/sync-group.ts'
import { KafkaWriter } from '../../../../src/wire/kafka/primitives.ts'
import type { Encodable } from '../../../../src/wire/kafka/schema.ts'
import { join, joinOf, type Member, PROTOCOL } from './group-steps.ts'
import { Diverged, type Sequence } from './sequence.ts'

export type Beat = Encodable<typeof CONSUMER_GROUP_HEARTBEAT.request>

export interface Consumer {
  memberId: string
  readonly instanceId: string | null
  memberEpoch: number
  topics: readonly string[]
  /** It has been told to release partitions, and has had no new epoch since. */
  isReleasing?: boolean
  /** What the latest response with an assignment gave it. */
  assigned: NonNullable<Beat['topicPartitions']>
}

function sizeOf(assigned: Consumer['assigned']): number {
  return assigned.flatMap(({ partitions = [] }) => partitions).length
}

export class Group {
  readonly groupId: string
  readonly consumers = new Set<Consumer>()
  classic: Member | undefined
  private readonly run: Sequence
  private readonly topic: string

  constructor(run: Sequence, groupId: string, topic: string) {
    this.run = run
    this.groupId = groupId
    this.topic = topic
  }

  /** A heartbeat with every field. */
  fullBeat({ memberId, instanceId, memberEpoch, topics, assigned }: Consumer): Beat {
    return {
      groupId: this.groupId,
      memberId,
      instanceId,
      memberEpoch,
      rebalanceTimeoutMs: 300_000,
      subscribedTopicNames: topics,
      serverAssignor: 'range',
      topicPartitions: assigned,
    }
  }

  newConsumer(memberId: string, instanceId: string | null = null): Consumer {
    return { memberId, instanceId, memberEpoch: 0, topics: [this.topic], assigned: [] }
  }

  async add(
    memberId: string,
    instanceId: string | null = null,
    changes: Beat = {},
  ): Promise<Consumer> {
    const consumer = this.newConsumer(memberId, instanceId)
    await this.beat(consumer, changes)
    return consumer
  }

  /** The member takes over the result, unless it is an error. */
  async beat(consumer: Consumer, changes: Beat = {}, version?: number): Promise<void> {
    const request = { ...this.fullBeat(consumer), ...changes }
    const response = await this.run.ask(CONSUMER_GROUP_HEARTBEAT, request, version)
    if (response?.errorCode !== 0) return
    const hasSameEpoch = response.memberEpoch === consumer.memberEpoch
    const assigned = response.assignment?.topicPartitions ?? consumer.assigned
    const isRevocation = hasSameEpoch && sizeOf(assigned) < sizeOf(consumer.assigned)
    // Only Kafka now passes on what the member has reported as released; see `knownDifferences`.
    if (isRevocation && consumer.isReleasing && !('topicPartitions' in changes))
      throw new Diverged()
    consumer.isReleasing = isRevocation || (hasSameEpoch && consumer.isReleasing === true)
    consumer.memberId = response.memberId ?? ''
    consumer.memberEpoch = response.memberEpoch
    consumer.assigned = assigned
    if (response.memberEpoch < 0) this.consumers.delete(consumer)
    else this.consumers.add(consumer)
  }

  /** The classic member joins. As a leader, it takes the topic's first `partitions`. */
  async joinClassic(instanceId: string | null, partitions = 0, userData?: string): Promise<void> {
    const { run, groupId, topic } = this
    const memberId = this.classic?.memberId ?? ''
    const member = await join(run, { ...joinOf(groupId, instanceId, topic), memberId })
    this.classic = member
    const w = new KafkaWriter().u16(0).i32(1).string(topic).i32(partitions)
    for (let partition = 0; partition < partitions; partition++) w.i32(partition)
    const assignment = (userData ? w.i32(2 + userData.length).string(userData) : w.i32(-1)).finish()
    const assignments = [{ memberId: member.memberId, assignment }]
    await run.ask(SYNC_GROUP, { ...member, ...PROTOCOL, assignments })
  }

  /** The classic member rejoins if it is asked to. */
  async beatClassic(): Promise<void> {
    if (this.classic === undefined) return
    const response = await this.run.ask(HEARTBEAT, this.classic)
    if (response?.errorCode === KAFKA_ERROR.REBALANCE_IN_PROGRESS)
      await this.joinClassic(this.classic.groupInstanceId)
  }

  /** Three rounds are enough to be told of a revocation, to release and to acquire. */
  async reconcile(): Promise<void> {
    for (let round = 0; round < 3; round++) {
      for (const consumer of this.consumers) await this.beat(consumer)
      await this.beatClassic()
    }
  }

  describe(): Promise<unknown> {
    return this.run.ask(CONSUMER_GROUP_DESCRIBE, {
      groupIds: [this.groupId, ...this.run.mostly([], ['unknown'], [''])],
      includeAuthorizedOperations: this.run.chance(0.5),
    })
  }
}
