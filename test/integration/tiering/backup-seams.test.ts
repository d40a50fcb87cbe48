// Backups and uploads beside groups, compaction, retention, failures and changes of the cluster.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVEL_1, login, outcomeOf } from '../../support/access.ts'
import { driven } from '../../support/virtual-time.ts'
import { consume } from './backup-support.ts'
import { withListeners } from './read-support.ts'
import { viaWalrus, walrusOf } from './readers.ts'
import { recordsOf, StoreCluster, TIERED, valuesOf, withStore } from './support.ts'

test('a group resumes in a restored topic where it was, also one that has members', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    await admin.createTopic('t', { policy: { partitions: 2 } })
    for (const group of ['stopped', 'running'])
      await admin.resetOffsets(group, 'earliest', { topic: 't' })
    const written = await c.write('t', 3)
    const before = await consume(c.admin, 'stopped', 't', 2)
    await admin.backup()
    await consume(c.admin, 'stopped', 't', 4)
    await admin.deleteTopic('t')
    await admin.createTopic('other', { policy: { partitions: 2 } })
    const member = c.admin.consumer({ group: 'running', topics: ['other'] })
    const running = member.run({ eachRecord: async () => {} })
    await c.until('it has joined', () => member.assignment().length > 0)
    assert.deepEqual((await admin.restore({ topic: 't' })).warnings, [])
    assert.deepEqual([...before, ...(await consume(c.admin, 'stopped', 't', 4))].sort(), written)
    await member.close()
    await running
    assert.deepEqual((await admin.restore({ topic: 't' })).warnings, [
      'restored from this backup earlier, and left as they are: t',
    ])
    assert.deepEqual((await consume(c.admin, 'running', 't', 6)).sort(), written)
    assert.equal((await admin.describeGroup('stopped')).lag, 0)
  }))

test('a Walrus cursor is restored, and an offset beyond the records is restored as their end', () =>
  withListeners(1, async (c) => {
    const admin = c.admin.admin()
    const walrus = await walrusOf(c, 0)
    await c.create({ partitions: 1 })
    for (const value of ['a', 'b', 'c']) await walrus.request(`PUT t ${value}`)
    assert.equal(await walrus.request('GET t'), 'OK a')
    const member = c.admin.consumer({ group: 'ahead', topics: ['t'] })
    for await (const _ of member) {
      member.seek({ topic: 't', partition: 0, offset: 100 })
      member.pause()
      await member.commit([{ topic: 't', partition: 0, offset: 100 }])
      break
    }
    const committed = async () => (await admin.describeGroup('ahead')).partitions[0]?.committed
    assert.equal(await committed(), 100)
    await admin.backup()
    await admin.deleteTopic('t')
    assert.deepEqual((await admin.restore()).warnings, [])
    assert.deepEqual(await viaWalrus(await walrusOf(c, 0)), ['b', 'c'])
    assert.equal(await committed(), 3)
  }))

test('a backup finishes although compaction rewrites a topic faster than it is uploaded', () =>
  withStore(
    async (c) => {
      const admin = c.admin.admin()
      const policy = {
        partitions: 1,
        cleanupPolicy: 'compact',
        segmentMs: 1000,
        minCleanableRatio: 0.01,
      } as const
      await admin.createTopic('t', { policy })
      const producer = c.admin.producer({ codec: 'none' })
      const send = (key: number) =>
        producer.send({ topic: 't', key: `${key % 20}`, value: 'x'.repeat(1000) })
      for (let key = 0; key < 20; key++) await send(key)
      let isDone = false
      const backup = admin.backup().finally(() => {
        isDone = true
      })
      const startMs = c.world.clock.monotonic()
      for (let key = 0; !isDone; key++) await Promise.all([send(key), c.pause(400)])
      await backup
      assert.ok(c.world.clock.monotonic() - startMs < 30_000)
      await admin.restore({ topic: 't', newName: 'copy' })
      const keys = new Set<string>()
      for await (const { key } of c.admin.consumer({ topic: 'copy', stopAtEnd: true }))
        keys.add(Buffer.from(key ?? []).toString())
      assert.equal(keys.size, 20)
      await c.until('compaction goes on', async () => (await recordsOf(c.admin, 't')).length === 20)
    },
    { uploadBytesPerSecond: 3000 },
  ))

