// Backups and uploads beside groups, compaction, retention, failures and changes of the cluster.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clientOf, login, outcomeOf } from '../../support/access.ts'
import { readAll } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'
import { consume, text } from './backup-support.ts'
import { createTiered, withListeners } from './read-support.ts'
import { viaWalrus, walrusOf } from './readers.ts'
import { createOffloaded, recordsOf, valuesOf, withStore, writeRounds } from './support.ts'

test('a group resumes in a restored topic where it was, also one that has members', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 2 } })
    for (const group of ['stopped', 'running'])
      await c.admin.resetOffsets(group, 'earliest', { topic: 't' })
    const written = await writeRounds(c, 't', 3)
    const before = await consume(c.client, 'stopped', 't', 2)
    await c.admin.backup()
    await consume(c.client, 'stopped', 't', 4)
    await c.admin.deleteTopic('t')
    await c.admin.createTopic('other', { policy: { partitions: 2 } })
    const member = c.client.consumer({ group: 'running', topics: ['other'] })
    const running = member.run({ eachRecord: async () => {} })
    await c.until('it has joined', () => member.assignment().length > 0)
    assert.deepEqual((await c.admin.restore({ topic: 't' })).warnings, [])
    assert.deepEqual([...before, ...(await consume(c.client, 'stopped', 't', 4))].sort(), written)
    await member.close()
    await running
    assert.deepEqual((await c.admin.restore({ topic: 't' })).warnings, [
      'restored from this backup earlier, and left as they are: t',
    ])
    assert.deepEqual((await consume(c.client, 'running', 't', 6)).sort(), written)
    assert.equal((await c.admin.describeGroup('stopped')).lag, 0)
  }))

test('a Walrus cursor is restored, and an offset beyond the records is restored as their end', () =>
  simulate(withListeners(1), async (c) => {
    const walrus = await walrusOf(c, 0)
    await createTiered(c, { partitions: 1 })
    for (const value of ['a', 'b', 'c']) await walrus.request(`PUT t ${value}`)
    assert.equal(await walrus.request('GET t'), 'OK a')
    const member = c.client.consumer({ group: 'ahead', topics: ['t'] })
    for await (const _ of member) {
      member.seek({ topic: 't', partition: 0, offset: 100 })
      member.pause()
      await member.commit([{ topic: 't', partition: 0, offset: 100 }])
      break
    }
    const committed = async () => (await c.admin.describeGroup('ahead')).partitions[0]?.committed
    assert.equal(await committed(), 100)
    await c.admin.backup()
    await c.admin.deleteTopic('t')
    assert.deepEqual((await c.admin.restore()).warnings, [])
    assert.deepEqual(await viaWalrus(await walrusOf(c, 0)), ['b', 'c'])
    assert.equal(await committed(), 3)
  }))

test('a backup finishes although compaction rewrites a topic faster than it is uploaded [long]', () =>
  simulate(withStore({ uploadBytesPerSecond: 3000 }), async (c) => {
    const policy = {
      partitions: 1,
      cleanupPolicy: 'compact',
      segmentMs: 1000,
      minCleanableRatio: 0.01,
    } as const
    await c.admin.createTopic('t', { policy })
    const producer = c.client.producer({ codec: 'none' })
    const send = (key: number) =>
      producer.send({ topic: 't', key: `${key % 20}`, value: 'x'.repeat(1000) })
    for (let key = 0; key < 20; key++) await send(key)
    let isDone = false
    const backup = c.admin.backup().finally(() => {
      isDone = true
    })
    const startMs = c.now
    for (let key = 0; !isDone; key++) await Promise.all([send(key), c.sleep(400)])
    await backup
    assert.ok(c.now - startMs < 30_000)
    await c.admin.restore({ topic: 't', newName: 'copy' })
    const keys = new Set((await readAll(c.client, 'copy')).map(({ key }) => text(key)))
    assert.equal(keys.size, 20)
    await c.until('compaction goes on', async () => (await recordsOf(c.client, 't')).length === 20)
  }))

