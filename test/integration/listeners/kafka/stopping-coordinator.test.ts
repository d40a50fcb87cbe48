// A stopping broker sends the clients that take it for their coordinator to the new one.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { TransactionCoordinator } from '../../../../src/broker/transactions/coordinator.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { END_TXN } from '../../../../src/wire/kafka/messages/end-txn.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { HEARTBEAT } from '../../../../src/wire/kafka/messages/heartbeat.ts'
import { JOIN_GROUP } from '../../../../src/wire/kafka/messages/join-group.ts'
import { SYNC_GROUP } from '../../../../src/wire/kafka/messages/sync-group.ts'
import { addUser, groupGrant, REQUIRED, topicGrant } from '../../../support/access.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { commitAs, groupId, RawConsumer } from '../../../support/kafka/raw-consumer.ts'
import { allVia, RawTransaction } from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER, SECURED_CROWD } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { connectAs } from '../../auth/kafka-support.ts'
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
  private readonly user: string | undefined
  connection: RawClient

  constructor(cluster: Cluster, key: Key, connection: RawClient, user?: string) {
    this.user = user
    this.cluster = cluster
    this.key = key
    this.connection = connection
  }

  readonly call: RawClient['call'] = async (api, body, version) => {
    for (;;) {
      const response = await this.connection.call(api, body, version)
      if (errorIn(response) !== KAFKA_ERROR.NOT_COORDINATOR) return response
      await this.cluster.sleep(100)
      this.connection = await findCoordinator(this.cluster, this.key, this.connection, this.user)
    }
  }
}

async function findCoordinator(
  cluster: Cluster,
  key: Key,
  via: Caller,
  user?: string,
): Promise<RawClient> {
  const found = await via.call(FIND_COORDINATOR, key, 2)
  assertError(found, 'NONE')
  return user === undefined ? connectKafka(cluster, found) : connectAs(cluster, user, found.host)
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

async function join(client: Caller, group: string = groupId) {
  const protocols = [{ name: 'range' }]
  const request = { groupId: group, sessionTimeoutMs: 30_000, protocolType: 'consumer', protocols }
  const { memberId, generationId } = await client.call(JOIN_GROUP, request, 3)
  const member = { groupId: group, memberId, generationId }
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

test('a client whose next request comes just before the close is still sent on', () =>
  simulate(KAFKA_CLUSTER, DEFAULT_DRAIN, async (cluster) => {
    const first = await connect(cluster, TRANSACTION)
    const client = new CoordinatorClient(cluster, TRANSACTION, first)
    const producer = await startProducer(cluster, client)
    const stopped = stop(cluster, first)
    await cluster.sleep(5000)
    assert.equal(await producer.addPartition(3), 'NONE')
    await stopped
    assert.equal(await producer.end('commit', 3), 'NONE')
  }))

test('a stopping broker that cannot hand over serves its members until it closes', () =>
  simulate(
    KAFKA_CLUSTER,
    DEFAULT_DRAIN,
    { settings: { defaultReplicationFactor: 3 } },
    async (cluster) => {
      const seed = await connect(cluster, GROUP)
      cluster.kill(cluster.machines.findIndex(({ host }) => host !== seed.socket.remote.host))
      // The crash has its own fail-over, in which members get NOT_COORDINATOR.
      await cluster.sleep(15_000)
      const client = await findCoordinator(cluster, GROUP, seed)
      const member = await join(client)
      const stopped = stop(cluster, client)
      const errors: number[] = []
      while (!client.isEnded) {
        errors.push((await client.call(HEARTBEAT, member)).errorCode)
        await cluster.sleep(500)
      }
      await stopped
      assert.deepEqual(new Set(errors), new Set([KAFKA_ERROR.NONE]))
    },
  ))

/** The user may use the topic, and the group and transactional id of its own name. */
async function addOwner(cluster: Cluster, name: string): Promise<void> {
  const transactions = { ...topicGrant('produce', name), resource: 'transactional-id' } as const
  await addUser(
    cluster,
    name,
    topicGrant('produce', 't'),
    groupGrant('consume', name),
    transactions,
  )
}

async function coordinatorAs(
  cluster: Cluster,
  user: string,
  keyType: number,
): Promise<CoordinatorClient> {
  const key = { key: user, keyType }
  const seed = await connectAs(cluster, user, brokerHost(0))
  const connection = await findCoordinator(cluster, key, seed, user)
  seed.socket.end()
  return new CoordinatorClient(cluster, key, connection, user)
}

test('a stopping broker refuses each user in its own turn, and forwards only what it may do', () =>
  simulate(KAFKA_CLUSTER, DEFAULT_DRAIN, { auth: REQUIRED }, async (cluster) => {
    await cluster.admin.createTopic('t')
    for (const user of ['ann', 'bob']) await addOwner(cluster, user)
    const { connection: ann } = await coordinatorAs(cluster, 'ann', GROUP.keyType)
    await cluster.sleep(1000)
    const member = await join(ann, 'ann')
    const producer = await RawTransaction.start(allVia(ann, 't', cluster.sleep), 'ann')
    await producer.addPartition(3)
    const bob = await connectAs(cluster, 'bob', ann.socket.remote.host)
    const stopped = stop(cluster, ann)
    await cluster.sleep(PERIOD_MS)
    const abort = { ...producer.identity, committed: false }
    for (const expected of ['NOT_COORDINATOR', 'NONE'] as const) {
      assertError(await ann.call(HEARTBEAT, member), expected)
      assertError(await bob.call(HEARTBEAT, member), 'GROUP_AUTHORIZATION_FAILED')
    }
    for (let i = 0; i < 2; i++)
      assertError(await bob.call(END_TXN, abort, 3), 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
    assert.equal(await producer.end('commit', 3), 'NONE')
    await stopped
  }))

test('the producers and members of 80 users go on through a rolling restart [long]', () =>
  simulate(
    KAFKA_CLUSTER,
    DEFAULT_DRAIN,
    SECURED_CROWD,
    { settings: { defaultReplicationFactor: 3 } },
    async (cluster) => {
      await cluster.admin.createTopic('t')
      const users = Array.from({ length: 80 }, (_, i) => `user${i}`)
      for (const user of users) await addOwner(cluster, user)
      const senders = await Promise.all(
        users.map(async (user, i): Promise<() => Promise<void>> => {
          await cluster.sleep(i * 40)
          const client = await coordinatorAs(cluster, user, i % 2)
          await cluster.sleep(1000)
          if (i % 2 === GROUP.keyType) {
            const member = await join(client, user)
            return async () => assertError(await client.call(HEARTBEAT, member), 'NONE')
          }
          const producer = await RawTransaction.start(allVia(client, 't', cluster.sleep), user)
          return async () => {
            assert.equal(await producer.addPartition(3), 'NONE')
            assert.equal(await producer.end('commit', 3), 'NONE')
          }
        }),
      )
      let isRestarting = true
      const restart = async (): Promise<void> => {
        for (const broker of [0, 1, 2]) {
          await cluster.sleep(PERIOD_MS)
          await cluster.stop(broker)
          await cluster.sleep(PERIOD_MS)
          await cluster.start(broker)
        }
        isRestarting = false
      }
      const repeat = async (send: () => Promise<void>, i: number): Promise<void> => {
        await cluster.sleep(i * 37)
        while (isRestarting) await send().then(() => cluster.sleep(PERIOD_MS))
        await send()
      }
      await Promise.all([restart(), ...senders.map(repeat)])
    },
  ))
