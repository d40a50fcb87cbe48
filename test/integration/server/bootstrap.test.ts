// Forming a cluster, rejoining it and meeting another one, with whole brokers in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardError } from '../../../src/base/errors.ts'
import { prng } from '../../../src/base/prng.ts'
import { unsettled } from '../../../src/cli/commands/settled.ts'
import type { Admin } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { Machine } from '../../../src/sim/machine.ts'
import { brokerHost, membershipOf } from '../../../src/sim/settings.ts'
import { seedCount } from '../../support/seed-count.ts'
import { unsecured } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'

const ALL = [0, 1, 2]
/** Starts a broker at address number `at`, on an empty disk or on that of `from`. */
function start(c: Cluster, at: number, seeds: readonly number[], from?: Machine): Machine {
  const machine = c.add({
    host: brokerHost(at),
    settings: { membership: membershipOf(seeds, 60_000) },
  })
  if (from !== undefined) machine.disk = from.disk
  machine.start()
  return machine
}

async function form(c: Cluster): Promise<readonly [Machine, Machine, Machine]> {
  const all = [start(c, 0, ALL), start(c, 1, ALL), start(c, 2, ALL)] as const
  await untilReady(c, ...all)
  await adminAt(c, 0).createTopic('orders')
  await c.sleep(8000)
  return all
}

function adminAt(c: Cluster, at: number): Admin {
  return c.connect({ seeds: [brokerHost(at)] }).admin()
}

function logged({ logs }: Cluster, text: string): number {
  return logs.filter(({ message }) => message.includes(text)).length
}

async function untilReady(c: Cluster, ...machines: readonly Machine[]): Promise<void> {
  await c.until(() => machines.every(({ ready }) => ready))
}

function kill(...machines: readonly Machine[]): void {
  for (const machine of machines) machine.kill()
}

/** Ends when a broker stops with CLUSTER_MISMATCH after `body`. */
async function expectingMismatch(body: (cluster: Cluster) => Promise<void>): Promise<void> {
  const codes: string[] = []
  const onFatal = (error: Error): void => void codes.push((error as EastGuardError).code)
  await simulate({ brokers: 0, expectsFatal: true, onFatal }, async (cluster) => {
    await body(cluster)
    assert.deepEqual(codes, [])
    await cluster.until(() => codes.length > 0)
  })
  assert.deepEqual(codes, ['CLUSTER_MISMATCH'])
}

const FOUNDED = 'a new cluster was founded'

test('empty brokers wait for every seed, then become ready together', () =>
  simulate({ brokers: 0 }, async (cluster) => {
    const all = [start(cluster, 0, [2, 1, 0]), start(cluster, 1, [1, 0, 2, 2])]
    await cluster.sleep(30_000)
    assert.equal(logged(cluster, FOUNDED), 0)
    all.push(start(cluster, 2, ALL))
    const begun = cluster.now
    await cluster.until(() => all.some(({ ready }) => ready))
    const firstReady = all.findIndex(({ ready }) => ready)
    const { brokers } = await adminAt(cluster, firstReady).describeCluster()
    assert.deepEqual(
      brokers.map(({ nodeNumber }) => nodeNumber),
      [1, 2, 3],
    )
    await untilReady(cluster, ...all)
    assert.ok(cluster.now - begun < 3000)
    assert.equal(logged(cluster, FOUNDED), 1)
  }))

for (let seed = 1; seed <= seedCount(12, 3); seed++) {
  const body = async (cluster: Cluster): Promise<void> => {
    const chance = prng(seed)
    const seeds = [0, 1, 2, 3, 4].slice(0, 2 + (seed % 4))
    const all = seeds.map((at) => start(cluster, at, seeds))
    const any = (): number => chance.below(all.length)
    for (let step = 0; step < 6; step++) {
      await cluster.sleep(chance.below(400))
      cluster.world.network.calm()
      const [from, to] = [brokerHost(any()), brokerHost(any())]
      if (from !== to && chance.below(2) === 0) cluster.world.network.cut(from, to)
      else all[any()]?.kill({ keepUnsynced: false }, chance.below(300), 'loses power')
    }
    cluster.world.network.calm()
    await untilReady(cluster, ...all)
    assert.equal(new Set(all.map(({ clusterId }) => clusterId)).size, 1)
  }
  test(`one cluster forms despite crashes and partitions (seed ${seed})`, () =>
    simulate({ brokers: 0, seed }, body))
}

test('different seed lists form no cluster, and the log says why', () =>
  simulate({ brokers: 0 }, async (cluster) => {
    start(cluster, 0, [0, 1])
    start(cluster, 1, ALL)
    await cluster.sleep(20_000)
    assert.equal(logged(cluster, FOUNDED), 0)
    assert.equal(logged(cluster, 'has a different seed list'), 2)
  }))

test('a first broker with a wiped disk waits for its cluster and rejoins it', () =>
  simulate({ brokers: 0 }, async (cluster) => {
    const [a, b, c] = await form(cluster)
    kill(a, b, c)
    const wiped = start(cluster, 0, ALL)
    await cluster.sleep(30_000)
    assert.equal(wiped.ready, false)
    b.start()
    c.start()
    await untilReady(cluster, wiped, b, c)
    assert.equal(wiped.clusterId, a.clusterId)
    assert.deepEqual(await adminAt(cluster, 0).listTopics(), ['orders'])
  }))

