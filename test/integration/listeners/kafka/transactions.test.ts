// The transaction APIs, request by request, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { batchesIn } from '../../../../src/model/batch/decode.ts'
import { baseOffset } from '../../../../src/model/batch/header.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { brokerHost, membershipOf } from '../../../../src/sim/settings.ts'
import { ADD_PARTITIONS_TO_TXN } from '../../../../src/wire/kafka/messages/add-partitions-to-txn.ts'
import { DESCRIBE_PRODUCERS } from '../../../../src/wire/kafka/messages/describe-producers.ts'
import { DESCRIBE_TRANSACTIONS } from '../../../../src/wire/kafka/messages/describe-transactions.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { LIST_OFFSETS } from '../../../../src/wire/kafka/messages/list-offsets.ts'
import { LIST_TRANSACTIONS } from '../../../../src/wire/kafka/messages/list-transactions.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { OFFSET_FETCH } from '../../../../src/wire/kafka/messages/offset-fetch.ts'
import type { Encodable } from '../../../../src/wire/kafka/schema.ts'
import { batchAt, first, poll, send, withTopic } from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import {
  type Connections,
  errorName,
  RawTransaction,
} from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, type TestSetup } from '../../../support/simulate.ts'
import { assertError, connectTo } from './support.ts'

const ID = 'billing'
const GROUP = 'readers'
const FRESH = { producerId: -1, producerEpoch: -1 }
/** Long enough for the markers, which are written after the response to EndTxn. */
const MARKERS_MS = 500

async function coordinatorOf(cluster: Cluster, keyType: number, key: string): Promise<RawClient> {
  const client = await connectKafka(cluster)
  const address = await cluster.until(async () => {
    const found = await client.call(FIND_COORDINATOR, { keyType, key }, 3)
    if (found.errorCode !== 0) assertError(found, 'COORDINATOR_NOT_AVAILABLE')
    return found.errorCode === 0 && found
  })
  return await connectKafka(cluster, address)
}

function withProducer(
  body: (producer: RawTransaction, via: Connections, cluster: Cluster) => Promise<void>,
  { replicationFactor = 3, ...setup }: TestSetup & { replicationFactor?: number } = {},
): Promise<void> {
  return simulate(KAFKA_CLUSTER, setup, async (cluster) => {
    const via = {
      leader: (await withTopic(cluster, { replicationFactor })).leader,
      coordinator: await coordinatorOf(cluster, 1, ID),
      groupCoordinator: await coordinatorOf(cluster, 0, GROUP),
      topic: 't',
      sleep: cluster.sleep,
    }
    await body(await RawTransaction.start(via, ID), via, cluster)
  })
}

/** `aborted` has the first offset of each aborted transaction. */
async function view({ leader, sleep }: Connections, isolationLevel: number = 1): Promise<object> {
  await sleep(MARKERS_MS)
  const fetched = await poll(leader, 0, { isolationLevel })
  const topics = [{ name: 't', partitions: [{ timestamp: -1 }] }]
  const listed = await leader.call(LIST_OFFSETS, { replicaId: -1, isolationLevel, topics })
  const { lastStableOffset: stable, highWatermark: end } = fetched
  assert.equal(first(first(listed.topics).partitions).offset, isolationLevel === 1 ? stable : end)
  return {
    batches: batchesIn(fetched.records ?? EMPTY).map(baseOffset),
    aborted: fetched.abortedTransactions?.map(({ firstOffset }) => firstOffset),
    stable,
    end,
  }
}

async function committedOffset(via: Connections, requireStable: boolean): Promise<number | string> {
  await via.sleep(MARKERS_MS)
  const request = { groupId: GROUP, topics: [{ name: 't', partitionIndexes: [0] }], requireStable }
  const { topics } = await via.groupCoordinator.call(OFFSET_FETCH, request, 7)
  const found = first(first(topics).partitions)
  return found.errorCode === 0 ? found.committedOffset : errorName(found.errorCode)
}

