// The uploads that a backup has made for a topic without `remote_storage`.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simulate } from '../../support/simulate.ts'
import { freed, pinOf, segmentKeys } from './keep-support.ts'
import { segmentFilesOf, TIERED, valuesOf, withStore, writeRounds } from './support.ts'

async function backedUp(c: Cluster, policy: object = {}) {
  await c.admin.createTopic('t', { policy: { partitions: 2, ...policy } })
  const written = await writeRounds(c, 't', 1)
  const { backupId } = await c.admin.backup()
  return { written, backupId, keys: segmentKeys(c) }
}

async function uploaded(c: Cluster): Promise<number> {
  return (await c.admin.describeRemoteStorage('t')).uploadedSegments
}

test('deleting the last backup frees its uploads once no backup runs, and the next one uploads again [long]', () =>
  simulate(withStore(), async (c) => {
    for (const index of [3, 4]) await c.start(index)
    await c.sleep(5000)
    const { written, backupId, keys } = await backedUp(c)
    await c.sleep(30_000)
    const pin = await pinOf(c, 'backup', 'next')
    await c.admin.deleteBackup(backupId)
    await c.sleep(30_000)
    assert.deepEqual([segmentKeys(c), await uploaded(c)], [keys, 1])
    await pin.remove()
    await freed(c)
    assert.deepEqual(await valuesOf(c.client, 't'), written)
    await c.admin.backup()
    await c.admin.restore({ topic: 't', newName: 'copy' })
    assert.deepEqual(await valuesOf(c.client, 'copy'), written)
  }))

test('an upload stays while a replica is down [long]', () =>
  simulate(withStore(), async (c) => {
    const { backupId } = await backedUp(c)
    await c.stop(2)
    await c.admin.deleteBackup(backupId)
    await c.sleep(30_000)
    assert.equal(await uploaded(c), 1)
    await c.start(2)
    await freed(c)
  }))

test('an upload stays if the only replica is damaged, although no read has noticed [long]', () =>
  simulate(withStore(), async (c) => {
    const { backupId, keys } = await backedUp(c, { replicationFactor: 1 })
    await c.sleep(40_000)
    const path = segmentFilesOf(c, 't').sort()[0] ?? ''
    const disk = c.machines.find((each) => each.disk.paths().includes(path))?.disk ?? assert.fail()
    const bytes = disk.bytesOf(path).slice()
    const at = Buffer.from(bytes).indexOf('r0-1')
    assert.ok(at > 0)
    disk.replace(path, bytes.fill(0, at, at + 4))
    await c.admin.deleteBackup(backupId)
    await c.sleep(40_000)
    assert.deepEqual([segmentKeys(c), await uploaded(c)], [keys, 1])
  }))

test('the uploads of a tiered topic stay', () =>
  simulate(withStore(), async (c) => {
    const { backupId, keys } = await backedUp(c, { ...TIERED, localRetentionMs: -1 })
    await c.admin.deleteBackup(backupId)
    await c.sleep(30_000)
    assert.deepEqual(segmentKeys(c), keys)
  }))
