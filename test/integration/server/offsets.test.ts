// Committed offsets and their system topic on whole brokers, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Admin } from '../../../src/client/api.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import type { SegmentView } from '../../../src/model/topic/metadata.ts'
import { ASSIGNMENTS_TOPIC, OFFSETS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import { startServer } from '../../../src/server/server.ts'
import type { RunningBroker, ServerSettings } from '../../../src/server/types.ts'
import type { SimProcess } from '../../../src/sim/process.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../src/sim/settings.ts'
import { simWorld } from '../../../src/sim/world.ts'
import { driven } from '../../support/virtual-time.ts'

const GROUPS = ['a', 'b', 'c', 'd', 'e', 'f']

class Fixture {
  readonly world = simWorld(1)
  readonly disks = [0, 1, 2].map(() => this.world.disk())
  readonly brokers: { process: SimProcess; server: RunningBroker }[] = []
  readonly client = new EastGuardClient(
    { seeds: [0, 1, 2].map((i) => brokerHost(i)) },
    this.world.process('client').ports,
  )
  readonly admin: Admin = this.client.admin()

  async start(index: number, settings: Partial<ServerSettings> = {}): Promise<void> {
    const host = brokerHost(index)
    const process = this.world.process(host, this.disks[index])
    const server = await startServer({
      ports: { ...process.ports, disk: process.disk },
      settings: {
        ...brokerSettings(host, SIZES),
        membership: membershipOf([0], 60_000),
        defaultReplicationFactor: 3,
        ...settings,
      },
      version: '0.0.0',
      hooks: { onFatal: (error) => assert.fail(error) },
    })
    this.brokers[index] = { process, server }
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.clock.after(ms, resolve))
  }

  /** Creates topic t, and commits offset i for the i-th group. */
  async populate(): Promise<void> {
    await this.admin.createTopic('t', { policy: { partitions: 1 } })
    const producer = this.client.producer()
    await Promise.all(GROUPS.map((value) => producer.send({ topic: 't', value })))
    await this.commitAll()
  }

  async commitAll(): Promise<void> {
    await Promise.all(
      GROUPS.map((group, offset) => this.admin.resetOffsets(group, { offset }, { topic: 't' })),
    )
  }

  async verify(): Promise<void> {
    const found = await Promise.all(GROUPS.map((group) => this.admin.describeGroup(group)))
    assert.deepEqual(
      found.map(({ partitions }) => partitions[0]?.committed),
      [...GROUPS.keys()],
    )
  }

  async segments(): Promise<readonly SegmentView[]> {
    return (await this.admin.describeTopic(OFFSETS_TOPIC)).ranges.flatMap((range) => range.segments)
  }
}

function scenario(name: string, body: (fixture: Fixture) => Promise<void>): void {
  test(name, async () => {
    const f = new Fixture()
    const deadline = f.pause(300_000).then(() => assert.fail('the virtual deadline has passed'))
    await driven(f.world.clock, () => Promise.race([body(f), deadline]))
  })
}

scenario('offsets survive a fail-over, trimmed history and a power loss', async (f) => {
  await Promise.all([0, 1, 2].map((i) => f.start(i)))
  await f.populate()
  const leader = (await f.segments()).at(-1)?.replicas[0]
  f.brokers.find(({ server }) => server.nodeId === leader)?.process.kill()
  await f.verify()
  await f.admin.alterTopic(OFFSETS_TOPIC, { retentionMs: 1000 })
  await f.pause(5000)
  const { logStartOffsets } = await f.admin.describeTopic(OFFSETS_TOPIC)
  assert.ok(logStartOffsets.reduce((a, b) => a + b) >= GROUPS.length, 'every commit was trimmed')
  for (const { process } of f.brokers) process.powerOff({ keepUnsynced: false })
  await Promise.all([0, 1, 2].map((i) => f.start(i)))
  await f.verify()
})

scenario('a group formed in a new cluster survives a stall and then a broker kill', async (f) => {
  await Promise.all([0, 1, 2].map((i) => f.start(i)))
  await f.admin.createTopic('t', { policy: { partitions: 1 } })
  const records = f.client.consumer({ group: 'g', topic: 't' })[Symbol.asyncIterator]()
  const roundTrip = async (): Promise<void> => {
    const { offset } = await f.client.producer().send({ topic: 't', value: 'v' })
    assert.equal((await records.next()).value?.offset, offset)
  }
  const replicas = async (): Promise<readonly string[]> =>
    (await f.admin.describeTopic(ASSIGNMENTS_TOPIC)).ranges[0]?.segments.at(-1)?.replicas ?? []
  const processOf = (node: string | undefined): SimProcess =>
    f.brokers.find(({ server }) => server.nodeId === node)?.process ?? assert.fail()
  await roundTrip()
  assert.equal((await replicas()).length, 3)
  // The founder is the only metadata voter at first.
  await f.pause(6000)
  const stalled = processOf((await replicas())[1])
  stalled.pause()
  await f.pause(8000)
  const remaining = await replicas()
  assert.equal(remaining.length, 2)
  stalled.resume()
  processOf(remaining[0]).kill()
  await roundTrip()
  assert.equal((await f.admin.describeGroup('g')).members.length, 1)
})

