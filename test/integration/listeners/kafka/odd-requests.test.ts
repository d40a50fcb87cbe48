// Answers of Apache Kafka 4.4 to odd requests. The differential test finds them; these tests keep
// them without Java.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { putI64 } from '../../../../src/base/bytes.ts'
import { encodeSubscription } from '../../../../src/wire/kafka/consumer-protocol.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { CREATE_PARTITIONS } from '../../../../src/wire/kafka/messages/create-partitions.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { DELETE_RECORDS } from '../../../../src/wire/kafka/messages/delete-records.ts'
import { DELETE_TOPICS } from '../../../../src/wire/kafka/messages/delete-topics.ts'
import { DESCRIBE_CLUSTER } from '../../../../src/wire/kafka/messages/describe-cluster.ts'
import { DESCRIBE_GROUPS } from '../../../../src/wire/kafka/messages/describe-groups.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { INIT_PRODUCER_ID } from '../../../../src/wire/kafka/messages/init-producer-id.ts'
import { JOIN_GROUP } from '../../../../src/wire/kafka/messages/join-group.ts'
import { LIST_OFFSETS } from '../../../../src/wire/kafka/messages/list-offsets.ts'
import { OFFSET_COMMIT } from '../../../../src/wire/kafka/messages/offset-commit.ts'
import { OFFSET_DELETE } from '../../../../src/wire/kafka/messages/offset-delete.ts'
import { SYNC_GROUP } from '../../../../src/wire/kafka/messages/sync-group.ts'
import { batchAt, first, send, withTopic } from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { assertError, assertErrorIn, errorIn } from './support.ts'

const { INVALID_REQUEST } = KAFKA_ERROR

test('a topic that a request names twice is refused, and one that exists is reported as such', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster)
    const { topicId } = await cluster.admin.describeTopic('t')
    const twice = <T>(item: T): T[] => [item, item]
    const codes = (results: readonly { errorCode: number }[]): number[] =>
      results.map(({ errorCode }) => errorCode)
    const created = await leader.call(CREATE_TOPICS, {
      topics: [
        ...twice({ name: 'u', numPartitions: 1, replicationFactor: 1 }),
        { name: 't', numPartitions: 1, replicationFactor: 5 },
      ],
    })
    assert.deepEqual(codes(created.topics), [INVALID_REQUEST, KAFKA_ERROR.TOPIC_ALREADY_EXISTS])
    const grown = await leader.call(CREATE_PARTITIONS, { topics: twice({ name: 't', count: 3 }) })
    assert.deepEqual(codes(grown.results), [INVALID_REQUEST])
    for (const topics of [
      twice({ name: 't' }),
      twice({ topicId }),
      [{ name: 't' }, { topicId }],
      [{}],
    ])
      assert.deepEqual(codes((await leader.call(DELETE_TOPICS, { topics })).responses), [
        INVALID_REQUEST,
      ])
    const deleted = first((await leader.call(DELETE_TOPICS, { topics: [{ topicId }] })).responses)
    assert.deepEqual([deleted.errorCode, deleted.name], [0, 't'])
  }))

test('requests about records that Kafka refuses are refused with its codes', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster)
    const placed = batchAt([1])
    putI64(placed, 0, 5)
    for (const batch of [placed, batchAt([1], -1)])
      assertError(await send(leader, batch), 'INVALID_RECORD')
    const greatest = { topics: [{ name: 't', partitions: [{ timestamp: -3 }] }] }
    assertErrorIn(await leader.call(LIST_OFFSETS, greatest, 6), 'UNSUPPORTED_VERSION')
    for (const request of [{ transactionalId: '' }, { producerId: 5 }])
      assert.equal(errorIn(await leader.call(INIT_PRODUCER_ID, request)), INVALID_REQUEST)
    assertErrorIn(
      await leader.call(DESCRIBE_CLUSTER, { endpointType: 3 }),
      'UNSUPPORTED_ENDPOINT_TYPE',
    )
    for (const [cleanupPolicy, code] of [
      ['compact', KAFKA_ERROR.POLICY_VIOLATION],
      ['compact,delete', 0],
    ] as const) {
      await cluster.admin.alterTopic('t', { cleanupPolicy })
      assert.equal(
        errorIn(await leader.call(DELETE_RECORDS, { topics: [{ name: 't', partitions: [{}] }] })),
        code,
      )
    }
  }))

test('a subscription protects offsets, and a member is checked before its commit', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster)
    const groupId = 'g'
    const coordinator = await leader.call(FIND_COORDINATOR, { key: groupId }, 0)
    await cluster.sleep(1000)
    const client = await connectKafka(cluster, coordinator)
    const protocols = [{ name: 'range', metadata: encodeSubscription(['t']) }]
    const { memberId, generationId } = await client.call(
      JOIN_GROUP,
      { groupId, sessionTimeoutMs: 30_000, protocolType: 'consumer', protocols },
      3,
    )
    const member = { groupId, memberId, generationId }
    assertErrorIn(await client.call(SYNC_GROUP, member, 5), 'INCONSISTENT_GROUP_PROTOCOL')
    assertErrorIn(await client.call(SYNC_GROUP, member, 4), 'NONE')
    const deletion = { groupId, topics: [{ name: 't', partitions: [{}] }] }
    assertErrorIn(await client.call(OFFSET_DELETE, deletion), 'GROUP_SUBSCRIBED_TO_TOPIC')
    const topics = [{ name: 't', partitions: [{ committedMetadata: 'x'.repeat(5000) }] }]
    for (const [generationIdOrMemberEpoch, code] of [
      [-1, KAFKA_ERROR.ILLEGAL_GENERATION],
      [generationId, KAFKA_ERROR.OFFSET_METADATA_TOO_LARGE],
    ])
      assert.equal(
        errorIn(await client.call(OFFSET_COMMIT, { ...member, generationIdOrMemberEpoch, topics })),
        code,
      )
    const { groups } = await client.call(DESCRIBE_GROUPS, { groups: [groupId] })
    assert.match(first(first(groups).members).clientHost, /^\/./)
  }))
