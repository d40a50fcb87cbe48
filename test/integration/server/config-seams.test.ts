// `alterConfig` and `finalizeUpgrade` together with other features and faults, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CAPABILITIES } from '../../../src/broker/capabilities.ts'
import { CLUSTER_SHARD } from '../../../src/model/cluster/shards.ts'
import type { Cluster, Settings } from '../../../src/sim/cluster.ts'
import { addUser, outcomeOf, topicGrant } from '../../support/access.ts'
import { readValues } from '../../support/client/read.ts'
import { numbers } from '../../support/groups/records.ts'
import { atLevel, secured, WITH_RESERVE } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { idGrant } from '../auth/transaction-support.ts'

const NEWEST = CAPABILITIES.featureLevel
const POLICY = { partitions: 2, replicationFactor: 3, segmentEntries: 2 }

/** Brokers that were upgraded from the previous level, and hold it. */
function upgraded(
  count: number,
  settings: Settings,
  run: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const indexes = numbers(count)
  return simulate(secured(0), async (cluster) => {
    await cluster.startAll(count, { settings: { ...settings, ...atLevel(NEWEST - 1) } })
    for (const index of indexes) {
      await cluster.sleep(6000)
      await cluster.start(index, { settings: { ...settings, holdsFeatureLevel: true } })
    }
    await cluster.sleep(6000)
    assert.equal((await cluster.admin.describeUpgrade()).featureLevel, NEWEST - 1)
    await run(cluster)
  })
}

async function brokersWithClusterValue(cluster: Cluster, key: string): Promise<unknown> {
  const { entries } = await cluster.admin.describeConfig()
  return entries.find((entry) => entry.key === key && entry.source === 'cluster')?.brokers.length
}

test('transactions that are open at the finalization end as asked, after a split and a fail-over [long]', () =>
  upgraded(5, { defaultReplicationFactor: 3 }, async (cluster) => {
    const admin = cluster.admin
    await admin.createTopic('t', { policy: POLICY })
    await cluster.access.grant('admin', [idGrant('produce', '*')])
    const [committing, aborting] = ['a', 'b'].map((transactionalId) =>
      cluster.client.producer({ transactionalId }),
    )
    const record = (value: string) => ({ topic: 't', partition: 0, value })
    await committing?.transaction(async (outer) => {
      await outer.send(record('before'))
      const aborted = aborting?.transaction(async (inner) => {
        await inner.send(record('aborted'))
        assert.equal((await admin.finalizeUpgrade()).featureLevel, NEWEST)
        const [child] = await admin.splitRange('t', 0)
        await inner.send(record('aborted too'))
        const { ranges } = await admin.describeTopic('t')
        const leader = ranges.find(({ range }) => range === child?.range)?.segments.at(-1)
          ?.replicas[0]
        cluster.kill(cluster.indexOf(leader))
        await outer.send(record('after'))
        throw new Error('changed its mind')
      })
      await assert.rejects(aborted ?? assert.fail(), /changed its mind/)
    })
    await cluster.sleep(20_000)
    assert.deepEqual(await readValues(cluster.client, 't'), ['before', 'after'])
  }))

test('compaction and retention work on segments from both sides of the finalization [long]', () =>
  upgraded(3, {}, async (cluster) => {
    const admin = cluster.admin
    await admin.createTopic('t', { policy: { ...POLICY, cleanupPolicy: 'compact,delete' } })
    const producer = cluster.client.producer()
    const send = async (...values: string[]): Promise<void> => {
      for (const value of values)
        await producer.send({ topic: 't', partition: 0, key: value.charAt(0), value })
    }
    await send('x1', 'y1')
    await cluster.sleep(100_000)
    await send('a1', 'b1', 'a2')
    await admin.finalizeUpgrade()
    await send('b2', 'c1', 'c2')
    await admin.alterTopic('t', { retentionMs: 90_000 })
    await cluster.sleep(5000)
    await admin.compactTopic('t')
    assert.deepEqual(await readValues(cluster.client, 't'), ['a2', 'b2', 'c2'])
  }))

test('an upgrade is finalized and a setting is changed while all disks are full [long]', () =>
  upgraded(3, WITH_RESERVE, async (cluster) => {
    await cluster.admin.createTopic('t', { policy: POLICY })
    for (const { disk } of cluster.machines) disk.capacityBytes = disk.usedBytes() + 100 * 2 ** 20
    await cluster.sleep(20_000)
    const producer = cluster.client.producer({ deliveryTimeoutMs: 5000 })
    assert.equal(await outcomeOf(producer.send({ topic: 't', value: 'v' })), 'STORAGE_FULL')
    assert.equal((await cluster.admin.finalizeUpgrade()).featureLevel, NEWEST)
    await cluster.admin.alterConfig({ auto_balance: false })
    await cluster.start(1, { settings: WITH_RESERVE })
    await cluster.sleep(5000)
    assert.equal(await brokersWithClusterValue(cluster, 'auto_balance'), 3)
  }))

test('a setting reaches all of five brokers through a fail-over of the leader that stores it [long]', () =>
  simulate(secured(5), async (cluster) => {
    await cluster.sleep(20_000)
    await cluster.admin.alterConfig({ auto_balance: false })
    const leader = cluster.broker().shards.leaderOf(CLUSTER_SHARD)?.node
    cluster.kill(cluster.indexOf(leader))
    await cluster.admin.alterConfig({ log_level: 'warn' })
    await cluster.sleep(10_000)
    for (const key of ['auto_balance', 'log_level'])
      assert.equal(await brokersWithClusterValue(cluster, key), 4)
  }))

test('a new rate applies to a compaction that is running [long]', () =>
  simulate(secured(1), async (cluster) => {
    const admin = cluster.admin
    const policy = { partitions: 1, segmentEntries: 4, cleanupPolicy: 'compact' } as const
    await admin.createTopic('t', { policy })
    await admin.alterConfig({ compaction_bytes_per_second: '10KiB' })
    const producer = cluster.client.producer()
    for (let i = 0; i < 40; i++)
      await producer.send({ topic: 't', key: String(i % 20), value: 'x'.repeat(100_000) })
    const tookMs = timed(cluster, () => admin.compactTopic('t'))
    await cluster.sleep(20_000)
    await admin.alterConfig({ compaction_bytes_per_second: '100MiB' })
    assert.equal(Math.floor((await tookMs) / 5000), 4)
    assert.equal((await readValues(cluster.client, 't')).length, 20)
  }))

test('a default quota that is set inside a transaction slows it, and it commits', () =>
  simulate(secured(1), async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
    const app = await addUser(cluster, 'app', topicGrant('produce', 't'), idGrant('produce', 'x'))
    const record = { topic: 't', value: 'x'.repeat(10_000) }
    const tookMs = await timed(cluster, () =>
      app.producer({ transactionalId: 'x' }).transaction(async (transaction) => {
        await transaction.send(record)
        await cluster.admin.alterConfig({ default_quota_produce_bytes_per_second: 10_000 })
        for (let i = 0; i < 6; i++) await transaction.send(record)
      }),
    )
    assert.equal(Math.round(tookMs / 1000), 5)
    await cluster.sleep(1000)
    assert.equal((await readValues(cluster.client, 't')).length, 7)
  }))
