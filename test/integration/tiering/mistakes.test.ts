// What the object store code does after an operator's mistake or an accepted loss.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import { ABANDONED, encodeObject, MANIFEST } from '../../../src/broker/backup/manifest.ts'
import { repairDataDir } from '../../../src/server/offline-repair.ts'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import { brokerSettings, SIZES } from '../../../src/sim/settings.ts'
import { FETCH } from '../../../src/wire/kafka/messages/fetch.ts'
import { login, outcomeOf, REQUIRED } from '../../support/access.ts'
import { withListeners } from './read-support.ts'
import { StoreCluster, TIERED, valuesOf, withStore } from './support.ts'

const BROKERS = [0, 1, 2]
const DAY_MS = 86_400_000

function hasLogged(c: StoreCluster, text: string): boolean {
  return JSON.stringify(c.logs).includes(text)
}

test("a cluster started from old data directories deletes none of the original's objects", async () => {
  const copy = new StoreCluster()
  await withStore(async (c) => {
    const admin = c.admin.admin()
    await admin.createTopic('old', { policy: TIERED })
    await c.write('old', 1)
    await c.offloaded('old', 1)
    for (const index of BROKERS) await c.broker(index).stop()
    for (const disk of c.disks) {
      copy.disks.push(copy.world.disk({ latencyMs: 1 }))
      copy.disks.at(-1)?.restore(disk.snapshot())
    }
    await Promise.all(BROKERS.map((index) => c.startWithStore(index)))
    await admin.createTopic('new', { policy: TIERED })
    await c.write('new', 2)
    await c.offloaded('new', 2)
    assert.ok(!hasLogged(c, 'another copy of this cluster'))
    for (const key of c.store.keys())
      void copy.store.connect().put(key, c.store.peek(key) as Uint8Array)
  })
  const run = async (c: StoreCluster): Promise<void> => {
    await c.pause(30_000)
    assert.equal(c.store.keys('segments/').length, 6)
    assert.ok(hasLogged(c, 'another copy of this cluster'))
    for (const key of c.store.keys('collections/')) c.store.delete(key)
    await c.until('it has taken over the store', () => c.store.keys('segments/').length === 2)
  }
  await withStore(run, {}, copy)
})

for (const [what, key] of [
  ['has noticed the original', () => 'collections/conflict'],
  ['has taken the same number', (last: string) => last.replace(/-.*/, '-00')],
] as const) {
  test(`the original stops deleting when a copy of it ${what}`, () =>
    withStore(async (c) => {
      await c.admin.admin().createTopic('t', { policy: TIERED })
      await c.write('t', 1)
      await c.offloaded('t', 1)
      await c.until('between passes', () => c.store.keys('collections/').length === 1)
      await c.store.connect().put(key(c.store.keys('collections/')[0] ?? ''), new Uint8Array(0))
      await c.admin.admin().deleteTopic('t')
      await c.pause(10_000)
      assert.equal(c.store.keys('segments/').length, 2)
      assert.ok(c.store.keys().includes('collections/conflict'))
    }))
}

test('nothing is offloaded into an empty store that has taken the place of the real one', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    await admin.createTopic('t', { policy: TIERED })
    const old = await c.write('t', 1, 'a')
    await c.offloaded('t', 1)
    const real = c.store.keys().map((key) => [key, c.store.peek(key) as Uint8Array] as const)
    for (const key of c.store.keys()) c.store.delete(key)
    await assert.rejects(valuesOf(c.admin, 't'), { retriable: true })
    const fresh = await c.write('t', 3, 'b')
    await c.pause(3000)
    assert.equal((await admin.describeRemoteStorage('t')).pendingSegments, 3)
    assert.equal(await outcomeOf(admin.listBackups()), 'OBJECT_STORE_MISCONFIGURED')
    assert.match(JSON.stringify(await admin.listAlerts()), /ObjectStoreFailing/)
    for (const key of c.store.keys()) c.store.delete(key)
    for (const [key, bytes] of real) await c.store.connect().put(key, bytes)
    await c.offloaded('t', 4)
    assert.deepEqual(await valuesOf(c.admin, 't'), [...old, ...fresh])
    await c.until('the alert clears', async () => (await admin.listAlerts()).length === 0)
  }))

test('a broker that is asked for an upload but has no store raises an alert', () =>
  withStore(async (c) => {
    await c.start(2, REQUIRED)
    await c.start(1, REQUIRED)
    await c.pause(5000)
    await c.admin.admin().createTopic('t', { policy: TIERED })
    await c.write('t', 3)
    await c.offloaded('t', 0)
    assert.match(
      JSON.stringify(await c.admin.admin().listAlerts()),
      /broker [23] has no object store/,
    )
  }))

