// An upload that has the records which `eastguard repair` has given up on the only replica.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import { repairDataDir } from '../../../src/server/offline-repair.ts'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import { brokerSettings, SIZES } from '../../../src/sim/settings.ts'
import { type DamageCluster, withDamage } from './damage-support.ts'
import { segmentKeys } from './keep-support.ts'
import { recordsOf } from './support.ts'

const RECORDS = 8

/** Backs up the topic `t`, and then leaves holes in its first segment. Returns the backup's id. */
async function withHoles(c: DamageCluster): Promise<string> {
  const admin = c.admin.admin()
  const policy = { partitions: 1, replicationFactor: 1, segmentBytes: 1024 * 1024 }
  await admin.createTopic('t', { policy })
  const producer = c.admin.producer()
  const random = prng(1)
  for (let i = 0; i < RECORDS; i++) {
    const value = Uint8Array.from({ length: 200_000 }, () => random.below(256))
    await producer.send({ topic: 't', value })
    await c.pause(300)
  }
  const { backupId } = await admin.backup()
  await c.pause(40_000)
  const path = c.segmentFiles('t').sort()[0] ?? ''
  const index = c.disks.findIndex((each) => each.paths().includes(path))
  await c.broker(index).stop()
  const files = c.disks[index] as SimDisk
  files.replace(path, files.bytesOf(path).slice().fill(0, 300_000, 300_100))
  const { ports, disk } = c.world.process('repair', files)
  const settings = brokerSettings('repair', SIZES)
  await repairDataDir({ ports: { ...ports, disk }, settings, accept: async () => true })
  await c.startWithStore(index)
  await c.pause(5000)
  return backupId
}

async function assertRestoresAll(c: DamageCluster): Promise<void> {
  await c.admin.admin().backup()
  await c.admin.admin().restore({ topic: 't', newName: 'copy' })
  assert.equal((await recordsOf(c.admin, 'copy')).length, RECORDS)
}

test('an upload outlasts its backup if the only replica has holes', () =>
  withDamage(async (c) => {
    await c.admin.admin().deleteBackup(await withHoles(c))
    await c.pause(30_000)
    assert.equal(segmentKeys(c).filter((key) => key.endsWith('/index')).length, 1)
    await assertRestoresAll(c)
  }))

test('a copy with holes does not replace an upload that the store refuses for a while', () =>
  withDamage(async (c) => {
    await withHoles(c)
    const [keys, denied] = [segmentKeys(c), c.object('000000')]
    c.faultOf = (_operation, key) => (key === denied ? 'denied' : undefined)
    await c.admin.admin().scrub('t')
    await c.pause(30_000)
    assert.deepEqual(segmentKeys(c), keys)
    assert.ok(await c.isAlerting())
    c.faultOf = () => undefined
    await c.cleared()
    await assertRestoresAll(c)
  }))
