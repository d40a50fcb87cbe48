// What pins keep in the object store, and when the delete delay runs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import type { BackupJobRef } from '../../../src/model/cluster/backup.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import { outcomeOf } from '../../support/access.ts'
import {
  ABANDONED_MS,
  backupIds,
  logText,
  onlyInBackup,
  pinOf,
  restartAll,
  segmentKeys,
} from './keep-support.ts'
import { DELETE_DELAY_MS, type StoreCluster, TIERED, valuesOf, withStore } from './support.ts'

const NEW_ID = 'ab'.repeat(16) as TopicId

function freed(c: StoreCluster): Promise<void> {
  return c.until('the objects are gone', () => segmentKeys(c).length === 0)
}

test('the schedule keeps a backup that a restore has pinned, and prunes it afterwards', () =>
  withStore(
    async (c) => {
      await c.admin.admin().createTopic('t', { policy: { partitions: 2 } })
      await c.write('t', 1)
      await c.pause(6000)
      const id = (await backupIds(c)).at(-1) ?? ''
      const pin = await pinOf(c, 'restore', id)
      await c.admin.admin().deleteTopic('t')
      await c.pause(30_000)
      assert.ok((await backupIds(c)).includes(id))
      assert.equal(segmentKeys(c).length, 2)
      await pin.remove()
      await freed(c)
    },
    { backupIntervalMs: 4000, backupsKept: 1 },
  ))

test('delete-backup refuses while a restore may run, and goes ahead once its job has ended', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    const { id } = await onlyInBackup(c)
    const silent = await pinOf(c, 'restore', id)
    await assert.rejects(admin.deleteBackup(id), { code: 'BACKUP_IN_USE', message: /not answer/ })
    await silent.remove()
    await (await pinOf(c, 'restore', id, { broker: c.broker(1).nodeId })).stop()
    await admin.deleteBackup(id)
    assert.deepEqual(c.store.keys('backups/'), [])
    await freed(c)
  }))

test('delete-backup refuses while a restore is running', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    const { id, written } = await onlyInBackup(c)
    c.store.faults.latencyMs = [500, 500]
    const jobs: BackupJobRef[] = []
    const restore = admin.restore({ onProgress: (job) => void jobs.push(job) })
    await c.until('it has started', () => jobs.length > 0)
    await pinOf(c, 'restore', id, jobs[0])
    await assert.rejects(admin.deleteBackup(id), { code: 'BACKUP_IN_USE', message: /is reading/ })
    await restore
    assert.deepEqual(await valuesOf(c.admin, 't'), written)
  }))

test('delete-backup goes ahead when the pin of a silent broker is old', () =>
  withStore(async (c) => {
    const { id } = await onlyInBackup(c)
    await (await pinOf(c, 'restore', id)).stop()
    await c.pause(ABANDONED_MS + 1000)
    await c.admin.admin().deleteBackup(id)
    assert.deepEqual(await backupIds(c), [])
  }))

test('a pin that arrives during a deletion keeps the pages and the uploads until it goes', () =>
  withStore(async (c) => {
    const { id } = await onlyInBackup(c)
    const keys = segmentKeys(c)
    const pin = await pinOf(c, 'restore', id)
    await pin.stop()
    const bytes = c.store.peek(pin.key) as Uint8Array
    c.store.delete(pin.key)
    c.store.faults.latencyMs = [20, 20]
    const stop = c.store.observe(({ kind, key }) => {
      if (kind === 'remove' && key.endsWith('/manifest')) void c.store.connect().put(pin.key, bytes)
    })
    await c.admin.admin().deleteBackup(id)
    stop()
    await c.pause(3 * ABANDONED_MS)
    assert.deepEqual([await backupIds(c), segmentKeys(c)], [[], keys])
    assert.ok(c.store.keys('backups/').includes(`backups/${id}/0.topics`))
    await pin.remove()
    assert.ok((await c.timed(() => freed(c))) >= DELETE_DELAY_MS)
    assert.deepEqual(c.store.keys('backups/'), [])
  }))

