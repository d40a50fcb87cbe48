// Replacements, drains and zones on whole brokers. The zones simulation mixes them at random.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CAPABILITIES } from '../../../src/broker/capabilities.ts'
import type { Setup } from '../../../src/sim/scenarios/zones/brokers.ts'
import { ZonedCluster } from './zoned-cluster.ts'

async function replaceAll(cluster: ZonedCluster): Promise<void> {
  await cluster.write('t', 20)
  for (const broker of [0, 1, 2]) {
    cluster.brokers.bringBack(broker, 'empty')
    await cluster.caughtUp()
  }
  assert.equal(await cluster.count('t'), 20)
}

function atLevel(level: (broker: number) => number): Required<Setup>['adjust'] {
  return (settings, broker) => ({
    ...settings,
    capabilities: { ...CAPABILITIES, featureLevel: level(broker) },
  })
}

const EAGER: Required<Setup>['adjust'] = (settings) => ({
  ...settings,
  membership: { ...(settings.membership ?? assert.fail()), stableMs: 100 },
})

test('empty brokers under the old names take over without the repair delay', () =>
  ZonedCluster.run({}, async (cluster) => {
    await replaceAll(cluster)
    const { brokers, voters } = await cluster.admin.describeMargin()
    assert.deepEqual({ brokers, voters }, { brokers: 1, voters: 3 })
    assert.match(
      (await cluster.alert('BrokerDown')) ?? '',
      /taken its name.*eg-cli remove-broker 1$/,
    )
  }))

test('a broker that is replaced before gossip notices its death does not raise the number of voters', () =>
  ZonedCluster.run({ zones: '    ', adjust: EAGER }, async (cluster) => {
    cluster.brokers.bringBack(3, 'renamed')
    await cluster.until(
      'it is down',
      async () => (await cluster.alert('BrokerDown'))?.endsWith('is down') === true,
    )
    await cluster.sleep(2000)
    assert.equal((await cluster.admin.describeMargin()).voters, 3)
  }))

test('below feature level 3 the probe also paces a replacement', () =>
  ZonedCluster.run({ repairDelayMs: 10_000, adjust: atLevel(() => 2) }, replaceAll))

test('an empty broker under another name waits for the repair, even if it restarts', () =>
  ZonedCluster.run({}, async (cluster) => {
    const { brokers, admin } = cluster
    await cluster.write('t', 4)
    const lost = cluster.node(0)
    brokers.bringBack(0, 'renamed')
    await cluster.sleep(15_000)
    await brokers.stop(0)
    brokers.bringBack(0, 'intact')
    await cluster.sleep(15_000)
    assert.notEqual(brokers.notCaughtUp, undefined)
    assert.equal((await admin.describeMargin([cluster.node(1)])).risks[0]?.kind, 'metadata')
    await admin.setBrokerRole(lost, 'removed')
    await cluster.caughtUp()
    assert.deepEqual((await admin.describeMargin([cluster.node(1)])).risks, [])
  }))

test('a dead namesake is not replaced, and keeps no other broker from being caught up', () =>
  ZonedCluster.run(
    { zones: '     ', adjust: (settings) => ({ ...settings, displayName: 'same' }) },
    async (cluster) => {
      const { brokers } = cluster
      await cluster.write('t', 10)
      brokers.powerOff(0)
      await cluster.sleep(10_000)
      assert.equal(brokers.notCaughtUp, undefined)
      await brokers.stop(4)
      brokers.bringBack(4, 'intact')
      await cluster.caughtUp()
      assert.match((await cluster.alert('BrokerDown')) ?? '', /is down$/)
      assert.equal((await cluster.admin.describeMargin()).voters, 5)
    },
  ))

