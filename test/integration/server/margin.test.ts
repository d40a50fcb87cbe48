// Replacements, drains and zones on whole brokers. The zones simulation mixes them at random.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { readAll } from '../../support/client/read.ts'
import { alertOf } from '../../support/simulate.ts'
import {
  type Adjust,
  bringBack,
  notCaughtUp,
  simulateZones,
  untilCaughtUp,
  writePairs,
} from './zones.ts'

async function replaceAll(cluster: Cluster): Promise<void> {
  await writePairs(cluster, 't', 20)
  for (const broker of [0, 1, 2]) {
    bringBack(cluster, broker, 'empty')
    await untilCaughtUp(cluster)
  }
  assert.equal((await readAll(cluster.client, 't')).length, 20)
}

const EAGER: Adjust = (settings) => ({
  ...settings,
  membership: { ...(settings.membership ?? assert.fail()), stableMs: 100 },
})

test('empty brokers under the old names take over without the repair delay [long]', () =>
  simulateZones({}, async (cluster) => {
    await replaceAll(cluster)
    const { brokers, voters } = await cluster.admin.describeMargin()
    assert.deepEqual({ brokers, voters }, { brokers: 1, voters: 3 })
    assert.match(
      (await alertOf(cluster, 'BrokerDown')) ?? '',
      /taken its name.*eg-cli decommission-broker 1$/,
    )
  }))

test('a broker that is replaced before gossip notices its death does not raise the number of voters', () =>
  simulateZones({ zones: '    ', adjust: EAGER }, async (cluster) => {
    bringBack(cluster, 3, 'renamed')
    await cluster.until(
      'it is down',
      async () => (await alertOf(cluster, 'BrokerDown'))?.endsWith('is down') === true,
    )
    await cluster.sleep(2000)
    assert.equal((await cluster.admin.describeMargin()).voters, 3)
  }))

test('an empty broker under another name waits for the repair, even if it restarts [long]', () =>
  simulateZones({}, async (cluster) => {
    await writePairs(cluster, 't', 4)
    const lost = cluster.broker(0).nodeId
    bringBack(cluster, 0, 'renamed')
    await cluster.sleep(15_000)
    await cluster.stop(0)
    bringBack(cluster, 0, 'intact')
    await cluster.sleep(15_000)
    assert.notEqual(notCaughtUp(cluster), undefined)
    assert.equal(
      (await cluster.admin.describeMargin([cluster.broker(1).nodeId])).risks[0]?.kind,
      'metadata',
    )
    await cluster.admin.setBrokerRole(lost, 'removed')
    await untilCaughtUp(cluster)
    assert.deepEqual((await cluster.admin.describeMargin([cluster.broker(1).nodeId])).risks, [])
  }))

const SAME_NAME: Adjust = (settings) => ({ ...settings, displayName: 'same' })

test('a dead namesake is not replaced, and keeps no other broker from being caught up', () =>
  simulateZones({ zones: '     ', adjust: SAME_NAME }, async (cluster) => {
    await writePairs(cluster, 't', 10)
    cluster.machine(0).powerOff()
    await cluster.sleep(10_000)
    assert.equal(notCaughtUp(cluster), undefined)
    await cluster.stop(4)
    bringBack(cluster, 4, 'intact')
    await untilCaughtUp(cluster)
    assert.match((await alertOf(cluster, 'BrokerDown')) ?? '', /is down$/)
    assert.equal((await cluster.admin.describeMargin()).voters, 5)
  }))

test('a new broker catches up while a zone is down, and the reduced margin raises an alert [long]', () =>
  simulateZones({ zones: 'aabc', repairDelayMs: 3000 }, async (cluster) => {
    await writePairs(cluster, 't', 4)
    await cluster.admin.setBrokerRole(cluster.broker(0).nodeId, 'removed')
    await cluster.sleep(10_000)
    for (const broker of [0, 3]) cluster.machine(broker).powerOff()
    bringBack(cluster, 0, 'renamed')
    await untilCaughtUp(cluster)
    await cluster.sleep(150_000)
    assert.match((await alertOf(cluster, 'MarginReduced')) ?? '', /no broker.*no majority/)
    bringBack(cluster, 3, 'intact')
    await cluster.until(
      'the alert ends',
      async () => (await alertOf(cluster, 'MarginReduced')) === undefined,
    )
  }))

const UNBALANCED: Adjust = (settings) => ({ ...settings, autoBalance: false })

test('segments return to a zone that was down for longer than the repair delay, two at a time [long]', () =>
  simulateZones({ zones: 'aabc', repairDelayMs: 3000, adjust: UNBALANCED }, async (cluster) => {
    const [b, c] = [cluster.broker(2).nodeId, cluster.broker(3).nodeId]
    const sets = async () => {
      const { ranges } = await cluster.admin.describeTopic('t')
      return ranges.flatMap(({ segments }) =>
        segments.filter(({ endEntry }) => endEntry !== 0).map(({ replicas }) => replicas),
      )
    }
    await writePairs(cluster, 't', 21)
    cluster.machine(3).powerOff()
    await cluster.until('zone c is empty', async () => !(await sets()).flat().includes(c))
    bringBack(cluster, 3, 'intact')
    await cluster.until('all segments are in three zones', async () => {
      const all = await sets()
      assert.ok(all.filter(({ length }) => length > 3).length <= 2)
      return all.every((nodes) => nodes.length === 3 && nodes.includes(b) && nodes.includes(c))
    })
    assert.equal((await readAll(cluster.client, 't')).length, 21)
  }))

test('a shard that has lost its quorum does not keep a restarted broker out of service [long]', () =>
  simulateZones({ zones: ' '.repeat(7) }, async (cluster) => {
    await cluster.until('the voters are placed', async () => {
      const { voters, movingShards } = await cluster.admin.describeMargin()
      return voters === 5 && movingShards === 0
    })
    const all = [...cluster.machines.keys()]
    const shards = cluster.machine(0).shards ?? assert.fail()
    const [registry = [], ...others] = Array.from({ length: shards.count }, (_, shard) =>
      all.filter((i) =>
        shards.copies.of(shard).current.members?.voters.includes(cluster.broker(i).nodeId),
      ),
    )
    const voters = others.find((each) => each.join() !== registry.join()) ?? assert.fail()
    const lost = voters
      .toSorted((a, b) => Number(registry.includes(a)) - Number(registry.includes(b)))
      .slice(0, 3)
    const restarted = all.find((i) => !lost.includes(i)) ?? assert.fail()
    await Promise.all([...lost, restarted].map((i) => cluster.stop(i)))
    bringBack(cluster, restarted, 'intact')
    await cluster.sleep(30_000)
    assert.match(notCaughtUp(cluster) ?? '', /did not answer/)
    await untilCaughtUp(cluster)
  }))
