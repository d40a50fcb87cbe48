// A backup has all topics, offsets and pipeline positions as of one moment.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inconsistentJob } from '../../../src/client/admin/backups.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { newestTopics } from '../../../src/sim/newest-topics.ts'
import { repeating } from '../../support/repeating.ts'
import { simulate } from '../../support/simulate.ts'
import { acrossClusters, allowTransactions, consume } from './backup-support.ts'
import { recordsOf, segmentFilesOf, TIERED, valuesOf, withStore } from './support.ts'

const SLOW = { uploadBytesPerSecond: 20_000 }

function copying(c: Cluster, from: string, to: string) {
  const pipeline = c.client.pipeline({
    input: { group: `${from}-${to}`, topic: from },
    output: { topic: to },
    transform: ({ value }) => ({ key: value, value }),
  })
  const running = pipeline.run()
  return () => pipeline.close().then(() => running)
}

/** Starts a backup, and resolves once it has made its cut and is uploading. */
async function startBackup(c: Cluster) {
  let step = ''
  const backup = c.admin.backup({ onProgress: (status) => void (step = status.step) })
  await c.until('it has cut', () => step === 'uploading')
  return { backup }
}

test('a slow backup has both halves of each transfer between a tiered topic and a plain one [long]', async () => {
  let before: string[] = []
  await acrossClusters(
    async (c) => {
      await allowTransactions(c)
      await c.admin.createTopic('debits', { policy: TIERED })
      await c.admin.createTopic('credits', { policy: { partitions: 2 } })
      const committed: string[] = []
      const tellers = ['tx-a', 'tx-b'].map((transactionalId) => {
        const producer = c.client.producer({ transactionalId })
        return repeating(async (round) => {
          const value = `${transactionalId}-${round}`
          await producer.transaction(async (tx) => {
            await tx.send({ topic: 'debits', key: value, value })
            await c.sleep(60)
            await tx.send({ topic: 'credits', key: value.padEnd(1000), value })
          })
          committed.push(value)
        })
      })
      await c.sleep(1500)
      before = [...committed]
      const { isConsistent, warnings } = await c.admin.backup()
      assert.deepEqual({ isConsistent, warnings }, { isConsistent: true, warnings: [] })
      assert.ok(committed.length > before.length + 20, 'transfers went on during the backup')
      for (const stop of tellers) await stop()
    },
    async (c) => {
      await c.admin.restore({ from: 'old' })
      const debits = await valuesOf(c.client, 'debits')
      assert.deepEqual(await valuesOf(c.client, 'credits'), debits)
      assert.deepEqual(
        before.filter((value) => !debits.includes(value)),
        [],
      )
    },
    SLOW,
  )
})

test('a transaction that commits after the cut is in none of the topics, which are rolled at different times [long]', () =>
  simulate(withStore(), { network: { latencyMs: [10, 20] } }, async (c) => {
    await allowTransactions(c)
    const topics = Array.from({ length: 320 }, (_, i) => `t${i}`)
    await Promise.all(
      topics.map((topic) => c.admin.createTopic(topic, { policy: { partitions: 1 } })),
    )
    const written = topics.filter((_, i) => i % 20 === 0)
    const producer = c.client.producer({ transactionalId: 'tx' })
    const records = (names: string[], value: string) => names.map((topic) => ({ topic, value }))
    const countRolled = () =>
      newestTopics(c.brokers).filter(
        ({ name, ranges }) => topics.includes(name) && ranges[0]?.segments.length !== 1,
      ).length
    await producer.transaction((tx) => tx.sendBatch(records(topics, 'before')))
    const { backup } = await producer.transaction(async (tx) => {
      await tx.sendBatch(records(written, 'after'))
      const started = { backup: c.admin.backup() }
      while (countRolled() === 0) await c.sleep(10)
      return started
    })
    assert.ok(countRolled() < topics.length / 2, 'the commit precedes most rolls')
    assert.equal((await backup).isConsistent, true)
    for (const topic of written) {
      await c.admin.restore({ topic, newName: `${topic}-copy` })
      assert.deepEqual(await valuesOf(c.client, `${topic}-copy`), ['before'])
    }
  }))

