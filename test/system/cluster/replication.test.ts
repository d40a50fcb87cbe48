// Records on three broker processes survive the loss of any one broker. Producers see only a pause.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../../support/local-cluster.ts'
import { within } from '../../support/time.ts'

const SHARDS = 8
/** Of everything that the cluster does by itself, on a busy machine. */
const SETTLED_MS = 60_000
const TOPIC = 'replicated'
const PARTITIONS = 4

let cluster: LocalCluster
/** Acknowledged, in the order of their sending. */
const sent: string[] = []

before(async () => {
  const flags = [`--metadata-shards=${SHARDS}`, '--log-level=info', SMALL_WAL]
  cluster = await LocalCluster.form({ brokers: 3, flags })
})

after(() => cluster.close())

/** So many records more, each acknowledged by all replicas. */
async function produce(count: number): Promise<void> {
  await using client = new EastGuard({ seeds: cluster.seeds })
  const producer = client.producer({ acks: 'all', deliveryTimeoutMs: SETTLED_MS })
  for (let i = 0; i < count; i++) {
    const value = `record ${sent.length}`
    await producer.send({ topic: TOPIC, value, partition: sent.length % PARTITIONS })
    sent.push(value)
  }
}

/** The partition and offset of each value. */
async function consumed(): Promise<ReadonlyMap<string, string>> {
  await using client = new EastGuard({ seeds: cluster.seeds })
  const positions = new Map<string, string>()
  for await (const record of client.consumer({ topic: TOPIC, stopAtEnd: true })) {
    const value = Buffer.from(record.value ?? []).toString()
    assert.ok(!positions.has(value), `${value} is repeated`)
    positions.set(value, `${record.partition}:${record.offset}`)
  }
  return positions
}

async function assertAllThere(): Promise<void> {
  assert.deepEqual([...(await consumed()).keys()].sort(), sent.toSorted())
}

/** The replicas of the open segment, leader first. */
async function replicas(): Promise<readonly LocalBroker[]> {
  await using client = new EastGuard({ seeds: cluster.seeds })
  const admin = client.admin()
  const { ranges } = await admin.describeTopic(TOPIC)
  const { brokers } = await admin.describeCluster()
  const nodes = ranges[0]?.segments.at(-1)?.replicas ?? []
  return nodes.map((node) => {
    const name = brokers.find(({ nodeId }) => nodeId === node)?.displayName
    const found = cluster.brokers.find((broker) => broker.name === name)
    assert.ok(found !== undefined, `${node} is a broker`)
    return found
  })
}

async function fullyReplicated(): Promise<void> {
  await within(SETTLED_MS, 'three replicas', async () => (await replicas()).length === 3)
}

test('a topic on three brokers defaults to three replicas, and acknowledged records are readable', async () => {
  await using client = new EastGuard({ seeds: cluster.seeds })
  const topic = await client.admin().createTopic(TOPIC, { policy: { partitions: PARTITIONS } })
  assert.equal(topic.policy.replicationFactor, 3)
  await produce(50)
  await assertAllThere()
  assert.equal((await replicas()).length, 3)
  const views = [...(await client.admin().describeReplicas(topic)).values()]
  const holding = views.filter(({ ranges }) => ranges[0]?.segments.some(({ held }) => held))
  assert.equal(holding.length, 3)
})

for (const [who, index] of [
  ['a follower', 1],
  ['the leader', 0],
] as const) {
  test(`when ${who} is killed, no acknowledged record is lost and writes continue`, async () => {
    const victim = (await replicas())[index]
    assert.ok(victim !== undefined)
    await produce(20)
    await victim.end('SIGKILL')
    await produce(20)
    await assertAllThere()
    await cluster.start(victim)
    await victim.ready()
    await produce(20)
    await fullyReplicated()
    await assertAllThere()
  })
}

test('all acknowledged records survive killing all three brokers at once', async () => {
  await produce(20)
  await Promise.all(cluster.brokers.map((broker) => broker.end('SIGKILL')))
  await Promise.all(cluster.brokers.map((broker) => cluster.start(broker)))
  await Promise.all(cluster.brokers.map((broker) => broker.ready()))
  await produce(20)
  await fullyReplicated()
  await assertAllThere()
})

test('no acknowledged record is lost or moved when a leader is paused past its lease and resumes', async () => {
  const [leader] = await replicas()
  assert.ok(leader !== undefined)
  await produce(20)
  leader.pause()
  await produce(20)
  const before = await consumed()
  leader.resume()
  await produce(20)
  await fullyReplicated()
  await assertAllThere()
  const after = await consumed()
  for (const [value, position] of before) assert.equal(after.get(value), position, value)
})

test('a leader transfers leadership before a graceful shutdown', async () => {
  const [leader] = await replicas()
  assert.ok(leader !== undefined)
  const producing = produce(200)
  const processes = cluster.brokers.flatMap(({ process }) => process ?? [])
  assert.equal(await leader.end('SIGTERM'), 0)
  await producing
  assert.notEqual((await replicas())[0], leader)
  // Only a leader that still runs gives an end for this reason: after one that is gone it is `leader-failed`.
  const logs = processes.map((one) => one.log()).join('')
  assert.match(logs, /rolled a segment: drained/)
  await cluster.start(leader)
  await leader.ready()
  await fullyReplicated()
  await assertAllThere()
})
