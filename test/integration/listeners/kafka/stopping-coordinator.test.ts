// A stopping broker sends the clients that take it for their coordinator to the new one.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { TransactionCoordinator } from '../../../../src/broker/transactions/coordinator.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { END_TXN } from '../../../../src/wire/kafka/messages/end-txn.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { HEARTBEAT } from '../../../../src/wire/kafka/messages/heartbeat.ts'
import { JOIN_GROUP } from '../../../../src/wire/kafka/messages/join-group.ts'
import { SYNC_GROUP } from '../../../../src/wire/kafka/messages/sync-group.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { commitAs, groupId, RawConsumer } from '../../../support/kafka/raw-consumer.ts'
import { allVia, RawTransaction } from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { assertError, connectTo, errorIn } from './support.ts'

const DEFAULT_DRAIN = { settings: { drainTimeoutMs: 10_000 } }
const GROUP = { key: groupId, keyType: 0 }
const TRANSACTION = { key: 'tx', keyType: 1 }
/** Most clients send their heartbeats this often. */
const PERIOD_MS = 3000

type Key = typeof GROUP
type Caller = Pick<RawClient, 'call'>

/** Like kafka-python and sarama, it looks for its coordinator only after NOT_COORDINATOR. */
class CoordinatorClient {
  private readonly cluster: Cluster
  private readonly key: Key
  connection: RawClient

  constructor(cluster: Cluster, key: Key, connection: RawClient) {
    this.cluster = cluster
    this.key = key
    this.connection = connection
  }

  readonly call: RawClient['call'] = async (api, body, version) => {
    for (;;) {
      const response = await this.connection.call(api, body, version)
      if (errorIn(response) !== KAFKA_ERROR.NOT_COORDINATOR) return response
      await this.cluster.sleep(100)
      this.connection = await findCoordinator(this.cluster, this.key, this.connection)
    }
  }
}

async function findCoordinator(cluster: Cluster, key: Key, via: Caller): Promise<RawClient> {
  const found = await via.call(FIND_COORDINATOR, key, 2)
  assertError(found, 'NONE')
  return connectKafka(cluster, found)
}

async function connect(cluster: Cluster, key: Key): Promise<RawClient> {
  await cluster.admin.createTopic('t')
  const seed = await connectKafka(cluster)
  const coordinator = await findCoordinator(cluster, key, seed)
  await cluster.sleep(1000)
  return coordinator
}

function stop({ brokers }: Cluster, { socket }: RawClient): Promise<unknown> {
  return (brokers.find(({ client }) => client.host === socket.remote.host) ?? assert.fail()).stop()
}

async function join(client: Caller) {
  const protocols = [{ name: 'range' }]
  const request = { groupId, sessionTimeoutMs: 30_000, protocolType: 'consumer', protocols }
  const { memberId, generationId } = await client.call(JOIN_GROUP, request, 3)
  const member = { groupId, memberId, generationId }
  assertError(await client.call(SYNC_GROUP, member, 3), 'NONE')
  return member
}

function startProducer(cluster: Cluster, client: Caller): Promise<RawTransaction> {
  return RawTransaction.start(allVia(client, 't', cluster.sleep), TRANSACTION.key)
}

/** Each prepares a client, and returns a function that sends one kind of request and checks it. */
const SENDERS: Record<
  string,
  [Key, (cluster: Cluster, client: Caller) => Promise<() => Promise<unknown>>]
