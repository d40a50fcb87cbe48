import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardClient } from '../../../src/client/client.ts'
import { shardOfName } from '../../../src/model/cluster/shards.ts'
import { startServer } from '../../../src/server/server.ts'
import { newestTopics } from '../../../src/sim/newest-topics.ts'
import { brokerHost, brokerSettings, membershipOf } from '../../../src/sim/settings.ts'
import { simWorld } from '../../../src/sim/world.ts'
import { driven } from '../../support/virtual-time.ts'

const MIB = 1024 * 1024
const SHARDS = 8
const SIZES = {
  walFileBytes: MIB,
  walFilesMax: 8,
  blockBytes: 64 * 1024,
  flushAgeMs: 600_000,
  cacheBytes: 4 * MIB,
  unflushedBytesMax: 4 * MIB,
  journalFileBytes: MIB,
}

// Each topic has one replica, so no other broker can make up for a lost record.
for (const lostShard of [0, 5]) {
  test(`a broker starts while shard ${lostShard} has no quorum, and keeps its records`, async () => {
    const world = simWorld(1)
    const pause = (ms: number) =>
      new Promise<void>((resolve) => {
        world.clock.after(ms, resolve)
      })
    const disks = Array.from({ length: 5 }, () => world.disk())
    const start = async (broker: number) => {
      const host = brokerHost(broker)
      const process = world.process(host, disks[broker])
      const membership = membershipOf([0], 600_000)
      const server = await startServer({
        ports: { ...process.ports, disk: process.disk },
        settings: { ...brokerSettings(host, SIZES), metadataShards: SHARDS, membership },
        version: '0.0.0',
        hooks: { onFatal: (error) => assert.fail(error) },
      })
      return { index: broker, process, server }
    }
    await driven(world.clock, async () => {
      world.clock.after(300_000, () => assert.fail('timed out in virtual time'))
      const brokers = await Promise.all(disks.map((_, index) => start(index)))
      await pause(20_000)
      const voters = (shard: number) =>
        brokers[0]?.server.shards.copies.of(shard).current.members?.voters ?? []
      const stopped = brokers
        .filter(({ server }) => voters(lostShard).includes(server.nodeId))
        .slice(1)
      const isStopped = (node: string) => stopped.some(({ server }) => server.nodeId === node)
      let one = brokers.findLast((broker) => !stopped.includes(broker)) ?? assert.fail()
      const { client: address } = one.server
      const client = new EastGuardClient(
        { seeds: [`${address.host}:${address.port}`] },
        world.process('client').ports,
      )
      const producer = client.producer()
      const read = async (topic: string) => {
        const values = []
        for await (const { value } of client.consumer({ topic, stopAtEnd: true }))
          values.push(Buffer.from(value ?? []).toString())
        return values
      }
      const served: string[] = []
      const empty: string[] = []
      const deferred: string[] = []
      for (let i = 0; i < 60; i++) {
        const topic = `t${i}`
        // Half of the topics have sealed segments and a directory; the others are only in the WAL.
        await client
          .admin()
          .createTopic(topic, { policy: { partitions: 1, segmentEntries: i < 12 ? 1 : 100 } })
        for (const value of ['a', 'b']) await producer.send({ topic, value })
        const shard = shardOfName(topic, SHARDS)
        const known = newestTopics(brokers.map(({ server }) => server))
        const { segments = [] } = known.find(({ name }) => name === topic)?.ranges[0] ?? {}
        if (voters(shard).filter(isStopped).length === 2) deferred.push(topic)
        else if (segments.every(({ replicas }) => !replicas.some(isStopped))) served.push(topic)
      }
      for (let i = 0; i < 60; i++) {
        const topic = `empty${i}`
        if (voters(shardOfName(topic, SHARDS)).filter(isStopped).length < 2) continue
        const { ranges } = await client.admin().createTopic(topic, { policy: { partitions: 1 } })
        if (ranges[0]?.segments[0]?.replicas.includes(one.server.nodeId)) empty.push(topic)
      }
      assert.ok(served.length > 0 && deferred.length > 0 && empty.length > 0)
      for (const { process } of stopped) process.kill()
      // The second start no longer has the WAL that held the deferred topics' records.
      for (let restart = 0; restart < 2; restart++) {
        one.process.kill()
        one = await start(one.index)
      }
      const unnamed = async () =>
        (await one.process.disk.list('topics')).filter(({ name }) => name.startsWith('+unnamed'))
      assert.notDeepEqual(await unnamed(), [])
      for (const topic of served) {
        await producer.send({ topic, value: 'c' })
        assert.deepEqual(await read(topic), ['a', 'b', 'c'])
      }
      const waiting = deferred.map((topic) => producer.send({ topic, value: 'c' }))
      await pause(3000)
      await Promise.all(stopped.map(({ index }) => start(index)))
      await Promise.all(waiting)
      // A segment that was open before the restart takes no more records, even if it has none here.
      for (const topic of empty) await producer.send({ topic, value: 'c' })
      const firstSegments = (await client.admin().describeTopics([...deferred, ...empty]))
        .flatMap(({ ranges }) => ranges[0]?.segments[0] ?? [])
        .filter(({ replicas }) => replicas.includes(one.server.nodeId))
      assert.deepEqual(new Set(firstSegments.map(({ state }) => state)), new Set(['sealed']))
      for (const topic of deferred) assert.deepEqual(await read(topic), ['a', 'b', 'c'])
      one.process.kill()
      one = await start(one.index)
      assert.deepEqual(await unnamed(), [])
      for (const topic of deferred) assert.deepEqual(await read(topic), ['a', 'b', 'c'])
      await client.close()
    })
  })
}
