// A recovery beside open transactions, groups, a full disk and many topics.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forEachConcurrently } from '../../../src/base/concurrently.ts'
import type { Client } from '../../../src/client/api.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { login } from '../../support/access.ts'
import { runCli } from '../../support/cli/simulated.ts'
import { readAll } from '../../support/client/read.ts'
import { seedCount } from '../../support/seed-count.ts'
import { idGrant } from '../auth/transaction-support.ts'
import { cutOff } from '../links.ts'
import {
  type Adjust,
  bringBack,
  countRecords,
  holdersOf,
  lose,
  loseLeader,
  simulateZones,
  untilCaughtUp,
  writePairs,
} from './zones.ts'

async function recoverAndReplace(cluster: Cluster, ...lost: number[]): Promise<void> {
  await cluster.admin.recoverMetadata(await lose(cluster, ...lost))
  for (const broker of lost) bringBack(cluster, broker, 'empty')
  await untilCaughtUp(cluster)
}

/** Writes a debit and a credit, and commits after `meanwhile`. */
async function transfer({ client }: Cluster, meanwhile: () => Promise<unknown>): Promise<void> {
  await client.access().grant('admin', [idGrant('produce', 'clerk')])
  const producer = client.producer({ transactionalId: 'clerk', transactionTimeoutMs: 600_000 })
  await producer.transaction(async (tx) => {
    for (const topic of ['debits', 'credits']) await tx.send({ topic, value: '5' })
    await meanwhile()
  })
}

async function createLedger({ admin }: Cluster, debits: number, credits: number): Promise<void> {
  for (const [topic, replicationFactor] of Object.entries({ debits, credits })) {
    const minInsyncReplicas = Math.min(2, replicationFactor)
    await admin.createTopic(topic, {
      policy: { partitions: 1, replicationFactor, minInsyncReplicas },
    })
  }
}

test('an open transaction is aborted, because the gap may have taken some of its records [long]', () =>
  simulateZones({}, async (cluster) => {
    await createLedger(cluster, 3, 3)
    await assert.rejects(
      transfer(cluster, () => recoverAndReplace(cluster, 1, 2)),
      { code: 'TRANSACTION_ABORTED' },
    )
    await transfer(cluster, async () => {})
    await cluster.sleep(5000)
    for (const topic of ['debits', 'credits']) assert.equal(await countRecords(cluster, topic), 1)
  }))

test('no record joins a transaction from before the gap, whose marker may be lost [long]', () =>
  simulateZones({}, async (cluster) => {
    const { client } = cluster
    await createLedger(cluster, 3, 3)
    await client.access().grant('admin', [idGrant('produce', 'clerk')])
    const producer = client.producer({ transactionalId: 'clerk', transactionTimeoutMs: 600_000 })
    const record = { topic: 'debits', value: '5' }
    const interrupted = producer.transaction(async (tx) => {
      await tx.send(record)
      await recoverAndReplace(cluster, 1, 2)
      await tx.send(record)
    })
    await assert.rejects(interrupted)
    const all = await readAll(client, 'debits', {
      isolation: 'read-uncommitted',
      onUnreadable: 'skip',
    })
    assert.equal(all.length, 1)
    await producer.transaction((tx) => tx.send(record))
    assert.equal(await countRecords(cluster, 'debits'), 1)
  }))

test('an open transaction that has lost a record is aborted, and the next one commits', () =>
  simulateZones({}, async (cluster) => {
    await createLedger(cluster, 3, 1)
    await assert.rejects(
      transfer(cluster, async () =>
        cluster.admin.recoverMetadata(await loseLeader(cluster, 'credits')),
      ),
      { code: 'TRANSACTION_ABORTED' },
    )
    await transfer(cluster, async () => {})
    assert.equal(await countRecords(cluster, 'debits'), 1)
  }))

test('an open transaction that has lost its coordinator cannot commit, and is aborted after the gap [long]', () =>
  simulateZones({ zones: '     ' }, async (cluster) => {
    await createLedger(cluster, 5, 5)
    await assert.rejects(
      transfer(cluster, async () =>
        recoverAndReplace(cluster, ...(await holdersOf(cluster, TRANSACTIONS_TOPIC))),
      ),
      { code: 'UNKNOWN_TRANSACTIONAL_ID' },
    )
    await transfer(cluster, async () => {})
    for (const topic of ['debits', 'credits']) assert.equal(await countRecords(cluster, topic), 1)
  }))

async function epochOfNextOwner(client: Client): Promise<number> {
  let epoch = -1
  const consumer = client.consumer({
    topic: 't',
    group: 'g',
    stopAtEnd: true,
    onUnreadable: 'skip',
    onAssigned([first]) {
      epoch = first?.epoch ?? epoch
    },
  })
  for await (const _ of consumer);
  return epoch
}

