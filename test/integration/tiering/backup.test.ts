import assert from 'node:assert/strict'
import { test } from 'node:test'
import { login, outcomeOf, topicGrant } from '../../support/access.ts'
import { recordsOf, StoreCluster, TIERED, valuesOf, withStore } from './support.ts'

test('a backup taken with a failing store outlives its topics, and another cluster only reads it', async () => {
  const saved: Record<string, string[]> = {}
  const objects = new Map<string, Uint8Array>()
  await withStore(async (c) => {
    const admin = c.admin.admin()
    Object.assign(c.store.faults, { failBefore: 0.05, failAfter: 0.05, failLate: 0.05 })
    await c.user('reader', topicGrant('consume', 'plain'), topicGrant('describe', 'plain'))
    await admin.createTopic('plain', { policy: { partitions: 2 } })
    await admin.createTopic('tiered', { policy: TIERED })
    await admin.createTopic('keyed', { policy: { ...TIERED, cleanupPolicy: 'compact' } })
    await Promise.all(['plain', 'tiered', 'keyed'].map((topic) => c.write(topic, 2, 'a')))
    await admin.splitRange('tiered', 0)
    await admin.compactTopic('keyed')
    await Promise.all(['plain', 'tiered'].map((topic) => c.write(topic, 1, 'b')))
    for (const topic of ['plain', 'tiered', 'keyed']) saved[topic] = await recordsOf(c.admin, topic)
    assert.deepEqual(
      Object.values(saved).map(({ length }) => length),
      [6, 6, 2],
    )
    await admin.backup()
    for (const topic of Object.keys(saved)) await admin.deleteTopic(topic)
    await c.pause(40_000)
    for (const key of c.store.keys()) objects.set(key, c.store.peek(key) as Uint8Array)
  })
  await withStore(
    async (c) => {
      const source = c.storeAt('old')
      for (const [key, bytes] of objects) await source.connect().put(key, bytes)
      await c.admin.admin().restore({ from: 'old' })
      assert.deepEqual([source.counts.put, source.counts.remove], [objects.size, 0])
      source.faults.outage = 'refuse'
      await c.pause(30_000)
      for (const [topic, records] of Object.entries(saved))
        assert.deepEqual(await recordsOf(c.admin, topic), records)
      assert.deepEqual(await recordsOf(c.client(login('reader')), 'plain'), saved['plain'])
      const newest = await c.write('keyed', 1, 'c')
      await c.admin.admin().compactTopic('keyed')
      assert.deepEqual(await valuesOf(c.admin, 'keyed'), newest)
    },
    {},
    new StoreCluster(),
  )
})

test('a restored topic has only the committed transactions, at their offsets', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    await admin.createTopic('t', { policy: TIERED })
    await c.access.grant('admin', [
      { operation: 'produce', resource: 'transactional-id', name: 'tx' },
    ])
    const producer = c.admin.producer({ transactionalId: 'tx' })
    for (const value of ['kept-1', 'aborted', 'kept-2']) {
      const outcome = producer.transaction(async (tx) => {
        await tx.send({ topic: 't', partition: 0, value })
        await c.pause(1600)
        if (value === 'aborted') throw new Error('abort')
      })
      await (value === 'aborted' ? assert.rejects(outcome, /abort/) : outcome)
    }
    await admin.backup()
    await c.offloaded('t', 3)
    await admin.restore({ topic: 't', newName: 'copy' })
    for (const topic of ['t', 'copy'])
      assert.deepEqual(await recordsOf(c.admin, topic), ['0@0 kept-1', '0@4 kept-2'])
    assert.equal(await outcomeOf(admin.restore()), 'TOPIC_EXISTS')
  }))

test('a second backup uploads only what is new, and deleting both frees the objects', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    await admin.createTopic('t', { policy: { partitions: 2 } })
    await c.write('t', 1)
    await admin.backup()
    const keys = c.store.keys('segments/')
    await admin.backup()
    assert.deepEqual([keys.length, c.store.keys('segments/')], [2, keys])
    await admin.deleteTopic('t')
    for (const { id } of await admin.listBackups()) {
      await c.pause(10_000)
      assert.deepEqual(c.store.keys('segments/'), keys)
      await admin.deleteBackup(id)
    }
    await c.until(
      'all are gone',
      () => [...c.store.keys('segments/'), ...c.store.keys('backups/')].length === 0,
    )
  }))

test('scheduled backups keep only the latest', () =>
  withStore(
    async (c) => {
      const seen = new Set<string>()
      let ids: string[] = []
      await c.until('four were taken', async () => {
        ids = (await c.admin.admin().listBackups()).map(({ id }) => id)
        for (const id of ids) seen.add(id)
        return seen.size >= 4 && ids.length === 2
      })
      assert.deepEqual(ids, [...seen].slice(-2))
    },
    { backupIntervalMs: 4000 },
  ))
