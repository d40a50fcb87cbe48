// A member of a consumer group (KIP-848) whose every request is sent by the test.

import assert from 'node:assert/strict'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { CONSUMER_GROUP_DESCRIBE } from '../../../src/wire/kafka/messages/consumer-group-describe.ts'
import { CONSUMER_GROUP_HEARTBEAT } from '../../../src/wire/kafka/messages/consumer-group-heartbeat.ts'
import { FIND_COORDINATOR } from '../../../src/wire/kafka/messages/find-coordinator.ts'
import { OFFSET_COMMIT } from '../../../src/wire/kafka/messages/offset-commit.ts'
import type { Decoded, Encodable } from '../../../src/wire/kafka/schema.ts'
import { connectKafka, type RawClient } from './raw-client.ts'
import { errorName } from './raw-transaction.ts'

export type Heartbeat = Encodable<typeof CONSUMER_GROUP_HEARTBEAT.request>
type Response = Decoded<typeof CONSUMER_GROUP_HEARTBEAT.response>
type Group = Decoded<typeof CONSUMER_GROUP_DESCRIBE.response>['groups'][number]

export const groupId = 'g'

/** Creates the topics, and connects to the group's coordinator. */
export async function coordinatorFor(
  cluster: Cluster,
  topics: Record<string, number> = { t: 4 },
): Promise<RawClient> {
  for (const [name, partitions] of Object.entries(topics))
    await cluster.admin.createTopic(name, { policy: { partitions } })
  const found = await (await connectKafka(cluster)).call(FIND_COORDINATOR, { key: groupId }, 0)
  await cluster.sleep(1000)
  return connectKafka(cluster, found)
}

export async function describeGroup(client: Pick<RawClient, 'call'>): Promise<Group> {
  return (
    (await client.call(CONSUMER_GROUP_DESCRIBE, { groupIds: [groupId] })).groups[0] ?? assert.fail()
  )
}

export async function commitAs(
  client: Pick<RawClient, 'call'>,
  { memberId, memberEpoch }: { readonly memberId: string; readonly memberEpoch: number },
  partitionIndex: number,
  version: number = 9,
): Promise<string | undefined> {
  const topics = [{ name: 't', partitions: [{ partitionIndex, committedOffset: 0 }] }]
  const request = { groupId, memberId, generationIdOrMemberEpoch: memberEpoch, topics }
  return errorName(
    (await client.call(OFFSET_COMMIT, request, version)).topics[0]?.partitions[0]?.errorCode,
  )
}

export class RawConsumer {
  client: Pick<RawClient, 'call'>
  readonly memberId: string
  memberEpoch = 0
  /** The latest assignment. */
  assigned: NonNullable<Response['assignment']>['topicPartitions'] = []
  private readonly settings: Heartbeat

  constructor(client: Pick<RawClient, 'call'>, memberId: string, settings: Heartbeat = {}) {
    this.client = client
    this.memberId = memberId
    this.settings = { rebalanceTimeoutMs: 20_000, subscribedTopicNames: ['t'], ...settings }
  }

  get partitions(): number[] {
    return this.assigned.flatMap(({ partitions }) => partitions)
  }

  /** Sends these fields only, and ignores the response. */
  send(fields: Heartbeat = {}): Promise<Response> {
    const { memberId, memberEpoch } = this
    const { instanceId } = this.settings
    return this.client.call(CONSUMER_GROUP_HEARTBEAT, {
      groupId,
      memberId,
      memberEpoch,
      instanceId,
      ...fields,
    })
  }

  /** Joins, or reports the latest assignment as owned. Returns the name of the error. */
  async beat(fields: Heartbeat = {}): Promise<string | undefined> {
    const joining = this.memberEpoch === 0 && { ...this.settings, topicPartitions: [] }
    const response = await this.send({ topicPartitions: this.assigned, ...joining, ...fields })
    if (response.errorCode === KAFKA_ERROR.NONE) this.memberEpoch = response.memberEpoch
    this.assigned = response.assignment?.topicPartitions ?? this.assigned
    return errorName(response.errorCode)
  }
}

/** Enough heartbeats for every partition to be revoked, released and granted. */
export async function settle(...members: readonly RawConsumer[]): Promise<void> {
  for (let round = 0; round < 4; round++)
    for (const member of members) assert.equal(await member.beat(), 'NONE')
}