test('a new broker catches up while a zone is down, and the reduced margin raises an alert', () =>
  ZonedCluster.run({ zones: 'aabc', repairDelayMs: 3000 }, async (cluster) => {
    const { admin, brokers } = cluster
    await cluster.write('t', 4)
    await admin.setBrokerRole(cluster.node(0), 'removed')
    await cluster.sleep(10_000)
    for (const broker of [0, 3]) brokers.powerOff(broker)
    brokers.bringBack(0, 'renamed')
    await cluster.caughtUp()
    await cluster.sleep(150_000)
    assert.match((await cluster.alert('MarginReduced')) ?? '', /no broker.*no majority/)
    brokers.bringBack(3, 'intact')
    await cluster.until(
      'the alert ends',
      async () => (await cluster.alert('MarginReduced')) === undefined,
    )
  }))

test('segments return to a zone that was down for longer than the repair delay, two at a time', () =>
  ZonedCluster.run(
    {
      zones: 'aabc',
      repairDelayMs: 3000,
      adjust: (settings) => ({ ...settings, autoBalance: false }),
    },
    async (cluster) => {
      const [b, c] = [cluster.node(2), cluster.node(3)]
      const sets = async () => {
        const { ranges } = await cluster.admin.describeTopic('t')
        return ranges.flatMap(({ segments }) =>
          segments.filter(({ endEntry }) => endEntry !== 0).map(({ replicas }) => replicas),
        )
      }
      await cluster.write('t', 21)
      cluster.brokers.powerOff(3)
      await cluster.until('zone c is empty', async () => !(await sets()).flat().includes(c))
      cluster.brokers.bringBack(3, 'intact')
      await cluster.until('all segments are in three zones', async () => {
        const all = await sets()
        assert.ok(all.filter(({ length }) => length > 3).length <= 2)
        return all.every((nodes) => nodes.length === 3 && nodes.includes(b) && nodes.includes(c))
      })
      assert.equal(await cluster.count('t'), 21)
    },
  ))

test('the new placement begins when the last broker is upgraded', () => {
  let upgraded = 4
  const adjust = atLevel((broker) => (broker < upgraded ? 3 : 2))
  // The founder must be the old broker, or the cluster would start at level 3.
  return ZonedCluster.run(
    { zones: 'aabbc', adjust: (settings, i) => adjust(settings, 4 - i) },
    async (cluster) => {
      const { admin, brokers } = cluster
      await assert.rejects(admin.describeMargin(), { code: 'UNSUPPORTED_VERSION' })
      upgraded = 5
      await brokers.stop(0)
      brokers.bringBack(0, 'intact')
      await cluster.caughtUp()
      await cluster.until('two brokers or a zone can be lost', async () => {
        const margin = await admin.describeMargin()
        return margin.brokers === 2 && margin.survivesZone
      })
    },
  )
})

test('a shard that has lost its quorum does not keep a restarted broker out of service', () =>
  ZonedCluster.run({ zones: ' '.repeat(7) }, async (cluster) => {
    const { brokers } = cluster
    await cluster.until('the voters are placed', async () => {
      const { voters, movingShards } = await cluster.admin.describeMargin()
      return voters === 5 && movingShards === 0
    })
    const all = [...brokers.machines.keys()]
    const shards = brokers.machine(0).shards ?? assert.fail()
    const [registry = [], ...others] = Array.from({ length: shards.count }, (_, shard) =>
      all.filter((i) => shards.copies.of(shard).current.members?.voters.includes(cluster.node(i))),
    )
    const voters = others.find((each) => each.join() !== registry.join()) ?? assert.fail()
    const lost = voters
      .toSorted((a, b) => Number(registry.includes(a)) - Number(registry.includes(b)))
      .slice(0, 3)
    const restarted = all.find((i) => !lost.includes(i)) ?? assert.fail()
    await Promise.all([...lost, restarted].map((i) => brokers.stop(i)))
    brokers.bringBack(restarted, 'intact')
    await cluster.sleep(30_000)
    assert.match(brokers.notCaughtUp ?? '', /did not answer/)
    await cluster.caughtUp()
  }))
