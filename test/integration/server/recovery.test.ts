// The refusals of a recovery, and what follows one. The recovery simulation has the faults.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import { CAPABILITIES } from '../../../src/broker/capabilities.ts'
import type { ObjectStoreSettings } from '../../../src/broker/common/options.ts'
import { ASSIGNMENTS_TOPIC, OFFSETS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { SimObjectStore } from '../../../src/sim/ports/object-store.ts'
import type { Setup } from '../../../src/sim/scenarios/zones/brokers.ts'
import { listAll, topicDir } from '../../../src/storage/remote/keys.ts'
import { holdersOf, lose, loseLeader } from './lost-brokers.ts'
import { ZonedCluster } from './zoned-cluster.ts'

test('refusals, previews and needless recoveries ban nobody', () =>
  ZonedCluster.run({}, async (cluster) => {
    const { admin, brokers } = cluster
    await cluster.write('t', 4)
    await assert.rejects(admin.recoverMetadata([]), { code: 'INVALID_ARGUMENT' })
    await assert.rejects(admin.recoverMetadata([9]), { code: 'UNKNOWN_BROKER' })
    await assert.rejects(admin.recoverMetadata([cluster.node(1)]), /are running/)
    const one = await lose(cluster, 1)
    assert.equal((await admin.recoverMetadata(one)).isNeeded, false)
    const two = await lose(cluster, 1, 2)
    await assert.rejects(admin.recoverMetadata(one), /must answer/)
    assert.equal((await admin.recoverMetadata(two, { dryRun: true })).shards.length, 8)
    for (const broker of [1, 2]) brokers.bringBack(broker, 'intact')
    await cluster.caughtUp()
    assert.equal(await cluster.alert('CollectionSuspended'), undefined)
  }))

test('no shard counts as led once most of its voters are dead', () =>
  ZonedCluster.run({ zones: '     ' }, async (cluster) => {
    await cluster.sleep(20_000)
    await lose(cluster, 2, 3, 4)
    assert.equal((await cluster.admin.describeCluster()).shardsLed, 0)
  }))

const atLevel2: Required<Setup>['adjust'] = (settings) => ({
  ...settings,
  capabilities: { ...CAPABILITIES, featureLevel: 2 },
})

test('a recovery is refused below feature level 3', () =>
  ZonedCluster.run({ adjust: atLevel2 }, async (cluster) => {
    await assert.rejects(cluster.admin.recoverMetadata(await lose(cluster, 1, 2)), {
      code: 'UNSUPPORTED_VERSION',
    })
  }))

test('retention waits for the release, across a restart, and node numbers skip ahead', () =>
  ZonedCluster.run({}, async (cluster) => {
    const { admin, brokers } = cluster
    await cluster.write('t', 6)
    await admin.recoverMetadata(await lose(cluster, 1, 2))
    await brokers.stop(0)
    brokers.bringBack(0, 'intact')
    for (const broker of [1, 2]) brokers.bringBack(broker, 'empty')
    await cluster.caughtUp()
    const numbers = (await admin.describeCluster()).brokers.map(({ nodeNumber }) => nodeNumber)
    assert.equal(numbers.filter((number) => number > 100).length, 2)
    await admin.alterTopic('t', { retentionMs: 1000 })
    await cluster.sleep(20_000)
    assert.equal(await cluster.count('t'), 6)
    assert.notEqual(await cluster.alert('CollectionSuspended'), undefined)
    await admin.resumeCollection()
    await cluster.sleep(20_000)
    assert.equal(await cluster.count('t'), 0)
  }))

test('a producer, a search by time and compaction continue after a lost open segment', () =>
  ZonedCluster.run({}, async (cluster) => {
    const { admin, client } = cluster
    await admin.createTopic('t', {
      policy: { partitions: 1, replicationFactor: 1, cleanupPolicy: 'compact' },
    })
    const producer = client.producer({ deliveryTimeoutMs: 120_000 })
    const send = (value: string) => producer.send({ topic: 't', key: 'k', value })
    await send('lost')
    const lost = await loseLeader(cluster, 't')
    const inDoubt = assert.rejects(send('in flight'), { detail: { maybeStored: true } })
    const { shards, losses } = await admin.recoverMetadata(lost)
    assert.deepEqual(shards, [])
    assert.deepEqual(losses, [
      { topic: 't', partition: 0, offset: 0, nextOffset: 1e9, isExact: false },
    ])
    await inDoubt
    assert.equal((await send('old')).offset, 1e9)
    await send('new')
    await assert.rejects(cluster.count('t'), { code: 'RECORDS_LOST' })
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
  test(`a running group member goes on after every replica of its part of ${system} is lost`, () =>
    ZonedCluster.run({ zones: '     ' }, async (cluster) => {
      const { admin, client } = cluster
      await admin.createTopic('t', {
        policy: { partitions: 1, replicationFactor: 5, minInsyncReplicas: 2 },
      })
      const send = (value: string) => client.producer().send({ topic: 't', value })
      const consumer = client.consumer({ topic: 't', group: 'g', from: 'earliest' })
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
      await send('after')
      await commits(2)
    }))
}

test('a majority that was only cut off stops when the network heals', () =>
  ZonedCluster.run({}, async (cluster) => {
    const { admin, brokers, world } = cluster
    await cluster.write('t', 4)
    const lost = [brokers.machine(1), brokers.machine(2)]
    // Tells the simulator that they may be refused.
    for (const machine of lost) machine.restore(machine.disk.snapshot(), 0, 'now')
    await cluster.caughtUp()
    for (const { host } of lost) {
      for (const other of [brokers.machine(0).host, 'client-1']) {
        world.network.cut(host, other)
        world.network.cut(other, host)
      }
    }
    await cluster.sleep(40_000)
    await admin.recoverMetadata([cluster.node(1), cluster.node(2)])
    world.network.calm()
    await cluster.until('they stop', () => lost.every(({ refuses }) => refuses))
    for (const broker of [1, 2]) brokers.bringBack(broker, 'empty')
    await cluster.caughtUp()
    assert.equal(await cluster.count('t'), 4)
  }))

test('a broker that is down keeps no other from resuming collection', () =>
  ZonedCluster.run({ zones: '     ' }, async (cluster) => {
    const { admin, brokers } = cluster
    await admin.recoverMetadata(await lose(cluster, 2, 3, 4))
    brokers.bringBack(2, 'empty')
    await cluster.caughtUp()
    brokers.powerOff(0)
    await cluster.sleep(10_000)
    await assert.rejects(admin.resumeCollection(), /have not confirmed it: 1$/)
    assert.equal(await cluster.alert('CollectionSuspended'), undefined)
  }))

test('uploads replace lost copies, a backup keeps the gap, and objects wait for the release', () => {
  let objectStore: ObjectStoreSettings | undefined
  return ZonedCluster.run(
    { adjust: (settings) => ({ ...settings, objectStore }) },
    async (cluster) => {
      const { admin, brokers, client, world } = cluster
      const store = new SimObjectStore(world.clock, prng(1), { timeoutMs: 3000 })
      objectStore = {
        url: 'sim://store',
        uploadBytesPerSecond: 1e9,
        deleteDelayMs: 1000,
        abandonedMs: 60_000,
        backupIntervalMs: 0,
        backupsKept: 1,
      }
      for (const machine of brokers.machines) {
        Object.assign(machine['options'], {
          openObjectStore: (_url: string, clock: Clock) => store.connect(clock),
        })
        machine.kill({ keepUnsynced: true }, 0, 'gets an object store')
      }
      await cluster.caughtUp()
      await admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 1 } })
      const send = () => client.producer().send({ topic: 't', value: 'v' })
      await send()
      await admin.backup()
      await send()
      const holders = (await admin.describeTopic('t')).ranges[0]?.segments.flatMap(
        ({ replicas }) => replicas,
      )
      const lost = [0, 1, 2].filter((broker) => holders?.includes(cluster.node(broker)))
      await admin.recoverMetadata(await lose(cluster, ...lost))
      for (const broker of lost) brokers.bringBack(broker, 'empty')
      await cluster.caughtUp()
      await send()
      await admin.backup()
      await admin.restore({ topic: 't', newName: 'copy' })
      for (const topic of ['t', 'copy']) {
        const offsets: number[] = []
        for await (const { offset } of client.consumer({
          topic,
          stopAtEnd: true,
          onUnreadable: () => {},
        }))
          offsets.push(offset)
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
    },
  )
})
