// A rolling upgrade from each earlier feature level, with imagined newer protocol versions, on
// whole brokers under load in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32c } from '../../../src/base/checksum.ts'
import { ByteWriter } from '../../../src/base/cursor.ts'
import { CAPABILITIES, type Capabilities } from '../../../src/broker/capabilities.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import { featureLevel } from '../../../src/core/metadata/features.ts'
import { OFFSETS_SECTION } from '../../../src/core/offsets/offset-store.ts'
import { CLUSTER_SHARD } from '../../../src/model/cluster/shards.ts'
import type { Datagrams } from '../../../src/ports/datagrams.ts'
import { startServer } from '../../../src/server/server.ts'
import type { RunningBroker } from '../../../src/server/types.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../src/sim/settings.ts'
import { simWorld, type World } from '../../../src/sim/world.ts'
import { PLAIN_BYTES_MAX, readPacket } from '../../../src/wire/swim/packet.ts'
import { readSyncAnswer, writeSyncAnswer } from '../../../src/wire/swim/sync.ts'
import { SWIM_VERSION } from '../../../src/wire/swim/version.ts'
import { seedCount } from '../../support/seed-count.ts'
import { driven } from '../../support/virtual-time.ts'
import { onCluster, TOPIC } from '../broker/maintenance/cluster.ts'

const { peerVersions, dataVersions } = CAPABILITIES
const NEXT: Capabilities = {
  featureLevel: CAPABILITIES.featureLevel,
  peerVersions: { min: peerVersions.max, max: peerVersions.max + 1 },
  dataVersions: { min: dataVersions.max, max: dataVersions.max + 1 },
}

function withNewerFields(message: Uint8Array): Uint8Array {
  return Uint8Array.of(...message, SWIM_VERSION + 1, 0xab)
}

function newerGossip(datagrams: Datagrams): Datagrams {
  return {
    bind: async (address, onPacket) => {
      const socket = await datagrams.bind(address, onPacket)
      return {
        address: socket.address,
        close: () => socket.close(),
        send: (packet, to) => {
          const newer = withNewerFields(packet)
          if (newer.length > PLAIN_BYTES_MAX) return socket.send(packet, to)
          newer.set(new ByteWriter().u32(crc32c(newer.subarray(4))).finish())
          assert.deepEqual(readPacket(newer), readPacket(packet))
          socket.send(newer, to)
        },
      }
    },
  }
}

class Cluster {
  readonly brokers: RunningBroker[] = []
  /** The port and version of every connection so far, such as `data 3`. */
  readonly negotiated = new Set<string>()
  private readonly world: World
  private readonly disks: ReturnType<World['disk']>[]

  constructor(world: World) {
    this.world = world
    this.disks = [0, 1, 2, 3].map(() => world.disk({ latencyMs: 1 }))
  }

  async restart(index: number, capabilities: Capabilities): Promise<void> {
    await this.brokers[index]?.stop()
    const host = brokerHost(index)
    const { ports, disk } = this.world.process(host, this.disks[index], ({ message, fields }) => {
      if (message === 'connected to a broker')
        this.negotiated.add(`${String(fields['port'])} ${String(fields['version'])}`)
    })
    const datagrams = capabilities === NEXT ? newerGossip(ports.datagrams) : ports.datagrams
    this.brokers[index] = await startServer({
      ports: { ...ports, disk, datagrams },
      settings: {
        ...brokerSettings(host, SIZES),
        membership: membershipOf([0], 60_000),
        drainTimeoutMs: 3000,
        capabilities,
      },
      version: '0.0.0',
      hooks: { onFatal: assert.fail },
    })
    await this.pause(6000)
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.clock.after(ms, resolve))
  }

  /** A client that sends its admin calls to the first broker. */
  client(): EastGuardClient {
    const seeds = this.brokers.slice(0, 1).map(({ client }) => `${client.host}:${client.port}`)
    return new EastGuardClient({ seeds }, this.world.process('client').ports)
  }

  async useNewPolicyKey(): Promise<void> {
    await using client = this.client()
    await client.admin().alterTopic('spare', { retentionScope: 'range' })
  }

  assertLevel(expected: Capabilities): void {
    for (const { shards } of this.brokers)
      assert.equal(featureLevel(shards.stateMachineOf(CLUSTER_SHARD).state), expected.featureLevel)
  }

  assertNegotiated(...releases: Capabilities[]): void {
    const all = releases.flatMap((r) => [
      `cluster ${r.peerVersions.max}`,
      `data ${r.dataVersions.max}`,
    ])
    assert.deepEqual(this.negotiated, new Set(all))
  }
}

