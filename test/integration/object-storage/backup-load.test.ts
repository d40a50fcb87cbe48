// Ordinary load does not make a backup inconsistent.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forEachConcurrently } from '../../../src/base/concurrently.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { repeating } from '../../support/repeating.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { allowTransactions } from './backup-support.ts'
import { valuesOf, withStore } from './support.ts'

const ONE = { policy: { partitions: 1 } }
const names = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`)

async function backUpAtFirstAttempt(c: Cluster): Promise<void> {
  const { isConsistent, warnings } = await c.admin.backup()
  const failures = c.logs.filter(({ message }) => message.includes('could not use its cut')).length
  assert.deepEqual(
    { isConsistent, warnings, failures },
    { isConsistent: true, warnings: [], failures: 0 },
  )
}

test('expired tombstones wait for a backup, which has whole transactions [long]', () =>
  simulate(withStore({ uploadBytesPerSecond: 20_000 }), async (c) => {
    await allowTransactions(c)
    await c.admin.createTopic('log', ONE)
    await c.admin.createTopic('table', {
      policy: { partitions: 1, cleanupPolicy: 'compact', deleteRetentionMs: 1000, segmentMs: 1000 },
    })
    const producer = c.client.producer({ transactionalId: 'tx', codec: 'none' })
    const stop = repeating(async (round) => {
      const value = `${round}`.padStart(5, '0')
      await producer.transaction(async (tx) => {
        await tx.send({ topic: 'log', key: ''.padEnd(4000), value })
        await tx.send({ topic: 'table', key: value, value: null })
        await tx.send({ topic: 'table', key: 'latest', value })
      })
      await c.sleep(200)
    })
    await c.sleep(5000)
    await backUpAtFirstAttempt(c)
    await stop()
    for (const topic of ['log', 'table']) await c.admin.restore({ topic, newName: `${topic}-copy` })
    const table = await valuesOf(c.client, 'table-copy')
    assert.equal(table.at(-1), (await valuesOf(c.client, 'log-copy')).at(-1))
    await c.until('the tombstones go', async () => (await valuesOf(c.client, 'table')).length === 1)
  }))

const SMALL_KEY_MAP = withStore(
  { uploadBytesPerSecond: 20_000 },
  { compaction: { memoryBytes: 1024, bytesPerSecond: 50_000 } },
)

const jobsIn = (c: Cluster): number =>
  c.logs.filter(({ message }) => message === 'compacted segments').length

/** Fills a topic whose compaction takes dozens of jobs, and one whose upload takes 10 s. */
async function startManyPasses(c: Cluster, maxCompactionLagMs: number): Promise<void> {
  await c.admin.createTopic('log', ONE)
  await c.admin.createTopic('table', {
    policy: { partitions: 1, cleanupPolicy: 'compact', segmentMs: 1000, maxCompactionLagMs },
  })
  const producer = c.client.producer({ codec: 'none' })
  await producer.sendBatch(names('k', 2000).map((key) => ({ topic: 'table', key, value: 'v' })))
  await producer.send({ topic: 'log', value: ''.padEnd(200_000) })
  await c.until(() => jobsIn(c) > 0, 60_000)
}

test('a job that follows a full key map waits for a backup while the maximum lag is far off [long]', () =>
  simulate(SMALL_KEY_MAP, async (c) => {
    await startManyPasses(c, 30 * 86_400_000)
    await backUpAtFirstAttempt(c)
    const during = jobsIn(c)
    assert.ok(during <= 2, `${during} jobs`)
    await c.until('the passes go on', () => jobsIn(c) > during + 1)
  }))

test('a job that follows a full key map goes ahead of a backup to meet the maximum lag [long]', () =>
  simulate(SMALL_KEY_MAP, async (c) => {
    await startManyPasses(c, 2000)
    const backup = Promise.allSettled([c.admin.backup()])
    await c.sleep(9000)
    assert.ok(jobsIn(c) > 4, `${jobsIn(c)} jobs`)
    await backup
  }))

test('retention waits for a group from the cut on, also while other topics are being rolled [long]', () =>
  simulate(
    withStore({}, { retentionCheckMs: 200 }),
    { network: { latencyMs: [10, 20] } },
    async (c) => {
      const producer = c.client.producer({ codec: 'none' })
      await forEachConcurrently(names('other', 320), 32, async (topic) => {
        await c.admin.createTopic(topic, ONE)
        await producer.send({ topic, value: 'v' })
      })
      await c.admin.createTopic('queue', { policy: { partitions: 1, segmentBytes: 65_536 } })
      // As Kafka Streams does with a repartition topic.
      const stop = repeating(async (round) => {
        await producer.send({ topic: 'queue', key: ''.padEnd(70_000), value: `${round}` })
        await c.admin.resetOffsets('g', { offset: round }, { topic: 'queue' })
        await c.admin.deleteRecords('queue', round)
      })
      await c.sleep(2000)
      await backUpAtFirstAttempt(c)
      await stop()
    },
  ))

test('groups with offsets of a deleted topic do not prolong the wait of commits [long]', () =>
  simulate(withStore(), { network: { latencyMs: [10, 20] } }, async (c) => {
    await allowTransactions(c)
    for (const topic of ['deleted', 'log']) await c.admin.createTopic(topic, ONE)
    await forEachConcurrently(names('g', 1000), 100, async (group) => {
      await c.admin.resetOffsets(group, 'earliest', { topic: 'deleted' })
    })
    await c.admin.deleteTopic('deleted')
    const producer = c.client.producer({ transactionalId: 'tx' })
    await producer.init()
    let longestMs = 0
    const stop = repeating(async () => {
      const send = () => producer.transaction((tx) => tx.send({ topic: 'log', value: 'v' }))
      longestMs = Math.max(longestMs, await timed(c, send))
    })
    await backUpAtFirstAttempt(c)
    await stop()
    assert.ok(longestMs < 1500, `a transaction took ${longestMs} ms`)
  }))
