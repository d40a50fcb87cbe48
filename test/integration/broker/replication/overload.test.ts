// Failure detection under overload, on three whole brokers in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../../src/base/timing.ts'
import { EastGuardClient } from '../../../../src/client/client.ts'
import { shardOfTopic } from '../../../../src/model/cluster/shards.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import { startServer } from '../../../../src/server/server.ts'
import type { SimProcess } from '../../../../src/sim/process.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../../src/sim/settings.ts'
import { simWorld, type World } from '../../../../src/sim/world.ts'
import { driven } from '../../../support/virtual-time.ts'

interface Node {
  readonly nodeId: string
  readonly host: string
  readonly seed: string
  readonly process: SimProcess
  readonly coordinates: (topicId: TopicId) => boolean
  readonly raftTerms: () => readonly (number | undefined)[]
  readonly delayWal: (ms: number) => void
}

interface Cluster {
  readonly world: World
  readonly nodes: readonly Node[]
  readonly leader: Node
  /** A follower that is not the topic's coordinator. */
  readonly follower: Node
  /** Sends a record every 100 ms and returns the highest latency. */
  readonly write: (records: number) => Promise<number>
  /** The replica count of each segment. */
  readonly segments: () => Promise<readonly number[]>
}

async function startNode(world: World, host: string): Promise<Node> {
  const disk = world.disk({ latencyMs: 1 })
  const process = world.process(host, disk)
  const { nodeId, client, shards } = await startServer({
    ports: { ...process.ports, disk: process.disk },
    settings: { ...brokerSettings(host, SIZES), membership: membershipOf([0], 60_000) },
    version: '0.0.0',
    hooks: { onFatal: assert.fail },
  })
  const delayWal = (ms: number): void => {
    disk.before = async ({ kind, path }) => {
      if (kind === 'write' && path.startsWith('wal')) await sleep(world.clock, ms)
    }
  }
  const coordinates = (topicId: TopicId): boolean =>
    shards.view(shardOfTopic(topicId, shards.count))?.role === 'leader'
  const raftTerms: Node['raftTerms'] = () =>
    Array.from({ length: shards.count }, (_, shard) => shards.view(shard)?.term)
  return {
    nodeId,
    host,
    process,
    raftTerms,
    coordinates,
    delayWal,
    seed: `${client.host}:${client.port}`,
  }
}

function withCluster(body: (cluster: Cluster) => Promise<void>): Promise<void> {
  const world = simWorld(1)
  const { clock } = world
  return driven(clock, async () => {
    const nodes = await Promise.all([0, 1, 2].map((i) => startNode(world, brokerHost(i))))
    await sleep(clock, 20_000)
    const seeds = nodes.map(({ seed }) => seed)
    const client = new EastGuardClient({ seeds }, world.process('client').ports)
    const admin = client.admin()
    const policy = { partitions: 1, replicationFactor: 3, minInsyncReplicas: 2 }
    const { ranges, topicId } = await admin.createTopic('t', { policy })
    const leader = nodes.find(({ nodeId }) => nodeId === ranges[0]?.segments[0]?.replicas[0])
    const follower = nodes.find((node) => node !== leader && !node.coordinates(topicId))
    assert.ok(leader && follower)
    const producer = client.producer({ codec: 'none' })
    const send = async (_: unknown, i: number): Promise<number> => {
      await sleep(clock, 100 * i)
      const beganMs = clock.monotonic()
      await producer.send({ topic: 't', value: 'v' })
      return clock.monotonic() - beganMs
    }
    const write: Cluster['write'] = async (length) =>
      Math.max(...(await Promise.all(Array.from({ length }, send))))
    const segments: Cluster['segments'] = async () =>
      (await admin.describeTopic('t')).ranges.flatMap((range) =>
        range.segments.map(({ replicas }) => replicas.length),
      )
    await write(3)
    await body({ world, nodes, leader, follower, write, segments })
    await client.close()
  })
}

test('a cluster whose disks are all slow does not roll, and recovers at once', () =>
  withCluster(async ({ nodes, leader, write, segments }) => {
    for (const node of nodes) node.delayWal(node === leader ? 600 : 1800)
    assert.ok((await write(60)) >= 1800)
    for (const node of nodes) node.delayWal(0)
    assert.ok((await write(5)) < 100)
    assert.deepEqual(await segments(), [3])
  }))

test('one slow follower is replaced within a second', () =>
  withCluster(async ({ follower, write, segments }) => {
    follower.delayWal(1800)
    const ms = await write(20)
    assert.ok(ms >= 750 && ms < 1000, `${ms} ms`)
    assert.deepEqual(await segments(), [3, 2])
  }))

test('a follower that loses power is replaced within a second', () =>
  withCluster(async ({ follower, write, segments }) => {
    follower.process.powerOff({ keepUnsynced: false })
    const ms = await write(20)
    assert.ok(ms < 1000, `${ms} ms`)
    assert.deepEqual(await segments(), [3, 2])
  }))

test('a follower whose connection closes is replaced before the time-out', () =>
  withCluster(async ({ follower, write, segments }) => {
    follower.process.kill()
    const ms = await write(20)
    assert.ok(ms < 450, `${ms} ms`)
    assert.deepEqual(await segments(), [3, 2])
  }))

test('a replication connection that is reset and reopened causes no roll', () =>
  withCluster(async ({ world, follower, write, segments }) => {
    world.network.resetConnections(follower.host)
    await write(20)
    assert.deepEqual(await segments(), [3])
  }))

test('a leader whose event loop stalls tolerates a similarly slow follower', () =>
  withCluster(async ({ world, leader, follower, write, segments }) => {
    follower.delayWal(1800)
    const written = write(1)
    await sleep(world.clock, 100)
    leader.process.pause()
    await sleep(world.clock, 600)
    leader.process.resume({ timersFirst: true })
    assert.ok((await written) >= 1800)
    assert.deepEqual(await segments(), [3])
  }))

test('brokers that all get little CPU time neither roll nor hold elections', () =>
  withCluster(async ({ world, nodes, leader, write, segments }) => {
    const terms = leader.raftTerms()
    const starve = async ({ process }: Node, i: number): Promise<void> => {
      for (let turn = 0; turn < 20; turn++) {
        process.pause()
        await sleep(world.clock, 550 + 200 * i)
        process.resume({ timersFirst: true })
        await sleep(world.clock, 5)
      }
    }
    await Promise.all([write(100), ...nodes.map(starve)])
    await sleep(world.clock, 1000)
    assert.ok((await write(5)) < 100)
    assert.deepEqual(await segments(), [3])
    assert.deepEqual(leader.raftTerms(), terms)
  }))
