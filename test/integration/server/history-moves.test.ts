import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SEGMENT_TIMING } from '../../../src/core/segment/types.ts'
import type { Cluster, Settings } from '../../../src/sim/cluster.ts'
import { membershipOf, SMALL_FILES } from '../../../src/sim/settings.ts'
import { assertEnded, runCli } from '../../support/cli/simulated.ts'
import { readAll } from '../../support/client/read.ts'
import { SLOW_HEARTBEATS } from '../../support/setups.ts'
import { alertOf, simulate, type TestSetup } from '../../support/simulate.ts'
import { background } from '../broker/repair/support.ts'
import { untilCaughtUp } from './zones.ts'

const SEGMENTS = 30
const RESERVE_BYTES = 1_000_000
const RECORD = { topic: 't', value: 'x'.repeat(70_000) }

/** The first three brokers hold the history. `zones` has a letter for each broker, or none. */
function withHistory(
  zones: string,
  changes: Settings,
  body: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const settings = (broker: number): Settings => ({
    ...SMALL_FILES,
    walFileBytes: 131_072,
    walFilesMax: 3,
    journalFileBytes: 131_072,
    reserveBytes: RESERVE_BYTES,
    displayName: `broker-${broker}`,
    metadataShards: 1,
    metadataTiming: SLOW_HEARTBEATS,
    leaseSyncMs: 500,
    membership: { ...membershipOf([0, 1, 2], 3000), rackLabel: zones.charAt(broker) },
    ...changes,
  })
  return simulate({ settings, deadlineMs: 1_200_000 }, async (cluster) => {
    await untilCaughtUp(cluster)
    await cluster.admin.createTopic('t', {
      policy: { partitions: 1, replicationFactor: 3, segmentEntries: 1 },
    })
    const producer = cluster.client.producer({ codec: 'none' })
    for (let i = 0; i < SEGMENTS; i++) await producer.send(RECORD)
    await cluster.sleep(3000)
    await body(cluster)
    assert.ok((await readAll(cluster.client, 't')).length >= SEGMENTS)
  })
}

async function heldBy(cluster: Cluster, broker: number): Promise<number> {
  const { ranges } = await cluster.admin.describeTopic('t')
  const { nodeId } = cluster.broker(broker)
  const history = ranges
    .flatMap(({ segments }) => segments)
    .filter(({ endEntry = 0 }) => endEntry > 0)
  return history.slice(0, SEGMENTS).filter(({ replicas }) => replicas.includes(nodeId)).length
}

async function fill(cluster: Cluster, ...brokers: number[]): Promise<void> {
  for (const broker of brokers) cluster.machine(broker).fill(RESERVE_BYTES - 1)
  await cluster.sleep(8000)
}

test('three full disks take writes again once a broker is added', () =>
  withHistory('', {}, async (cluster) => {
    await fill(cluster, 0, 1, 2)
    const written = cluster.client.producer().send(RECORD)
    await cluster.sleep(2000)
    assertEnded(
      await runCli(cluster, 'health'),
      1,
      /DiskFull .*critical.*refuses writes; .* add one/,
    )
    await cluster.start(3)
    await written
    await cluster.until(async () => (await alertOf(cluster, 'DiskFull')) === undefined)
    await cluster.sleep(15_000)
    const kept = await Promise.all([0, 1, 2].map((broker) => heldBy(cluster, broker)))
    assert.ok(
      kept.every((count) => count >= 20 && count <= 26),
      kept.join(),
    )
  }))

test('segments leave a full disk only for a broker of its zone, which the alert names [long]', () =>
  withHistory('abcba', { reserveBytes: 100_000 }, async (cluster) => {
    await cluster.start(3)
    cluster.machine(0).fill(300_000)
    await cluster.sleep(20_000)
    assert.match((await alertOf(cluster, 'DiskFilling')) ?? '', /add one in zone a$/)
    await cluster.start(4)
    await cluster.until(async () => (await alertOf(cluster, 'DiskFilling')) === undefined)
    assert.deepEqual(await Promise.all([1, 2, 3].map((broker) => heldBy(cluster, broker))), [
      SEGMENTS,
      SEGMENTS,
      0,
    ])
  }))

test('no segment leaves a full disk without auto_balance [long]', () =>
  withHistory('', { autoBalance: false, reserveBytes: 100_000 }, async (cluster) => {
    await cluster.start(3)
    cluster.machine(0).fill(300_000)
    await cluster.sleep(20_000)
    assert.match((await alertOf(cluster, 'DiskFilling')) ?? '', /auto_balance is off/)
    assert.equal(await heldBy(cluster, 3), 0)
  }))

test('a decommission is refused until the records fit, and then shows its progress', () =>
  withHistory('', { repairBytesPerSecond: 70_000 }, async (cluster) => {
    await cluster.start(3)
    await untilCaughtUp(cluster)
    cluster.machine(3).fill(RESERVE_BYTES + 1_000_000)
    await cluster.sleep(16_000)
    assertEnded(
      await runCli(cluster, 'health'),
      0,
      /at least 1\.\d MiB of its records would not fit/,
    )
    const line = 'decommission-broker broker-2 --yes --timeout 18'
    assertEnded(await runCli(cluster, line), 1, /would not fit on the other disks/)
    assert.equal(await heldBy(cluster, 3), 0)
    cluster.machine(3).setFull(false)
    await cluster.sleep(5000)
    const progress = /iB left to move at \d\d\.\d KiB\/s, about \d\d s/
    assertEnded(await runCli(cluster, line), 1, progress)
    assertEnded(await runCli(cluster, 'describe-cluster'), 0, progress)
    const health = await runCli(cluster, 'health')
    assertEnded(health, 0, progress)
    assert.doesNotMatch(health.err, /--undo/)
  }))

