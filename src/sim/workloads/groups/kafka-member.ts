// A member of a Kafka group with the classic protocol and eager rebalancing. It makes one request at a
// time, and rejoins after any failure of its coordinator.

import { sleep } from '../../../base/timing.ts'
import { CONSUMER_PROTOCOL_TYPE } from '../../../model/group/kafka-group.ts'
import {
  assignedTopics,
  encodeAssignment,
  encodeSubscription,
} from '../../../wire/kafka/consumer-protocol.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { HEARTBEAT } from '../../../wire/kafka/messages/heartbeat.ts'
import { JOIN_GROUP } from '../../../wire/kafka/messages/join-group.ts'
import { LEAVE_GROUP } from '../../../wire/kafka/messages/leave-group.ts'
import { OFFSET_FETCH } from '../../../wire/kafka/messages/offset-fetch.ts'
import { SYNC_GROUP } from '../../../wire/kafka/messages/sync-group.ts'
import { SESSION_MS } from '../../checkers/ownership.ts'
import { KafkaConsumer, type Owned, POLL_MS } from './kafka-consumer.ts'

export class KafkaMember extends KafkaConsumer {
  private generationId = -1
  /** The number of partitions that this member assigned as the group's leader. */
  private assigned: number | undefined

  async run(): Promise<void> {
    while (!this.closed) {
      await this.consume().catch((error) => this.onFailure(error))
      this.ownership.releaseAll(this.lease)
      await sleep(this.options.ports.clock, POLL_MS / 4)
    }
  }

  protected override check(request: { readonly name: string }, errorCode: number): void {
    if (errorCode === KAFKA_ERROR.UNKNOWN_MEMBER_ID) this.memberId = ''
    super.check(request, errorCode)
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
      await this.commit(
        owned.filter(({ position, committed }) => position > committed),
        8,
        generationId,
      )
      const sentAtMs = this.options.context.nowMs()
      const beat = await client.call(coordinator, HEARTBEAT, 4, { groupId, memberId, generationId })
      this.check(HEARTBEAT, beat.errorCode)
      this.lease.settledAtMs = sentAtMs
      await sleep(this.options.ports.clock, POLL_MS)
    }
    this.ownership.releaseAll(this.lease)
    await client.call(coordinator, LEAVE_GROUP, 2, { groupId, memberId })
  }

  private async join(): Promise<ReturnType<typeof assignedTopics>> {
    const { client, groupId } = this
    await this.refreshMetadata()
    await this.findCoordinator()
    const request = {
      groupId,
      memberId: this.memberId,
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: SESSION_MS,
      protocolType: CONSUMER_PROTOCOL_TYPE,
      protocols: [{ name: 'roundrobin', metadata: encodeSubscription(this.options.plan.topics) }],
    }
    const joined = await client.call(this.coordinator, JOIN_GROUP, 5, request, 2 * SESSION_MS)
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
    this.lease.settledAtMs = this.options.context.nowMs()
    const synced = await client.call(this.coordinator, SYNC_GROUP, 3, sync, SESSION_MS)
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
          const claim = this.ownership.acquire(this.lease, topic, partition)
          return { topic, partition, claim, position: committed, committed, leaderEpoch: -1 }
        },
      ),
    )
  }
}