test('requests outside a transaction get their Kafka error and store nothing', () =>
  withProducer(async (producer, via) => {
    for (const timeoutMs of [900_001, 0, -1])
      assert.equal(await producer.copy(FRESH).init(timeoutMs), 'INVALID_TRANSACTION_TIMEOUT')
    assert.equal(await producer.produce(10), 'INVALID_TXN_STATE')
    assert.equal(await producer.produce(11), 'TRANSACTION_ABORTABLE')
    assert.equal(await producer.commitOffset(GROUP, 1, 3), 'INVALID_TXN_STATE')
    assert.equal(await producer.commitOffset(GROUP, 1, 4), 'TRANSACTION_ABORTABLE')
    assert.equal(await producer.end('commit', 4), 'INVALID_TXN_STATE')
    assert.equal(await producer.end('commit', 5), 'INVALID_TXN_STATE')

    for (const changes of [{ transactionalId: 'unknown' }, { producerId: 99 }]) {
      const stranger = producer.copy(changes)
      assert.equal(await stranger.addPartition(), 'INVALID_PRODUCER_ID_MAPPING')
      assert.equal(await stranger.addGroup(GROUP), 'INVALID_PRODUCER_ID_MAPPING')
      assert.equal(await stranger.produce(12), 'INVALID_PRODUCER_ID_MAPPING')
      assert.equal(await stranger.end('abort', 5), 'INVALID_PRODUCER_ID_MAPPING')
    }

    const { resultsByTopicV3AndBelow } = await via.coordinator.call(ADD_PARTITIONS_TO_TXN, {
      v3AndBelowTransactionalId: ID,
      v3AndBelowProducerId: producer.identity.producerId,
      v3AndBelowTopics: [{ name: 't', partitions: [0, 2] }],
    })
    assert.deepEqual(
      first(resultsByTopicV3AndBelow).resultsByPartition.map((each) =>
        errorName(each.partitionErrorCode),
      ),
      ['OPERATION_NOT_ATTEMPTED', 'UNKNOWN_TOPIC_OR_PARTITION'],
    )
    assert.equal(await producer.produce(10), 'INVALID_TXN_STATE')
    assert.deepEqual(await view(via), { batches: [], aborted: [], stable: 0, end: 0 })
    assert.equal(await committedOffset(via, true), -1)
    assert.equal(await producer.copy(FRESH).init(900_000), 'NONE')
  }))

test('a new producer aborts the old one, which gets the error of each request version', () =>
  withProducer(async (old, via) => {
    await old.addPartition()
    assert.equal(await old.produce(9), 'NONE')
    const next = await RawTransaction.start(via, ID)
    assert.equal(next.identity.producerId, old.identity.producerId)
    for (const [code, isNewer] of [
      ['INVALID_PRODUCER_EPOCH', 0],
      ['PRODUCER_FENCED', 1],
    ] as const) {
      assert.equal(await old.init(60_000, 3 + isNewer), code)
      assert.equal(await old.addPartition(1 + isNewer), code)
      assert.equal(await old.addGroup(GROUP, 1 + isNewer), code)
      assert.equal(await old.end('commit', 1 + isNewer), code)
    }
    for (const version of [9, 12])
      assert.equal(await old.produce(version), 'INVALID_PRODUCER_EPOCH')
    for (const version of [3, 5])
      assert.equal(await old.commitOffset(GROUP, 1, version), 'INVALID_PRODUCER_EPOCH')
    assert.deepEqual(await view(via), { batches: [0, 1], aborted: [0], stable: 2, end: 2 })
  }))

test('a repeated EndTxn succeeds only with the same outcome, and a late batch is refused', () =>
  withProducer(async (producer, via) => {
    for (const [outcome, opposite] of [
      ['commit', 'abort'],
      ['abort', 'commit'],
    ] as const) {
      await producer.addPartition()
      assert.equal(await producer.produce(9), 'NONE')
      assert.equal(await producer.end(outcome, 3), 'NONE')
      assert.equal(await producer.end(outcome, 3), 'NONE')
      assert.equal(await producer.end(opposite, 3), 'INVALID_TXN_STATE')
      await via.sleep(MARKERS_MS)
      assert.equal(await producer.produce(9), 'INVALID_TXN_STATE')
    }
    assert.deepEqual(await view(via), { batches: [0, 1, 2, 3], aborted: [2], stable: 4, end: 4 })
  }))

test('version 2 adds partitions implicitly, and a delayed request cannot affect the next transaction', () =>
  withProducer(async (producer, via) => {
    const [repeated, delayed] = [producer.copy(), producer.copy()]
    assert.equal(await producer.produce(12), 'NONE')
    assert.equal(await producer.commitOffset(GROUP, 7, 5), 'NONE')
    assert.equal(await producer.end('commit', 5), 'NONE')
    assert.equal(producer.identity.producerEpoch, 1)
    assert.equal(await repeated.end('commit', 5), 'NONE')
    assert.deepEqual(repeated.identity, producer.identity)

    assert.equal(await producer.produce(12), 'NONE')
    assert.equal(await delayed.end('commit', 5), 'PRODUCER_FENCED')
    assert.equal(await delayed.commitOffset(GROUP, 8, 5), 'INVALID_PRODUCER_EPOCH')
    assert.equal(await delayed.produce(12), 'INVALID_PRODUCER_EPOCH')
    assert.deepEqual(await view(via), { batches: [0, 1], aborted: [], stable: 2, end: 3 })
    assert.equal(await producer.end('abort', 5), 'NONE')
    assert.deepEqual(await view(via), { batches: [0, 1, 2, 3], aborted: [2], stable: 4, end: 4 })
    assert.equal(await committedOffset(via, true), 7)
  }))

