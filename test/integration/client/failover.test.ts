// How long each kind of client waits when a broker crashes or freezes. Each broker fails in turn,
// so every topic, group and transactional id loses its leader and its shard's leader. The failing
// broker is also the one that the clients use for their lookups.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deadlineIn, within } from '../../../src/base/timing.ts'
import { ifPresent } from '../../../src/broker/metadata/topic-lookup.ts'
import type { EastGuardClient } from '../../../src/client/client.ts'
import { BrokerConnection } from '../../../src/client/network/connection.ts'
import { QUIET_MS, SECOND_BROKER_MS } from '../../../src/client/network/timings.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { CONSUMER_GROUP_HEARTBEAT } from '../../../src/wire/kafka/messages/consumer-group-heartbeat.ts'
import { FIND_COORDINATOR } from '../../../src/wire/kafka/messages/find-coordinator.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { OFFSET_COMMIT } from '../../../src/wire/kafka/messages/offset-commit.ts'
import { PRODUCE } from '../../../src/wire/kafka/messages/produce.ts'
import { OPERATION } from '../../../src/wire/native/operations.ts'
import { batchAt, first, send } from '../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../support/kafka/raw-client.ts'
import { seedCount } from '../../support/seed-count.ts'
import { KAFKA_PORT, kafkaListener, WITH_HTTP, walrusListener } from '../../support/setups.ts'
import { simulate, type TestSetup, timed } from '../../support/simulate.ts'
import { connectWalrus } from '../../support/walrus.ts'
import { HttpClient } from '../listeners/http/client.ts'

const SETUP: TestSetup = {
  warmUpMs: 8000,
  settings: (broker) => ({
    ...WITH_HTTP,
    kafka: kafkaListener(broker),
    walrus: walrusListener(broker),
  }),
}
const BROKERS = [0, 1, 2]
const NAMES = ['a', 'b', 'c']
/** The pause between operations. Around the fault it is minimal, so that some are in flight. */
const STEP_MS = 50
const LEAD_MS = 100
/** A Kafka client learns of a frozen broker only through its own time-out. */
const KAFKA_TIMEOUT_MS = 100

/** Its batches wait until the link to a frozen leader has closed, because that could still reorder them. */
const UNSEQUENCED = 'Kafka produce without idempotence'

const FAULTS = {
  crash: { limitMs: 100, inject: (cluster: Cluster, broker: number) => cluster.kill(broker) },
  freeze: {
    limitMs: 1000,
    inject: (cluster: Cluster, broker: number) => cluster.machine(broker).pause(60_000, true),
  },
}

/** One operation, which the test repeats. */
type Step = () => Promise<unknown>

interface Rig {
  readonly cluster: Cluster
  readonly victim: number
  readonly survivor: number
  /** A new client, whose first seed is the victim. */
  readonly connect: () => EastGuardClient
  readonly createTopic: (name: string) => Promise<string>
}

/** Sends each request to the broker that `locate` names, and looks again at once after a failure. */
function retryingKafkaClient(
  { cluster, survivor }: Rig,
  software: string,
  locate: (bootstrap: RawClient) => Promise<string | undefined>,
): (send: (client: RawClient) => Promise<number>) => Promise<void> {
  const connect = async (host: string): Promise<RawClient> =>
    (await connectKafka(cluster, { host, port: KAFKA_PORT })).identifyAs(software)
  const bootstrap = connect(brokerHost(survivor))
  let leader: Promise<RawClient> | undefined
  return async (send) => {
    for (;;) {
      leader ??= connect((await locate(await bootstrap)) ?? brokerHost(survivor))
      const { clock } = cluster.world
      const sent = within(clock, deadlineIn(clock, KAFKA_TIMEOUT_MS), 'a call', leader.then(send))
      if ((await sent.catch(() => -1)) === 0) return
      void leader.then(
        ({ socket }) => socket.destroy(),
        () => {},
      )
      leader = undefined
    }
  }
}