test('restored records outlive their retention, and size retention drops the oldest first', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    const policy = {
      partitions: 2,
      ranges: 2,
      rangeMode: 'fixed',
      segmentMs: 1000,
      retentionMs: 40_000,
    } as const
    await admin.createTopic('t', { policy })
    const producer = c.admin.producer({ codec: 'none' })
    const partitions = [1, 1, 1, 0, 0, 0]
    for (const partition of partitions) {
      await producer.send({ topic: 't', partition, value: 'x'.repeat(400_000) })
      await c.pause(1600)
    }
    await admin.backup()
    await c.until('expired', async () => (await recordsOf(c.admin, 't')).length === 0)
    await admin.restore({ topic: 't', newName: 'copy' })
    const places = async () =>
      (await recordsOf(c.admin, 'copy')).map((record) => record.slice(0, 3))
    await c.pause(5000)
    assert.deepEqual(await places(), ['0@0', '0@1', '0@2', '1@0', '1@1', '1@2'])
    await admin.alterTopic('copy', { retentionBytes: 1024 * 1024 })
    await c.pause(3000)
    const left = await places()
    assert.deepEqual(left.slice(0, 3), ['0@0', '0@1', '0@2'])
    assert.ok(!left.includes('1@0'))
  }))

test('a backup finishes while a broker is down, and is restored before it returns', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    const topics = ['a', 'b', 'c']
    for (const topic of topics) await admin.createTopic(topic, { policy: { partitions: 2 } })
    const [written] = await Promise.all(topics.map((topic) => c.write(topic, 1)))
    await c.broker(2).stop()
    await admin.backup()
    for (const topic of topics) await admin.deleteTopic(topic)
    await admin.restore()
    await c.startWithStore(2)
    await c.pause(10_000)
    for (const topic of topics)
      assert.deepEqual(await valuesOf(c.client(login('admin'), 2), topic), written)
  }))

test('tiering frees disks that are full', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    await admin.createTopic('t', { policy: { partitions: 1, segmentBytes: 1024 * 1024 } })
    const producer = c.admin.producer({ codec: 'none', deliveryTimeoutMs: 5000 })
    const send = () => outcomeOf(producer.send({ topic: 't', value: 'x'.repeat(500_000) }))
    let stored = 0
    for (; stored < 12; stored++) assert.equal(await send(), 'ok')
    await c.pause(5000)
    for (const disk of c.disks) disk.capacityBytes = disk.usedBytes() + 100_000
    await c.pause(3000)
    assert.equal(await send(), 'STORAGE_FULL')
    await admin.alterTopic('t', { remoteStorage: 'enabled', localRetentionMs: 0 })
    await c.until('writes go on', async () => (await send()) === 'ok')
    assert.equal((await recordsOf(c.admin, 't')).length, stored + 1)
  }))

test('a broker is drained and removed while the history is only in the store', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    await admin.createTopic('t', { policy: TIERED })
    const written = await c.write('t', 2)
    await c.offloaded('t', 2)
    await c.startWithStore(3)
    await c.pause(5000)
    const { nodeId } = c.broker(1)
    await admin.setBrokerRole(nodeId, 'draining')
    await c.until(
      'removed',
      async () => (await outcomeOf(admin.setBrokerRole(nodeId, 'removed'))) === 'ok',
    )
    await c.broker(1).stop()
    const { ranges } = await admin.describeTopic('t')
    assert.deepEqual(
      ranges[0]?.segments.slice(0, 2).map(({ replicas }) => replicas),
      [[], []],
    )
    assert.deepEqual(await valuesOf(c.client(login('admin'), 3), 't'), written)
  }))

test('the store stays untouched until the last broker is upgraded', () => {
  const c = new StoreCluster()
  return driven(c.world.clock, async () => {
    await Promise.all(
      [0, 1, 2].map((index) =>
        c.startWithStore(index, { backupIntervalMs: 2000 }, index === 0 ? LEVEL_1 : {}),
      ),
    )
    await c.pause(5000)
    const admin = c.admin.admin()
    await admin.createTopic('t', { policy: { partitions: 2, segmentMs: 1000 } })
    const written = await c.write('t', 2)
    assert.equal(await outcomeOf(admin.backup()), 'UNSUPPORTED_VERSION')
    assert.equal(
      await outcomeOf(admin.alterTopic('t', { remoteStorage: 'enabled' })),
      'UNSUPPORTED_VERSION',
    )
    assert.deepEqual(c.store.keys(), [])
    await c.startWithStore(0)
    const tiered = { remoteStorage: 'enabled', localRetentionMs: 0 } as const
    await c.until('upgraded', async () => (await outcomeOf(admin.alterTopic('t', tiered))) === 'ok')
    await c.offloaded('t', 2)
    assert.deepEqual(await valuesOf(c.admin, 't'), written)
  })
})
