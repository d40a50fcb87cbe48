// How soon the ranges of a failed broker roll, as the surviving brokers' metadata shows it.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Segment } from '../../../../src/core/metadata/types.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { simulate, timed } from '../../../support/simulate.ts'

const REPLICATED = {
  settings: { defaultReplicationFactor: 3, metadataShards: 16 },
  warmUpMs: 15_000,
}

async function createTopics(cluster: Cluster, count: number): Promise<string[]> {
  const names = Array.from({ length: count }, (_, i) => `t${i}`)
  await Promise.all(
    names.map((name) => cluster.admin.createTopic(name, { policy: { partitions: 1 } })),
  )
  return names
}

async function write(cluster: Cluster, topics: readonly string[]): Promise<void> {
  await using producer = cluster.client.producer()
  await Promise.all(topics.map((topic) => producer.send({ topic, value: 'v' })))
  await cluster.sleep(3000)
}

/** The topics whose open segment has a replica on the broker, as broker 0 knows them. */
function openOn(cluster: Cluster, node: string): string[] {
  const topics = [...cluster.machine(0).internals.parts.metadata.localTopics().values()]
  return topics.flatMap(({ name, active }) =>
    active.some(({ segments }) => segments.at(-1)?.replicas.some((each) => each === node))
      ? name
      : [],
  )
}

async function msUntil(cluster: Cluster, isDone: () => boolean): Promise<number> {
  const sinceMs = cluster.now
  while (!isDone()) await cluster.sleep(1)
  return cluster.now - sinceMs
}

const FAULTS = {
  crash: { withinMs: 60, apply: (cluster: Cluster) => cluster.kill(2) },
  freeze: { withinMs: 900, apply: (cluster: Cluster) => cluster.machine(2).pause(60_000, false) },
}

for (const [name, { withinMs, apply }] of Object.entries(FAULTS)) {
  for (const brokers of [3, 5]) {
    test(`written ranges roll within ${withinMs} ms of a ${name} of one of ${brokers} brokers`, () =>
      simulate(REPLICATED, { brokers }, async (cluster) => {
        await write(cluster, await createTopics(cluster, 48))
        const { nodeId } = cluster.broker(2)
        assert.ok(openOn(cluster, nodeId).length > 0)
        apply(cluster)
        const ms = await msUntil(cluster, () => openOn(cluster, nodeId).length === 0)
        assert.ok(ms <= withinMs, `${ms} ms`)
      }))
  }
}

test('idle ranges roll later, but within the repair delay, and at once for a write [long]', () =>
  simulate(REPLICATED, async (cluster) => {
    const topics = await createTopics(cluster, 400)
    const written = topics.slice(0, 20)
    await write(cluster, written)
    const { nodeId } = cluster.broker(2)
    cluster.kill(2)
    await cluster.sleep(100)
    const waiting = openOn(cluster, nodeId)
    assert.ok(waiting.length > 300, `${waiting.length} ranges wait`)
    assert.ok(written.every((topic) => !waiting.includes(topic)))
    const { unavailable, underReplicated } = await cluster.admin.describeCluster()
    assert.deepEqual([unavailable, underReplicated], [0, 400])
    await using producer = cluster.client.producer()
    await producer.send({ topic: 't0', value: 'v' })
    for (const topic of waiting.slice(-12)) {
      const ms = await timed(cluster, () => producer.send({ topic, value: 'v' }))
      assert.ok(ms <= 100, `${topic}: ${ms} ms`)
    }
    assert.ok(openOn(cluster, nodeId).length > 200)
    await cluster.until(
      'all ranges have rolled',
      () => openOn(cluster, nodeId).length === 0,
      45_000,
    )
  }))

/** In each, the leader loses its leases although no broker finds it down. */
const WITHOUT_VERDICT = {
  hangs: async (cluster: Cluster) => {
    cluster.machine(2).pause(60_000, false, 'event-loop')
    // An election and a lease, which end before gossip declares it dead.
    await cluster.sleep(4000)
  },
  'replays its WAL': async (cluster: Cluster) => {
    cluster.kill(2)
    await cluster.sleep(500)
    const machine = cluster.machine(2)
    machine.disk.before = ({ path }) =>
      machine.shards !== undefined && path.startsWith('wal/') ? new Promise(() => {}) : undefined
    machine.start()
    await cluster.sleep(3000)
  },
}

for (const [name, apply] of Object.entries(WITHOUT_VERDICT)) {
  test(`an idle range rolls at once for a write while its leader ${name} [long]`, () =>
    simulate(REPLICATED, async (cluster) => {
      await createTopics(cluster, 400)
      const { nodeId } = cluster.broker(2)
      const led = [...cluster.machine(0).internals.parts.metadata.localTopics().values()].filter(
        ({ active }) => active[0]?.segments.at(-1)?.replicas[0] === nodeId,
      )
      await apply(cluster)
      await using producer = cluster.client.producer()
      const ms = await timed(cluster, () =>
        Promise.all(led.map(({ name: topic }) => producer.send({ topic, value: 'v' }))),
      )
      assert.ok(ms <= 500, `${ms} ms`)
      cluster.kill(2)
    }))
}

test('after a quick restart, most idle ranges roll straight onto all three brokers [long]', () =>
  simulate(REPLICATED, async (cluster) => {
    await createTopics(cluster, 400)
    cluster.kill(2)
    await cluster.sleep(1000)
    await cluster.start(2)
    const openSegments = (): readonly (Segment | undefined)[] =>
      Array.from(cluster.machine(0).internals.parts.metadata.localTopics().values(), ({ active }) =>
        active[0]?.segments.at(-1),
      )
    await cluster.until('all ranges have rolled', () =>
      openSegments().every((open) => open !== undefined && open.segment > 1),
    )
    const whole = openSegments().filter((open) => open?.segment === 2 && open.replicas.length === 3)
    assert.ok(whole.length > 200, `${whole.length} ranges`)
  }))
