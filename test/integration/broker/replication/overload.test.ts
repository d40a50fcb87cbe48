// Failure detection under overload, on three whole brokers in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { shardOfTopic } from '../../../../src/model/cluster/shards.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { simulate, timed } from '../../../support/simulate.ts'

interface Load {
  readonly leader: Machine
  /** A follower that is not the topic's coordinator. */
  readonly follower: Machine
  /** Sends a record every 100 ms and returns the highest latency. */
  readonly write: (records: number) => Promise<number>
  /** The replica count of each segment. */
  readonly segments: () => Promise<readonly number[]>
}

function delayWal({ sleep }: Cluster, { disk }: Machine, ms: number): void {
  disk.before = async ({ kind, path }) => {
    if (kind === 'write' && path.startsWith('wal')) await sleep(ms)
  }
}

function raftTerms({ broker: { shards } }: Machine): (number | undefined)[] {
  return Array.from({ length: shards.count }, (_, shard) => shards.view(shard)?.term)
}

function underLoad(body: (load: Load, cluster: Cluster) => Promise<void>): Promise<void> {
  return simulate({ warmUpMs: 20_000 }, async (cluster) => {
    const { admin, client } = cluster
    const policy = { partitions: 1, replicationFactor: 3, minInsyncReplicas: 2 }
    const { ranges, topicId } = await admin.createTopic('t', { policy })
    const leader = cluster.machine(cluster.indexOf(ranges[0]?.segments[0]?.replicas[0]))
    const coordinates = ({ broker: { shards } }: Machine): boolean =>
      shards.view(shardOfTopic(topicId, shards.count))?.role === 'leader'
    const follower = cluster.machines.find((each) => each !== leader && !coordinates(each))
    assert.ok(follower)
    const producer = client.producer({ codec: 'none' })
    const send = async (_: unknown, i: number): Promise<number> => {
      await cluster.sleep(100 * i)
      return await timed(cluster, () => producer.send({ topic: 't', value: 'v' }))
    }
    const write: Load['write'] = async (length) =>
      Math.max(...(await Promise.all(Array.from({ length }, send))))
    const segments: Load['segments'] = async () =>
      (await admin.describeTopic('t')).ranges.flatMap((range) =>
        range.segments.map(({ replicas }) => replicas.length),
      )
    await write(3)
    await body({ leader, follower, write, segments }, cluster)
    await client.close()
  })
}

test('a cluster whose disks are all slow does not roll, and recovers at once [long]', () =>
  underLoad(async ({ leader, write, segments }, cluster) => {
    for (const node of cluster.machines) delayWal(cluster, node, node === leader ? 600 : 1800)
    assert.ok((await write(60)) >= 1800)
    for (const node of cluster.machines) delayWal(cluster, node, 0)
    assert.ok((await write(5)) < 100)
    assert.deepEqual(await segments(), [3])
  }))

test('one slow follower is replaced within a second', () =>
  underLoad(async ({ follower, write, segments }, cluster) => {
    delayWal(cluster, follower, 1800)
    const ms = await write(20)
    assert.ok(ms >= 750 && ms < 1000, `${ms} ms`)
    assert.deepEqual(await segments(), [3, 2])
  }))

test('a follower that loses power is replaced within a second', () =>
  underLoad(async ({ follower, write, segments }) => {
    follower.powerOff()
    const ms = await write(20)
    assert.ok(ms < 1000, `${ms} ms`)
    assert.deepEqual(await segments(), [3, 2])
  }))

test('a follower whose connection closes is replaced before the time-out', () =>
  underLoad(async ({ follower, write, segments }) => {
    follower.kill()
    const ms = await write(20)
    assert.ok(ms < 450, `${ms} ms`)
    assert.deepEqual(await segments(), [3, 2])
  }))

test('a replication connection that is reset and reopened causes no roll', () =>
  underLoad(async ({ follower, write, segments }, cluster) => {
    cluster.world.network.resetConnections(follower.host)
    await write(20)
    assert.deepEqual(await segments(), [3])
  }))

test('a leader whose event loop stalls tolerates a similarly slow follower', () =>
  underLoad(async ({ leader, follower, write, segments }, cluster) => {
    delayWal(cluster, follower, 1800)
    const written = write(1)
    await cluster.sleep(100)
    leader.lastProcess.pause()
    await cluster.sleep(600)
    leader.lastProcess.resume({ timersFirst: true })
    assert.ok((await written) >= 1800)
    assert.deepEqual(await segments(), [3])
  }))

test('brokers that all get little CPU time neither roll nor hold elections', () =>
  underLoad(async ({ leader, write, segments }, cluster) => {
    const terms = raftTerms(leader)
    const starve = async ({ lastProcess: process }: Machine, i: number): Promise<void> => {
      for (let turn = 0; turn < 20; turn++) {
        process.pause()
        await cluster.sleep(550 + 200 * i)
        process.resume({ timersFirst: true })
        await cluster.sleep(5)
      }
    }
    await Promise.all([write(100), ...cluster.machines.map(starve)])
    await cluster.sleep(1000)
    assert.ok((await write(5)) < 100)
    assert.deepEqual(await segments(), [3])
    assert.deepEqual(raftTerms(leader), terms)
  }))
