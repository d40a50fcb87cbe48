// Hanging transactions, idle and empty transactional ids, and full disks, in virtual time.

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { MarkerWriter } from '../../../../src/broker/transactions/marker-writer.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { addUser, topicGrant } from '../../../support/access.ts'
import { openTransaction } from '../../../support/client/open-transactions.ts'
import {
  batchAt,
  first,
  poll,
  produceRequest,
  send,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import {
  type Connections,
  errorName,
  RawTransaction,
} from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER, setDiskFull, WITH_RESERVE } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { connectAnew, loggedIn, securedKafka, singleBroker } from '../../auth/kafka-support.ts'

const FRESH = { producerId: -1, producerEpoch: -1 }
const TIMEOUT_MS = 30_000
const SETTINGS = { timeoutMsMax: TIMEOUT_MS, idExpiryMs: 3_600_000 }
const EXPIRY_MS = 10_000
/** Long enough for the markers, which are written after the response to EndTxn. */
const MARKERS_MS = 500

function withBroker(
  body: (via: Connections, cluster: Cluster) => Promise<void>,
  idExpiryMs: number = SETTINGS.idExpiryMs,
): Promise<void> {
  const transactions = { ...SETTINGS, idExpiryMs }
  return simulate(securedKafka('off', { transactions }), async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
    await body(singleBroker(cluster, await connectAnew(cluster), 't'), cluster)
  })
}

async function begin(via: Connections, transactionalId: string): Promise<RawTransaction> {
  const producer = await RawTransaction.start(via, transactionalId, TIMEOUT_MS)
  assert.equal(await producer.produce(12), 'NONE')
  return producer
}

/** Leaves a transaction open in its partition, as if `force-end` had dropped its marker. */
async function hang(t: TestContext, via: Connections): Promise<RawTransaction> {
  const producer = await begin(via, 'hanging')
  const { mock } = t.mock.method(MarkerWriter.prototype, 'write', () => Promise.resolve([true]))
  assert.equal(await producer.end('commit', 5), 'NONE')
  await via.sleep(MARKERS_MS)
  mock.restore()
  return producer
}

/** `aborted` has the first offset of each aborted transaction. */
async function view(replica: Pick<RawClient, 'call'>): Promise<object> {
  const fetched = await poll(replica, 0, { isolationLevel: 1 })
  return {
    aborted: fetched.abortedTransactions?.map(({ firstOffset }) => firstOffset),
    stable: fetched.lastStableOffset,
    end: fetched.highWatermark,
  }
}

test('aborting a hanging transaction releases readers and its producer, and spares the next one', (t) =>
  withBroker(async (via, cluster) => {
    const admin = cluster.connect().admin()
    const abort = (): Promise<unknown> => admin.abortHangingTransaction('t', 0)
    await send(via.leader, batchAt([1]))
    const producer = await hang(t, via)
    const other = await begin(via, 'other')
    assert.deepEqual(await view(via.leader), { aborted: [], stable: 1, end: 3 })

    assert.deepEqual(await abort(), { firstOffset: 1 })
    assert.deepEqual(await view(via.leader), { aborted: [1], stable: 2, end: 4 })
    await assert.rejects(abort(), { code: 'INVALID_TRANSACTION_STATE', message: /'other'/ })

    assert.equal(await producer.produce(12), 'NONE')
    for (const each of [other, producer]) assert.equal(await each.end('commit', 5), 'NONE')
    await via.sleep(MARKERS_MS)
    assert.deepEqual(await view(via.leader), { aborted: [1], stable: 7, end: 7 })
    await assert.rejects(abort(), { message: /has no open transaction/ })
  }))

test('TransactionStalled fires a minute after the longest time-out, until the abort', (t) =>
  withBroker(async (via, cluster) => {
    await hang(t, via)
    // A restarted leader must notice the transaction without any request.
    const { mock } = t.mock.method(cluster.world, 'process')
    await cluster.start(0, {
      auth: undefined,
      settings: { metadataShards: 1, transactions: SETTINGS },
    })
    const { metrics } = first(mock.calls).result?.ports ?? assert.fail()
    const admin = cluster.connect().admin()
    const gauge = async (name: string): Promise<number> =>
      Number(
        new RegExp(`^eastguard_transaction_${name} (.*)$`, 'm').exec(await metrics.render())?.[1],
      )
    const stalls = async (): Promise<unknown[]> => [
      await gauge('stalled_partitions'),
      ...(await admin.listAlerts()).map(({ name, state }) => `${name} ${state}`),
    ]

    await cluster.sleep(80_000)
    assert.deepEqual(await stalls(), [0])
    assert.equal(Math.floor((await gauge('oldest_open_seconds')) / 10), 8)
    await cluster.sleep(30_000)
    assert.deepEqual(await stalls(), [1, 'TransactionStalled firing'])
    const warnings = cluster.logs.filter(({ message }) => message === 'a transaction is stalled')
    assert.equal(warnings.length, 1)
    assert.match(JSON.stringify(first(warnings).fields), /"topic":"t","partition":0/)

    await admin.abortHangingTransaction('t', 0)
    await cluster.sleep(20_000)
    assert.deepEqual(await stalls(), [0])
    assert.equal(await gauge('oldest_open_seconds'), 0)
  }))