function coordinatorClient(rig: Rig, groupId: string): ReturnType<typeof retryingKafkaClient> {
  return retryingKafkaClient(rig, 'kgo', async (bootstrap) => {
    const { host } = await bootstrap.call(FIND_COORDINATOR, { key: groupId }, 3)
    return host === '' ? undefined : host
  })
}

async function kafkaProducer(rig: Rig, name: string, isIdempotent: boolean): Promise<Step> {
  const topic = await rig.createTopic(`kafka-${isIdempotent}-${name}`)
  const call = retryingKafkaClient(rig, isIdempotent ? 'kgo' : 'kafkajs', async (bootstrap) => {
    const { brokers, topics } = await bootstrap.call(METADATA, { topics: [{ name: topic }] })
    const { leaderId } = first(first(topics).partitions)
    return brokers.find(({ nodeId }) => nodeId === leaderId)?.host
  })
  let sequence = 0
  return () => {
    const partitionData = [{ records: [batchAt([1], isIdempotent ? sequence++ : undefined)] }]
    const request = { acks: -1, timeoutMs: 10_000, topicData: [{ name: topic, partitionData }] }
    return call(async (client) => {
      const { responses } = await client.call(PRODUCE, request, 11)
      return first(first(responses).partitionResponses).errorCode
    })
  }
}