test('an open transaction neither delays a backup nor is restored, also if it commits during the upload', () =>
  simulate(withStore(SLOW), async (c) => {
    await allowTransactions(c)
    await c.admin.createTopic('t', { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    const producer = c.client.producer({ transactionalId: 'tx', codec: 'none' })
    await c.client
      .producer({ codec: 'none' })
      .send({ topic: 't', key: 'big'.padEnd(50_000), value: 'plain' })
    const { backup } = await producer.transaction(async (tx) => {
      await tx.send({ topic: 't', key: 'k', value: 'open' })
      return await startBackup(c)
    })
    await backup
    await c.admin.restore({ topic: 't', newName: 'copy' })
    assert.deepEqual(await valuesOf(c.client, 't'), ['open', 'plain'])
    assert.deepEqual(await valuesOf(c.client, 'copy'), ['plain'])
  }))

for (const order of [[['a', 'b', 'c']], [['c'], ['b'], ['a']]]) {
  test(`chained pipelines store each output once after a restore of ${order.join(' then ')} [long]`, async () => {
    await acrossClusters(
      async (c) => {
        await c.admin.createTopic('a', { policy: { partitions: 2 } })
        await c.admin.createTopic('b', { policy: TIERED })
        await c.admin.createTopic('c', { policy: { partitions: 3 } })
        const producer = c.client.producer()
        const stops = [
          repeating((round) => producer.send({ topic: 'a', key: `${round}`, value: `${round}` })),
          copying(c, 'a', 'b'),
          copying(c, 'b', 'c'),
        ]
        await c.until(
          'records pass through',
          async () => (await recordsOf(c.client, 'c')).length > 0,
        )
        // The pipelines keep writing to the partitions that they first saw.
        await c.admin.addPartitions('c', 5)
        await c.admin.splitRange('b', 0)
        assert.equal((await c.admin.backup()).isConsistent, true)
        for (const stop of stops) await stop()
      },
      async (c) => {
        for (const topics of order) await c.admin.restore({ from: 'old', topics })
        await c.start(1, withStore())
        const producer = c.client.producer()
        for (let i = 0; i < 10; i++)
          await producer.send({ topic: 'a', key: `${i}`, value: `new-${i}` })
        const input = await valuesOf(c.client, 'a')
        const stops = [copying(c, 'a', 'b'), copying(c, 'b', 'c')]
        await c.until(
          'all is copied',
          async () => (await valuesOf(c.client, 'c')).length >= input.length,
        )
        await c.sleep(2000)
        for (const stop of stops) await stop()
        assert.deepEqual(await valuesOf(c.client, 'b'), input)
        assert.deepEqual(await valuesOf(c.client, 'c'), input)
      },
    )
  })
}

test('a compaction that is requested during the upload leads to a later cut [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    await allowTransactions(c)
    await c.admin.createTopic('latest', { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    await c.admin.createTopic('log', { policy: { partitions: 1 } })
    const producer = c.client.producer({ transactionalId: 'tx', codec: 'none' })
    const write = (value: string, key: string) =>
      producer.transaction(async (tx) => {
        await tx.send({ topic: 'latest', key: 'k', value })
        await tx.send({ topic: 'log', key, value })
      })
    await write('1', 'slow'.padEnd(200_000))
    const { backup } = await startBackup(c)
    await write('2', '')
    await c.admin.compactTopic('latest')
    assert.equal((await backup).isConsistent, true)
    for (const topic of ['latest', 'log']) await c.admin.deleteTopic(topic)
    await c.admin.restore()
    assert.deepEqual(await valuesOf(c.client, 'latest'), ['2'])
    assert.deepEqual(await valuesOf(c.client, 'log'), ['1', '2'])
  }))

test('records that a group reads and deletes during the upload are restored for it [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    await c.admin.createTopic('queue', { policy: { partitions: 1 } })
    await c.admin.resetOffsets('g', 'earliest', { topic: 'queue' })
    const producer = c.client.producer({ codec: 'none' })
    for (const value of ['a', 'b'])
      await producer.send({ topic: 'queue', key: value.padEnd(100_000), value })
    const { backup } = await startBackup(c)
    await c.admin.deleteRecords('queue', 2)
    assert.equal((await backup).isConsistent, true)
    await c.until('retention goes on', () => segmentFilesOf(c, 'queue').length === 0)
    await c.admin.deleteTopic('queue')
    await c.admin.restore()
    assert.deepEqual(await consume(c.client, 'g', 'queue', 2), ['a', 'b'])
  }))

test('a backup whose every cut is overtaken is stored as inconsistent, and restored only by its id [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    await c.admin.createTopic('keyed', { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    await c.admin.createTopic('plain', { policy: { partitions: 1 } })
    const producer = c.client.producer({ codec: 'none' })
    const write = async () => {
      await producer.send({ topic: 'plain', value: ''.padEnd(100_000) })
      await producer.send({ topic: 'keyed', key: 'k', value: 'v' })
    }
    const cuts = () =>
      c.logs.filter((line) => JSON.stringify(line).includes('could not use its cut')).length
    const earlier = await c.admin.backup()
    await write()
    let step = ''
    const backup = c.admin.backup({ onProgress: (status) => void (step = status.step) })
    // It can fail while the last round still sleeps.
    backup.catch(() => {})
    for (let failed = 0; failed < 5; failed++) {
      await c.until('it has cut', () => step === 'uploading')
      await write()
      await c.admin.compactTopic('keyed')
      await c.until('the cut has failed', () => cuts() > failed)
      await c.sleep(600)
      step = ''
    }
    await assert.rejects(backup, { code: 'BACKUP_INCONSISTENT' })
    const { backupId, isConsistent, warnings } = await backup.catch(inconsistentJob)
    assert.equal(isConsistent, false)
    assert.match(
      warnings.join(),
      /^the backup is inconsistent.*keyed was compacted during the upload$/,
    )
    assert.equal((await c.admin.listBackups())[1]?.isConsistent, false)
    await assert.rejects(c.admin.restore({ topic: 'keyed', newName: 'copy' }), {
      code: 'INVALID_ARGUMENT',
      message: new RegExp(`${backupId}, is inconsistent.*consistent one is ${earlier.backupId}`),
    })
    assert.deepEqual(await c.admin.listTopics(), ['keyed', 'plain'])
    assert.match(
      (await c.admin.restore({ backupId, topic: 'keyed', newName: 'copy' })).warnings.join(),
      /inconsistent/,
    )
  }))

test('a topic that is deleted after the cut is named in a warning', () =>
  simulate(withStore(SLOW), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    await c.client.producer({ codec: 'none' }).send({ topic: 't', value: ''.padEnd(100_000) })
    const { backup } = await startBackup(c)
    await c.admin.deleteTopic('t')
    assert.deepEqual((await backup).warnings, [
      'the topic t was deleted before it was stored, and is left out',
    ])
  }))
