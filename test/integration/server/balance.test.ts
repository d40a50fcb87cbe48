// Striping and leader balance on whole brokers, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardClient } from '../../../src/client/client.ts'
import type { SegmentView } from '../../../src/model/topic/metadata.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import { startServer } from '../../../src/server/server.ts'
import type { RunningBroker, ServerSettings } from '../../../src/server/types.ts'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import type { SimProcess } from '../../../src/sim/process.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../src/sim/settings.ts'
import { simWorld, type World } from '../../../src/sim/world.ts'
import { driven } from '../../support/virtual-time.ts'

const DEADLINE_MS = 600_000

/** Up to four brokers and one topic, `t`, with one partition per range. */
class Cluster {
  readonly world: World
  readonly brokers: RunningBroker[] = []
  readonly processes: SimProcess[] = []
  readonly client: EastGuardClient
  settings: Partial<ServerSettings> = {}
  private readonly disks: readonly SimDisk[]
  private readonly producer: ReturnType<EastGuardClient['producer']>
  private partitions: readonly number[] = []
  private readonly written: string[] = []

  constructor(seed: number) {
    this.world = simWorld(seed)
    this.disks = [0, 1, 2, 3].map(() => this.world.disk({ latencyMs: 1 }))
    const seeds = [0, 1, 2]
      .map(brokerHost)
      .map((host) => `${host}:${brokerSettings(host, SIZES).clientPort}`)
    this.client = new EastGuardClient({ seeds }, this.world.process('client').ports)
    this.producer = this.client.producer({ lingerMs: 0, acks: 'all' })
  }

  async start(index: number): Promise<void> {
    const host = brokerHost(index)
    const process = this.world.process(host, this.disks[index] ?? assert.fail())
    this.processes[index] = process
    const { ports, disk } = process
    this.brokers[index] = await startServer({
      ports: { ...ports, disk },
      settings: {
        ...brokerSettings(host, SIZES),
        membership: membershipOf([0], 60_000),
        drainTimeoutMs: 3000,
        ...this.settings,
      },
      version: '0.0.0',
      hooks: { onFatal: assert.fail },
    })
  }

  async create(ranges: number, policy: Partial<TopicPolicy> = {}): Promise<void> {
    await Promise.all([0, 1, 2].map((index) => this.start(index)))
    await this.pause(5000)
    this.partitions = Array.from({ length: ranges }, (_, partition) => partition)
    const unlimited = { segmentMs: DEADLINE_MS, segmentEntries: 1000, retentionMs: -1 }
    await this.client.admin().createTopic('t', {
      policy: {
        partitions: ranges,
        ranges,
        rangeMode: 'fixed',
        replicationFactor: 3,
        minInsyncReplicas: 2,
        ...unlimited,
        ...policy,
      },
    })
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.world.clock.after(ms, resolve)
    })
  }

  /** Writes to every partition every two seconds. */
  async writeFor(ms: number): Promise<void> {
    const untilMs = this.world.clock.monotonic() + ms
    while (this.world.clock.monotonic() < untilMs) {
      const value = String(this.written.length)
      this.written.push(value)
      const sent = this.partitions.map((partition) =>
        this.producer.send({ topic: 't', partition, value }),
      )
      await Promise.all([...sent, this.pause(2000)])
    }
  }

  async restartAll(between: () => Promise<void>): Promise<void> {
    for (const [index, broker] of this.brokers.entries()) {
      await broker.stop()
      await this.start(index)
      await between()
    }
  }

  async segments(): Promise<readonly SegmentView[]> {
    const { ranges } = await this.client.admin().describeTopic('t')
    return ranges.flatMap(({ segments }) => segments)
  }

  /** Per broker, the open segments in which it is among the first `places` replicas. */
  async shares(places: number): Promise<readonly number[]> {
    const open = (await this.segments()).filter(({ state }) => state === 'open')
    return this.brokers.map(
      ({ nodeId }) =>
        open.filter(({ replicas }) => replicas.slice(0, places).includes(nodeId)).length,
    )
  }

  async assertNoRolls(): Promise<void> {
    const { length } = await this.segments()
    await this.writeFor(24_000)
    assert.equal((await this.segments()).length, length)
  }

  async assertHistory(): Promise<void> {
    const read = this.partitions.map((): string[] => [])
    for await (const { partition, value } of this.client.consumer({
      topic: 't',
      stopAtEnd: true,
    })) {
      read[partition]?.push(Buffer.from(value ?? []).toString())
    }
    for (const values of read) assert.deepEqual(values, this.written)
  }
}

/** Also checks that every record is read back once and in order. */
function clusterTest(
  name: string,
  run: (cluster: Cluster) => Promise<void>,
  seed: number = 1,
): void {
  test(name, async () => {
    const cluster = new Cluster(seed)
    const { clock } = cluster.world
    await driven(clock, async () => {
      const deadline = clock.after(DEADLINE_MS, () => assert.fail('the test did not finish'))
      await run(cluster)
      await cluster.assertHistory()
      await cluster.client.close()
      await Promise.all(cluster.brokers.map((broker) => broker.stop()))
      deadline.cancel()
    })
  })
}