test("an open transaction's age counts on through restarts of its partition's leader", () =>
  simulate({ brokers: 1 }, async (cluster) => {
    await cluster.admin.createTopic('t')
    await cluster.sleep(20_000)
    await openTransaction(cluster.client, [{ topic: 't', value: 'open' }])
    const beganMs = cluster.now
    const ageMs = (): number =>
      1000 * (cluster.machine().metrics.readGauge('eastguard_transaction_oldest_open_seconds') ?? 0)
    for (let restart = 0; restart < 2; restart++) {
      await cluster.sleep(15_000)
      await cluster.start(0)
      await cluster.until(() => Math.abs(ageMs() - (cluster.now - beganMs)) < 1000, 5000)
    }
  }))

test('an idle transactional id expires, and one with an open transaction does not', () =>
  withBroker(async (via) => {
    const idle = await begin(via, 'idle')
    assert.equal(await idle.end('commit', 5), 'NONE')
    const open = await begin(via, 'open')
    const busy = await RawTransaction.start(via, 'busy', TIMEOUT_MS)
    for (let round = 0; round < 5; round++) {
      await via.sleep(EXPIRY_MS / 2)
      assert.equal(await busy.end('abort', 5), 'NONE')
    }
    assert.equal(await open.end('commit', 5), 'NONE')
    assert.equal(await idle.produce(12), 'INVALID_PRODUCER_ID_MAPPING')
    const successor = await begin(via, 'idle')
    assert.notEqual(successor.identity.producerId, idle.identity.producerId)
    assert.equal(successor.identity.producerEpoch, 0)
  }, EXPIRY_MS))

test('an empty transactional id starts no transaction, and needs no grant for a plain batch', () =>
  simulate(securedKafka(), async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
    await addUser(cluster, 'app', topicGrant('produce', 't'))
    const client = await loggedIn(cluster, 'app')
    const identity = { transactionalId: '', producerId: 7, producerEpoch: 0 }
    const producer = new RawTransaction(singleBroker(cluster, client, 't'), identity)
    assert.equal(await producer.copy(FRESH).init(), 'INVALID_REQUEST')
    assert.equal(await producer.produce(12), 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
    const request = { ...produceRequest(batchAt([1])), transactionalId: '' }
    const { responses } = await client.call(PRODUCE, request)
    const { errorCode, baseOffset } = first(first(responses).partitionResponses)
    assert.deepEqual([errorName(errorCode), baseOffset], ['NONE', 0])
  }))

test('every replica stores a marker while all disks are full', () =>
  simulate(KAFKA_CLUSTER, { settings: WITH_RESERVE }, async (cluster) => {
    const { sleep } = cluster
    const { leader, node } = await withTopic(cluster)
    const find = () => leader.call(FIND_COORDINATOR, { keyType: 1, key: 'billing' }, 3)
    await cluster.until(async () => (await find()).errorCode === 0)
    const coordinator = await connectKafka(cluster, await find())
    const via = { leader, coordinator, groupCoordinator: coordinator, topic: 't', sleep }
    const producer = await begin(via, 'billing')
    const hosts = [0, 1, 2].map(brokerHost)
    for (const host of hosts) setDiskFull(cluster, host, true)
    await cluster.sleep(5000)
    assert.equal(await producer.produce(12), 'KAFKA_STORAGE_ERROR')
    assert.equal(await producer.end('abort', 5), 'NONE')
    await cluster.sleep(2000)
    for (const host of hosts) {
      const replica = await connectKafka(cluster, { host, port: node.port })
      assert.deepEqual(await view(replica), { aborted: [0], stable: 2, end: 2 }, host)
    }
  }))
