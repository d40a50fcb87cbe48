import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestContext } from '../../../src/broker/api.ts'
import { shardOfName } from '../../../src/model/cluster/shards.ts'
import { newestTopics } from '../../../src/sim/newest-topics.ts'
import { membershipOf, SMALL_FILES } from '../../../src/sim/settings.ts'
import { readValues } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'

const SHARDS = 8
// Each topic has one replica, so no other broker can make up for a lost record.
for (const lostShard of [0, 5]) {
  test(`a broker starts while shard ${lostShard} has no quorum, and keeps its records`, async () => {
    const sizes = { ...SMALL_FILES, blockBytes: 64 * 1024, flushAgeMs: 600_000 }
    const settings = { ...sizes, metadataShards: SHARDS, membership: membershipOf([0], 600_000) }
    const setup = { brokers: 5, diskLatencyMs: 2, warmUpMs: 20_000, settings }
    await simulate(setup, async (cluster) => {
      const { machines } = cluster
      const voters = (shard: number) =>
        cluster.broker().shards.copies.of(shard).current.members?.voters ?? []
      const stopped = machines
        .filter(({ broker }) => voters(lostShard).includes(broker.nodeId))
        .slice(1)
      const isStopped = (node: string) => stopped.some(({ nodeId }) => nodeId === node)
      const one = machines.findLast((broker) => !stopped.includes(broker)) ?? assert.fail()
      const client = cluster.connect({ seeds: [one.host] })
      const restart = (): Promise<void> => {
        one.kill()
        return one.startOnce()
      }
      const producer = client.producer()
      const read = (topic: string) => readValues(client, topic)
      // Left to the cluster, the broker might get no topic of the lost shards.
      const create = (name: string, isOwn: boolean, segmentEntries: number = 100) =>
        one.internals.api.topics.create(requestContext(), {
          name,
          policy: { partitions: 1, segmentEntries },
          creationToken: '',
          ifNotExists: false,
          replicas: isOwn ? [[one.broker.nodeId]] : undefined,
        })
      const served: string[] = []
      const empty: string[] = []
      const deferred: string[] = []
      for (let i = 0; i < 60; i++) {
        const topic = `t${i}`
        // The first topics have sealed segments and a directory; the others are only in the WAL.
        await create(topic, i % 2 === 0, i < 12 ? 1 : 100)
        for (const value of ['a', 'b']) await producer.send({ topic, value })
        const shard = shardOfName(topic, SHARDS)
        const known = newestTopics(cluster.brokers)
        const { segments = [] } = known.find(({ name }) => name === topic)?.ranges[0] ?? {}
        if (voters(shard).filter(isStopped).length === 2) deferred.push(topic)
        else if (segments.every(({ replicas }) => !replicas.some(isStopped))) served.push(topic)
      }
      for (let i = 0; i < 60; i++) {
        const topic = `empty${i}`
        if (voters(shardOfName(topic, SHARDS)).filter(isStopped).length < 2) continue
        await create(topic, true)
        empty.push(topic)
      }
      assert.ok(served.length > 0 && deferred.length > 0 && empty.length > 0)
      for (const machine of stopped) machine.kill()
      // A surviving shard leader still answers until its lease ends.
      await cluster.sleep(3000)
      // The second start no longer has the WAL that held the deferred topics' records.
      await restart()
      await restart()
      const unnamed = async () =>
        (await one.lastProcess.disk.list('topics')).filter(({ name }) =>
          name.startsWith('+unnamed'),
        )
      assert.notDeepEqual(await unnamed(), [])
      for (const topic of served) {
        await producer.send({ topic, value: 'c' })
        assert.deepEqual(await read(topic), ['a', 'b', 'c'])
      }
      const waiting = deferred.map((topic) => producer.send({ topic, value: 'c' }))
      await cluster.sleep(3000)
      await Promise.all(stopped.map((machine) => machine.startOnce()))
      await Promise.all(waiting)
      // A segment that was open before the restart takes no more records, even if it has none here.
      for (const topic of empty) await producer.send({ topic, value: 'c' })
      const firstSegments = (await client.admin().describeTopics([...deferred, ...empty]))
        .flatMap(({ ranges }) => ranges[0]?.segments[0] ?? [])
        .filter(({ replicas }) => replicas.includes(one.broker.nodeId))
      assert.deepEqual(new Set(firstSegments.map(({ state }) => state)), new Set(['sealed']))
      for (const topic of deferred) assert.deepEqual(await read(topic), ['a', 'b', 'c'])
      await restart()
      assert.deepEqual(await unnamed(), [])
      for (const topic of deferred) assert.deepEqual(await read(topic), ['a', 'b', 'c'])
      await client.close()
    })
  })
}

test('a new broker is not ready until it has registered in shard 0, even after a restart [long]', () => {
  const settings = { metadataShards: SHARDS, membership: membershipOf([0, 1, 2, 3, 4], 600_000) }
  return simulate({ brokers: 6, warmUpMs: 20_000, settings }, async (cluster) => {
    const voters = cluster.broker().shards.copies.of(0).current.members?.voters ?? []
    const stopped = cluster.machines.filter(({ broker }) => voters.includes(broker.nodeId)).slice(1)
    const joining =
      cluster.machines.findLast((one) => !voters.includes(one.broker.nodeId)) ?? assert.fail()
    for (const machine of [...stopped, joining]) machine.kill()
    joining.wipe()
    let isReady = false
    const start = () =>
      joining.startOnce().then(
        () => (isReady = true),
        () => {},
      )
    void start()
    await cluster.sleep(20_000)
    joining.kill()
    const started = start()
    await cluster.sleep(20_000)
    assert.equal(isReady, false)
    await Promise.all([started, ...stopped.map((machine) => machine.startOnce())])
    await cluster.admin.setBrokerRole(joining.broker.nodeId, 'draining')
  })
})

test('a new broker that waits for shard 0 does not block its recovery, and then registers [long]', () => {
  const settings = { metadataShards: SHARDS, membership: membershipOf([0, 1, 2, 3, 4], 10_000) }
  return simulate({ brokers: 6, warmUpMs: 20_000, settings }, async (cluster) => {
    const voters = cluster.broker().shards.copies.of(0).current.members?.voters ?? []
    const [survivor = assert.fail(), ...lost] = cluster.machines.filter(({ broker }) =>
      voters.includes(broker.nodeId),
    )
    const [joining = assert.fail()] = lost
    const names = lost.map(({ broker }) => broker.nodeId)
    for (const machine of lost) machine.kill()
    joining.wipe()
    const started = joining.startOnce()
    await cluster.sleep(60_000)
    const admin = cluster.connect({ seeds: [survivor.host] }).admin()
    await admin.recoverMetadata(names)
    await started
    await admin.setBrokerRole(joining.broker.nodeId, 'draining')
  })
})