test('a decommission outlasts its default time-out while segments move [long]', () =>
  withHistory('', { repairBytesPerSecond: 35_000 }, async (cluster) => {
    await cluster.start(3)
    await untilCaughtUp(cluster)
    const onNote = (note: string): unknown => note.startsWith('removed') && cluster.stop(2)
    const [clockRate, startMs] = [150, cluster.now]
    const ran = await runCli(cluster, 'decommission-broker broker-2 --yes', { clockRate, onNote })
    assertEnded(ran, 0, /is decommissioned/)
    assert.ok(clockRate * (cluster.now - startMs) > 2 * 3_600_000)
  }))

test('a repair that lacks room says so, and continues on a larger disk [long]', () =>
  withHistory(
    '',
    { segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 3000 } },
    async (cluster) => {
      await cluster.start(3)
      await untilCaughtUp(cluster)
      cluster.machine(3).fill(RESERVE_BYTES + 1_500_000)
      await cluster.stop(2)
      await cluster.sleep(150_000)
      assert.match((await alertOf(cluster, 'UnderReplicated')) ?? '', /waiting for disk space/)
      assert.ok((await heldBy(cluster, 3)) >= 10)
      await cluster.client.producer().send(RECORD)
      assert.equal(await alertOf(cluster, 'DiskFull'), undefined)
      cluster.machine(3).setFull(false)
      await cluster.until(async () => (await heldBy(cluster, 2)) === 0)
    },
  ))

test('a broker that has no room for what it missed catches up, but is not counted as a copy [long]', () =>
  withHistory('', {}, async (cluster) => {
    await cluster.stop(2)
    const producer = cluster.client.producer({ codec: 'none' })
    for (let i = 0; i < 10; i++) await producer.send(RECORD)
    cluster.machine(2).fill(RESERVE_BYTES + 400_000)
    await cluster.start(2)
    await untilCaughtUp(cluster)
    assert.ok((await cluster.admin.describeMoves()).bytesWithoutRoom > 0)
    assert.match((await alertOf(cluster, 'UnderReplicated')) ?? '', /waiting for disk space/)
  }))

test('the wait after a clean stop lasts 15 minutes, though all other brokers restart [long]', () =>
  withHistory('', {}, async (cluster) => {
    await cluster.start(3)
    await untilCaughtUp(cluster)
    await cluster.stop(2)
    const stoppedMs = cluster.now
    for (const broker of [0, 1, 3]) {
      await cluster.sleep(10_000)
      await cluster.start(broker)
    }
    await cluster.sleep(stoppedMs + 890_000 - cluster.now)
    assert.equal(await heldBy(cluster, 3), 0)
    await cluster.sleep(20_000)
    assert.equal(await heldBy(cluster, 3), SEGMENTS)
  }))

test('the failure of a broker without any history also ends that wait [long]', () =>
  withHistory('', {}, async (cluster) => {
    for (const broker of [3, 4]) await cluster.start(broker)
    await untilCaughtUp(cluster)
    await cluster.stop(2)
    await cluster.sleep(15_000)
    cluster.kill(4)
    await cluster.sleep(90_000)
    assert.equal(await heldBy(cluster, 3), SEGMENTS)
  }))

/** With several shard leaders, all survivors receive copies at the same time. */
const FOUR_BROKERS: TestSetup = {
  brokers: 4,
  warmUpMs: 8000,
  settings: (broker) => ({
    ...SMALL_FILES,
    displayName: `broker-${broker}`,
    metadataShards: 4,
    metadataTiming: SLOW_HEARTBEATS,
    repairBytesPerSecond: 30_000,
    segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 15_000 },
  }),
}

for (const [when, downMs] of [
  ['before', 12_000],
  ['during', 27_000],
] as const) {
  test(`a dead broker of four is removed at once ${when} its repair, so few copies are read [long]`, () =>
    simulate(FOUR_BROKERS, async (cluster) => {
      const producer = cluster.client.producer({ codec: 'none' })
      for (const topic of 'abcdefghijkl') {
        const policy = { partitions: 1, replicationFactor: 3, segmentEntries: 1 }
        await cluster.admin.createTopic(topic, { policy })
        for (let i = 0; i < 6; i++) await producer.send({ ...RECORD, topic })
      }
      await cluster.sleep(3000)
      cluster.kill(2)
      await cluster.sleep(downMs)
      const total = async (kind: string): Promise<number> => {
        let sum = 0
        for (const broker of [0, 1, 3])
          sum += await background(cluster.machine(broker), 'bytes_total', `kind="${kind}"`)
        return sum
      }
      const before = await total('digest')
      const ran = await runCli(cluster, 'decommission-broker broker-2 --yes')
      assertEnded(ran, 0, /is decommissioned/)
      const share = ((await total('digest')) - before) / (await total('repair'))
      assert.ok(share < 0.2, `${share}`)
    }))
}

test('tiny segments give no estimate of the time that large ones will take', () =>
  withHistory('', { repairBytesPerSecond: 5000 }, async (cluster) => {
    await cluster.client.producer().send({ topic: 't', value: 'tiny' })
    await cluster.start(3)
    await untilCaughtUp(cluster)
    await cluster.admin.setBrokerRole(cluster.broker(2).nodeId, 'draining')
    const rate = async () => (await cluster.admin.describeMoves()).bytesPerSecond
    await cluster.until(async () => (await rate()) > 0, 200_000)
    assert.ok((await rate()) > 300, `${await rate()} B/s`)
  }))