const WORKLOADS: Record<string, (rig: Rig, name: string) => Promise<Step>> = {
  async 'SDK produce'(rig, name) {
    const topic = await rig.createTopic(`produce-${name}`)
    const producer = rig.connect().producer()
    return () => producer.send({ topic, value: 'x' })
  },
  async 'SDK produce and consume'(rig, name) {
    const topic = await rig.createTopic(`consume-${name}`)
    const producer = rig.connect().producer()
    const hostLabel = brokerHost(rig.victim)
    const records = rig.cluster.connect({ hostLabel }).consumer({ topic, from: 'earliest' })
    const iterator = records[Symbol.asyncIterator]()
    return () => Promise.all([producer.send({ topic, value: 'x' }), iterator.next()])
  },
  async 'SDK end offset'(rig, name) {
    const topic = await rig.createTopic(`end-${name}`)
    const admin = rig.connect().admin()
    return () => admin.listOffsets(topic, 'latest')
  },
  async 'SDK offset commit'(rig, name) {
    const topic = await rig.createTopic(`commit-${name}`)
    const records = Array.from({ length: 1000 }, () => ({ topic, value: 'x' }))
    await rig.cluster.client.producer().sendBatch(records)
    const consumer = rig.connect().consumer({ group: name, topics: [topic], autoCommit: false })
    const iterator = consumer[Symbol.asyncIterator]()
    return () => iterator.next().then(() => consumer.commit())
  },
  async 'SDK transaction'(rig, name) {
    const topic = await rig.createTopic(`transaction-${name}`)
    const producer = rig.connect().producer({ transactionalId: name })
    return () => producer.transaction((tx) => tx.send({ topic, value: 'x' }))
  },
  async 'SDK transaction and consume'(rig, name) {
    const topic = await rig.createTopic(`committed-${name}`)
    const producer = rig.connect().producer({ transactionalId: topic })
    const iterator = rig.connect().consumer({ topic, from: 'earliest' })[Symbol.asyncIterator]()
    return async () => {
      await producer.transaction((tx) => tx.send({ topic, value: 'x' }))
      await iterator.next()
    }
  },
  async 'SDK group member that joins, reads and leaves'(rig, name) {
    const topic = await rig.createTopic(`join-${name}`)
    await rig.cluster.client.producer().send({ topic, value: 'x' })
    const client = rig.connect()
    return async () => {
      const consumer = client.consumer({ group: topic, topics: [topic], autoCommit: false })
      await consumer[Symbol.asyncIterator]().next()
      await consumer.close()
    }
  },
  async 'SDK worker'(rig, name) {
    const topic = await rig.createTopic(`worker-${name}`)
    const producer = rig.connect().producer()
    let onRecord = (): void => {}
    const consumer = rig.connect().consumer({ group: topic, topics: [topic] })
    void consumer.run({ eachRecord: async () => onRecord() })
    return () => {
      const handled = new Promise<void>((resolve) => {
        onRecord = resolve
      })
      return Promise.all([producer.send({ topic, value: 'x' }), handled])
    }
  },
  async 'SDK pipeline that starts and ends'(rig, name) {
    const topic = await rig.createTopic(`input-${name}`)
    const output = { topic: await rig.createTopic(`output-${name}`) }
    const client = rig.connect()
    const producer = client.producer()
    const input = { group: topic, topic, stopAtEnd: true }
    return async () => {
      await producer.send({ topic, value: 'x' })
      await client.pipeline({ input, output, transform: () => ({ value: 'x' }) }).run()
    }
  },
  async 'HTTP write'(rig, name) {
    const topic = await rig.createTopic(`http-${name}`)
    const http = new HttpClient(rig.cluster, {}, rig.survivor)
    return () => http.ok(`POST /v1/topics/${topic}/records`, { records: [{ value: 'x' }] })
  },
  async 'Walrus PUT'(rig, name) {
    const topic = await rig.createTopic(`put-${name}`)
    const client = await connectWalrus(rig.cluster, rig.survivor)
    return async () => assert.equal(await client.request(`PUT ${topic} x`), 'OK')
  },
  async 'Walrus GET'(rig, name) {
    const topic = await rig.createTopic(`get-${name}`)
    const records = Array.from({ length: 1000 }, (_, i) => ({ topic, value: String(i) }))
    await rig.cluster.client.producer().sendBatch(records)
    const client = await connectWalrus(rig.cluster, rig.survivor)
    let next = 0
    return async () => assert.equal(await client.request(`GET ${topic}`), `OK ${next++}`)
  },
  'Kafka produce': (rig, name) => kafkaProducer(rig, name, true),
  [UNSEQUENCED]: (rig, name) => kafkaProducer(rig, name, false),
  async 'Kafka offset commit'(rig, name) {
    const groupId = await rig.createTopic(`kafka-group-${name}`)
    const call = coordinatorClient(rig, groupId)
    const topics = [{ name: groupId, partitions: [{ committedOffset: 1 }] }]
    return () =>
      call(async (client) => {
        const response = await client.call(OFFSET_COMMIT, { groupId, topics }, 8)
        return first(first(response.topics).partitions).errorCode
      })
  },
  async 'Kafka heartbeat of the consumer protocol'(rig, name) {
    const groupId = await rig.createTopic(`kafka-member-${name}`)
    const call = coordinatorClient(rig, groupId)
    const joining = {
      rebalanceTimeoutMs: 20_000,
      subscribedTopicNames: [groupId],
      topicPartitions: [],
    }
    let memberEpoch = 0
    return () =>
      call(async (client) => {
        const request = { groupId, memberId: 'm', memberEpoch, ...(memberEpoch === 0 && joining) }
        const response = await client.call(CONSUMER_GROUP_HEARTBEAT, request)
        if (response.errorCode === 0) memberEpoch = response.memberEpoch
        return response.errorCode
      })
  },
}

function rigOf(cluster: Cluster, victim: number): Rig {
  const seeds = BROKERS.map((i) => brokerHost((victim + i) % BROKERS.length))
  return {
    cluster,
    victim,
    survivor: (victim + 1) % BROKERS.length,
    connect: () => cluster.connect({ seeds }),
    createTopic: (name) =>
      cluster.admin.createTopic(name, { policy: { partitions: 1 } }).then(() => name),
  }
}