test('a restore brings back all but a damaged topic, names it, and adds it once it is mended', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    const { topicId } = await admin.createTopic('bad', { policy: { partitions: 2 } })
    await admin.createTopic('good', { policy: { partitions: 2 } })
    const [written] = await Promise.all([c.write('bad', 1), c.write('good', 1)])
    await admin.resetOffsets('g', 'latest', { topic: 'good' })
    await c.user('reader')
    await admin.backup()
    for (const topic of ['bad', 'good']) await admin.deleteTopic(topic)
    await c.access.deleteUser('reader')
    const key = c.store.keys(`segments/${topicId}/`)[0] ?? ''
    const bytes = (c.store.peek(key) as Uint8Array).slice()
    c.store.corrupt(key)
    await assert.rejects(admin.restore(), {
      code: 'DAMAGED',
      message: /^all was restored except bad, /,
    })
    assert.deepEqual(await admin.listTopics(), ['good'])
    assert.deepEqual(
      (await admin.describeGroup('g')).partitions.map((p) => p.committed),
      [1, 1],
    )
    assert.equal((await c.client(login('reader')).access().whoami()).user, 'reader')
    await c.store.connect().put(key, bytes)
    await admin.restore()
    assert.deepEqual(await valuesOf(c.admin, 'bad'), written)
  }))

test('a restore from a store that does not answer fails within seconds', () =>
  withStore(async (c) => {
    c.storeAt('typo').faults.outage = 'refuse'
    const restore = () =>
      assert.rejects(c.admin.admin().restore({ from: 'typo' }), {
        code: 'OBJECT_STORE_UNAVAILABLE',
      })
    assert.ok((await c.timed(restore)) < 10_000)
  }))

test('no scheduled backup is deleted while a copy of the cluster shares the store', () =>
  withStore(
    async (c) => {
      await c.store.connect().put('collections/conflict', new Uint8Array(0))
      const count = async () => (await c.admin.admin().listBackups()).length
      await c.until('more are kept', async () => (await count()) >= 4)
      c.store.delete('collections/conflict')
      await c.until('they are deleted', async () => (await count()) === 2)
    },
    { backupIntervalMs: 3000 },
  ))

test('readers that retry at once send few requests to a store that refuses them', () =>
  withListeners(1, async (c) => {
    await c.create({ partitions: 8 })
    await c.append([0, 1, 2, 3, 4, 5, 6, 7])
    await c.offload()
    c.store.faults.outage = 'refuse'
    const kafka = await c.kafka()
    const partitions = Array.from({ length: 8 }, (_, partition) => ({
      partition,
      partitionMaxBytes: 10_000,
    }))
    const before = c.store.counts.get
    for (let i = 0; i < 100; i++) {
      await kafka.call(FETCH, { topics: [{ topic: 't', partitions }] }, 12)
      await c.pause(30)
    }
    assert.ok(c.store.counts.get - before < 50, `${c.store.counts.get - before} requests`)
  }))

test('a scheduled backup that keeps failing is tried ever more rarely', () =>
  withStore(async (c) => {
    await c.admin.admin().createTopic('t', { policy: TIERED })
    const collector = c.store.connect()
    c.store.observe(({ kind, key }) => {
      if (kind === 'put' && key.endsWith('.pins'))
        void collector.put(key.replace(/[^/]+$/, MANIFEST.name), encodeObject(MANIFEST, ABANDONED))
    })
    for (const index of BROKERS) await c.startWithStore(index, { backupIntervalMs: DAY_MS })
    await c.pause(40_000)
    const attempts = JSON.stringify(c.logs).split('a backup has failed').length - 1
    assert.ok(attempts >= 3 && attempts <= 12, `${attempts} attempts`)
  }))

test('a segment with an accepted loss is backed up, and the restored copy reports the loss', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    const policy = { partitions: 1, replicationFactor: 1, segmentBytes: 1024 * 1024 }
    await admin.createTopic('t', { policy })
    const producer = c.admin.producer()
    const random = prng(1)
    for (let i = 0; i < 14; i++) {
      await producer.send({
        topic: 't',
        value: Uint8Array.from({ length: 200_000 }, () => random.below(256)),
      })
      await c.pause(300)
    }
    await c.pause(40_000)
    const path = c.segmentFiles('t').sort()[0] ?? ''
    const index = c.disks.findIndex((each) => each.paths().includes(path))
    await c.broker(index).stop()
    const files = c.disks[index] as SimDisk
    const bytes = files.bytesOf(path).slice()
    bytes.fill(0, 300_000, 300_100)
    files.replace(path, bytes)
    const { ports, disk } = c.world.process('repair', files)
    const settings = brokerSettings('repair', SIZES)
    await repairDataDir({ ports: { ...ports, disk }, settings, accept: async () => true })
    await c.startWithStore(index)
    await admin.backup()
    await admin.restore({ topic: 't', newName: 'copy' })
    const offsets: number[] = []
    const read = async (offset: number): Promise<void> => {
      for await (const record of c.admin.consumer({
        topic: 'copy',
        from: { offset },
        stopAtEnd: true,
      }))
        offsets.push(record.offset)
    }
    assert.equal(await outcomeOf(read(0)), 'RECORDS_LOST')
    await read(10)
    assert.deepEqual(offsets.slice(-4), [10, 11, 12, 13])
  }))

test('credentials in the URL of a restore stay out of the audit log', () =>
  withStore(async (c) => {
    for (const from of ['s3://id:hidden/x@bucket/prefix', 's3://bucket/prefix?secret=hidden'])
      await outcomeOf(c.admin.admin().restore({ from }))
    await c.pause(2000)
    const audited = JSON.stringify(
      c.logs.filter((line) => JSON.stringify(line).includes('"request"')),
    )
    assert.match(audited, /bucket\/prefix/)
    assert.doesNotMatch(audited, /hidden/)
  }))