test('an open transaction holds back read_committed until its time-out, and its producer can resume', () =>
  withProducer(async (producer, via) => {
    assert.equal(await producer.init(5000), 'NONE')
    await send(via.leader, batchAt([1]))
    await producer.produce(12)
    await send(via.leader, batchAt([1]))
    assert.deepEqual(await view(via), { batches: [0], aborted: [], stable: 1, end: 3 })
    assert.deepEqual(await view(via, 0), {
      batches: [0, 1, 2],
      aborted: undefined,
      stable: 1,
      end: 3,
    })
    const woken = await poll(via.leader, 1, { isolationLevel: 1, maxWaitMs: 20_000 })
    assert.equal(woken.lastStableOffset, 4)
    assert.deepEqual(await view(via), { batches: [0, 1, 2, 3], aborted: [1], stable: 4, end: 4 })
    assert.equal(await producer.end('commit', 3), 'PRODUCER_FENCED')
    assert.equal(await producer.init(), 'NONE')
    assert.equal(await producer.produce(12), 'NONE')
  }))

test('an InitProducerId with an unknown producer id can be repeated only until its answer is used', () =>
  withProducer(async (template) => {
    const unknown = { transactionalId: 'other', producerId: 999_999, producerEpoch: 3 }
    const [unanswered, producer] = [template.copy(unknown), template.copy(unknown)]
    for (const each of [unanswered, producer]) assert.equal(await each.init(), 'NONE')
    assert.deepEqual(producer.identity, unanswered.identity)
    assert.equal(await producer.produce(12), 'NONE')
    assert.equal(await template.copy(unknown).init(), 'PRODUCER_FENCED')
    assert.equal(await producer.end('commit', 3), 'NONE')
    assert.equal(await template.copy(unknown).init(), 'PRODUCER_FENCED')
  }))

test('a producer that aborts just after its time-out is not fenced', () =>
  withProducer(async (producer, via) => {
    assert.equal(await producer.init(10_000), 'NONE')
    await producer.produce(12)
    await via.sleep(11_500)
    assert.equal(await producer.end('abort', 3), 'NONE')
  }))

for (const [openMs, answer] of [
  [10_000, 'NONE'],
  [17_000, 'PRODUCER_FENCED'],
] as const) {
  test(`a commit after ${openMs} ms gets ${answer} if a broker fails within its time-out of 5 s [long]`, async () => {
    const setup = { settings: { defaultReplicationFactor: 3 } }
    for (const victim of [0, 1, 2]) {
      await withProducer(async (producer, via, cluster) => {
        Object.assign(via, { coordinator: await connectTo(cluster, brokerHost((victim + 1) % 3)) })
        assert.equal(await producer.init(5000), 'NONE')
        await producer.produce(12)
        cluster.kill(victim)
        await cluster.sleep(openMs)
        assert.equal(await producer.end('commit', 3), answer)
      }, setup)
    }
  })
}

test('offsets in an open transaction are unstable, and count only after a commit', () =>
  withProducer(async (producer, via) => {
    for (const [outcome, offset, before] of [
      ['commit', 5, -1],
      ['abort', 9, 5],
    ] as const) {
      assert.equal(await producer.addGroup(GROUP), 'NONE')
      assert.equal(await producer.commitOffset(GROUP, offset, 3), 'NONE')
      assert.equal(await committedOffset(via, true), 'UNSTABLE_OFFSET_COMMIT')
      assert.equal(await committedOffset(via, false), before)
      assert.equal(await producer.end(outcome, 3), 'NONE')
      assert.equal(await committedOffset(via, true), 5)
    }
  }))

