// An upload that has the records which `eastguard repair` has given up on the only replica.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import {
  createUnreplicated,
  firstObject,
  isAlerting,
  repairWithHoles,
  simulateDamage,
  untilCleared,
} from './damage-support.ts'
import { segmentKeys } from './keep-support.ts'
import { recordsOf } from './support.ts'

const RECORDS = 8

/** Backs up the topic `t`, and then leaves holes in its first segment. Returns the backup's id. */
async function withHoles(c: Cluster): Promise<string> {
  await createUnreplicated(c, RECORDS)
  const { backupId } = await c.admin.backup()
  await c.sleep(40_000)
  await c.start(await repairWithHoles(c))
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