scenario(
  'a producer fails over from a hung leader that also serves its metadata lookups',
  async (f) => {
    await Promise.all([0, 1, 2].map((i) => f.start(i)))
    await f.pause(6000)
    await f.admin.createTopic('t', { policy: { partitions: 3, ranges: 3 } })
    const producer = f.client.producer()
    const records = [0, 1, 2].map((partition) => ({ topic: 't', partition, value: 'v' }))
    await producer.sendBatch(records)
    f.brokers[0]?.process.pause()
    const beganMs = f.world.clock.monotonic()
    await producer.sendBatch(records)
    const tookMs = f.world.clock.monotonic() - beganMs
    assert.ok(tookMs < 6000, `${tookMs} ms`)
  },
)

scenario('offsets are served although their leader lost its files', async (f) => {
  await Promise.all([0, 1, 2].map((i) => f.start(i)))
  await f.pause(6000)
  await f.populate()
  await f.admin.splitRange(OFFSETS_TOPIC, 0)
  await f.commitAll()
  await f.pause(3000)
  const leader = (await f.segments()).at(-1)?.replicas[0]
  const disk =
    f.disks[f.brokers.findIndex(({ server }) => server.nodeId === leader)] ?? assert.fail()
  for (const { process } of f.brokers) process.kill()
  const files = disk
    .paths()
    .filter((path) => path.includes(OFFSETS_TOPIC) && /\.(log|state)$/.test(path))
  assert.ok(files.length > 0)
  const mount = disk.mount()
  for (const path of files) await mount.remove(path)
  await Promise.all([0, 1, 2].map((i) => f.start(i)))
  await f.verify()
})

scenario('committed offsets survive a split and a merge of the offsets topic', async (f) => {
  await Promise.all([0, 1, 2].map((i) => f.start(i)))
  await f.populate()
  await f.admin.splitRange(OFFSETS_TOPIC, 0)
  await f.verify()
  await f.commitAll()
  await f.admin.mergeRanges(OFFSETS_TOPIC, 1, 2)
  await f.verify()
})

scenario("the offsets topic's replication factor follows the cluster size", async (f) => {
  await f.start(0)
  await f.populate()
  const replication = async (): Promise<unknown> => {
    const { policy } = await f.admin.describeTopic(OFFSETS_TOPIC)
    const replicas = (await f.segments()).at(-1)?.replicas.length
    return [policy.replicationFactor, policy.minInsyncReplicas, replicas]
  }
  assert.deepEqual(await replication(), [1, 1, 1])
  await Promise.all([f.start(1), f.start(2)])
  await f.pause(25_000)
  assert.deepEqual(await replication(), [3, 2, 3])
  await f.admin.setBrokerRole(f.brokers[0]?.server.nodeId ?? assert.fail(), 'draining')
  await f.pause(15_000)
  assert.deepEqual(await replication(), [2, 1, 2])
  await f.verify()
})

scenario('the offsets topic is created on demand, hidden and protected', async (f) => {
  await f.start(0)
  assert.deepEqual(await f.admin.listGroups(), [])
  assert.deepEqual(await f.admin.listTopics({ internal: true }), [])
  await f.populate()
  assert.deepEqual(await f.admin.listTopics(), ['t'])
  assert.deepEqual(await f.admin.listTopics({ internal: true }), [OFFSETS_TOPIC, 't'])
  const { topics, ranges } = await f.admin.describeCluster()
  assert.deepEqual([topics, ranges], [1, 1])
  const refused = { code: 'TOPIC_PROTECTED' }
  await assert.rejects(f.admin.deleteTopic(OFFSETS_TOPIC), refused)
  await assert.rejects(f.client.producer().send({ topic: OFFSETS_TOPIC, value: 'x' }), refused)
})

scenario('a recreated topic has no committed offsets', async (f) => {
  await f.start(0)
  await f.populate()
  await f.admin.deleteTopic('t')
  await f.admin.createTopic('t', { policy: { partitions: 1 } })
  assert.deepEqual((await f.admin.describeGroup('c')).partitions, [])
})

scenario('a group expires only after it has been empty for the retention time', async (f) => {
  await f.start(0, { offsetsRetentionMs: 20_000 })
  await f.populate()
  const names = async (): Promise<string[]> => (await f.admin.listGroups()).map((g) => g.group)
  const consumer = f.client.consumer({ group: 'c', topic: 't' })
  await consumer[Symbol.asyncIterator]().next()
  await f.pause(18_000)
  assert.deepEqual(await names(), GROUPS)
  await f.pause(12_000)
  assert.deepEqual(await names(), ['c'])
  await consumer.close()
  await f.pause(19_000)
  assert.deepEqual(await names(), ['c'])
  await f.pause(7000)
  assert.deepEqual(await names(), [])
})
