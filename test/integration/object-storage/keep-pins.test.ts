// What pins keep in the object store, and when the delete delay runs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import type { BackupJobRef } from '../../../src/model/cluster/backup.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import { outcomeOf } from '../../support/access.ts'
import { simulate, timed } from '../../support/simulate.ts'
import {
  ABANDONED_MS,
  backupIds,
  freed,
  logText,
  onlyInBackup,
  pinOf,
  restartAll,
  segmentKeys,
} from './keep-support.ts'
import {
  createOffloaded,
  DELETE_DELAY_MS,
  TIERED,
  valuesOf,
  withStore,
  writeRounds,
} from './support.ts'

const NEW_ID = 'ab'.repeat(16) as TopicId

test('the schedule keeps a backup that a restore has pinned, and prunes it afterwards', () =>
  simulate(withStore({ backupIntervalMs: 4000, backupsKept: 1 }), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 2 } })
    await writeRounds(c, 't', 1)
    await c.sleep(6000)
    const id = (await backupIds(c)).at(-1) ?? ''
    const pin = await pinOf(c, 'restore', id)
    await c.admin.deleteTopic('t')
    await c.sleep(30_000)
    assert.ok((await backupIds(c)).includes(id))
    assert.equal(segmentKeys(c).length, 2)
    await pin.remove()
    await freed(c, 60_000)
  }))

test('delete-backup refuses while a restore may run, and goes ahead once its job has ended', () =>
  simulate(withStore(), async (c) => {
    const { id } = await onlyInBackup(c)
    const silent = await pinOf(c, 'restore', id)
    await assert.rejects(c.admin.deleteBackup(id), { code: 'BACKUP_IN_USE', message: /not answer/ })
    await silent.remove()
    await (await pinOf(c, 'restore', id, { broker: c.broker(1).nodeId })).stop()
    await c.admin.deleteBackup(id)
    assert.deepEqual(c.store.keys('backups/'), [])
    await freed(c, 60_000)
  }))

test('delete-backup refuses while a restore is running', () =>
  simulate(withStore(), async (c) => {
    const { id, written } = await onlyInBackup(c)
    c.store.faults.latencyMs = [500, 500]
    const jobs: BackupJobRef[] = []
    const restore = c.admin.restore({ onProgress: (job) => void jobs.push(job) })
    await c.until('it has started', () => jobs.length > 0)
    await pinOf(c, 'restore', id, jobs[0])
    await assert.rejects(c.admin.deleteBackup(id), { code: 'BACKUP_IN_USE', message: /is reading/ })
    await restore
    assert.deepEqual(await valuesOf(c.client, 't'), written)
  }))

test('delete-backup goes ahead when the pin of a silent broker is old', () =>
  simulate(withStore(), async (c) => {
    const { id } = await onlyInBackup(c)
    await (await pinOf(c, 'restore', id)).stop()
    await c.sleep(ABANDONED_MS + 1000)
    await c.admin.deleteBackup(id)
    assert.deepEqual(await backupIds(c), [])
  }))

test('a pin that arrives during a deletion keeps the pages and the uploads until it goes [long]', () =>
  simulate(withStore(), async (c) => {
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
    await c.admin.deleteBackup(id)
    stop()
    await c.sleep(3 * ABANDONED_MS)
    assert.deepEqual([await backupIds(c), segmentKeys(c)], [[], keys])
    assert.ok(c.store.keys('backups/').includes(`backups/${id}/0.topics`))
    await pin.remove()
    assert.ok((await timed(c, () => freed(c, 60_000))) >= DELETE_DELAY_MS)
    assert.deepEqual(c.store.keys('backups/'), [])
  }))

test('the delete delay starts when the last backup goes', () =>
  simulate(withStore({ deleteDelayMs: 10_000 }), async (c) => {
    const { id } = await onlyInBackup(c)
    await c.sleep(30_000)
    await c.admin.deleteBackup(id)
    assert.ok((await timed(c, () => freed(c, 60_000))) >= 10_000)
  }))

test('the delete delay adds up over restarts that are more frequent than passes [long]', () => {
  const settings = { deleteDelayMs: 60_000 }
  return simulate(withStore(settings), async (c) => {
    await createOffloaded(c, 't', 1)
    await c.admin.deleteTopic('t')
    const tookMs = await timed(c, async () => {
      for (let restarts = 0; segmentKeys(c).length > 0; restarts++) {
        assert.ok(restarts < 10, 'nothing is collected')
        await restartAll(c, settings)
        await c.sleep(20_000)
      }
    })
    assert.ok(tookMs >= 60_000, `${tookMs} ms`)
  })
})

test('an unfinished backup is given up only after its pin has stopped changing [long]', () =>
  simulate(withStore(), async (c) => {
    const { id } = await onlyInBackup(c)
    const keys = segmentKeys(c)
    const pin = await pinOf(c, 'backup', id)
    c.store.delete(`backups/${id}/manifest`)
    await c.sleep(3 * ABANDONED_MS)
    assert.deepEqual([segmentKeys(c), c.store.peek(`backups/${id}/manifest`)], [keys, undefined])
    await pin.stop()
    await freed(c, 60_000)
    assert.deepEqual(c.store.keys('pins/'), [])
  }))

test("a killed restore's copies and records stay until its pin expires, and the records go first", () =>
  simulate(withStore({ abandonedMs: 2000 }), async (c) => {
    await (await pinOf(c, 'restore', 'elsewhere', { topicIds: [NEW_ID] })).stop()
    const keys = [`restores/${NEW_ID}/0-1`, `segments/${NEW_ID}/0-1-r0123456789abcdef/index`]
    for (const key of keys) await c.store.connect().put(key, utf8('x'))
    const removed: string[] = []
    c.store.observe(({ kind, key }) => {
      if (kind === 'remove' && /^(pins|restores|segments)/.test(key)) removed.push(key)
    })
    await c.sleep(23 * 2000)
    assert.deepEqual(removed, [])
    await freed(c, 60_000)
    assert.deepEqual(removed.slice(1), keys)
  }))

for (const name of ['manifest', '0.pins']) {
  test(`a damaged ${name} causes no deletion, and the error says how to go on`, () =>
    simulate(withStore(), async (c) => {
      await c.admin.createTopic('t', { policy: TIERED })
      await writeRounds(c, 't', 1)
      const { backupId } = await c.admin.backup()
      c.store.corrupt(`backups/${backupId}/${name}`, 30)
      await c.admin.deleteTopic('t')
      await c.sleep(30_000)
      assert.equal(segmentKeys(c).length, 2)
      assert.match(logText(c), new RegExp(`eg-cli delete-backup ${backupId}`))
      await c.admin.deleteBackup(backupId)
      await freed(c, 60_000)
    }))
}

test('a damaged pin causes no deletion, and stops no scheduled backup', () =>
  simulate(withStore({ backupIntervalMs: 4000 }), async (c) => {
    await c.store.connect().put('pins/0123456789abcdef', utf8('rubbish'))
    await createOffloaded(c, 't', 1)
    await c.admin.deleteTopic('t')
    await c.sleep(30_000)
    const ids = await backupIds(c)
    assert.ok(ids.length > 5 && segmentKeys(c).length > 0)
    assert.equal(await outcomeOf(c.admin.deleteBackup(ids[0] ?? '')), 'DAMAGED')
    assert.match(logText(c), /delete the object pins\/0123456789abcdef/)
    c.store.delete('pins/0123456789abcdef')
    await freed(c, 60_000)
  }))