// With seed 4, the ranges of a broker that has only its share roll before those of a busier one.
for (const seed of [1, 4]) {
  clusterTest(
    `leaders are balanced within a minute of a rolling restart (seed ${seed})`,
    async (cluster) => {
      await cluster.create(12)
      await cluster.restartAll(() => cluster.writeFor(6000))
      // The rolls that gave the last broker its replicas back also gave it ranges to lead.
      assert.deepEqual(await cluster.shares(1), [4, 4, 4])
      await cluster.writeFor(30_000)
      assert.deepEqual(await cluster.shares(1), [4, 4, 4])
      await cluster.assertNoRolls()
    },
    seed,
  )
}

clusterTest('leaders are rebalanced while one of three brokers is down', async (cluster) => {
  await cluster.create(12)
  await cluster.restartAll(() => cluster.writeFor(6000))
  cluster.processes[1]?.kill()
  await cluster.writeFor(6000)
  assert.notDeepEqual(await cluster.shares(1), [6, 0, 6])
  await cluster.writeFor(40_000)
  assert.deepEqual(await cluster.shares(1), [6, 0, 6])
  await cluster.assertNoRolls()
  await cluster.start(1)
  await cluster.writeFor(50_000)
  assert.deepEqual(await cluster.shares(1), [4, 4, 4])
})

clusterTest(
  'a new broker gets its share of open segments within a minute, and no sealed data moves',
  async (cluster) => {
    await cluster.create(12)
    await cluster.writeFor(2000)
    const firstReplicas = async (): Promise<unknown> =>
      (await cluster.segments()).filter(({ segment }) => segment === 1).map((one) => one.replicas)
    const before = await firstReplicas()
    await cluster.start(3)
    await cluster.writeFor(50_000)
    assert.deepEqual(await cluster.shares(1), [3, 3, 3, 3])
    assert.deepEqual(await cluster.shares(3), [9, 9, 9, 9])
    await cluster.assertNoRolls()
    assert.deepEqual(await firstReplicas(), before)

    const usage = await cluster.client.admin().describeUsage()
    assert.equal(usage.length, 4)
    for (const { rangesLed, openReplicas, storedBytes = 0, writeBytesPerSecond } of usage) {
      assert.deepEqual([rangesLed, openReplicas], [3, 9])
      assert.ok(storedBytes > 0)
      // Nine batches of about 70 bytes every two seconds.
      assert.ok(Math.abs(writeBytesPerSecond - 315) < 50, `${writeBytesPerSecond} bytes per second`)
    }
  },
)

clusterTest(
  'without the balancer, planned rolls move followers and keep leaders',
  async (cluster) => {
    cluster.settings = { autoBalance: false }
    await cluster.create(12, { segmentEntries: 3 })
    await cluster.start(3)
    await cluster.writeFor(20_000)
    assert.deepEqual(await cluster.shares(1), [4, 4, 4, 0])
    assert.deepEqual(await cluster.shares(3), [9, 9, 9, 9])
  },
)

clusterTest('round-robin passes leadership to every broker in turn', async (cluster) => {
  await cluster.create(1, { leaderRotation: 'round-robin', segmentEntries: 1 })
  await cluster.start(3)
  await cluster.pause(5000)
  await cluster.writeFor(14_000)
  const leaders = (await cluster.segments()).map(({ replicas }) => replicas[0])
  assert.equal(new Set(leaders.slice(0, 4)).size, 4)
  assert.deepEqual(leaders.slice(4), leaders.slice(0, 4))
})

clusterTest('an idle topic does not accumulate empty segments', async (cluster) => {
  await cluster.create(1, { leaderRotation: 'round-robin', segmentMs: 1000 })
  await cluster.pause(15_000)
  assert.equal((await cluster.segments()).length, 1)
  await cluster.writeFor(1)
  for (let i = 0; i < 2; i++) await cluster.restartAll(() => cluster.pause(6000))
  const segments = await cluster.segments()
  assert.ok((segments.at(-1)?.segment ?? 0) > 9, 'restarts rolled the segment')
  assert.ok(segments.length <= 9, `${segments.length} segments`)
  assert.equal(segments[0]?.segment, 1, 'the segment with the record stays')
  await cluster.writeFor(2000)
})

clusterTest('concurrently created topics start with balanced leaders', async (cluster) => {
  await cluster.create(3)
  const admin = cluster.client.admin()
  const names = Array.from({ length: 90 }, (_, i) => `concurrent-${i}`)
  await Promise.all(names.map((name) => admin.createTopic(name)))
  const topics = await Promise.all(names.map((name) => admin.describeTopic(name)))
  const leaders = topics.map(({ ranges }) => ranges[0]?.segments[0]?.replicas[0])
  const led = cluster.brokers.map(({ nodeId }) => leaders.filter((one) => one === nodeId).length)
  // Each of the three coordinators may be off by one.
  assert.ok(Math.max(...led) - Math.min(...led) <= 3, led.join())
})
