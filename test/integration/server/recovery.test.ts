// The refusals of a recovery, and what follows one. The recovery simulation has the faults.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import type { ObjectStoreSettings } from '../../../src/broker/common/options.ts'
import { ASSIGNMENTS_TOPIC, OFFSETS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { SimObjectStore } from '../../../src/sim/ports/object-store.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { listAll, topicDir } from '../../../src/storage/remote/keys.ts'
import { readAll } from '../../support/client/read.ts'
import { alertOf, simulate } from '../../support/simulate.ts'
import { cutOff } from '../links.ts'
import {
  type Adjust,
  bringBack,
  countRecords,
  holdersOf,
  lose,
  simulateZones,
  untilCaughtUp,
  writePairs,
} from './zones.ts'

test('refusals, previews and needless recoveries ban nobody', () =>
  simulateZones({}, async (cluster) => {
    const { admin } = cluster
    await writePairs(cluster, 't', 4)
    await assert.rejects(admin.recoverMetadata([]), { code: 'INVALID_ARGUMENT' })
    await assert.rejects(admin.recoverMetadata([9]), { code: 'UNKNOWN_BROKER' })
    await assert.rejects(admin.recoverMetadata([cluster.broker(1).nodeId]), /are running/)
    const one = await lose(cluster, 1)
    assert.equal((await admin.recoverMetadata(one)).isNeeded, false)
    const two = await lose(cluster, 1, 2)
    await assert.rejects(admin.recoverMetadata(one), /must answer/)
    assert.equal((await admin.recoverMetadata(two, { dryRun: true })).shards.length, 8)
    for (const broker of [1, 2]) bringBack(cluster, broker, 'intact')
    await untilCaughtUp(cluster)
    assert.equal(await alertOf(cluster, 'CollectionSuspended'), undefined)
  }))

test('a broker that is down for a moment cannot be given up as lost', () =>
  simulateZones({}, async (cluster) => {
    const { admin } = cluster
    const { nodeId } = cluster.broker(2)
    cluster.machine(2).pause(1500, true)
    const isDown = (broker: number) => cluster.machine(broker).metadata?.degraded.isDown(nodeId)
    await cluster.until('the others find it down', () => isDown(0) === true && isDown(1) === true)
    const { brokers } = await admin.describeCluster()
    assert.equal(brokers.find((broker) => broker.nodeId === nodeId)?.state, 'suspect')
    await assert.rejects(admin.recoverMetadata([nodeId]), /are running/)
  }))

test('reports and refusals list the brokers by number, whatever order they registered in', () =>
  simulate(
    {
      brokers: 1,
      settings: (broker) => ({ metadataShards: 2, displayName: `broker-${[1, 3, 2][broker]}` }),
    },
    async (cluster) => {
      const { admin } = cluster
      for (const broker of [1, 2]) await cluster.start(broker)
      await untilCaughtUp(cluster)
      await assert.rejects(admin.recoverMetadata([9]), { hint: /are 1 .*, 2 .*, 3 / })
      await assert.rejects(admin.recoverMetadata([3, 2]), /dead yet: 2 .*, 3 /)
      assert.deepEqual(
        (await admin.describeProcesses()).map(({ nodeNumber }) => nodeNumber),
        [1, 2, 3],
      )
      await lose(cluster, 1, 2)
      const { brokers } = await admin.recoverMetadata([2, 3], { dryRun: true })
      assert.deepEqual(
        brokers.map(({ nodeNumber }) => nodeNumber),
        [2, 3],
      )
    },
  ))

test('no shard counts as led once most of its voters are dead', () =>
  simulateZones({ zones: '     ' }, async (cluster) => {
    await cluster.sleep(20_000)
    await lose(cluster, 2, 3, 4)
    assert.equal((await cluster.admin.describeCluster()).shardsLed, 0)
  }))

test('retention waits for the release, across a restart, and node numbers skip ahead [long]', () =>
  simulateZones({}, async (cluster) => {
    const { admin } = cluster
    await writePairs(cluster, 't', 6)
    await admin.recoverMetadata(await lose(cluster, 1, 2))
    await cluster.stop(0)
    bringBack(cluster, 0, 'intact')
    for (const broker of [1, 2]) bringBack(cluster, broker, 'empty')
    await untilCaughtUp(cluster)
    const numbers = (await admin.describeCluster()).brokers.map(({ nodeNumber }) => nodeNumber)
    assert.equal(numbers.filter((number) => number > 100).length, 2)
    await admin.alterTopic('t', { retentionMs: 1000 })
    await cluster.sleep(20_000)
    assert.equal(await countRecords(cluster, 't'), 6)
    assert.notEqual(await alertOf(cluster, 'CollectionSuspended'), undefined)
    await admin.resumeCollection()
    await cluster.sleep(20_000)
    assert.equal(await countRecords(cluster, 't'), 0)
  }))

test('a producer, a search by time and compaction continue after a lost open segment', () =>
  simulateZones({}, async (cluster) => {
    const { admin, client } = cluster
    await admin.createTopic('t', {
      policy: { partitions: 1, replicationFactor: 1, cleanupPolicy: 'compact' },
    })
    const producer = client.producer({ deliveryTimeoutMs: 120_000 })
    const send = (value: string) => producer.send({ topic: 't', key: 'k', value })
    await send('lost')
    const holders = await holdersOf(cluster, 't')
    const losing = lose(cluster, ...holders)
    const inDoubt = assert.rejects(send('in flight'), { detail: { maybeStored: true } })
    const lost = await losing
    const { shards, losses } = await admin.recoverMetadata(lost)
    assert.deepEqual(shards, [])
    assert.deepEqual(losses, [
      { topic: 't', partition: 0, offset: 0, nextOffset: 1e9, isExact: false, isStateLost: true },
    ])
    await inDoubt
    assert.equal((await send('old')).offset, 1e9)
    await send('new')
    await assert.rejects(readAll(cluster.client, 't'), { code: 'RECORDS_LOST' })
    assert.equal((await admin.listOffsets('t', { timestampMs: 0 }))[0]?.offset, 1e9)
    await admin.compactTopic('t')
    const seen: number[] = []
    const consumer = client.consumer({
      topic: 't',
      stopAtEnd: true,
      onUnreadable: ({ offset }) => void seen.push(offset),
    })
    for await (const { offset } of consumer) seen.push(offset)
    assert.deepEqual(seen, [0, 1e9 + 1])
  }))

for (const system of [ASSIGNMENTS_TOPIC, OFFSETS_TOPIC]) {
  test(`a running group member goes on after every replica of its part of ${system} is lost [long]`, () =>
    simulateZones({ zones: '     ' }, async (cluster) => {
      const { admin, client } = cluster
      await admin.createTopic('t', {
        policy: { partitions: 1, replicationFactor: 5, minInsyncReplicas: 2 },
      })
      const send = (value: string) => client.producer().send({ topic: 't', value })
      const consumer = client.consumer({
        topic: 't',
        group: 'g',
        from: 'earliest',
        onUnreadable: 'skip',
      })
      void (async () => {
        for await (const _ of consumer);
      })()
      const commits = (offset: number) =>
        cluster.until(`the group commits ${offset}`, async () => {
          const group = await admin.describeGroup('g').catch(() => undefined)
          return group?.partitions[0]?.committed === offset
        })
      await send('before')
      await commits(1)
      const holders = await holdersOf(cluster, system)
      assert.equal(holders.length, 3)
      const { losses } = await admin.recoverMetadata(await lose(cluster, ...holders))
      assert.equal(
        losses.some(({ topic }) => topic === system),
        system === OFFSETS_TOPIC,
      )
      await commits((await send('after')).offset + 1)
    }))
}

test('a majority that was only cut off stops when the network heals [long]', () =>
  simulateZones({ expectsFatal: true }, async (cluster) => {
    const { admin, world } = cluster
    await writePairs(cluster, 't', 4)
    const lost = [cluster.machine(1), cluster.machine(2)]
    // Tells the simulator that they may be refused.
    for (const machine of lost) machine.restore(machine.disk.snapshot(), 0, 'now')
    await untilCaughtUp(cluster)
    for (const { host } of lost) cutOff(cluster, host, [brokerHost(0), 'client'])
    await cluster.sleep(40_000)
    await admin.recoverMetadata([cluster.broker(1).nodeId, cluster.broker(2).nodeId])
    world.network.calm()
    await cluster.until('they stop', () => lost.every(({ refuses }) => refuses))
    for (const broker of [1, 2]) bringBack(cluster, broker, 'empty')
    await untilCaughtUp(cluster)
    assert.equal(await countRecords(cluster, 't'), 4)
  }))

test('a broker that is down keeps no other from resuming collection', () =>
  simulateZones({ zones: '     ' }, async (cluster) => {
    await cluster.admin.recoverMetadata(await lose(cluster, 2, 3, 4))
    bringBack(cluster, 2, 'empty')
    await untilCaughtUp(cluster)
    cluster.machine(0).powerOff()
    await cluster.sleep(10_000)
    await assert.rejects(cluster.admin.resumeCollection(), /have not confirmed it: 1$/)
    assert.equal(await alertOf(cluster, 'CollectionSuspended'), undefined)
  }))

test('uploads replace lost copies, a backup keeps the gap, and objects wait for the release [long]', () => {
  let objectStore: ObjectStoreSettings | undefined
  const adjust: Adjust = (settings) => ({ ...settings, objectStore })
  return simulateZones({ adjust }, async (cluster) => {
    const { admin, client, world } = cluster
    const store = new SimObjectStore(world.clock, prng(1), { timeoutMs: 3000 })
    objectStore = {
      url: 'sim://store',
      uploadBytesPerSecond: 1e9,
      deleteDelayMs: 1000,
      abandonedMs: 60_000,
      backupIntervalMs: 0,
      backupsKept: 1,
    }
    for (const machine of cluster.machines) {
      Object.assign(machine['options'], {
        openObjectStore: (_url: string, clock: Clock) => store.connect(clock),
      })
      machine.kill({ keepUnsynced: true }, 0, 'gets an object store')
    }
    await untilCaughtUp(cluster)
    await admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 1 } })
    const send = () => client.producer().send({ topic: 't', value: 'v' })
    await send()
    await admin.backup()
    await send()
    const holders = (await admin.describeTopic('t')).ranges[0]?.segments.flatMap(
      ({ replicas }) => replicas,
    )
    const lost = [0, 1, 2].filter((broker) => holders?.includes(cluster.broker(broker).nodeId))
    await admin.recoverMetadata(await lose(cluster, ...lost))
    for (const broker of lost) bringBack(cluster, broker, 'empty')
    await untilCaughtUp(cluster)
    await send()
    await admin.backup()
    await admin.restore({ topic: 't', newName: 'copy' })
    for (const topic of ['t', 'copy']) {
      const offsets = (await readAll(client, topic, { onUnreadable: () => {} })).map(
        ({ offset }) => offset,
      )
      assert.deepEqual(offsets, [0, 1e9 + 1])
    }
    const dir = topicDir((await admin.describeTopic('t')).topicId)
    const isEmpty = async () =>
      (await listAll(store.connect(world.clock), dir).next()).done === true
    await admin.deleteTopic('t')
    for (const { id } of await admin.listBackups()) await admin.deleteBackup(id)
    await cluster.sleep(20_000)
    assert.equal(await isEmpty(), false)
    await admin.resumeCollection()
    await cluster.sleep(20_000)
    assert.equal(await isEmpty(), true)
  })
})
