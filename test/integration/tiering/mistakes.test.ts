// What the object store code does after an operator's mistake or an accepted loss.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import { repairDataDir } from '../../../src/server/offline-repair.ts'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import { brokerSettings } from '../../../src/sim/storage/machine.ts'
import { outcomeOf } from '../auth/support.ts'
import { SIZES } from '../server/brokers.ts'
import { StoreCluster, TIERED, withStore } from './support.ts'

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

test('a scheduled backup that keeps failing is tried ever more rarely', () =>
  withStore(async (c) => {
    await c.admin.admin().createTopic('t', { policy: TIERED })
    await c.write('t', 1)
    await c.offloaded('t', 1)
    c.store.delete(c.store.keys('segments/')[0] ?? '')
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