test('the delete delay starts when the last backup goes', () =>
  withStore(
    async (c) => {
      const { id } = await onlyInBackup(c)
      await c.pause(30_000)
      await c.admin.admin().deleteBackup(id)
      assert.ok((await c.timed(() => freed(c))) >= 10_000)
    },
    { deleteDelayMs: 10_000 },
  ))

test('the delete delay adds up over restarts that are more frequent than passes', () => {
  const settings = { deleteDelayMs: 60_000 }
  return withStore(async (c) => {
    await c.admin.admin().createTopic('t', { policy: TIERED })
    await c.write('t', 1)
    await c.offloaded('t', 1)
    await c.admin.admin().deleteTopic('t')
    const tookMs = await c.timed(async () => {
      for (let restarts = 0; segmentKeys(c).length > 0; restarts++) {
        assert.ok(restarts < 10, 'nothing is collected')
        await restartAll(c, settings)
        await c.pause(20_000)
      }
    })
    assert.ok(tookMs >= 60_000, `${tookMs} ms`)
  }, settings)
})

test('an unfinished backup is given up only after its pin has stopped changing', () =>
  withStore(async (c) => {
    const { id } = await onlyInBackup(c)
    const keys = segmentKeys(c)
    const pin = await pinOf(c, 'backup', id)
    c.store.delete(`backups/${id}/manifest`)
    await c.pause(3 * ABANDONED_MS)
    assert.deepEqual([segmentKeys(c), c.store.peek(`backups/${id}/manifest`)], [keys, undefined])
    await pin.stop()
    await freed(c)
    assert.deepEqual(c.store.keys('pins/'), [])
  }))

test("a killed restore's copies and records stay until its pin expires, and the records go first", () =>
  withStore(
    async (c) => {
      await (await pinOf(c, 'restore', 'elsewhere', { topicIds: [NEW_ID] })).stop()
      const keys = [`restores/${NEW_ID}/0-1`, `segments/${NEW_ID}/0-1-r0123456789abcdef/index`]
      for (const key of keys) await c.store.connect().put(key, utf8('x'))
      const removed: string[] = []
      c.store.observe(({ kind, key }) => {
        if (kind === 'remove' && /^(pins|restores|segments)/.test(key)) removed.push(key)
      })
      await c.pause(23 * 2000)
      assert.deepEqual(removed, [])
      await freed(c)
      assert.deepEqual(removed.slice(1), keys)
    },
    { abandonedMs: 2000 },
  ))

for (const name of ['manifest', '0.pins']) {
  test(`a damaged ${name} causes no deletion, and the error says how to go on`, () =>
    withStore(async (c) => {
      const admin = c.admin.admin()
      await admin.createTopic('t', { policy: TIERED })
      await c.write('t', 1)
      const { backupId } = await admin.backup()
      c.store.corrupt(`backups/${backupId}/${name}`, 30)
      await admin.deleteTopic('t')
      await c.pause(30_000)
      assert.equal(segmentKeys(c).length, 2)
      assert.match(logText(c), new RegExp(`eg-cli delete-backup ${backupId}`))
      await admin.deleteBackup(backupId)
      await freed(c)
    }))
}

test('a damaged pin causes no deletion, and stops no scheduled backup', () =>
  withStore(
    async (c) => {
      const admin = c.admin.admin()
      await c.store.connect().put('pins/0123456789abcdef', utf8('rubbish'))
      await admin.createTopic('t', { policy: TIERED })
      await c.write('t', 1)
      await c.offloaded('t', 1)
      await admin.deleteTopic('t')
      await c.pause(30_000)
      const ids = await backupIds(c)
      assert.ok(ids.length > 5 && segmentKeys(c).length > 0)
      assert.equal(await outcomeOf(admin.deleteBackup(ids[0] ?? '')), 'DAMAGED')
      assert.match(logText(c), /delete the object pins\/0123456789abcdef/)
      c.store.delete('pins/0123456789abcdef')
      await freed(c)
    },
    { backupIntervalMs: 4000 },
  ))
