// Restores beside returning clients, failures, other restores and the schedule.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BackupJobStatus } from '../../../src/model/cluster/backup.ts'
import type { RunningBroker } from '../../../src/server/types.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, clientOf, login, outcomeOf, REQUIRED, topicGrant } from '../../support/access.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { BROKERS, SETTINGS, SETTLE_MS } from '../server/partial-views.ts'
import { acrossClusters, text } from './backup-support.ts'
import { recordsOf, TIERED, untilOffloaded, valuesOf, withStore, writeRounds } from './support.ts'

const RECORD_BYTES = 20_000
/** A record takes two seconds. */
const SLOW = { restoreBytesPerSecond: RECORD_BYTES / 2 }
const SEGMENTS = 12

/** Backs up and deletes a topic that has one record in each segment. */
async function lostTopic(c: Cluster, before: () => Promise<unknown> = async () => {}) {
  await c.admin.createTopic('t', { policy: { partitions: 1, segmentEntries: 1 } })
  await before()
  const producer = c.client.producer({ codec: 'none' })
  const values = Array.from({ length: SEGMENTS }, (_, i) => `${i + 10}`)
  for (const value of values)
    await producer.send({ topic: 't', key: ''.padEnd(RECORD_BYTES), value })
  const { backupId } = await c.admin.backup()
  await c.admin.deleteTopic('t')
  return { values, backupId }
}

/** Starts a restore, and resolves once it has copied two thirds. */
async function twoThirdsRestored(c: Cluster, signal?: AbortSignal, admin = c.admin) {
  let status: BackupJobStatus | undefined
  const outcome = outcomeOf(admin.restore({ signal, onProgress: (each) => void (status = each) }))
  await c.until('it has copied some', () => c.store.keys('restores/').length >= (SEGMENTS * 2) / 3)
  return { outcome, broker: c.brokers.findIndex(({ nodeId }) => nodeId === status?.broker) }
}

/** The client of a restore exits and its broker restarts, so that nothing starts the restore again. */
async function interruptRestore(c: Cluster): Promise<void> {
  const client = c.connect({
    credentials: { user: 'admin', password: REQUIRED.adminPassword ?? '' },
  })
  const { outcome, broker } = await twoThirdsRestored(c, undefined, client.admin())
  await client.close()
  await c.start(broker, withStore(SLOW))
  assert.notEqual(await outcome, 'ok')
}

test('clients that return during a restore cannot create its topic, and their group skips nothing [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    const admin = c.admin
    const { values } = await lostTopic(c, () => admin.resetOffsets('g', 'earliest', { topic: 't' }))
    await admin.createTopic('two', { policy: { partitions: 1 } })
    const read: string[] = []
    const member = c.client.consumer({ group: 'g', pattern: /^t/, from: 'latest' })
    const running = member.run({ eachRecord: async ({ value }) => void read.push(text(value)) })
    await c.until('it has joined', () => member.assignment().length > 0)
    const { outcome } = await twoThirdsRestored(c)
    await assert.rejects(admin.createTopic('t', { timeoutMs: 1000 }), /is being restored/)
    const created = admin.createTopic('t', { ifNotExists: true })
    assert.equal(await outcome, 'ok')
    await created
    await c.until('it has read all', () => read.length >= SEGMENTS)
    assert.deepEqual(read, values)
    await member.close()
    await running
  }))

test('a restore can be resumed after the loss of its broker and its client, and the name stays reserved [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    const { values } = await lostTopic(c)
    await interruptRestore(c)
    await c.sleep(30_000)
    await assert.rejects(c.admin.createTopic('t', { timeoutMs: 1000 }), /is being restored/)
    const { bytesDone } = await c.admin.restore()
    assert.ok(bytesDone < (RECORD_BYTES * SEGMENTS) / 2, `it copied ${bytesDone} bytes again`)
    assert.deepEqual(await valuesOf(c.client, 't'), values)
    await c.until(
      'nothing is left',
      () => [...c.store.keys('pins/'), ...c.store.keys('restores/')].length === 0,
    )
  }))

test('a restore whose broker crashes completes with the same backup, although a newer one exists [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    const { values } = await lostTopic(c)
    const { outcome, broker } = await twoThirdsRestored(c)
    await c.admin.backup()
    assert.equal(await outcomeOf(c.admin.describeTopic('t')), 'UNKNOWN_TOPIC')
    c.kill(broker)
    await c.start(broker, withStore(SLOW))
    assert.equal(await outcome, 'ok')
    assert.deepEqual(await valuesOf(c.client, 't'), values)
    assert.deepEqual(c.store.keys('pins/'), [])
  }))