for (const survivorHas of ['an old', 'no'] as const) {
  test(`a group's epochs rise although the survivor has ${survivorHas} log of assignments [long]`, () =>
    simulateZones({}, async (cluster) => {
      const { admin, client, world } = cluster
      await writePairs(cluster, 't', 1)
      await admin.resetOffsets('g', 'earliest', { topic: 't' })
      if (survivorHas === 'an old') await epochOfNextOwner(client)
      await cluster.sleep(2000)
      cutOff(cluster, brokerHost(0), [brokerHost(1), brokerHost(2), 'client-0'])
      await cluster.sleep(15_000)
      const ofMajority = cluster.connect({ credentials: login('admin') })
      await epochOfNextOwner(ofMajority)
      const before = await epochOfNextOwner(ofMajority)
      for (const broker of [1, 2]) cluster.machine(broker).powerOff()
      await cluster.sleep(15_000)
      world.network.calm()
      await recoverAndReplace(cluster, 1, 2)
      const after = await epochOfNextOwner(client)
      assert.ok(before > 0 && after > before, `epoch ${after} follows ${before}`)
    }))
}

const withShortExpiry: Adjust = (settings) => ({ ...settings, offsetsRetentionMs: 30_000 })

test('the offsets of an idle group expire only once collection has resumed [long]', () =>
  simulateZones({ adjust: withShortExpiry }, async (cluster) => {
    const { admin } = cluster
    await writePairs(cluster, 't', 1)
    await admin.resetOffsets('g', 'earliest', { topic: 't' })
    await admin.deleteRecords('t', 'latest')
    await recoverAndReplace(cluster, 1, 2)
    await cluster.sleep(90_000)
    assert.equal((await admin.listGroups()).length, 1)
    await admin.resumeCollection()
    await cluster.until('they expire', async () => (await admin.listGroups()).length === 0, 90_000)
  }))

test('a write that waits for the recovery is stored once, after the gap [long]', () =>
  simulateZones({}, async (cluster) => {
    const { admin, client } = cluster
    await admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 1 } })
    const [leader] = (await admin.describeTopic('t')).ranges[0]?.segments[0]?.replicas ?? []
    const producer = client.producer({ deliveryTimeoutMs: 120_000 })
    const send = () => producer.send({ topic: 't', value: 'v' })
    await send()
    const lost = await lose(cluster, ...[0, 1, 2].filter((i) => i !== cluster.indexOf(leader)))
    await Promise.all([send(), admin.recoverMetadata(lost)])
    const stored = await readAll(client, 't', { onUnreadable: 'skip' })
    assert.deepEqual(
      stored.map(({ offset }) => offset),
      [0, 1e9 + 1],
    )
  }))

test('a write whose sync ends during the recovery is not acknowledged and then cut off [long]', () =>
  simulateZones({}, async (cluster) => {
    const { admin, client } = cluster
    await admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 1 } })
    const producer = client.producer({ deliveryTimeoutMs: 120_000 })
    const send = () => producer.send({ topic: 't', value: 'v' })
    await send()
    const [leader = 0] = await holdersOf(cluster, 't')
    const { disk } = cluster.machine(leader)
    let resume = (): void => {}
    const resumed = new Promise<void>((resolve) => {
      resume = resolve
    })
    disk.before = ({ kind, path }) => {
      // The successor's range state is staged once the copy has been measured.
      if (kind === 'write' && path.startsWith('staged/')) resume()
      return kind === 'write' && path.startsWith('wal/') ? resumed : undefined
    }
    const sent = send()
    await cluster.sleep(20)
    const lost = await lose(cluster, ...[0, 1, 2].filter((i) => i !== leader))
    const [{ offset }] = await Promise.all([
      sent,
      admin.recoverMetadata(lost),
      cluster.sleep(10_000).then(resume),
    ])
    const stored = await readAll(client, 't', { onUnreadable: 'skip' })
    assert.deepEqual(
      stored.map((record) => record.offset),
      [0, offset],
    )
  }))

test('damage to the longest copy of an open segment does not shorten an intact one [long]', () =>
  simulateZones({ zones: '     ' }, async (cluster) => {
    const { admin, client } = cluster
    await admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 5 } })
    const producer = client.producer({ deliveryTimeoutMs: 2000 })
    const send = (i: number) => producer.send({ topic: 't', value: `record-${i}.`.padEnd(100_000) })
    // More than the cache holds.
    for (let i = 0; i < 60; i++) await send(i)
    const holders = await holdersOf(cluster, 't')
    const [intact = 0, damaged = 0] = holders.splice(3)
    cluster.machine(intact).powerOff()
    const unacknowledged = assert.rejects(send(60))
    await cluster.sleep(50)
    for (const broker of holders) cluster.machine(broker).powerOff()
    await unacknowledged
    await cluster.start(intact, { settings: { metadataRecovery: true } })
    const { disk } = cluster.machine(damaged)
    const path = disk.paths().find((each) => /topics\/t-.*\.log$/.test(each)) ?? assert.fail()
    disk.flipBit(path, Buffer.from(disk.bytesOf(path)).indexOf('record-3.'), 0)
    const { losses } = await admin.recoverMetadata(await lose(cluster, ...holders))
    assert.equal(losses.find(({ topic }) => topic === 't')?.offset, 60)
    assert.equal(await countRecords(cluster, 't'), 60)
  }))

