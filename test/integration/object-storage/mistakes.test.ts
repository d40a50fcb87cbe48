// What the object store code does after an operator's mistake or an accepted loss.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MANIFEST } from '../../../src/broker/object-storage/format/manifest.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { DiskImage } from '../../../src/sim/ports/disk.ts'
import { FETCH } from '../../../src/wire/kafka/messages/fetch.ts'
import { addUser, clientOf, login, outcomeOf } from '../../support/access.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { createUnreplicated, repairWithHoles } from './damage-support.ts'
import { logText } from './keep-support.ts'
import { createTiered, NO_STORE, withListeners } from './read-support.ts'
import {
  createOffloaded,
  TIERED,
  untilOffloaded,
  valuesOf,
  withStore,
  writeRounds,
} from './support.ts'

const BROKERS = [0, 1, 2]
const DAY_MS = 86_400_000

test("a cluster started from old data directories deletes none of the original's objects [long]", async () => {
  const images: DiskImage[] = []
  const objects = new Map<string, Uint8Array>()
  await simulate(withStore(), async (c) => {
    await createOffloaded(c, 'old', 1)
    for (const index of BROKERS) await c.stop(index)
    images.push(...c.machines.map(({ disk }) => disk.snapshot()))
    await c.startAll(BROKERS.length, withStore())
    await createOffloaded(c, 'new', 2)
    assert.ok(!logText(c).includes('another copy of this cluster'))
    for (const key of c.store.keys()) objects.set(key, c.store.peek(key) as Uint8Array)
  })
  const run = async (c: Cluster): Promise<void> => {
    await c.sleep(30_000)
    assert.equal(c.store.keys('segments/').length, 6)
    assert.ok(logText(c).includes('another copy of this cluster'))
    for (const key of c.store.keys('collections/')) c.store.delete(key)
    await c.until('it has taken over the store', () => c.store.keys('segments/').length === 2)
  }
  const prepare = (copy: Cluster): void => {
    for (const image of images) copy.add().disk.restore(image)
    for (const [key, bytes] of objects) void copy.store.connect().put(key, bytes)
  }
  await simulate(withStore(), { prepare }, run)
})

for (const [what, key] of [
  ['has noticed the original', () => 'collections/conflict'],
  ['has taken the same number', (last: string) => last.replace(/-.*/, '-00')],
] as const) {
  test(`the original stops deleting when a copy of it ${what}`, () =>
    simulate(withStore(), async (c) => {
      await createOffloaded(c, 't', 1)
      await c.until('between passes', () => c.store.keys('collections/').length === 1)
      await c.store.connect().put(key(c.store.keys('collections/')[0] ?? ''), new Uint8Array(0))
      await c.admin.deleteTopic('t')
      await c.sleep(10_000)
      assert.equal(c.store.keys('segments/').length, 2)
      assert.ok(c.store.keys().includes('collections/conflict'))
    }))
}

test('nothing is offloaded into an empty store that has taken the place of the real one [long]', () =>
  simulate(withStore(), async (c) => {
    const old = await createOffloaded(c, 't', 1, 'a')
    const real = c.store.keys().map((key) => [key, c.store.peek(key) as Uint8Array] as const)
    for (const key of c.store.keys()) c.store.delete(key)
    await assert.rejects(valuesOf(c.client, 't'), { retriable: true })
    const fresh = await writeRounds(c, 't', 3, 'b')
    await c.sleep(3000)
    assert.equal((await c.admin.describeRemoteStorage('t')).pendingSegments, 3)
    assert.equal(await outcomeOf(c.admin.listBackups()), 'OBJECT_STORE_MISCONFIGURED')
    assert.match(JSON.stringify(await c.admin.listAlerts()), /ObjectStoreFailing/)
    for (const key of c.store.keys()) c.store.delete(key)
    for (const [key, bytes] of real) await c.store.connect().put(key, bytes)
    await untilOffloaded(c, 't', 4)
    assert.deepEqual(await valuesOf(c.client, 't'), [...old, ...fresh])
    await c.until('the alert clears', async () => (await c.admin.listAlerts()).length === 0)
  }))

test('a broker that is asked for an upload but has no store raises an alert', () =>
  simulate(withStore(), async (c) => {
    await c.start(2, { settings: NO_STORE })
    await c.start(1, { settings: NO_STORE })
    await c.sleep(5000)
    await c.admin.createTopic('t', { policy: TIERED })
    await writeRounds(c, 't', 3)
    await untilOffloaded(c, 't', 0)
    assert.match(JSON.stringify(await c.admin.listAlerts()), /broker [23] has no object store/)
  }))