test('a cancelled restore frees the name and can be resumed, and no id is used twice [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    const { values } = await lostTopic(c)
    const stop = new AbortController()
    const { outcome } = await twoThirdsRestored(c, stop.signal)
    stop.abort()
    assert.equal(await outcome, 'ABORTED')
    assert.equal(await outcomeOf(c.admin.deleteTopic('t')), 'UNKNOWN_TOPIC')
    assert.ok((await c.admin.restore()).bytesDone < (RECORD_BYTES * SEGMENTS) / 2)
    const { topicId } = await c.admin.describeTopic('t')
    await c.admin.deleteTopic('t')
    await c.admin.restore()
    assert.notEqual((await c.admin.describeTopic('t')).topicId, topicId)
    assert.deepEqual(await valuesOf(c.client, 't'), values)
  }))

test('deleting a topic that is being restored gives the restore up [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    await lostTopic(c)
    const { outcome } = await twoThirdsRestored(c)
    await c.admin.deleteTopic('t')
    await c.admin.createTopic('t')
    assert.equal(await outcome, 'TOPIC_EXISTS')
    assert.deepEqual(await recordsOf(c.client, 't'), [])
  }))

test('of two restores at once, one copies and the other waits for it [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    const { values } = await lostTopic(c)
    const results = await Promise.all(
      [0, 1].map((at) => clientOf(c, login('admin'), at).admin().restore()),
    )
    assert.equal(results.filter(({ bytesDone }) => bytesDone > 0).length, 1)
    assert.deepEqual(await valuesOf(c.client, 't'), values)
  }))

test('a slow restore of a deleted topic finishes although the schedule would prune its backup [long]', () => {
  const scheduled = { ...SLOW, backupIntervalMs: 3000, backupsKept: 1 }
  return simulate(withStore(scheduled), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1, segmentEntries: 1 } })
    const producer = c.client.producer({ codec: 'none' })
    for (let i = 0; i < SEGMENTS; i++)
      await producer.send({ topic: 't', value: ''.padEnd(RECORD_BYTES) })
    let backupId = ''
    await c.until('a backup has it all', async () => {
      const latest = (await c.admin.listBackups()).at(-1)
      backupId = latest?.id ?? ''
      return (latest?.bytes ?? 0) > RECORD_BYTES * SEGMENTS
    })
    await c.admin.deleteTopic('t')
    const restore = c.admin.restore({ backupId })
    await c.sleep(10_000)
    assert.notEqual(await outcomeOf(c.admin.deleteBackup(backupId)), 'ok')
    await restore
    assert.equal((await recordsOf(c.client, 't')).length, SEGMENTS)
    await c.until('it is pruned', async () =>
      (await c.admin.listBackups()).every(({ id }) => id !== backupId),
    )
  })
})

test('a restore takes several names and patterns', () =>
  simulate(withStore(), async (c) => {
    const names = ['orders-eu', 'orders-us', 'orders', 'eu', 'old.orders-eu']
    for (const name of names) await c.admin.createTopic(name, { policy: { partitions: 1 } })
    await c.admin.backup()
    for (const name of names) await c.admin.deleteTopic(name)
    assert.equal(await outcomeOf(c.admin.restore({ topics: ['orders', 'or*x'] })), 'UNKNOWN_TOPIC')
    assert.equal(
      await outcomeOf(c.admin.restore({ topic: 'orders-*', newName: 'x' })),
      'INVALID_ARGUMENT',
    )
    assert.equal(await outcomeOf(c.admin.restore({ topics: [] })), 'INVALID_ARGUMENT')
    assert.equal((await c.admin.restore({ topics: ['o*s-*u', 'eu', 'orders-*'] })).topicsDone, 4)
    const restored = await c.admin.listTopics()
    assert.deepEqual(restored, ['eu', 'old.orders-eu', 'orders-eu', 'orders-us'])
    assert.deepEqual(c.store.keys('pins/'), [])
  }))

test('a restore keeps to its rate', () =>
  simulate(withStore(SLOW), async (c) => {
    await lostTopic(c)
    const ms = await timed(c, () => c.admin.restore())
    assert.ok(ms > 2000 * (SEGMENTS - 1) && ms < 2000 * (SEGMENTS + 2), `${ms} ms`)
  }))