test('restored records outlive their retention, and size retention drops the oldest first [long]', () =>
  simulate(withStore(), async (c) => {
    const policy = {
      partitions: 2,
      ranges: 2,
      rangeMode: 'fixed',
      segmentMs: 1000,
      retentionMs: 40_000,
    } as const
    await c.admin.createTopic('t', { policy })
    const producer = c.client.producer({ codec: 'none' })
    const partitions = [1, 1, 1, 0, 0, 0]
    for (const partition of partitions) {
      await producer.send({ topic: 't', partition, value: 'x'.repeat(400_000) })
      await c.sleep(1600)
    }
    await c.admin.backup()
    await c.until('expired', async () => (await recordsOf(c.client, 't')).length === 0, 60_000)
    await c.admin.restore({ topic: 't', newName: 'copy' })
    const places = async () =>
      (await recordsOf(c.client, 'copy')).map((record) => record.slice(0, 3))
    await c.sleep(5000)
    assert.deepEqual(await places(), ['0@0', '0@1', '0@2', '1@0', '1@1', '1@2'])
    await c.admin.alterTopic('copy', { retentionBytes: 1024 * 1024 })
    await c.sleep(3000)
    const left = await places()
    assert.deepEqual(left.slice(0, 3), ['0@0', '0@1', '0@2'])
    assert.ok(!left.includes('1@0'))
  }))

test('a backup finishes while a broker is down, and is restored before it returns', () =>
  simulate(withStore(), async (c) => {
    const topics = ['a', 'b', 'c']
    for (const topic of topics) await c.admin.createTopic(topic, { policy: { partitions: 2 } })
    const [written] = await Promise.all(topics.map((topic) => writeRounds(c, topic, 1)))
    await c.stop(2)
    await c.admin.backup()
    for (const topic of topics) await c.admin.deleteTopic(topic)
    await c.admin.restore()
    await c.start(2, withStore())
    await c.sleep(10_000)
    for (const topic of topics)
      assert.deepEqual(await valuesOf(clientOf(c, login('admin'), 2), topic), written)
  }))

test('tiering frees disks that are full [long]', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1, segmentBytes: 1024 * 1024 } })
    const producer = c.client.producer({ codec: 'none', deliveryTimeoutMs: 5000 })
    const send = () => outcomeOf(producer.send({ topic: 't', value: 'x'.repeat(500_000) }))
    let stored = 0
    for (; stored < 12; stored++) assert.equal(await send(), 'ok')
    await c.sleep(5000)
    for (const { disk } of c.machines) disk.capacityBytes = disk.usedBytes() + 100_000
    await c.sleep(3000)
    assert.equal(await send(), 'STORAGE_FULL')
    await c.admin.alterTopic('t', { remoteStorage: 'enabled', localRetentionMs: 0 })
    await c.until('writes go on', async () => (await send()) === 'ok')
    assert.equal((await recordsOf(c.client, 't')).length, stored + 1)
  }))

test('a broker is drained and removed while the history is only in the store', () =>
  simulate(withStore(), async (c) => {
    const written = await createOffloaded(c, 't', 2)
    await c.start(3, withStore())
    await c.sleep(5000)
    const { nodeId } = c.broker(1)
    await c.admin.setBrokerRole(nodeId, 'draining')
    await c.until(
      'removed',
      async () => (await outcomeOf(c.admin.setBrokerRole(nodeId, 'removed'))) === 'ok',
    )
    await c.stop(1)
    const { ranges } = await c.admin.describeTopic('t')
    assert.deepEqual(
      ranges[0]?.segments.slice(0, 2).map(({ replicas }) => replicas),
      [[], []],
    )
    assert.deepEqual(await valuesOf(clientOf(c, login('admin'), 3), 't'), written)
  }))
