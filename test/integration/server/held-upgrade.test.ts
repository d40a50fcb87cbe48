// `upgrade_finalization: manual` and `finalizeUpgrade`, on whole brokers in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CAPABILITIES } from '../../../src/broker/capabilities.ts'
import { featureLevel } from '../../../src/core/metadata/features.ts'
import { CLUSTER_SHARD } from '../../../src/model/cluster/shards.ts'
import type { Cluster, Settings } from '../../../src/sim/cluster.ts'
import { membershipOf } from '../../../src/sim/settings.ts'
import { clientOf } from '../../support/access.ts'
import { atLevel, secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

const NEWEST = CAPABILITIES.featureLevel
const OLD = NEWEST - 1
const HELD = { holdsFeatureLevel: true }

function onThree(settings: Settings, run: (cluster: Cluster) => Promise<void>): Promise<void> {
  return simulate(secured(0), async (cluster) => {
    await cluster.startAll(3, { settings })
    await cluster.sleep(6000)
    await run(cluster)
  })
}

async function restart(cluster: Cluster, indexes: number[], settings: Settings): Promise<void> {
  for (const index of indexes) {
    await cluster.start(index, { settings })
    await cluster.sleep(5000)
  }
}

function levelOf(cluster: Cluster, index = 0): number {
  return featureLevel(cluster.broker(index).shards.stateMachineOf(CLUSTER_SHARD).state)
}

for (const seeds of [[0], [0, 1, 2]]) {
  test(`a new cluster of held brokers with ${seeds.length} seeds starts at the newest level`, () =>
    onThree({ ...HELD, membership: membershipOf(seeds, 60_000) }, async (cluster) => {
      assert.equal(levelOf(cluster), NEWEST)
      const { featureLevel: level, brokers } = await cluster.admin.finalizeUpgrade()
      assert.deepEqual([level, brokers.length], [NEWEST, 3])
    }))
}

test('a held upgrade can be rolled back until it is finalized [long]', () =>
  onThree(atLevel(OLD), async (cluster) => {
    const admin = cluster.admin
    await restart(cluster, [0, 1, 2], HELD)
    assert.equal(levelOf(cluster), OLD)
    await restart(cluster, [1], atLevel(OLD))
    await assert.rejects(admin.finalizeUpgrade(), {
      code: 'UNSUPPORTED_VERSION',
      message: /: broker \d runs an earlier release$/,
    })
    await restart(cluster, [0, 2], atLevel(OLD))
    await restart(cluster, [0, 1, 2], HELD)
    assert.equal((await admin.describeUpgrade()).featureLevel, OLD)

    assert.equal((await admin.finalizeUpgrade()).featureLevel, NEWEST)
    assert.ok(cluster.logs.some(({ fields }) => fields['call'] === 'cluster.finalizeUpgrade'))
    await restart(cluster, [1], HELD)
    assert.equal(levelOf(cluster, 1), NEWEST)
    await assert.rejects(restart(cluster, [2], atLevel(OLD)), { code: 'UNSUPPORTED_VERSION' })
  }))

test('an empty held broker keeps the level, even as the only one that holds it', () =>
  onThree(atLevel(OLD), async (cluster) => {
    await restart(cluster, [3], HELD)
    const admin = clientOf(cluster, { user: 'admin', password: 'correct horse' }, 3).admin()
    await restart(cluster, [0, 1, 2], {})
    assert.equal(levelOf(cluster), OLD)
    await restart(cluster, [4], HELD)
    await admin.setBrokerRole(cluster.broker(3).nodeId, 'removed')
    await cluster.sleep(1000)
    assert.equal(levelOf(cluster), OLD)
  }))

test('an upgrade is not finalized while a broker is down, which may return with the old release', () =>
  onThree(atLevel(OLD), async (cluster) => {
    await restart(cluster, [0, 1, 2], HELD)
    cluster.kill(2)
    for (const reason of [/broker \d did not respond$/, /broker \d is down$/]) {
      await assert.rejects(cluster.admin.finalizeUpgrade(), {
        code: 'UNSUPPORTED_VERSION',
        message: reason,
      })
      await cluster.sleep(30_000)
    }
    assert.equal(levelOf(cluster), OLD)
    await cluster.admin.setBrokerRole(cluster.broker(2).nodeId, 'removed')
    assert.equal(levelOf(cluster), OLD)
    assert.equal((await cluster.admin.finalizeUpgrade()).featureLevel, NEWEST)
  }))
