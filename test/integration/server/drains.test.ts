// Drains of brokers whose votes or replicas no member can take.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unsettled } from '../../../src/cli/commands/settled.ts'
import { showMargin } from '../../../src/model/cluster/margin.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { readAll } from '../../support/client/read.ts'
import { alertOf } from '../../support/simulate.ts'
import { bringBack, simulateZones, untilCaughtUp, writePairs } from './zones.ts'

async function replicasOf({ admin }: Cluster): Promise<readonly (readonly string[])[]> {
  const { ranges } = await admin.describeTopic('t')
  return ranges.flatMap(({ segments }) => segments.map(({ replicas }) => replicas))
}

function drained(cluster: Cluster, broker: number): Promise<unknown> {
  return cluster.until(
    'the drain has finished',
    async () =>
      !(await replicasOf(cluster)).flat().includes(cluster.broker(broker).nodeId) &&
      (await alertOf(cluster, 'DrainStalled')) === undefined,
  )
}

test('with one of three brokers drained, writes go on when another is lost, crashes, stops or is full [long]', () =>
  simulateZones({}, async (cluster) => {
    const { admin } = cluster
    await writePairs(cluster, 't', 3)
    await admin.setBrokerRole(cluster.broker(0).nodeId, 'draining')
    await drained(cluster, 0)
    const faults = [
      ['crashes', 0],
      ['crashes', 1],
      ['stops', 0],
      ['is full', 1],
    ] as const
    for (const [i, [fault, place]] of faults.entries()) {
      const victim =
        (await replicasOf(cluster)).at(-1)?.[place] === cluster.broker(1).nodeId ? 1 : 2
      const node = cluster.broker(victim).nodeId
      const before = await admin.describeMargin([node])
      if (fault === 'crashes') cluster.machine(victim).powerOff()
      else if (fault === 'stops') await cluster.stop(victim)
      else cluster.machine(victim).setFull(true)
      await writePairs(cluster, 't', 4)
      assert.deepEqual([before.brokers, before.risks], [1, []])
      await cluster.sleep(3000)
      const { length } = await replicasOf(cluster)
      await admin.createTopic(`new-${i}`, {
        policy: { replicationFactor: 2, minInsyncReplicas: 2, partitions: 1, segmentEntries: 2 },
      })
      await writePairs(cluster, `new-${i}`, 1)
      await cluster.sleep(3000)
      assert.equal((await replicasOf(cluster)).length, length, 'an idle range does not roll')
      assert.equal((await admin.describeCluster()).unavailable, 0)
      assert.equal((await admin.describeMargin()).brokers, 0)
      if (fault !== 'is full') {
        const { brokers: listed } = await admin.describeCluster()
        assert.equal(
          listed.find(({ role }) => role === 'draining')?.shards,
          8,
          'its votes are needed',
        )
        assert.deepEqual(
          [before.afterDrains.works, (await admin.describeMargin()).afterDrains.works],
          [true, false],
        )
      }
      if (fault === 'is full') cluster.machine(victim).setFull(false)
      else bringBack(cluster, victim, i === 0 ? 'empty' : 'intact')
      if (i === 0) await admin.setBrokerRole(node, 'removed')
      await untilCaughtUp(cluster)
      await drained(cluster, 0)
    }
    await admin.alterTopic('t', { minInsyncReplicas: 3 })
    await writePairs(cluster, 't', 1)
    assert.equal((await readAll(cluster.client, 't')).length, 20)
  }))

for (const [zones, role, keptVotes, remaining] of [
  ['aabc', 'draining', 8, 'any one broker, but not a whole zone'],
  ['     ', 'draining', 8, 'any one broker'],
  ['abcab', 'removed', 0, 'any one broker, or any one zone'],
] as const) {
  test(`in zones '${zones}', the cluster settles with the predicted margin when the last broker is ${role} and stops`, () =>
    simulateZones({ zones, repairDelayMs: 3000 }, async (cluster) => {
      const { admin } = cluster
      const last = zones.length - 1
      // Released versions of eg-cli do not ask for the margin. They also expect even shares.
      const plan = async () => (zones.trim() === '' ? undefined : await admin.describeMargin())
      const isSettled = async () =>
        unsettled(await admin.describeCluster(), await plan()).length === 0
      await writePairs(cluster, 't', 4)
      await admin.setBrokerRole(cluster.broker(last).nodeId, role)
      const predicted = await admin.describeMargin()
      await drained(cluster, last)
      await cluster.until('it has settled', isSettled)
      await cluster.stop(last)
      await cluster.sleep(12_000)
      assert.equal(showMargin(await admin.describeMargin()), remaining)
      assert.deepEqual(
        [showMargin(predicted.afterDrains), predicted.keptVotes],
        [remaining, keptVotes],
      )
      assert.ok(await isSettled())
      cluster.machine(2).powerOff()
      await writePairs(cluster, 't', 1)
    }))
}

test('a drain does not count as finished while the members alone have no majority', () =>
  simulateZones({}, async (cluster) => {
    const { admin } = cluster
    for (const broker of [0, 1])
      await admin.setBrokerRole(cluster.broker(broker).nodeId, 'draining')
    await cluster.sleep(10_000)
    const reasons = unsettled(await admin.describeCluster(), await admin.describeMargin())
    assert.match(reasons.join(), /is draining and still holds 8 shards/)
    assert.match(
      (await alertOf(cluster, 'DrainStalled')) ?? '',
      /no majority of the metadata votes/,
    )
  }))
