// A running group that changes between the classic and the consumer protocol.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '../../../../src/wire/kafka/codec.ts'
import { assignedTopics, encodeAssignment } from '../../../../src/wire/kafka/consumer-protocol.ts'
import { DESCRIBE_GROUPS } from '../../../../src/wire/kafka/messages/describe-groups.ts'
import { HEARTBEAT } from '../../../../src/wire/kafka/messages/heartbeat.ts'
import { JOIN_GROUP } from '../../../../src/wire/kafka/messages/join-group.ts'
import { SYNC_GROUP } from '../../../../src/wire/kafka/messages/sync-group.ts'
import { KafkaWriter } from '../../../../src/wire/kafka/primitives.ts'
import type { RawClient } from '../../../support/kafka/raw-client.ts'
import {
  commitAs,
  coordinatorFor,
  describeGroup,
  groupId,
  RawConsumer,
  settle,
} from '../../../support/kafka/raw-consumer.ts'
import { errorName } from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { assertError } from './support.ts'

const ALL = [0, 1, 2, 3]
const SUBSCRIPTION = {
  version: 'int16',
  topics: 'string[]',
  userData: 'bytes?',
  owned: ['[]', { topic: 'string', partitions: 'int32[]' }],
} as const

/** Rebalances cooperatively: it keeps its partitions through a join. */
class ClassicConsumer {
  memberId = ''
  memberEpoch = 0
  isLeader = false
  partitions: readonly number[] = []
  private readonly client: RawClient
  private readonly groupInstanceId: string | null

  constructor(client: RawClient, groupInstanceId: string | null = null) {
    this.client = client
    this.groupInstanceId = groupInstanceId
  }

  private get identity() {
    const { memberId, groupInstanceId } = this
    return { groupId, memberId, groupInstanceId, generationId: this.memberEpoch }
  }

  async join(protocolType: string = 'consumer'): Promise<string | undefined> {
    const w = new KafkaWriter()
    encode(w, SUBSCRIPTION, 0, {
      version: 1,
      topics: ['t'],
      owned: [{ topic: 't', partitions: this.partitions }],
    })
    const protocols = [{ name: 'cooperative-sticky', metadata: w.finish() }]
    const timeouts = { sessionTimeoutMs: 30_000, rebalanceTimeoutMs: 10_000 }
    const joined = await this.client.call(JOIN_GROUP, {
      ...this.identity,
      ...timeouts,
      protocolType,
      protocols,
    })
    this.memberId = joined.memberId
    if (errorName(joined.errorCode) === 'MEMBER_ID_REQUIRED') return await this.join(protocolType)
    this.memberEpoch = joined.generationId
    this.isLeader = joined.leader === joined.memberId
    return errorName(joined.errorCode)
  }

  /** As the leader, it assigns `assignment` to itself. */
  async rebalance(assignment: Uint8Array = assigning(ALL), protocolType?: string): Promise<void> {
    assert.equal(await this.join(protocolType), 'NONE')
    const assignments = this.isLeader ? [{ memberId: this.memberId, assignment }] : []
    const synced = await this.client.call(SYNC_GROUP, { ...this.identity, assignments }, 4)
    assertError(synced, 'NONE')
    this.partitions = assignedTopics(synced.assignment).flatMap(({ partitions }) => partitions)
  }

  async beat(): Promise<string | undefined> {
    return errorName((await this.client.call(HEARTBEAT, this.identity)).errorCode)
  }
}

function assigning(partitions: number[]): Uint8Array {
  return encodeAssignment([{ topic: 't', partitions }])
}

test('a classic group converts when a member of the new protocol joins, and back when it leaves', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const [classic, consumer] = [new ClassicConsumer(client), new RawConsumer(client, 'new')]
    await classic.rebalance()
    await settle(consumer)
    assert.deepEqual(
      (await describeGroup(client)).members.map(({ memberType }) => memberType),
      [0, 1],
    )
    assert.equal(await classic.beat(), 'REBALANCE_IN_PROGRESS')
    await classic.rebalance()
    await settle(consumer)
    assert.deepEqual([classic.partitions, consumer.partitions], [[0, 1], []])
    assert.equal(await commitAs(client, classic, 3, 8), 'NONE')
    await classic.rebalance()
    await settle(consumer)
    assert.deepEqual([await classic.beat(), consumer.partitions], ['NONE', [2, 3]])
    assert.equal(
      await commitAs(client, { memberId: classic.memberId, memberEpoch: 1 }, 3, 8),
      'ILLEGAL_GENERATION',
    )
    await consumer.beat({ memberEpoch: -1 })
    assert.equal(await classic.beat(), 'REBALANCE_IN_PROGRESS')
    assert.equal(await commitAs(client, classic, 0, 8), 'NONE')
    await classic.rebalance()
    assert.deepEqual([classic.isLeader, classic.partitions], [true, ALL])
    assert.equal(
      (await client.call(DESCRIBE_GROUPS, { groups: [groupId] })).groups[0]?.groupState,
      'Stable',
    )
  }))

test('a partition that a cooperative member is still giving up is not granted by the conversion', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const [classic, consumer] = [new ClassicConsumer(client), new RawConsumer(client, 'new')]
    await classic.rebalance()
    await classic.rebalance(assigning([0, 1]))
    await settle(consumer)
    assert.deepEqual(consumer.partitions, [])
    await classic.rebalance()
    await settle(consumer)
    assert.deepEqual(consumer.partitions, [2, 3])
  }))

test('a classic member that does not rejoin is removed after its rebalance time-out', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const [classic, consumer] = [new ClassicConsumer(client), new RawConsumer(client, 'new')]
    await classic.rebalance()
    await settle(consumer)
    for (const error of ['REBALANCE_IN_PROGRESS', 'REBALANCE_IN_PROGRESS', 'UNKNOWN_MEMBER_ID']) {
      assert.equal(await classic.beat(), error)
      await cluster.sleep(6000)
    }
    await settle(consumer)
    assert.deepEqual(consumer.partitions, ALL)
  }))

test('a static member keeps its partitions when it restarts with the other protocol', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const first = new ClassicConsumer(client, 's')
    await first.rebalance()
    const second = new RawConsumer(client, 'second', { instanceId: 's' })
    await second.beat()
    assert.deepEqual([second.partitions, await first.beat()], [ALL, 'FENCED_INSTANCE_ID'])
    const other = new RawConsumer(client, 'other')
    await settle(second, other)
    await second.beat({ memberEpoch: -2 })
    const third = new ClassicConsumer(client, 's')
    await third.rebalance()
    assert.deepEqual([third.partitions, third.memberEpoch], [second.partitions, other.memberEpoch])
  }))

for (const [what, assignment, protocolType] of [
  ['assignor data', Uint8Array.of(...assigning(ALL).subarray(0, -1), 1, 7), 'consumer'],
  ['another protocol type', assigning(ALL), 'connect'],
] as const)
  test(`a classic group with ${what} is not converted, and goes on`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const client = await coordinatorFor(cluster)
      const classic = new ClassicConsumer(client)
      await classic.rebalance(assignment, protocolType)
      assert.equal(await new RawConsumer(client, 'new').beat(), 'GROUP_ID_NOT_FOUND')
      assert.equal(await classic.beat(), 'NONE')
    }))
