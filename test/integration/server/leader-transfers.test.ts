// Health reports tell a transfer of a metadata shard's leadership from the loss of its majority.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { membershipOf } from '../../../src/sim/settings.ts'
import { alertOf, simulate, type TestSetup } from '../../support/simulate.ts'

const SHARDS = 8
const SETUP: TestSetup = { warmUpMs: 10_000, settings: { metadataShards: SHARDS } }

for (const brokers of [3, 5]) {
  const all = Array.from({ length: brokers }, (_, broker) => broker)
  const membership = { ...membershipOf(all, 60_000), metadataReplicationFactor: 3 }
  const setup: TestSetup = { brokers, seed: 8, diskLatencyMs: 10, settings: { membership } }
  test(`no shard is reported as unavailable while one of ${brokers} brokers is drained and returns${brokers > 3 ? ' [long]' : ''}`, () =>
    simulate(SETUP, setup, async (cluster) => {
      const { admin } = cluster
      const { nodeId } = cluster.broker(2)
      const leads = async (): Promise<number | undefined> =>
        (await admin.describeCluster()).brokers.find((each) => each.nodeId === nodeId)?.leads
      for (const from of cluster.machines)
        for (const to of cluster.machines)
          cluster.world.network.change(from.host, to.host, { latencyMs: [10, 20] })
      await cluster.sleep(10_000)
      for (const role of ['draining', 'member'] as const) {
        await admin.setBrokerRole(nodeId, role)
        for (const endMs = cluster.now + 8000; cluster.now < endMs; await cluster.sleep(10)) {
          assert.equal(await alertOf(cluster, 'ShardsUnavailable'), undefined)
          assert.equal((await admin.describeCluster()).shardsLed, SHARDS)
        }
        assert.equal((await leads()) === 0, role === 'draining')
      }
    }))
}

test('a lost majority is reported as soon as a leader steps down', () =>
  simulate(SETUP, async (cluster) => {
    const admin = cluster.connect({ seeds: [cluster.machine(0).host] }).admin()
    const leads = async (): Promise<number> =>
      Number(/^eastguard_shards_led (\d+)$/m.exec(await cluster.machine(0).metrics.render())?.[1])
    const before = await leads()
    for (const broker of [1, 2]) cluster.machine(broker).powerOff()
    while ((await leads()) === before) await cluster.sleep(10)
    assert.ok((await admin.describeCluster()).shardsLed < SHARDS)
  }))

test('a majority that is lost during a transfer is reported within an election time-out', () =>
  simulate(SETUP, { diskLatencyMs: 10 }, async (cluster) => {
    const admin = cluster.connect({ seeds: [cluster.machine(0).host] }).admin()
    const { shards } = cluster.broker(0)
    const isLeader = (shard: number): boolean => shards.view(shard)?.role === 'leader'
    const shard = Array.from({ length: SHARDS }, (_, each) => each).findIndex(isLeader)
    assert.equal(shards.transferLeadership(shard, cluster.broker(1).nodeId), undefined)
    assert.ok(!isLeader(shard))
    for (const broker of [1, 2]) cluster.machine(broker).powerOff()
    await cluster.sleep(1000)
    assert.ok((await admin.describeCluster()).shardsLed < SHARDS)
  }))
