// Retention and the compaction lag on whole brokers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EarlyRollBudget } from '../../../../src/broker/range/segment-limits.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { readAll } from '../../../support/client/read.ts'
import {
  contentsOf,
  gaugesOf,
  holdNext,
  putPairs,
  restartAll,
  segmentsIn,
  TOPIC,
  withCluster,
} from './support.ts'

/** Writes records of 1 KiB in batches of ten, to each partition in turn. Keys count the records. */
async function fill(cluster: Cluster, from: number, to: number, partitions = 1): Promise<void> {
  await using producer = cluster.client.producer({ codec: 'none' })
  for (let n = from; n < to; n += 10) {
    const partition = Math.floor(n / 10) % partitions
    await producer.sendBatch(
      Array.from({ length: Math.min(10, to - n) }, (_, i) => {
        return { topic: TOPIC, partition, key: String(n + i), value: new Uint8Array(1024) }
      }),
    )
  }
}

/** With its key, framing and share of the batch header, a record has less than 1,050 bytes. */
async function assertKept(cluster: Cluster, written: number, limit: number, factorMax: number) {
  const keys = new Set(
    (await readAll(cluster.client, TOPIC)).map(({ key }) => Number(key?.toString())),
  )
  for (let n = written - Math.floor(limit / 1050); n < written; n++)
    assert.ok(keys.has(n), `record ${n} of ${written} is gone; ${keys.size} are left`)
  assert.ok(keys.size * 1024 <= factorMax * limit, `${keys.size} records are left`)
}

test('retention_bytes keeps at least the limit and at most 30% more, also across a restart [long]', () =>
  withCluster({ policy: { retentionBytes: 4 * MIB } }, async (cluster) => {
    await fill(cluster, 0, 4210)
    await restartAll(cluster)
    await fill(cluster, 4210, 4211)
    await cluster.sleep(3000)
    await assertKept(cluster, 4211, 4 * MIB, 1.3)
    await fill(cluster, 4211, 12_000)
    await cluster.sleep(3000)
    await assertKept(cluster, 12_000, 4 * MIB, 1.3)
  }))

test('retention_bytes keeps the newest records of all ranges across a split and a fail-over [long]', () =>
  withCluster(
    { brokers: 4, policy: { partitions: 4, retentionBytes: 2 * MIB } },
    async (cluster) => {
      await fill(cluster, 0, 1500, 4)
      await cluster.admin.splitRange(TOPIC, 0)
      await fill(cluster, 1500, 2500, 4)
      await cluster.sleep(3000)
      await assertKept(cluster, 2500, 2 * MIB, 1.6)
      const leader = (await segmentsIn(cluster)).at(-1)?.replicas[0]
      cluster.machine(cluster.indexOf(leader)).kill({ keepUnsynced: false }, 1000, 'crashes')
      await fill(cluster, 2500, 5000, 4)
      await cluster.sleep(10_000)
      await assertKept(cluster, 5000, 2 * MIB, 1.6)
    },
  ))

test('the early roll budget allows a burst of 32 rolls, then one per second', () => {
  const budget = new EarlyRollBudget()
  const taken = (fromMs: number, toMs: number): number =>
    Array.from({ length: toMs - fromMs }, (_, i) => budget.take(fromMs + i)).filter(Boolean).length
  assert.deepEqual([taken(0, 100), taken(100, 10_100), taken(60_000, 60_100)], [32, 10, 32])
})

test('sustained writes under a small size limit roll at most once a second after the burst', () =>
  withCluster({ policy: { retentionBytes: MIB } }, async (cluster) => {
    const producer = cluster.client.producer({ codec: 'none' })
    const startMs = cluster.now
    for (let n = 0; n < 48; n++)
      await producer.send({ topic: TOPIC, value: new Uint8Array(MIB / 4) })
    const seconds = (cluster.now - startMs) / 1000
    const rolls = ((await segmentsIn(cluster)).at(-1)?.segment ?? 0) - 1
    assert.ok(
      seconds < 10 && rolls >= 32 && rolls <= 33 + seconds,
      `${rolls} rolls in ${seconds} s`,
    )
  }))

for (const brokers of [1, 3]) {
  test(`lowering retention_ms purges the open segment (${brokers} brokers)`, () =>
    withCluster({ brokers }, async (cluster) => {
      await putPairs(cluster, 'a=1')
      await cluster.sleep(3000)
      await cluster.admin.alterTopic(TOPIC, { retentionMs: 1000 })
      await cluster.sleep(3500)
      assert.equal(await contentsOf(cluster), '')
      const segments = await segmentsIn(cluster)
      await cluster.sleep(5000)
      assert.deepEqual(await segmentsIn(cluster), segments, 'an empty segment does not roll')
    }))

  test(`records expire after a restart without a write (${brokers} brokers)`, () =>
    withCluster({ brokers, policy: { retentionMs: 10_000 } }, async (cluster) => {
      await putPairs(cluster, 'a=1')
      await restartAll(cluster)
      await cluster.sleep(6000)
      assert.equal(await contentsOf(cluster), 'a=1')
      await cluster.sleep(20_000)
      assert.equal(await contentsOf(cluster), '')
    }))
}

const LAG_SETUP = { brokers: 3, settings: { retentionCheckMs: 30_000 } }
const COMPACTED = { cleanupPolicy: 'compact', minCleanableRatio: 1 } as const

