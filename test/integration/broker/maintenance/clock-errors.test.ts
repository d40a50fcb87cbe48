// Retention, compaction and offset expiry under wrong clocks and long outages.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OFFSETS_TOPIC } from '../../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { contentsOf, putPairs, restartAll, TOPIC, withCluster, YEAR_MS } from './support.ts'

async function withClockOff(cluster: Cluster, offMs: number, run: () => Promise<unknown>) {
  cluster.machine().setWall(offMs)
  await run()
  await cluster.sleep(2000)
  cluster.machine().setWall(-offMs)
}

test('retention resumes after a roll under a clock that was a year ahead', () =>
  withCluster({ policy: { retentionMs: 10_000, segmentEntries: 1 } }, async (cluster) => {
    await withClockOff(cluster, YEAR_MS, () => putPairs(cluster, 'a=1'))
    await restartAll(cluster)
    await cluster.sleep(5000)
    assert.equal(await contentsOf(cluster), 'a=1')
    await cluster.sleep(10_000)
    assert.equal(await contentsOf(cluster), '')
  }))

test('retention resumes in an idle range after a split under a clock that was a year ahead', () =>
  withCluster({ policy: { partitions: 2, retentionMs: 10_000 } }, async (cluster) => {
    await putPairs(cluster, 'a=1')
    await withClockOff(cluster, YEAR_MS, () => cluster.admin.splitRange(TOPIC, 0))
    await cluster.sleep(7000)
    assert.equal(await contentsOf(cluster), 'a=1')
    await cluster.sleep(7000)
    assert.equal(await contentsOf(cluster), '')
  }))

test('records written with the clock a year behind are not expired early once it is corrected', () =>
  withCluster({ policy: { retentionMs: 20_000, segmentEntries: 1 } }, async (cluster) => {
    await withClockOff(cluster, -YEAR_MS, async () => {
      await restartAll(cluster)
      await putPairs(cluster, 'a=1')
    })
    await restartAll(cluster)
    await cluster.sleep(10_000)
    assert.equal(await contentsOf(cluster), 'a=1')
    await cluster.sleep(15_000)
    assert.equal(await contentsOf(cluster), '')
  }))

test('retention resumes when a clock that fell a year behind is corrected after a restart', () =>
  withCluster({ policy: { retentionMs: 20_000, segmentEntries: 1 } }, async (cluster) => {
    await putPairs(cluster, 'a=1')
    await withClockOff(cluster, -YEAR_MS, async () => {
      await cluster.sleep(6000)
      await restartAll(cluster)
    })
    assert.equal(await contentsOf(cluster), 'a=1')
    await cluster.sleep(25_000)
    assert.equal(await contentsOf(cluster), '')
  }))

test('compaction resumes after a roll under a clock that was a year ahead', () =>
  withCluster(
    { policy: { cleanupPolicy: 'compact', minCompactionLagMs: 3000, segmentEntries: 1 } },
    async (cluster) => {
      await withClockOff(cluster, YEAR_MS, () => putPairs(cluster, 'a=1 a=2'))
      await cluster.sleep(7000)
      assert.equal(await contentsOf(cluster), 'a=2')
    },
  ))

const TOMBSTONES = { policy: { cleanupPolicy: 'compact', deleteRetentionMs: 10_000 } } as const

async function compactTombstone(cluster: Cluster): Promise<void> {
  await putPairs(cluster, 'a=1 a b=2')
  await cluster.admin.compactTopic(TOPIC)
}

async function assertTombstoneGoesLater(cluster: Cluster): Promise<void> {
  await cluster.sleep(7000)
  assert.equal(await contentsOf(cluster), 'a b=2')
  await cluster.sleep(8000)
  assert.equal(await contentsOf(cluster), 'b=2')
}

test('a tombstone expires after compaction under a clock that was a year ahead', () =>
  withCluster(TOMBSTONES, async (cluster) => {
    await withClockOff(cluster, YEAR_MS, () => compactTombstone(cluster))
    await assertTombstoneGoesLater(cluster)
  }))

test('a tombstone that expired during an outage stays readable after it', () =>
  withCluster(TOMBSTONES, async (cluster) => {
    await compactTombstone(cluster)
    await restartAll(cluster, 60_000)
    await assertTombstoneGoesLater(cluster)
  }))

const OFFSETS = { settings: { offsetsRetentionMs: 20_000 } }

/** Only the retention of offsets keeps such a group. */
async function commitBeforeStart({ admin, client }: Cluster): Promise<void> {
  await admin.resetOffsets('g', { offset: 0 }, { topic: TOPIC })
  await client.producer().send({ topic: TOPIC, value: 'removed' })
  await admin.deleteRecords(TOPIC, 'latest')
}

