// The uploads that a backup has made for a topic without `remote_storage`.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import { driven } from '../../support/virtual-time.ts'
import { LEVEL_2, pinOf, restartAll, segmentKeys } from './keep-support.ts'
import { StoreCluster, TIERED, valuesOf, withStore } from './support.ts'

async function backedUp(c: StoreCluster, policy: object = {}) {
  const admin = c.admin.admin()
  await admin.createTopic('t', { policy: { partitions: 2, ...policy } })
  const written = await c.write('t', 1)
  const { backupId } = await admin.backup()
  return { written, backupId, keys: segmentKeys(c) }
}

async function uploaded(c: StoreCluster): Promise<number> {
  return (await c.admin.admin().describeRemoteStorage('t')).uploadedSegments
}

function freed(c: StoreCluster): Promise<void> {
  return c.until('the objects are gone', () => segmentKeys(c).length === 0)
}

test('deleting the last backup frees its uploads once no backup runs, and the next one uploads again', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    for (const index of [3, 4]) await c.startWithStore(index)
    await c.pause(5000)
    const { written, backupId, keys } = await backedUp(c)
    await c.pause(30_000)
    const pin = await pinOf(c, 'backup', 'next')
    await admin.deleteBackup(backupId)
    await c.pause(30_000)
    assert.deepEqual([segmentKeys(c), await uploaded(c)], [keys, 1])
    await pin.remove()
    await freed(c)
    assert.deepEqual(await valuesOf(c.admin, 't'), written)
    await admin.backup()
    await admin.restore({ topic: 't', newName: 'copy' })
    assert.deepEqual(await valuesOf(c.admin, 'copy'), written)
  }))

test('an upload stays while a replica is down', () =>
  withStore(async (c) => {
    const { backupId } = await backedUp(c)
    await c.broker(2).stop()
    await c.admin.admin().deleteBackup(backupId)
    await c.pause(30_000)
    assert.equal(await uploaded(c), 1)
    await c.startWithStore(2)
    await freed(c)
  }))

test('an upload stays if the only replica is damaged, although no read has noticed', () =>
  withStore(async (c) => {
    const { backupId, keys } = await backedUp(c, { replicationFactor: 1 })
    await c.pause(40_000)
    const path = c.segmentFiles('t').sort()[0] ?? ''
    const disk = c.disks.find((each) => each.paths().includes(path)) as SimDisk
    const bytes = disk.bytesOf(path).slice()
    const at = Buffer.from(bytes).indexOf('r0-1')
    assert.ok(at > 0)
    disk.replace(path, bytes.fill(0, at, at + 4))
    await c.admin.admin().deleteBackup(backupId)
    await c.pause(40_000)
    assert.deepEqual([segmentKeys(c), await uploaded(c)], [keys, 1])
  }))

test('the uploads of a tiered topic stay', () =>
  withStore(async (c) => {
    const { backupId, keys } = await backedUp(c, { ...TIERED, localRetentionMs: -1 })
    await c.admin.admin().deleteBackup(backupId)
    await c.pause(30_000)
    assert.deepEqual(segmentKeys(c), keys)
  }))

test('uploads are freed only from feature level 3', () => {
  const c = new StoreCluster()
  return driven(c.world.clock, async () => {
    await Promise.all([0, 1, 2].map((i) => c.startWithStore(i, {}, i === 0 ? LEVEL_2 : {})))
    await c.pause(5000)
    const { backupId, keys } = await backedUp(c)
    await c.admin.admin().deleteBackup(backupId)
    await c.pause(30_000)
    assert.deepEqual(segmentKeys(c), keys)
    await restartAll(c)
    await freed(c)
  })
})
