// When a broker counts as cut off from its peers, and what native and HTTP clients then see.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MarginMeter } from '../../../src/broker/margin/margin-meter.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost, CLUSTER_PORT } from '../../../src/sim/settings.ts'
import { REQUIRED } from '../../support/access.ts'
import { responseAt, statusAt } from '../../support/probes.ts'
import { FIVE_VOTERS, secured } from '../../support/setups.ts'
import { alertOf, simulate, type TestSetup, timed } from '../../support/simulate.ts'
import { cutOff, reconnect } from '../links.ts'

const SETTLED: TestSetup = { warmUpMs: 20_000 }
const ONE_SHARD: TestSetup = { settings: { metadataShards: 1 } }
const NOTICED_MS = 5500

/** The brokers that a load balancer drops at some time in the next `forMs`. */
async function dropped(cluster: Cluster, forMs: number = 0): Promise<number[]> {
  const found = new Set<number>()
  for (const untilMs = cluster.now + forMs; cluster.now <= untilMs; await cluster.sleep(100)) {
    for (const [broker, { ready }] of cluster.machines.entries())
      if (ready && (await statusAt(cluster, broker, '/readyz/connected')) !== 200) found.add(broker)
  }
  return [...found].sort((a, b) => a - b)
}

function shardLeader(cluster: Cluster): number {
  return cluster.indexOf(cluster.broker().shards.leaderOf(0)?.node)
}

test('only /readyz/connected fails while a broker is cut off, and it needs no login', () =>
  simulate(secured(3), SETTLED, async (cluster) => {
    cutOff(cluster, brokerHost(0))
    await cluster.sleep(NOTICED_MS)
    assert.deepEqual(await dropped(cluster, 30_000), [0])
    assert.equal(await statusAt(cluster, 0, '/readyz'), 200)
    assert.equal(await statusAt(cluster, 0, '/readyz/caught-up'), 200)
    reconnect(cluster, brokerHost(0))
    await cluster.sleep(NOTICED_MS)
    assert.deepEqual(await dropped(cluster, 10_000), [])
  }))

test('a broker that restarts while it is cut off is dropped, and serves no client', () =>
  simulate(SETTLED, async (cluster) => {
    cutOff(cluster, brokerHost(0))
    cluster.kill(0)
    cluster.machine(0).start()
    await cluster.sleep(20_000)
    assert.equal(await statusAt(cluster, 0, '/readyz/connected'), 503)
    assert.notEqual((await cluster.admin.describeCluster()).nodeId, cluster.broker(0).nodeId)
  }))

test('two of five brokers that reach only each other are cut off', () =>
  simulate(FIVE_VOTERS, async (cluster) => {
    for (const broker of [0, 1]) cutOff(cluster, brokerHost(broker), [2, 3, 4].map(brokerHost))
    await cluster.sleep(NOTICED_MS)
    assert.deepEqual(await dropped(cluster, 20_000), [0, 1])
  }))

test('a broker that hears nothing is cut off, although its own messages arrive', () =>
  simulate(SETTLED, async (cluster) => {
    for (const from of [1, 2]) cluster.world.network.cut(brokerHost(from), brokerHost(0))
    await cluster.sleep(NOTICED_MS)
    assert.deepEqual(await dropped(cluster, 10_000), [0])
  }))

test('a broker without votes counts as cut off only when it is', () =>
  simulate(SETTLED, ONE_SHARD, { brokers: 4 }, async (cluster) => {
    const voters = cluster.broker(shardLeader(cluster)).shards.view(0)?.members.voters ?? []
    const broker = cluster.brokers.findIndex(({ nodeId }) => !voters.includes(nodeId))
    assert.deepEqual(await dropped(cluster, 60_000), [])
    cutOff(cluster, brokerHost(broker))
    await cluster.sleep(NOTICED_MS + 1000)
    assert.deepEqual(await dropped(cluster), [broker])
  }))

test('a broker that has lost only the leader of every shard is not cut off', () =>
  simulate(SETTLED, ONE_SHARD, async (cluster) => {
    const leader = shardLeader(cluster)
    const follower = (leader + 1) % 3
    cutOff(cluster, brokerHost(leader), [brokerHost(follower)])
    for (const untilMs = cluster.now + 60_000; cluster.now < untilMs; await cluster.sleep(100)) {
      for (const broker of cluster.machines.keys()) {
        const { body } = await responseAt(cluster, broker, '/readyz/connected')
        assert.ok(typeof body === 'string')
        assert.doesNotMatch(body, /cut off/)
      }
    }
    // Writes leave one end of the broken link, and a load balancer drops only that one.
    const [end, ...others] = await dropped(cluster, 10_000)
    assert.ok(end === leader || end === follower)
    assert.deepEqual(others, [])
  }))