test('a majority of brokers with wiped disks does not form a second cluster', () =>
  simulate({ brokers: 0 }, async (cluster) => {
    const [a, b, c] = await form(cluster)
    kill(a, b, c)
    start(cluster, 0, ALL)
    start(cluster, 1, ALL)
    await cluster.sleep(20_000)
    c.start()
    await cluster.sleep(10_000)
    assert.equal(logged(cluster, FOUNDED), 1)
  }))

for (const downMs of [0, 1000, 3000, 600_000]) {
  test(`a founder without seeds that has lost its disk rejoins its cluster after ${downMs} ms`, () =>
    simulate({ brokers: 0, deadlineMs: 900_000 }, async (cluster) => {
      const [a, ...others] = [start(cluster, 0, []), start(cluster, 1, [0]), start(cluster, 2, [0])]
      await untilReady(cluster, a, ...others)
      await adminAt(cluster, 0).createTopic('orders')
      await cluster.sleep(8000)
      kill(a)
      await cluster.sleep(downMs)
      const wiped = start(cluster, 0, [])
      await untilReady(cluster, wiped)
      assert.equal(wiped.clusterId, a.clusterId)
      assert.deepEqual(await adminAt(cluster, 0).listTopics(), ['orders'])
      assert.equal(logged(cluster, FOUNDED), 1)
    }))
}

test('brokers that are all the seeds and have lost their disks join the surviving broker', () =>
  simulate({ brokers: 0 }, async (cluster) => {
    const seeds = await form(cluster)
    const survivor = start(cluster, 3, ALL)
    await untilReady(cluster, survivor)
    kill(...seeds)
    await cluster.sleep(60_000)
    const wiped = ALL.map((at) => start(cluster, at, ALL))
    await cluster.until(() => logged(cluster, 'joined the cluster') === 4 + wiped.length)
    assert.equal(logged(cluster, FOUNDED), 1)
  }))

test('founding a cluster takes less than half a second', () =>
  simulate({ brokers: 0 }, async (cluster) => {
    assert.ok((await timed(cluster, () => untilReady(cluster, start(cluster, 0, [])))) < 500)
  }))

test('a second cluster that was founded behind a partition stops, and is never ready again', () => {
  const codes: string[] = []
  const onFatal = (error: Error): void => void codes.push((error as EastGuardError).code)
  return simulate({ brokers: 0, expectsFatal: true, onFatal }, async (cluster) => {
    const [a] = await form(cluster)
    kill(a)
    for (const other of [1, 2]) cluster.world.network.cut(brokerHost(other), brokerHost(0))
    const lone = start(cluster, 0, [])
    await untilReady(cluster, lone)
    await adminAt(cluster, 0).createTopic('mine')
    await cluster.sleep(60_000)
    cluster.world.network.calm()
    await cluster.sleep(200)
    assert.ok(codes.length > 0)
    // The simulated supervisor restarts it again and again.
    await assert.rejects(cluster.until('it is ready', () => lone.ready, 10_000))
    assert.deepEqual(new Set(codes), new Set(['CLUSTER_MISMATCH']))
  })
})

test('a lone broker with topics stops when its seeds are in another cluster', () =>
  expectingMismatch(async (cluster) => {
    const lone = start(cluster, 3, [])
    await form(cluster)
    await adminAt(cluster, 3).createTopic('mine')
    kill(lone)
    start(cluster, 3, ALL, lone)
  }))

test('a broker missing after a full restart is listed as dead and removable', () =>
  simulate({ brokers: 0 }, async (cluster) => {
    const [a, b, c] = await form(cluster)
    kill(a, b, c)
    a.start()
    b.start()
    await untilReady(cluster, a, b)
    const admin = adminAt(cluster, 0)
    const info = await admin.describeCluster()
    const missing = info.brokers.find(({ nodeId }) => nodeId === c.nodeId)
    assert.ok(missing !== undefined)
    assert.deepEqual([missing.state, missing.shards], ['dead', 4])
    assert.ok(unsettled(info).includes(`broker ${missing.nodeNumber} is dead`))

    await admin.setBrokerRole(missing.nodeId, 'removed')
    await untilReady(cluster, start(cluster, 2, ALL))
    await cluster.sleep(20_000)
    const after = await admin.describeCluster()
    assert.deepEqual(
      after.brokers.map(({ shards }) => shards),
      [4, 4, 4],
    )
    assert.deepEqual(unsettled(after), [])
  }))

test('a broker named broker-N gets the number N if it is free, and keeps its number when renamed', () =>
  simulate(unsecured(0), async (cluster) => {
    const names = ['broker-1', 'broker-3', 'broker-2', 'broker-2', 'ip-10-0-0-9']
    for (const [i, displayName] of names.entries())
      await cluster.start(i, { settings: { displayName } })
    await cluster.start(1, { settings: { displayName: 'broker-8' } })
    await cluster.sleep(5000)
    const { brokers } = await cluster.connect().admin().describeCluster()
    const numbers = new Map(brokers.map(({ nodeId, nodeNumber }) => [nodeId, nodeNumber]))
    assert.deepEqual(
      cluster.brokers.map(({ nodeId }) => numbers.get(nodeId)),
      [1, 3, 2, 4, 5],
    )
  }))