test('without a backup, a new cluster restores what the tiered topics had uploaded, but only on request', async () => {
  let written: string[] = []
  await acrossClusters(
    async (c) => {
      await c.admin.createTopic('t', { policy: TIERED })
      await c.admin.createTopic('plain')
      written = await writeRounds(c, 't', 3)
      await untilOffloaded(c, 't', 3)
      await c.sleep(15_000)
    },
    async (c) => {
      const refusal = { code: 'UNKNOWN_BACKUP', hint: /--uploads/ }
      await assert.rejects(c.admin.restore({ from: 'old' }), refusal)
      await assert.rejects(c.admin.verifyBackup({ from: 'old' }), refusal)
      assert.deepEqual(await c.admin.listTopics(), [])
      const uploads = { from: 'old', backupId: 'uploads' }
      assert.equal((await c.admin.verifyBackup(uploads)).topicsDone, 1)
      const { backupId, warnings } = await c.admin.restore(uploads)
      assert.equal(backupId, 'uploads')
      assert.match(warnings.join(), /^this is no backup/)
      assert.deepEqual(await valuesOf(c.client, 't'), written)
      await assert.rejects(c.admin.restore({ from: 'empty' }), {
        code: 'UNKNOWN_BACKUP',
        message: /has no cluster.json/,
      })
    },
  )
})

test('brokers that keep only some topics respect a reservation that they learn late [long]', () => {
  const settings = { ...SETTINGS, metadataReplicationFactor: 3 }
  return simulate(withStore(), { brokers: 0 }, async (c) => {
    await c.startAll(BROKERS.length, withStore(SLOW, settings))
    await c.sleep(SETTLE_MS)
    const { values } = await lostTopic(c)
    const { outcome } = await twoThirdsRestored(c)
    const isUnknown = ({ shards }: RunningBroker) =>
      shards.copies.all.every(({ current }) => current.reservations.size === 0)
    assert.ok(c.brokers.some(isUnknown))
    const clients = BROKERS.map((at) => clientOf(c, login('admin'), at))
    const creations = clients.map((client) =>
      outcomeOf(client.admin().createTopic('t', { timeoutMs: 1000 })),
    )
    assert.ok(!(await Promise.all(creations)).includes('ok'))
    assert.equal(await outcome, 'ok')
    for (const client of clients) assert.deepEqual(await valuesOf(client, 't'), values)
  })
})

test('a restore that is run again after a newer backup asks which one is meant [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    const { values, backupId } = await lostTopic(c)
    await interruptRestore(c)
    await c.admin.backup()
    for (const options of [{}, { topic: 't' }])
      await assert.rejects(c.admin.restore(options), {
        code: 'INVALID_ARGUMENT',
        hint: new RegExp(backupId),
      })
    await c.admin.restore({ backupId })
    assert.deepEqual(await valuesOf(c.client, 't'), values)
  }))

test('a resumed restore gives its grants to a user that was only created [long]', () =>
  simulate(withStore(SLOW), async (c) => {
    await addUser(c, 'reader', topicGrant('consume', 't'), topicGrant('describe', 't'))
    const { values } = await lostTopic(c)
    const stop = new AbortController()
    const { outcome } = await twoThirdsRestored(c, stop.signal)
    stop.abort()
    await outcome
    await c.access.revoke('reader', [topicGrant('consume', 't'), topicGrant('describe', 't')])
    assert.equal((await c.admin.restore()).users, 1)
    assert.deepEqual(await valuesOf(clientOf(c, login('reader')), 't'), values)
  }))

test('a restore that is refused after it has reserved its names frees them', () =>
  simulate(withStore(), async (c) => {
    await lostTopic(c)
    assert.equal(await outcomeOf(c.admin.restore({ replicationFactor: 5 })), 'NOT_ENOUGH_BROKERS')
    await c.admin.createTopic('t', { timeoutMs: 1000 })
    assert.deepEqual(c.store.keys('pins/'), [])
  }))

test('a restore reads its copies back, and writes a damaged one again', () =>
  simulate(withStore(), async (c) => {
    const { values } = await lostTopic(c)
    let left = Infinity
    c.store.observe(({ kind, key }) => {
      if (kind === 'put' && /-r[0-9a-f]{16}\/000000$/.test(key) && left-- > 0) c.store.corrupt(key)
    })
    await assert.rejects(c.admin.restore(), /store does not return what the restore writes/)
    left = 2
    await c.admin.restore()
    assert.deepEqual(await valuesOf(c.client, 't'), values)
  }))