test('the gaps of many partitions do not crowd known losses out of the preview [long]', () =>
  simulateZones({}, async (cluster) => {
    const { admin, client } = cluster
    await admin.createTopic('many', { policy: { partitions: 10_000 } })
    await admin.createTopic('single', { policy: { partitions: 1, replicationFactor: 1 } })
    await client.producer().send({ topic: 'single', value: 'v' })
    const [holder = 0] = await holdersOf(cluster, 'single')
    const lost = await lose(cluster, holder, (holder + 1) % 3)
    const { losses, omittedLosses } = await admin.recoverMetadata(lost, { dryRun: true })
    assert.ok(omittedLosses > 0)
    assert.equal(losses.at(-1)?.topic, 'single')
    assert.equal(losses.at(-1)?.isStateLost, true)
  }))

test('a recovery fails on a full disk, and succeeds once there is room [long]', () =>
  simulateZones({}, async (cluster) => {
    await writePairs(cluster, 't', 5)
    const lost = await lose(cluster, 1, 2)
    cluster.machine(0).setFull(true)
    await assert.rejects(cluster.admin.recoverMetadata(lost), { code: 'STORAGE_FULL' })
    cluster.machine(0).setFull(false)
    await recoverAndReplace(cluster, 1, 2)
    assert.equal(await countRecords(cluster, 't'), 5)
  }))

const withThreeVoters: Adjust = ({ membership, ...settings }) => ({
  ...settings,
  ...(membership && { membership: { ...membership, metadataReplicationFactor: 3 } }),
})

test('shard 0 is recovered from a running broker that is none of its voters', () =>
  simulateZones({ zones: '     ', adjust: withThreeVoters }, async (cluster) => {
    const { client } = cluster
    await client.access().createUser('billing')
    await cluster.sleep(2000)
    const voters = cluster.machine(0).shards?.stateMachineOf(0).members?.voters ?? []
    assert.equal(voters.length, 3)
    await recoverAndReplace(
      cluster,
      ...[0, 1, 2, 3, 4].filter((broker) => voters.includes(cluster.broker(broker).nodeId)),
    )
    assert.ok((await client.access().listUsers()).some(({ name }) => name === 'billing'))
  }))

test('a recovery keeps every one of many topics [long]', () =>
  simulateZones({}, async (cluster) => {
    const topics = Array.from({ length: seedCount(2000, 50) }, (_, i) => `t${i}`)
    await forEachConcurrently(topics, 50, (topic) => writePairs(cluster, topic, 1))
    await recoverAndReplace(cluster, 1, 2)
    await forEachConcurrently(topics, 50, async (topic) => {
      await writePairs(cluster, topic, 1)
      assert.equal(await countRecords(cluster, topic), 2)
    })
  }))

const withUndoWindow: Adjust = (settings) => ({
  ...settings,
  undoWindowMs: 60_000,
  retentionCheckMs: 500,
})

test('a removal whose undo the recovery may have lost waits for another undo or a purge [long]', () =>
  simulateZones({ adjust: withUndoWindow }, async (cluster) => {
    const { admin } = cluster
    const undone = ['deleted', 'lowered', 'both', 'both']
    for (const topic of new Set([...undone, 'intended'])) await writePairs(cluster, topic, 5)
    for (const topic of ['lowered', 'both']) await admin.alterTopic(topic, { retentionMs: 1000 })
    for (const topic of ['deleted', 'both', 'intended']) await admin.deleteTopic(topic)
    await cluster.sleep(2000)
    cutOff(cluster, brokerHost(0), [brokerHost(1), brokerHost(2), 'client-0'])
    await cluster.sleep(15_000)
    const ofMajority = cluster.connect({ credentials: login('admin') }).admin()
    for (const topic of undone) await ofMajority.undoRemoval(topic)
    for (const broker of [1, 2]) cluster.machine(broker).powerOff()
    await cluster.sleep(15_000)
    cluster.world.network.calm()
    await recoverAndReplace(cluster, 1, 2)
    await admin.resumeCollection()
    await cluster.sleep(70_000)
    const { out, err } = await runCli(cluster, 'list-removals', {
      client: { credentials: login('admin') },
    })
    assert.equal(out.match(/ a purge /g)?.length, 4, out + err)
    for (const topic of undone) {
      await admin.undoRemoval(topic)
      await cluster.sleep(2000)
      assert.equal(await countRecords(cluster, topic), 5)
    }
    await admin.purgeRemoval('intended')
    assert.deepEqual((await admin.listRemovals()).removals, [])
  }))
