// A rolling upgrade from the previous feature level, with imagined newer protocol versions, on
// whole brokers under load in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32c } from '../../../src/base/checksum.ts'
import { ByteWriter } from '../../../src/base/cursor.ts'
import { CAPABILITIES, type Capabilities } from '../../../src/broker/capabilities.ts'
import { featureLevel } from '../../../src/core/metadata/features.ts'
import { OFFSETS_SECTION } from '../../../src/core/offsets/offset-store.ts'
import { CLUSTER_SHARD } from '../../../src/model/cluster/shards.ts'
import type { Datagrams } from '../../../src/ports/datagrams.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { membershipOf } from '../../../src/sim/settings.ts'
import { PLAIN_BYTES_MAX, readPacket } from '../../../src/wire/swim/packet.ts'
import { readSyncAnswer, writeSyncAnswer } from '../../../src/wire/swim/sync.ts'
import { SWIM_VERSION } from '../../../src/wire/swim/version.ts'
import { readAll } from '../../support/client/read.ts'
import { seedCount } from '../../support/seed-count.ts'
import { unsecured } from '../../support/setups.ts'
import { shutDown, simulate } from '../../support/simulate.ts'
import { TOPIC, withCluster } from '../broker/maintenance/support.ts'

const { peerVersions, dataVersions } = CAPABILITIES
const PREVIOUS_LEVEL = CAPABILITIES.featureLevel - 1
const NEXT: Capabilities = {
  featureLevel: CAPABILITIES.featureLevel,
  peerVersions: { min: peerVersions.max, max: peerVersions.max + 1 },
  dataVersions: { min: dataVersions.max, max: dataVersions.max + 1 },
}

/** The fields of the version in between. */
const NO_SERVERS = [0, 0]

function withNewerFields(message: Uint8Array): Uint8Array {
  return Uint8Array.of(...message, SWIM_VERSION + 2, ...NO_SERVERS, 0xab)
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

async function restartAs(
  cluster: Cluster,
  broker: number,
  capabilities: Capabilities,
): Promise<void> {
  await cluster.start(broker, {
    settings: { capabilities },
    ports: ({ datagrams }) => (capabilities === NEXT ? { datagrams: newerGossip(datagrams) } : {}),
  })
  await cluster.sleep(6000)
}

function assertLevel({ brokers }: Cluster, expected: Capabilities): void {
  for (const { shards } of brokers)
    assert.equal(featureLevel(shards.stateMachineOf(CLUSTER_SHARD).state), expected.featureLevel)
}

/** Checks the port and version of every connection so far. */
function assertNegotiated({ logs }: Cluster, ...releases: Capabilities[]): void {
  const negotiated = logs
    .filter(({ message }) => message === 'connected to a broker')
    .map(({ fields }) => `${String(fields['port'])} ${String(fields['version'])}`)
  const all = releases.flatMap((r) => [
    `cluster ${r.peerVersions.max}`,
    `data ${r.dataVersions.max}`,
  ])
  assert.deepEqual(new Set(negotiated), new Set(all))
}

async function upgrade(cluster: Cluster, old: Capabilities): Promise<void> {
  await restartAs(cluster, 0, NEXT)
  assertNegotiated(cluster, old)
  await restartAs(cluster, 1, NEXT)
  await restartAs(cluster, 1, old)
  await restartAs(cluster, 2, NEXT)
  assertLevel(cluster, old)
  await restartAs(cluster, 1, NEXT)
  assertLevel(cluster, NEXT)
  assertNegotiated(cluster, old, NEXT)
  // Neither a rollback nor a new broker of the old release is possible now.
  await assert.rejects(restartAs(cluster, 2, old), { code: 'UNSUPPORTED_VERSION' })
  await restartAs(cluster, 2, NEXT)
  await assert.rejects(restartAs(cluster, 3, old), { code: 'UNSUPPORTED_VERSION' })
}

async function upgradeUnderLoad(cluster: Cluster, old: Capabilities): Promise<void> {
  await Promise.all([0, 1, 2].map((index) => restartAs(cluster, index, old)))
  await using client = cluster.connect()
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
      await cluster.sleep(150)
      await producer.send({ topic: 't', partition, value: `${++count}` })
    }
    assert(count > 100, `only ${count} records were written`)
    let stored = 0
    for (const { offset } of await readAll(client, 't', { partitions: [partition] }))
      assert.equal(offset, stored++)
    assert.equal(stored, count + 1)
  }
  await Promise.all([...[0, 1, 2].map(load), upgrade(cluster, old).finally(() => upgraded.abort())])
}

for (let seed = 1; seed <= seedCount(10, 2); seed++) {
  test(`a rolling upgrade with a rollback fails no write and loses no record (seed ${seed}) [long]`, () => {
    const setup = { seed, deadlineMs: 200_000 }
    return simulate(unsecured(0, { drainTimeoutMs: 3000 }), setup, async (cluster) => {
      await upgradeUnderLoad(cluster, { ...CAPABILITIES, featureLevel: PREVIOUS_LEVEL })
      await shutDown(cluster)
    })
  })
}

test('a membership sync from a newer release is decoded, ignoring its new fields', () => {
  const answer = { kind: 'sync-refused', reason: 'old-life', boot: 7 } as const
  assert.deepEqual(readSyncAnswer(withNewerFields(writeSyncAnswer(answer))), answer)
})

test('a record of a system topic waits for its feature level', () =>
  withCluster({ featureLevel: PREVIOUS_LEVEL }, async ({ admin }) => {
    const reset = () => admin.resetOffsets('g', { offset: 0 }, { topic: TOPIC })
    Object.assign(OFFSETS_SECTION, { levelOf: () => CAPABILITIES.featureLevel })
    await assert.rejects(
      reset().finally(() => Reflect.deleteProperty(OFFSETS_SECTION, 'levelOf')),
      { code: 'UNSUPPORTED_VERSION' },
    )
    assert.deepEqual(await admin.listGroups(), [])
    await reset()
  }))

test('a new cluster has the newest level before a second broker registers, which could hold it down', () =>
  simulate(unsecured(0), async (cluster) => {
    const started = cluster.startAll(3, {
      settings: { membership: membershipOf([0, 1, 2], 60_000) },
    })
    const registry = () =>
      cluster.machines
        .map(({ shards }) => shards?.stateMachineOf(CLUSTER_SHARD).state)
        .find((state) => state !== undefined && state.nodes.size > 1)
    while (registry() === undefined) await cluster.sleep(1)
    assert.equal(featureLevel(registry() ?? assert.fail()), CAPABILITIES.featureLevel)
    await started
  }))