> = {
  InitProducerId: [TRANSACTION, async (cluster, client) => () => startProducer(cluster, client)],
  AddPartitionsToTxn: [
    TRANSACTION,
    async (cluster, client) => {
      const producer = await startProducer(cluster, client)
      return async () => assert.equal(await producer.addPartition(3), 'NONE')
    },
  ],
  AddOffsetsToTxn: [
    TRANSACTION,
    async (cluster, client) => {
      const producer = await startProducer(cluster, client)
      return async () => assert.equal(await producer.addGroup(groupId, 3), 'NONE')
    },
  ],
  EndTxn: [
    TRANSACTION,
    async (cluster, client) => {
      const producer = await startProducer(cluster, client)
      await producer.addPartition(3)
      return async () => assert.equal(await producer.end('commit', 3), 'NONE')
    },
  ],
  TxnOffsetCommit: [
    GROUP,
    async (cluster, client) => {
      const started = await startProducer(cluster, await connectKafka(cluster))
      await started.addGroup(groupId, 3)
      const producer = new RawTransaction(allVia(client, 't', cluster.sleep), started.identity)
      return async () => assert.equal(await producer.commitOffset(groupId, 1, 3), 'NONE')
    },
  ],
  Heartbeat: [
    GROUP,
    async (_, client) => {
      const member = await join(client)
      return async () => assertError(await client.call(HEARTBEAT, member), 'NONE')
    },
  ],
  ConsumerGroupHeartbeat: [
    GROUP,
    async (_, client) => {
      const consumer = new RawConsumer(client, 'member')
      return async () => assert.equal(await consumer.beat(), 'NONE')
    },
  ],
}

for (const [name, [key, prepare]] of Object.entries(SENDERS)) {
  test(`a client that sends ${name} every 3 s has left its coordinator before that stops`, () =>
    simulate(KAFKA_CLUSTER, DEFAULT_DRAIN, async (cluster) => {
      const first = await connect(cluster, key)
      const client = new CoordinatorClient(cluster, key, first)
      const send = await prepare(cluster, client)
      await send()
      const stopped = stop(cluster, first)
      for (let i = 0; i < 4; i++) {
        await cluster.sleep(PERIOD_MS)
        await send()
      }
      await stopped
      assert.notEqual(client.connection.socket.remote.host, first.socket.remote.host)
    }))
}

test('a stopping broker forwards commits, and a heartbeat that is repeated after a refusal', () =>
  simulate(KAFKA_CLUSTER, DEFAULT_DRAIN, async (cluster) => {
    const client = await connect(cluster, GROUP)
    const member = await join(client)
    assertError(await client.call(HEARTBEAT, member), 'NONE')
    const stopped = stop(cluster, client)
    await cluster.sleep(PERIOD_MS)
    const committer = { memberId: member.memberId, memberEpoch: member.generationId }
    assert.equal(await commitAs(client, committer, 0, 8), 'NONE')
    // A broker that lags may send a client back, on its old connection or a new one.
    for (const each of [client, client, await connectTo(cluster, client.socket.remote.host)]) {
      assertError(await each.call(HEARTBEAT, member), 'NOT_COORDINATOR')
      assertError(await each.call(HEARTBEAT, member), 'NONE')
    }
    await stopped
  }))

test('a producer whose commit outlasts the wait of a stopping broker is sent on too', (t) =>
  simulate(KAFKA_CLUSTER, DEFAULT_DRAIN, async (cluster) => {
    const first = await connect(cluster, TRANSACTION)
    const producer = await startProducer(cluster, first)
    await producer.addPartition(3)
    const busy = t.mock.method(TransactionCoordinator.prototype, 'end', () =>
      Promise.reject(new EastGuardError('NOT_READY', 'the coordinator is loading')),
    )
    const commit = { ...producer.identity, committed: true }
    const answered = first.call(END_TXN, commit, 3)
    const stopped = stop(cluster, first)
    await cluster.sleep(8000)
    busy.mock.restore()
    assertError(await answered, 'NOT_COORDINATOR')
    await stopped
    const other = cluster.brokers.find(({ client }) => client.host !== first.socket.remote.host)
    const seed = await connectTo(cluster, other?.client.host ?? assert.fail())
    const next = await findCoordinator(cluster, TRANSACTION, seed)
    assertError(await next.call(END_TXN, commit, 3), 'NONE')
  }))

test('a stopping coordinator does not wait for a client that handles leader changes', () =>
  simulate(KAFKA_CLUSTER, DEFAULT_DRAIN, async (cluster) => {
    const client = await (await connect(cluster, TRANSACTION)).identifyAs('apache-kafka-java')
    await startProducer(cluster, client)
    assert.ok((await timed(cluster, () => stop(cluster, client))) < PERIOD_MS)
  }))
