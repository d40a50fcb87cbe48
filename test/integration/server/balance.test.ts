// Striping and leader balance on whole brokers, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Producer } from '../../../src/client/api.ts'
import type { SegmentView } from '../../../src/model/topic/metadata.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { readAll } from '../../support/client/read.ts'
import { numbers } from '../../support/groups/records.ts'
import { seedCount } from '../../support/seed-count.ts'
import { shutDown, simulate, type TestSetup } from '../../support/simulate.ts'

const DEADLINE_MS = 600_000

/** The topic `t`, with one partition per range, and what was written to it. */
class Workload {
  private readonly cluster: Cluster
  private readonly producer: Producer
  private partitions: readonly number[] = []
  private readonly written: string[] = []

  constructor(cluster: Cluster) {
    this.cluster = cluster
    this.producer = cluster.client.producer({ lingerMs: 0, acks: 'all' })
  }

  async create(ranges: number, policy: Partial<TopicPolicy> = {}): Promise<void> {
    this.partitions = numbers(ranges)
    const unlimited = { segmentMs: DEADLINE_MS, segmentEntries: 1000, retentionMs: -1 }
    await this.cluster.admin.createTopic('t', {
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

  /** Writes to every partition every two seconds. */
  async writeFor(ms: number): Promise<void> {
    const untilMs = this.cluster.now + ms
    while (this.cluster.now < untilMs) {
      const value = String(this.written.length)
      this.written.push(value)
      const sent = this.partitions.map((partition) =>
        this.producer.send({ topic: 't', partition, value }),
      )
      await Promise.all([...sent, this.cluster.sleep(2000)])
    }
  }

  async restartAll(between: () => Promise<void>): Promise<void> {
    for (const index of this.cluster.machines.keys()) {
      await this.cluster.start(index)
      await between()
    }
  }

  async segments(): Promise<readonly SegmentView[]> {
    const { ranges } = await this.cluster.admin.describeTopic('t')
    return ranges.flatMap(({ segments }) => segments)
  }

  /** Per broker, the open segments in which it is among the first `places` replicas. */
  async shares(places: number): Promise<readonly number[]> {
    const open = (await this.segments()).filter(({ state }) => state === 'open')
    return this.cluster.brokers.map(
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
    for (const { partition, value } of await readAll(this.cluster.client, 't')) {
      read[partition]?.push(Buffer.from(value ?? []).toString())
    }
    for (const values of read) assert.deepEqual(values, this.written)
  }
}

/** Also checks that every record is read back once and in order. */
function withWorkload(
  setup: TestSetup,
  run: (load: Workload, cluster: Cluster) => Promise<void>,
): Promise<void> {
  const defaults = { warmUpMs: 5000, deadlineMs: DEADLINE_MS, settings: { drainTimeoutMs: 3000 } }
  return simulate(defaults, setup, async (cluster) => {
    const load = new Workload(cluster)
    await run(load, cluster)
    await load.assertHistory()
    await shutDown(cluster)
  })
}

// With seed 4, the ranges of a broker that has only its share roll before those of a busier one.
for (let seed = 4; seed < 4 + seedCount(40, 3); seed++) {
  test(`leaders are balanced within a minute of a rolling restart (seed ${seed}) [long]`, () =>
    withWorkload({ seed }, async (load) => {
      await load.create(12)
      await load.restartAll(() => load.writeFor(6000))
      // The rolls that gave the last broker its replicas back also gave it ranges to lead.
      assert.deepEqual(await load.shares(1), [4, 4, 4])
      await load.writeFor(30_000)
      assert.deepEqual(await load.shares(1), [4, 4, 4])
      await load.assertNoRolls()
    }))
}

test('leaders are rebalanced while one of three brokers is down [long]', () =>
  withWorkload({}, async (load, cluster) => {
    await load.create(12)
    await load.restartAll(() => load.writeFor(6000))
    cluster.kill(1)
    await load.writeFor(6000)
    assert.notDeepEqual(await load.shares(1), [6, 0, 6])
    await load.writeFor(40_000)
    assert.deepEqual(await load.shares(1), [6, 0, 6])
    await load.assertNoRolls()
    await cluster.start(1)
    await load.writeFor(50_000)
    assert.deepEqual(await load.shares(1), [4, 4, 4])
  }))

test('a new broker gets its share of open segments within a minute, and no sealed data moves [long]', () =>
  withWorkload({}, async (load, cluster) => {
    await load.create(12)
    await load.writeFor(2000)
    const firstReplicas = async (): Promise<unknown> =>
      (await load.segments()).filter(({ segment }) => segment === 1).map((one) => one.replicas)
    const before = await firstReplicas()
    await cluster.start(3)
    await load.writeFor(50_000)
    assert.deepEqual(await load.shares(1), [3, 3, 3, 3])
    assert.deepEqual(await load.shares(3), [9, 9, 9, 9])
    await load.assertNoRolls()
    assert.deepEqual(await firstReplicas(), before)

    const usage = await cluster.admin.describeUsage()
    assert.equal(usage.length, 4)
    for (const { rangesLed, openReplicas, storedBytes = 0, writeBytesPerSecond } of usage) {
      assert.deepEqual([rangesLed, openReplicas], [3, 9])
      assert.ok(storedBytes > 0)
      // Nine batches of about 70 bytes every two seconds.
      assert.ok(Math.abs(writeBytesPerSecond - 315) < 50, `${writeBytesPerSecond} bytes per second`)
    }
  }))

test('without the balancer, planned rolls move followers and keep leaders [long]', () =>
  withWorkload({ settings: { autoBalance: false } }, async (load, cluster) => {
    await load.create(12, { segmentEntries: 3 })
    await cluster.start(3)
    await load.writeFor(20_000)
    assert.deepEqual(await load.shares(1), [4, 4, 4, 0])
    assert.deepEqual(await load.shares(3), [9, 9, 9, 9])
  }))

test('round-robin passes leadership to every broker in turn', () =>
  withWorkload({}, async (load, cluster) => {
    await load.create(1, { leaderRotation: 'round-robin', segmentEntries: 1 })
    await cluster.start(3)
    await cluster.sleep(5000)
    await load.writeFor(14_000)
    const leaders = (await load.segments()).map(({ replicas }) => replicas[0])
    assert.equal(new Set(leaders.slice(0, 4)).size, 4)
    assert.deepEqual(leaders.slice(4), leaders.slice(0, 4))
  }))

test('an idle topic does not accumulate empty segments [long]', () =>
  withWorkload({}, async (load, cluster) => {
    await load.create(1, { leaderRotation: 'round-robin', segmentMs: 1000 })
    await cluster.sleep(15_000)
    assert.equal((await load.segments()).length, 1)
    await load.writeFor(1)
    for (let i = 0; i < 2; i++) await load.restartAll(() => cluster.sleep(6000))
    const segments = await load.segments()
    assert.ok((segments.at(-1)?.segment ?? 0) > 9, 'restarts rolled the segment')
    assert.ok(segments.length <= 9, `${segments.length} segments`)
    assert.equal(segments[0]?.segment, 1, 'the segment with the record stays')
    await load.writeFor(2000)
  }))

test('concurrently created topics start with balanced leaders [long]', () =>
  withWorkload({}, async (load, cluster) => {
    await load.create(3)
    const names = Array.from({ length: 90 }, (_, i) => `concurrent-${i}`)
    await Promise.all(names.map((name) => cluster.admin.createTopic(name)))
    const topics = await Promise.all(names.map((name) => cluster.admin.describeTopic(name)))
    const leaders = topics.map(({ ranges }) => ranges[0]?.segments[0]?.replicas[0])
    const led = cluster.brokers.map(({ nodeId }) => leaders.filter((one) => one === nodeId).length)
    // Each of the three coordinators may be off by one.
    assert.ok(Math.max(...led) - Math.min(...led) <= 3, led.join())
  }))