test('max_compaction_lag_ms erases a value in time, whatever the check interval and dirty ratio', () =>
  withCluster(
    { ...LAG_SETUP, policy: { ...COMPACTED, partitions: 2, maxCompactionLagMs: 2000 } },
    async (cluster) => {
      await putPairs(cluster, 'kept=1 a=secret')
      for (const step of ['plain', 'split']) {
        await putPairs(cluster, 'a=secret a')
        if (step === 'split') await cluster.admin.splitRange(TOPIC, 0)
        await cluster.sleep(2000)
        assert.equal(await contentsOf(cluster), 'kept=1 a', step)
      }
      const segments = await segmentsIn(cluster)
      await cluster.sleep(10_000)
      assert.deepEqual(await segmentsIn(cluster), segments, 'a clean topic is left alone')
    },
  ))

test('max_compaction_lag_ms applies to earlier records, and respects min_compaction_lag_ms', () =>
  withCluster(
    { ...LAG_SETUP, policy: { ...COMPACTED, minCompactionLagMs: 4000 } },
    async (cluster) => {
      await putPairs(cluster, 'a=1 a=2')
      await assert.rejects(cluster.admin.alterTopic(TOPIC, { maxCompactionLagMs: 3999 }), {
        code: 'INVALID_POLICY',
        message: /at least min_compaction_lag_ms, 4000/,
      })
      await cluster.admin.alterTopic(TOPIC, { maxCompactionLagMs: 6000 })
      await cluster.sleep(4000)
      assert.equal(await contentsOf(cluster), 'a=1 a=2')
      await cluster.sleep(2000)
      assert.equal(await contentsOf(cluster), 'a=2')
    },
  ))

test('a missed max_compaction_lag_ms shows in a metric and an alert, and compaction catches up [long]', () =>
  withCluster(
    { ...LAG_SETUP, policy: { ...COMPACTED, maxCompactionLagMs: 2000 } },
    async (cluster) => {
      const delaySeconds = () =>
        Math.max(...gaugesOf(cluster, 'eastguard_compaction_delay_seconds'))
      await putPairs(cluster, 'a=secret a')
      cluster.machines[2]?.kill({ keepUnsynced: false }, 60_000, 'crashes')
      await cluster.sleep(55_000)
      const alerts = await cluster.admin.listAlerts()
      assert.ok(
        alerts.some(({ name, state }) => name === 'CompactionOverdue' && state === 'firing'),
      )
      assert.equal(await contentsOf(cluster), 'a=secret a')
      assert.ok(delaySeconds() > 40 && delaySeconds() < 60, `${delaySeconds()} s`)
      await cluster.until('compaction', async () => (await contentsOf(cluster)) === 'a', 20_000)
      await cluster.sleep(100)
      assert.equal(delaySeconds(), 0)
    },
  ))

test('the compaction delay metric rises while a topic waits for the job of another topic', () =>
  withCluster({ policy: { ...COMPACTED, maxCompactionLagMs: 2000 } }, async (cluster) => {
    const commit = holdNext('CommitCompaction')
    await cluster.admin.createTopic('slow', {
      policy: { partitions: 1, cleanupPolicy: 'compact', segmentEntries: 1 },
    })
    await cluster.client.producer().send({ topic: 'slow', key: 'k', value: 'v' })
    await cluster.until('the job', () => commit.isHeld)
    await putPairs(cluster, 'a=secret a')
    await cluster.sleep(10_000)
    const [delaySeconds = 0] = gaugesOf(cluster, 'eastguard_compaction_delay_seconds')
    assert.ok(delaySeconds > 6, `${delaySeconds} s`)
    commit.release()
    await cluster.sleep(500)
    assert.equal(await contentsOf(cluster), 'a')
  }))

test('max_compaction_lag_ms holds in the right half of a compacted range that was split', () =>
  withCluster(
    { ...LAG_SETUP, policy: { ...COMPACTED, partitions: 2, maxCompactionLagMs: 2000 } },
    async (cluster) => {
      await putPairs(cluster, 'kept=1')
      await cluster.sleep(3000)
      await cluster.admin.splitRange(TOPIC, 0)
      const [left, right] = (await segmentsIn(cluster)).slice(-2)
      assert.notEqual(left?.replicas[0], right?.replicas[0])
      const values = ['secret', null]
      await cluster.client
        .producer()
        .sendBatch(values.map((value) => ({ topic: TOPIC, partition: 1, key: 'a', value })))
      await cluster.sleep(2000)
      assert.doesNotMatch(await contentsOf(cluster), /secret/)
    },
  ))

test('a compaction job stopped by a full disk is retried within max_compaction_lag_ms', () =>
  withCluster({ policy: { ...COMPACTED, maxCompactionLagMs: 6000 } }, async (cluster) => {
    await putPairs(cluster, 'a=secret a')
    cluster.machine().fill(200_000)
    await cluster.sleep(7000)
    assert.equal(await contentsOf(cluster), 'a=secret a')
    cluster.machine().clearFaults()
    await cluster.sleep(6000)
    assert.equal(await contentsOf(cluster), 'a')
  }))

test('equal minimum and maximum compaction lags roll the segment twenty times per lag period', () =>
  withCluster(
    { policy: { ...COMPACTED, minCompactionLagMs: 100_000, maxCompactionLagMs: 100_000 } },
    async (cluster) => {
      for (let n = 0; n < 60; n++) await putPairs(cluster, 'a=1').then(() => cluster.sleep(200))
      assert.equal((await segmentsIn(cluster)).length, 3)
    },
  ))