test('a restore brings back all but a damaged topic, names it, and adds it once it is mended', () =>
  simulate(withStore(), async (c) => {
    const { topicId } = await c.admin.createTopic('bad', { policy: { partitions: 2 } })
    await c.admin.createTopic('good', { policy: { partitions: 2 } })
    const [written] = await Promise.all([writeRounds(c, 'bad', 1), writeRounds(c, 'good', 1)])
    await c.admin.resetOffsets('g', 'latest', { topic: 'good' })
    await addUser(c, 'reader')
    await c.admin.backup()
    for (const topic of ['bad', 'good']) await c.admin.deleteTopic(topic)
    await c.access.deleteUser('reader')
    const key = c.store.keys(`segments/${topicId}/`)[0] ?? ''
    const bytes = (c.store.peek(key) as Uint8Array).slice()
    c.store.corrupt(key)
    await assert.rejects(c.admin.restore(), {
      code: 'DAMAGED',
      message: /^all was restored except bad, /,
    })
    assert.deepEqual(await c.admin.listTopics(), ['good'])
    assert.deepEqual(
      (await c.admin.describeGroup('g')).partitions.map((p) => p.committed),
      [1, 1],
    )
    assert.equal((await clientOf(c, login('reader')).access().whoami()).user, 'reader')
    await c.store.connect().put(key, bytes)
    await c.admin.restore()
    assert.deepEqual(await valuesOf(c.client, 'bad'), written)
  }))

test('a restore from a store that does not answer fails within seconds', () =>
  simulate(withStore(), async (c) => {
    c.storeAt('typo').faults.outage = 'refuse'
    const restore = () =>
      assert.rejects(c.admin.restore({ from: 'typo' }), {
        code: 'OBJECT_STORE_UNAVAILABLE',
      })
    assert.ok((await timed(c, restore)) < 10_000)
  }))

test('no scheduled backup is deleted while a copy of the cluster shares the store', () =>
  simulate(withStore({ backupIntervalMs: 3000 }), async (c) => {
    await c.store.connect().put('collections/conflict', new Uint8Array(0))
    const count = async () => (await c.admin.listBackups()).length
    await c.until('more are kept', async () => (await count()) >= 4)
    c.store.delete('collections/conflict')
    await c.until('they are deleted', async () => (await count()) === 2)
  }))

test('readers that retry at once send few requests to a store that refuses them', () =>
  simulate(withListeners(1), async (c) => {
    const topic = await createTiered(c, { partitions: 8 })
    await topic.append([0, 1, 2, 3, 4, 5, 6, 7])
    await topic.offload()
    c.store.faults.outage = 'refuse'
    const kafka = await connectKafka(c)
    const partitions = Array.from({ length: 8 }, (_, partition) => ({
      partition,
      partitionMaxBytes: 10_000,
    }))
    const before = c.store.counts.get
    for (let i = 0; i < 100; i++) {
      await kafka.call(FETCH, { topics: [{ topic: 't', partitions }] }, 12)
      await c.sleep(30)
    }
    assert.ok(c.store.counts.get - before < 50, `${c.store.counts.get - before} requests`)
  }))

test('a scheduled backup that keeps failing is tried ever more rarely [long]', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: TIERED })
    const vandal = c.store.connect()
    c.store.observe(({ kind, key }) => {
      if (kind === 'put' && key.endsWith('.pins'))
        void vandal.put(key.replace(/[^/]+$/, MANIFEST.name), Uint8Array.of(1))
    })
    for (const index of BROKERS) await c.start(index, withStore({ backupIntervalMs: DAY_MS }))
    await c.sleep(40_000)
    const attempts = JSON.stringify(c.logs).split('a backup has failed').length - 1
    assert.ok(attempts >= 3 && attempts <= 12, `${attempts} attempts`)
  }))

test('a segment with an accepted loss is backed up, and the restored copy reports the loss [long]', () =>
  simulate(withStore(), async (c) => {
    await createUnreplicated(c, 14)
    await c.sleep(40_000)
    await c.start(await repairWithHoles(c), withStore())
    await c.admin.backup()
    await c.admin.restore({ topic: 't', newName: 'copy' })
    const offsets: number[] = []
    const read = async (offset: number): Promise<void> => {
      const consumer = c.client.consumer({ topic: 'copy', from: { offset }, stopAtEnd: true })
      for await (const record of consumer) offsets.push(record.offset)
    }
    assert.equal(await outcomeOf(read(0)), 'RECORDS_LOST')
    await read(10)
    assert.deepEqual(offsets.slice(-4), [10, 11, 12, 13])
  }))

test('credentials in the URL of a restore stay out of the audit log', () =>
  simulate(withStore(), async (c) => {
    for (const from of ['s3://id:hidden/x@bucket/prefix', 's3://bucket/prefix?secret=hidden'])
      await outcomeOf(c.admin.restore({ from }))
    await c.sleep(2000)
    const audited = JSON.stringify(
      c.logs.filter((line) => JSON.stringify(line).includes('"request"')),
    )
    assert.match(audited, /bucket\/prefix/)
    assert.doesNotMatch(audited, /hidden/)
  }))