async function assertGroupExpiresLater(cluster: Cluster): Promise<void> {
  await cluster.sleep(18_000)
  assert.equal((await cluster.admin.listGroups()).length, 1)
  await cluster.sleep(10_000)
  assert.deepEqual(await cluster.admin.listGroups(), [])
}

test('committed offsets get a full retention period after an outage longer than that period', () =>
  withCluster(OFFSETS, async (cluster) => {
    await commitBeforeStart(cluster)
    await restartAll(cluster, 60_000)
    await assertGroupExpiresLater(cluster)
  }))

test('committed offsets expire after a commit under a clock that was a year ahead', () =>
  withCluster(OFFSETS, async (cluster) => {
    await withClockOff(cluster, YEAR_MS, () => commitBeforeStart(cluster))
    await assertGroupExpiresLater(cluster)
  }))

test('committed offsets survive a long outage during which only their leader stayed up [long]', () =>
  withCluster({ ...OFFSETS, brokers: 3 }, async (cluster) => {
    await commitBeforeStart(cluster)
    const { ranges } = await cluster.admin.describeTopic(OFFSETS_TOPIC)
    const leader = ranges[0]?.segments.at(-1)?.replicas[0]
    for (const machine of cluster.machines)
      if (machine.nodeId !== leader) machine.kill({ keepUnsynced: false }, 50_000, 'crashes')
    await cluster.sleep(65_000)
    assert.equal((await cluster.admin.listGroups()).length, 1)
    await cluster.until('expiry', async () => (await cluster.admin.listGroups()).length === 0)
  }))

const DAY_MS = 86_400_000
const WEEKLY = { retentionMs: 7 * DAY_MS, segmentEntries: 1 }

async function restartAndExpect(cluster: Cluster, contents: string, alerts: readonly string[]) {
  await restartAll(cluster)
  await cluster.sleep(7000)
  assert.equal(await contentsOf(cluster), contents)
  assert.deepEqual(
    (await cluster.admin.listAlerts()).map(({ name }) => name),
    alerts,
  )
}

test('a lone broker that starts 30 days ahead, twice, keeps its records and raises an alert', () =>
  withCluster({ policy: WEEKLY }, async (cluster) => {
    await putPairs(cluster, 'a=1')
    await cluster.sleep(2000)
    await withClockOff(cluster, 30 * DAY_MS, async () => {
      await restartAndExpect(cluster, 'a=1', ['RetentionHeld'])
      await restartAndExpect(cluster, 'a=1', ['RetentionHeld'])
    })
    assert.deepEqual(await cluster.admin.listAlerts(), [])
  }))

test('the hold after a gap ends by itself, and the confirmed time outlasts a restart', () =>
  withCluster({ policy: WEEKLY, settings: { clockGapHoldMs: 15_000 } }, async (cluster) => {
    await putPairs(cluster, 'a=1')
    await cluster.sleep(2000)
    cluster.machine().setWall(30 * DAY_MS)
    await restartAndExpect(cluster, 'a=1', ['RetentionHeld'])
    await cluster.sleep(15_000)
    assert.equal(await contentsOf(cluster), '')
    await cluster.admin.alterTopic(TOPIC, { retentionMs: 3000 })
    await putPairs(cluster, 'b=2')
    await restartAndExpect(cluster, '', [])
  }))

test('a start without a hold confirms the gap', () =>
  withCluster({ policy: WEEKLY, settings: { clockGapHoldMs: 0 } }, async (cluster) => {
    await putPairs(cluster, 'a=1')
    await cluster.sleep(2000)
    cluster.machine().setWall(30 * DAY_MS)
    await restartAndExpect(cluster, '', [])
  }))

test('records that are written during the hold expire on time, and the alert ends with the last held one', () =>
  withCluster({ policy: { retentionMs: 20_000, segmentEntries: 1 } }, async (cluster) => {
    await putPairs(cluster, 'a=1')
    await cluster.sleep(2000)
    cluster.machine().setWall(30 * DAY_MS)
    await restartAndExpect(cluster, 'a=1', ['RetentionHeld'])
    await cluster.sleep(10_000)
    await putPairs(cluster, 'b=2')
    await cluster.sleep(15_000)
    assert.equal(await contentsOf(cluster), 'b=2')
    await cluster.sleep(10_000)
    assert.equal(await contentsOf(cluster), '')
    assert.deepEqual(await cluster.admin.listAlerts(), [])
  }))

test('a second gap during the hold does not expire what was written after the first', () =>
  withCluster({ policy: WEEKLY }, async (cluster) => {
    await cluster.sleep(2000)
    cluster.machine().setWall(30 * DAY_MS)
    await restartAll(cluster)
    await putPairs(cluster, 'a=1')
    await cluster.sleep(2000)
    cluster.machine().setWall(30 * DAY_MS)
    await restartAndExpect(cluster, 'a=1', ['RetentionHeld'])
  }))
