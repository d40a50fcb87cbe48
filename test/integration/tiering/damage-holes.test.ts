// An upload that has the records which `eastguard repair` has given up on the only replica.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import { repairDataDir } from '../../../src/server/offline-repair.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerSettings, SIZES } from '../../../src/sim/settings.ts'
import { firstObject, isAlerting, simulateDamage, untilCleared } from './damage-support.ts'
import { segmentKeys } from './keep-support.ts'
import { recordsOf, segmentFilesOf } from './support.ts'

const RECORDS = 8

/** Backs up the topic `t`, and then leaves holes in its first segment. Returns the backup's id. */
async function withHoles(c: Cluster): Promise<string> {
  const admin = c.admin
  const policy = { partitions: 1, replicationFactor: 1, segmentBytes: 1024 * 1024 }
  await admin.createTopic('t', { policy })
  const producer = c.client.producer()
  const random = prng(1)
  for (let i = 0; i < RECORDS; i++) {
    const value = Uint8Array.from({ length: 200_000 }, () => random.below(256))
    await producer.send({ topic: 't', value })
    await c.sleep(300)
  }
  const { backupId } = await admin.backup()
  await c.sleep(40_000)
  const path = segmentFilesOf(c, 't').sort()[0] ?? ''
  const index = c.machines.findIndex(({ disk }) => disk.paths().includes(path))
  await c.stop(index)
  const files = c.machine(index).disk
  files.replace(path, files.bytesOf(path).slice().fill(0, 300_000, 300_100))
  const { ports, disk } = c.world.process('repair', files)
  const settings = brokerSettings('repair', SIZES)
  await repairDataDir({ ports: { ...ports, disk }, settings, accept: async () => true })
  await c.start(index)
  await c.sleep(5000)
  return backupId
}

async function assertRestoresAll(c: Cluster): Promise<void> {
  await c.admin.backup()
  await c.admin.restore({ topic: 't', newName: 'copy' })
  assert.equal((await recordsOf(c.client, 'copy')).length, RECORDS)
}

test('an upload outlasts its backup if the only replica has holes', () =>
  simulateDamage({}, async (c) => {
    await c.admin.deleteBackup(await withHoles(c))
    await c.sleep(30_000)
    assert.equal(segmentKeys(c).filter((key) => key.endsWith('/index')).length, 1)
    await assertRestoresAll(c)
  }))

test('a copy with holes does not replace an upload that the store refuses for a while [long]', () =>
  simulateDamage({}, async (c, tap) => {
    await withHoles(c)
    const [keys, denied] = [segmentKeys(c), firstObject(c, '000000')]
    tap.faultOf = (_operation, key) => (key === denied ? 'denied' : undefined)
    await c.admin.scrub('t')
    await c.sleep(30_000)
    assert.deepEqual(segmentKeys(c), keys)
    assert.ok(await isAlerting(c))
    tap.faultOf = () => undefined
    await untilCleared(c)
    await assertRestoresAll(c)
  }))
