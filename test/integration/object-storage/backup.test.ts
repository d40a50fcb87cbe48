import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addUser, clientOf, login, outcomeOf, topicGrant } from '../../support/access.ts'
import { simulate } from '../../support/simulate.ts'
import { idGrant } from '../auth/transaction-support.ts'
import { recordsOf, TIERED, untilOffloaded, valuesOf, withStore, writeRounds } from './support.ts'

test('a backup taken with a failing store outlives its topics, and another cluster only reads it [long]', async () => {
  const saved: Record<string, string[]> = {}
  const objects = new Map<string, Uint8Array>()
  await simulate(withStore(), async (c) => {
    Object.assign(c.store.faults, { failBefore: 0.05, failAfter: 0.05, failLate: 0.05 })
    await addUser(c, 'reader', topicGrant('consume', 'plain'), topicGrant('describe', 'plain'))
    await c.admin.createTopic('plain', { policy: { partitions: 2 } })
    await c.admin.createTopic('tiered', { policy: TIERED })
    await c.admin.createTopic('keyed', { policy: { ...TIERED, cleanupPolicy: 'compact' } })
    await Promise.all(['plain', 'tiered', 'keyed'].map((topic) => writeRounds(c, topic, 2, 'a')))
    await c.admin.splitRange('tiered', 0)
    await c.admin.compactTopic('keyed')
    await Promise.all(['plain', 'tiered'].map((topic) => writeRounds(c, topic, 1, 'b')))
    for (const topic of ['plain', 'tiered', 'keyed'])
      saved[topic] = await recordsOf(c.client, topic)
    assert.deepEqual(
      Object.values(saved).map(({ length }) => length),
      [6, 6, 2],
    )
    await c.admin.backup()
    for (const topic of Object.keys(saved)) await c.admin.deleteTopic(topic)
    await c.sleep(40_000)
    for (const key of c.store.keys()) objects.set(key, c.store.peek(key) as Uint8Array)
  })
  await simulate(withStore(), async (c) => {
    const source = c.storeAt('old')
    for (const [key, bytes] of objects) await source.connect().put(key, bytes)
    await c.admin.restore({ from: 'old' })
    assert.deepEqual([source.counts.put, source.counts.remove], [objects.size, 0])
    source.faults.outage = 'refuse'
    await c.sleep(30_000)
    for (const [topic, records] of Object.entries(saved))
      assert.deepEqual(await recordsOf(c.client, topic), records)
    assert.deepEqual(await recordsOf(clientOf(c, login('reader')), 'plain'), saved['plain'])
    const newest = await writeRounds(c, 'keyed', 1, 'c')
    await c.admin.compactTopic('keyed')
    assert.deepEqual(await valuesOf(c.client, 'keyed'), newest)
  })
})

test('a restored topic has only the committed transactions, at their offsets', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: TIERED })
    await c.access.grant('admin', [idGrant('produce', 'tx')])
    const producer = c.client.producer({ transactionalId: 'tx' })
    for (const value of ['kept-1', 'aborted', 'kept-2']) {
      const outcome = producer.transaction(async (tx) => {
        await tx.send({ topic: 't', partition: 0, value })
        await c.sleep(1600)
        if (value === 'aborted') throw new Error('abort')
      })
      await (value === 'aborted' ? assert.rejects(outcome, /abort/) : outcome)
    }
    await c.admin.backup()
    await untilOffloaded(c, 't', 3)
    await c.admin.restore({ topic: 't', newName: 'copy' })
    for (const topic of ['t', 'copy'])
      assert.deepEqual(await recordsOf(c.client, topic), ['0@0 kept-1', '0@4 kept-2'])
    assert.equal(await outcomeOf(c.admin.restore()), 'TOPIC_EXISTS')
  }))

test('a second backup uploads only what is new, and deleting both frees the objects', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 2 } })
    await writeRounds(c, 't', 1)
    await c.admin.backup()
    const keys = c.store.keys('segments/')
    await c.admin.backup()
    assert.deepEqual([keys.length, c.store.keys('segments/')], [2, keys])
    await c.admin.deleteTopic('t')
    for (const { id } of await c.admin.listBackups()) {
      await c.sleep(10_000)
      assert.deepEqual(c.store.keys('segments/'), keys)
      await c.admin.deleteBackup(id)
    }
    await c.until(
      'all are gone',
      () => [...c.store.keys('segments/'), ...c.store.keys('backups/')].length === 0,
    )
  }))

test('scheduled backups keep only the latest', () =>
  simulate(withStore({ backupIntervalMs: 4000 }), async (c) => {
    const seen = new Set<string>()
    let ids: string[] = []
    await c.until('four were taken', async () => {
      ids = (await c.admin.listBackups()).map(({ id }) => id)
      for (const id of ids) seen.add(id)
      return seen.size >= 4 && ids.length === 2
    })
    assert.deepEqual(ids, [...seen].slice(-2))
  }))