test('offsets are unstable even if the group coordinator does not keep their topic [long]', async () => {
  const settings = {
    metadataShards: 16,
    membership: { ...membershipOf([0], 60_000), metadataReplicationFactor: 1 },
    watchLimits: { watchesMax: 2, expiryMs: 500, minimumMs: 200 },
  }
  let fetched = 0
  for (const seed of [1, 2, 3, 4]) {
    const setup = { seed, settings, replicationFactor: 1 }
    await withProducer(async (producer, via, { brokers }) => {
      const copies = () =>
        brokers.filter(({ shards }) =>
          shards.copies.all.some(({ current }) =>
            [...current.topics.values()].some(({ name }) => name === 't'),
          ),
        ).length
      assert.equal(await producer.addGroup(GROUP), 'NONE')
      assert.equal(await producer.commitOffset(GROUP, 5, 3), 'NONE')
      await via.sleep(3000)
      const before = copies()
      assert.equal(await committedOffset(via, true), 'UNSTABLE_OFFSET_COMMIT')
      fetched += copies() - before
    }, setup)
  }
  assert.ok(fetched > 0, 'some coordinator lacked the topic')
})

test('DescribeTransactions, ListTransactions and DescribeProducers show an open transaction', () =>
  withProducer(async (producer, { leader, coordinator, sleep }, cluster) => {
    const { brokers } = await leader.call(METADATA, { topics: [] })
    const clients = await Promise.all(brokers.map((broker) => connectKafka(cluster, broker)))
    const list = async (
      filters: Encodable<typeof LIST_TRANSACTIONS.request>,
    ): Promise<string[]> => {
      const all = await Promise.all(
        clients.map((client) => client.call(LIST_TRANSACTIONS, filters)),
      )
      assert.deepEqual(
        all.map(({ errorCode }) => errorCode),
        [0, 0, 0],
      )
      return all.flatMap(({ transactionStates }) =>
        transactionStates.map((each) => `${each.transactionalId} ${each.transactionState}`),
      )
    }
    const describe = async (id: string) =>
      first(
        (await coordinator.call(DESCRIBE_TRANSACTIONS, { transactionalIds: [id] }))
          .transactionStates,
      )
    const startOffset = async (): Promise<number> => {
      const request = { topics: [{ name: 't', partitionIndexes: [0] }] }
      const { topics } = await leader.call(DESCRIBE_PRODUCERS, request)
      return first(first(first(topics).partitions).activeProducers).currentTxnStartOffset
    }
    await send(leader, batchAt([1, 2]))
    await producer.produce(12)
    await sleep(2000)

    const { transactionStartTimeMs, ...described } = await describe(ID)
    assert.ok(transactionStartTimeMs > 0)
    assert.deepEqual(described, {
      ...producer.identity,
      errorCode: 0,
      transactionState: 'Ongoing',
      transactionTimeoutMs: 60_000,
      topics: [{ topic: 't', partitions: [0] }],
    })
    assertError(await describe('unknown'), 'TRANSACTIONAL_ID_NOT_FOUND')
    assert.equal(await startOffset(), 2)
    const matching = {
      stateFilters: ['Ongoing'],
      producerIdFilters: [producer.identity.producerId],
      durationFilter: 1000,
    }
    assert.deepEqual(await list(matching), ['billing Ongoing'])
    for (const other of [
      { stateFilters: ['Empty'] },
      { producerIdFilters: [99] },
      { durationFilter: 30_000 },
    ])
      assert.deepEqual(await list({ ...matching, ...other }), [])
    const misspelt = await coordinator.call(LIST_TRANSACTIONS, { stateFilters: ['Open', 'Dead'] })
    assert.deepEqual(misspelt.unknownStateFilters, ['Open'])

    await producer.end('commit', 5)
    await sleep(MARKERS_MS)
    assert.deepEqual(await list({}), ['billing CompleteCommit'])
    assert.deepEqual((await describe(ID)).topics, [])
    assert.equal(await startOffset(), -1)
  }))

for (const outcome of ['commit', 'abort'] as const) {
  test(`a transaction can ${outcome} after its topic has disabled transactions, but not write`, () =>
    withProducer(async (producer, via, cluster) => {
      await producer.addPartition()
      assert.equal(await producer.produce(9), 'NONE')
      await cluster.admin.alterTopic('t', { transactions: 'disabled' })
      await via.sleep(MARKERS_MS)
      for (const version of [3, 9, 11, 12])
        assert.equal(await producer.produce(version), 'POLICY_VIOLATION')
      assert.equal(await producer.end(outcome, 4), 'NONE')
      const aborted = outcome === 'abort' ? [0] : []
      assert.deepEqual(await view(via), { batches: [0, 1], aborted, stable: 2, end: 2 })
      await producer.addPartition()
      assert.equal(await producer.produce(9), 'POLICY_VIOLATION')
      assert.equal(await producer.end('abort', 4), 'NONE')
    }))
}