test('neither an election nor a pause of its own cuts a broker off', () =>
  simulate(SETTLED, ONE_SHARD, async (cluster) => {
    const leader = shardLeader(cluster)
    cluster.machine((leader + 1) % 3).pause(10_000, true)
    await cluster.sleep(10_000)
    assert.deepEqual(await dropped(cluster, 10_000), [])
    cluster.machine(leader).powerOff()
    assert.deepEqual(await dropped(cluster, 20_000), [])
  }))

test('a single broker is never cut off', () =>
  simulate({ brokers: 1 }, async (cluster) => {
    assert.deepEqual(await dropped(cluster, 10_000), [])
  }))

test('an administrator whose first seed is cut off gets the view of the other brokers', () =>
  simulate(SETTLED, async (cluster) => {
    cutOff(cluster, brokerHost(0))
    await cluster.sleep(20_000)
    await cluster
      .connect({ seeds: [brokerHost(1)] })
      .admin()
      .createTopic('late')
    const admin = () => cluster.connect().admin()
    const { brokers, nodeId } = await admin().describeCluster()
    const dead = brokers.filter(({ state }) => state === 'dead').map((broker) => broker.nodeId)
    assert.deepEqual(dead, [cluster.broker(0).nodeId])
    assert.notEqual(nodeId, cluster.broker(0).nodeId)
    assert.ok((await admin().listAlerts()).every(({ name }) => name !== 'ShardsUnavailable'))
    assert.deepEqual(await admin().listTopics(), ['late'])
    const own = await cluster
      .connect({ seeds: [brokerHost(0)] })
      .admin()
      .describeCluster()
    assert.equal(own.shardsLed, 0)
  }))

test('a native client whose only seed is cut off writes and reads through the others', () =>
  simulate(SETTLED, async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 3 } })
    const { ranges } = await cluster.admin.describeTopic('t')
    const host = brokerHost(cluster.indexOf(ranges[0]?.segments[0]?.replicas[0]))
    cutOff(cluster, host)
    await cluster.sleep(20_000)
    const tookMs = await timed(cluster, async () => {
      await cluster
        .connect({ seeds: [host] })
        .producer()
        .send({ topic: 't', value: 'after' })
      for await (const { value } of cluster.connect({ seeds: [host] }).consumer({ topic: 't' }))
        return assert.equal(String(value), 'after')
    })
    assert.ok(tookMs < 10_000, `${tookMs} ms`)
  }))

test('a client that must log in can do so at a broker that is cut off, and then leaves it', () =>
  simulate(secured(3), SETTLED, async (cluster) => {
    await cluster.admin.createTopic('t', {
      policy: { partitions: 3, ranges: 3, replicationFactor: 3 },
    })
    cutOff(cluster, brokerHost(0))
    await cluster.sleep(20_000)
    const credentials = { user: 'admin', password: REQUIRED.adminPassword ?? '' }
    const producer = cluster.connect({ credentials }).producer({ deliveryTimeoutMs: 15_000 })
    await Promise.all(
      [0, 1, 2].map((partition) => producer.send({ topic: 't', value: 'x', partition })),
    )
  }))

test('a broker whose cluster port is closed sends clients on, and raises no false alert about the shards', () =>
  simulate(SETTLED, async (cluster) => {
    for (const from of [1, 2])
      cluster.world.network.change(brokerHost(from), brokerHost(0), {
        refusedPorts: [CLUSTER_PORT],
      })
    await cluster.sleep(40_000)
    assert.deepEqual(await dropped(cluster), [0])
    assert.notEqual((await cluster.admin.describeCluster()).nodeId, cluster.broker(0).nodeId)
    assert.equal(await alertOf(cluster, 'ShardsUnavailable'), undefined)
  }))

test('a slow margin is awaited at a broker that has just responded', (t) =>
  simulate(SETTLED, async (cluster) => {
    const margin = await cluster.admin.describeMargin()
    t.mock.method(MarginMeter.prototype, 'describe', () => cluster.sleep(4000).then(() => margin))
    assert.deepEqual(await cluster.admin.describeMargin([], { timeoutMs: 5000 }), margin)
  }))