/** By workload, how much longer than usual its slowest operation took. */
async function pausesOf(rig: Rig, inject: () => void): Promise<Map<string, number>> {
  const { cluster } = rig
  const steps: [string, Step][] = []
  for (const [workload, start] of Object.entries(WORKLOADS))
    for (const name of NAMES) steps.push([workload, await start(rig, name)])
  await Promise.all(steps.map(([, step]) => step()))
  await cluster.sleep(3000)
  const pauses = new Map<string, number>()
  const faultMs = cluster.now + LEAD_MS
  cluster.world.clock.after(LEAD_MS, inject)
  const run = async ([workload, step]: [string, Step]): Promise<void> => {
    let usualMs = Infinity
    while (cluster.now < faultMs + 1200) {
      const startMs = cluster.now
      await step()
      if (cluster.now < faultMs) usualMs = Math.min(usualMs, cluster.now - startMs)
      assert.ok(usualMs < LEAD_MS, `${workload} has ended once before the fault`)
      const pauseMs = Math.round(cluster.now - startMs - usualMs)
      pauses.set(workload, Math.max(pauses.get(workload) ?? 0, pauseMs))
      await cluster.sleep(cluster.now < faultMs + LEAD_MS ? 1 : STEP_MS)
    }
  }
  await Promise.all(steps.map(run))
  return pauses
}

for (const [fault, { limitMs, inject }] of Object.entries(FAULTS)) {
  test(`no client waits longer than ${limitMs} ms after a ${fault} of any broker [long]`, async (t) => {
    const longest = new Map<string, number>()
    for (let seed = 1; seed <= seedCount(4, 1); seed++) {
      for (const victim of BROKERS) {
        await simulate(SETUP, { seed }, async (cluster) => {
          const pauses = await pausesOf(rigOf(cluster, victim), () => inject(cluster, victim))
          for (const [workload, ms] of pauses)
            longest.set(workload, Math.max(longest.get(workload) ?? 0, ms))
        })
      }
    }
    for (const [workload, ms] of longest) t.diagnostic(`${workload}: ${ms} ms`)
    assert.deepEqual(
      [...longest].filter(
        ([workload, ms]) => ms > (fault === 'freeze' && workload === UNSEQUENCED ? 5000 : limitMs),
      ),
      [],
    )
  })
}

test('a producer that waits for a busy broker sends one long poll, and no lookup', async (t) => {
  await simulate(SETUP, async (cluster) => {
    const { createTopic, connect } = rigOf(cluster, 0)
    const records = (await Promise.all(NAMES.map(createTopic))).map((topic) => ({
      topic,
      value: 'x',
    }))
    const producer = connect().producer()
    await producer.sendBatch(records)
    const requests = t.mock.method(BrokerConnection.prototype, 'request')
    cluster.machine(1).pause(900, true, 'event-loop')
    assert.ok((await timed(cluster, () => producer.sendBatch(records))) > QUIET_MS)
    const operations = requests.mock.calls.map(({ arguments: [{ operation }] }) => operation)
    assert.deepEqual(
      operations.filter((operation) => operation !== OPERATION.PRODUCE_PROGRESS),
      [OPERATION.AWAIT_ROUTES],
    )
  })
})

test('a lookup goes to a second broker when the first has hung without being down', async () => {
  await simulate(SETUP, async (cluster) => {
    const { createTopic, connect } = rigOf(cluster, 0)
    const topics = await Promise.all(Array.from({ length: 12 }, (_, i) => createTopic(`t${i}`)))
    const { metadata } = cluster.machine(1).internals.parts
    const hung = cluster.machine(0)
    const topic = topics.find((name) => {
      const found = ifPresent(metadata.topicNamed(name)) ?? assert.fail('the topic is known')
      const shardLeader = hung.shards?.leaderOf(metadata.shardOf(found.topicId))?.node
      return ![shardLeader, found.active[0]?.segments[0]?.replicas[0]].includes(hung.broker.nodeId)
    })
    const admin = connect().admin()
    await admin.describeCluster()
    hung.pause(5000, true, 'event-loop')
    const ms = await timed(cluster, () => admin.listOffsets(topic ?? '', 'latest'))
    assert.ok(ms >= SECOND_BROKER_MS && ms < SECOND_BROKER_MS + 50, `${ms} ms`)
  })
})