async function upgrade(cluster: Cluster, old: Capabilities): Promise<void> {
  await cluster.restart(0, NEXT)
  cluster.assertNegotiated(old)
  await assert.rejects(cluster.useNewPolicyKey(), {
    code: 'UNSUPPORTED_VERSION',
    message: /^retention_scope needs feature level 3; .* back: \d, \d$/,
  })
  await cluster.restart(1, NEXT)
  await cluster.restart(1, old)
  await cluster.restart(2, NEXT)
  cluster.assertLevel(old)
  await cluster.restart(1, NEXT)
  cluster.assertLevel(NEXT)
  cluster.assertNegotiated(old, NEXT)
  await cluster.useNewPolicyKey()
  // Neither a rollback nor a new broker of the old release is possible now.
  await assert.rejects(cluster.restart(2, old), { code: 'UNSUPPORTED_VERSION' })
  await cluster.restart(2, NEXT)
  await assert.rejects(cluster.restart(3, old), { code: 'UNSUPPORTED_VERSION' })
}

async function upgradeUnderLoad(cluster: Cluster, old: Capabilities): Promise<void> {
  await Promise.all([0, 1, 2].map((index) => cluster.restart(index, old)))
  await using client = cluster.client()
  await client.admin().createTopic('spare', { policy: { rangeMode: 'fixed' } })
  await client.admin().createTopic('t', {
    policy: {
      partitions: 3,
      ranges: 3,
      rangeMode: 'fixed',
      replicationFactor: 3,
      minInsyncReplicas: 2,
      retentionMs: -1,
    },
  })
  const producer = client.producer({ acks: 'all', deliveryTimeoutMs: 5000 })
  const upgraded = new AbortController()
  const load = async (partition: number): Promise<void> => {
    await using consumer = client.consumer({ topic: 't', partitions: [partition] })
    await producer.send({ topic: 't', partition, value: '0' })
    let count = 0
    for await (const { offset, value } of consumer) {
      assert.deepEqual([offset, Buffer.from(value ?? []).toString()], [count, `${count}`])
      if (upgraded.signal.aborted) break
      await cluster.pause(150)
      await producer.send({ topic: 't', partition, value: `${++count}` })
    }
    assert(count > 100, `only ${count} records were written`)
    let stored = 0
    for await (const { offset } of client.consumer({
      topic: 't',
      partitions: [partition],
      stopAtEnd: true,
    }))
      assert.equal(offset, stored++)
    assert.equal(stored, count + 1)
  }
  await Promise.all([...[0, 1, 2].map(load), upgrade(cluster, old).finally(() => upgraded.abort())])
}

for (let seed = 1; seed <= seedCount(10, 2); seed++) {
  const level = 1 + (seed % (NEXT.featureLevel - 1))
  test(`a rolling upgrade with a rollback fails no write and loses no record (from level ${level}, seed ${seed})`, () => {
    const world = simWorld(seed)
    const cluster = new Cluster(world)
    return driven(world.clock, async () => {
      const deadline = world.clock.after(200_000, () => assert.fail('the test did not finish'))
      await upgradeUnderLoad(cluster, { ...CAPABILITIES, featureLevel: level })
      await Promise.all(cluster.brokers.map((broker) => broker.stop()))
      deadline.cancel()
    })
  })
}

test('a membership sync from a newer release is decoded, ignoring its new fields', () => {
  const answer = { kind: 'sync-refused', reason: 'old-life', boot: 7 } as const
  assert.deepEqual(readSyncAnswer(withNewerFields(writeSyncAnswer(answer))), answer)
})

onCluster(
  'a record of a system topic waits for its feature level',
  { featureLevel: 1 },
  async ({ admin }) => {
    const reset = () => admin.resetOffsets('g', { offset: 0 }, { topic: TOPIC })
    Object.assign(OFFSETS_SECTION, { levelOf: () => 2 })
    await assert.rejects(
      reset().finally(() => Reflect.deleteProperty(OFFSETS_SECTION, 'levelOf')),
      { code: 'UNSUPPORTED_VERSION' },
    )
    assert.deepEqual(await admin.listGroups(), [])
    await reset()
  },
)