test('an idle range fails over at once for a request that needs its leader, and not for a description [long]', async () => {
  await simulate(SETUP, async (cluster) => {
    const { admin, client } = cluster
    const names = Array.from({ length: 400 }, (_, i) => `t${i}`)
    await Promise.all(names.map((name) => admin.createTopic(name, { policy: { partitions: 1 } })))
    await cluster.sleep(10_000)
    const { metadata } = cluster.machine(0).internals.parts
    const { nodeId } = cluster.broker(2)
    const waiting = (): string[] =>
      names.filter(
        (name) =>
          ifPresent(metadata.topicNamed(name))?.active[0]?.segments.at(-1)?.replicas[0] === nodeId,
      )
    const [kafka, walrus] = [await connectKafka(cluster), await connectWalrus(cluster)]
    cluster.kill(2)
    await cluster.sleep(200)
    await kafka.call(METADATA, { topics: null })
    await admin.describeTopics(names)
    await cluster.sleep(100)
    assert.ok(waiting().length > 50, `${waiting().length} ranges are still waiting`)
    const producer = client.producer()
    const requests: Record<string, (topic: string) => Promise<unknown>> = {
      'SDK write': (topic) => producer.send({ topic, value: 'x' }),
      'forwarded write': (topic) => walrus.request(`PUT ${topic} x`),
      'end offset': (topic) => admin.listOffsets(topic, 'latest'),
      'delete-records': (topic) => admin.deleteRecords(topic, 'latest'),
      'Kafka Metadata': (name) => kafka.call(METADATA, { topics: [{ name }] }),
    }
    for (const [what, request] of Object.entries(requests)) {
      const topic = waiting().at(-1) ?? ''
      const ms = await timed(cluster, () => request(topic))
      assert.ok(ms < 100 && !waiting().includes(topic), `${what} took ${ms} ms`)
    }
  })
})

test('a rewind that a frozen broker holds does not undo the commits after it', async () => {
  for (const victim of BROKERS) {
    await simulate(SETUP, async (cluster) => {
      const { createTopic, connect } = rigOf(cluster, victim)
      const topic = await createTopic('t')
      const records = Array.from({ length: 10 }, () => ({ topic, value: 'x' }))
      await cluster.client.producer().sendBatch(records)
      const consumer = connect().consumer({ group: 'g', topics: [topic], autoCommit: false })
      const iterator = consumer[Symbol.asyncIterator]()
      const commitAfter = async (count: number): Promise<void> => {
        for (let i = 0; i < count; i++) await iterator.next()
        await consumer.commit()
      }
      await commitAfter(5)
      consumer.seek({ topic, partition: 0, offset: 0 })
      await iterator.next()
      cluster.machine(victim).pause(2000, true)
      await commitAfter(0)
      await commitAfter(7)
      await cluster.sleep(5000)
      assert.equal((await cluster.admin.describeGroup('g')).partitions[0]?.committed, 8)
    })
  }
})

test('a new leader waits for a frozen one that may still hold batches without a sequence', async () => {
  await simulate(SETUP, async (cluster) => {
    const rig = rigOf(cluster, 0)
    const name = await rig.createTopic('t')
    const leaderOf = (broker: number): number => {
      const topic = ifPresent(cluster.machine(broker).internals.parts.metadata.topicNamed(name))
      return cluster.indexOf(topic?.active[0]?.segments.at(-1)?.replicas[0])
    }
    const connect = (broker: number) =>
      connectKafka(cluster, { host: brokerHost(broker), port: KAFKA_PORT })
    await cluster.sleep(1000)
    const frozen = leaderOf(0)
    const survivor = (frozen + 1) % BROKERS.length
    const before = await connect(frozen)
    await send(before, batchAt([1]))
    cluster.machine(frozen).pause(1500, true)
    const held = send(before, batchAt([2]))
    await cluster.until(() => leaderOf(survivor) !== frozen)
    const later = await send(await connect(leaderOf(survivor)), batchAt([3]))
    assert.deepEqual([(await held).baseOffset, later.baseOffset], [1, 2])
  })
})
