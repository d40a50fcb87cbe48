// Backups, restores and verifications of damaged segments and objects.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import type { BackupJobResult } from '../../../src/model/cluster/backup.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { outcomeOf } from '../../support/access.ts'
import { readValues } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'
import { allowTransactions, text } from './backup-support.ts'
import { simulateDamage } from './damage-support.ts'
import { recordsOf, TIERED, untilOffloaded, valuesOf, withStore } from './support.ts'

const ONE_PER_SEGMENT = { partitions: 1, segmentEntries: 1 }
const gap = (from: number, to: number) => ({ topic: 't', partition: 0, from, to })

async function damagedJob(work: Promise<unknown>, message: RegExp): Promise<BackupJobResult> {
  const error = await work.then(
    () => assert.fail('the job succeeded'),
    (thrown: unknown) => thrown,
  )
  assert.ok(error instanceof EastGuardError)
  assert.equal(error.code, 'DAMAGED')
  assert.match(error.message, message)
  return error.detail['job'] as BackupJobResult
}

/** Writes a, b and c to the topic `t`, and one record to the topic `sound`. */
async function fill(c: Cluster, policy: object): Promise<void> {
  await c.admin.createTopic('t', { policy })
  await c.admin.createTopic('sound', { policy: { partitions: 1 } })
  const producer = c.client.producer({ codec: 'none' })
  for (const value of ['a', 'b', 'c'])
    await producer.send({ topic: 't', key: ''.padEnd(300_000), value })
  await producer.send({ topic: 'sound', value: 'v' })
}

async function objectOf(c: Cluster, segment: number, name: string): Promise<string> {
  const { topicId } = await c.admin.describeTopic('t')
  const found = c.store.keys(`segments/${topicId}/0-${segment}-`).find((key) => key.endsWith(name))
  return found ?? assert.fail('no such object')
}

/** On every replica, after a restart has emptied the caches. */
async function damageSecondSegment(c: Cluster): Promise<void> {
  for (const index of [0, 1, 2]) await c.start(index)
  await c.sleep(3000)
  for (const { disk } of c.machines) {
    const files = disk
      .paths()
      .filter((path) => path.startsWith('topics/t-') && path.endsWith('.log'))
    disk.flipBit(files.find((path) => /\b0*2\.log$/.test(path)) ?? assert.fail(), 150_000, 1)
  }
}

/** Reads past each loss, and notes it as `-`. */
async function readAroundLosses(c: Cluster, topic: string): Promise<string[]> {
  const values: string[] = []
  for (let from = 0; ; ) {
    try {
      const options = { topic, partitions: [0], from: { offset: from }, stopAtEnd: true }
      for await (const { value } of c.client.consumer(options)) values.push(text(value))
      return values
    } catch (error) {
      assert.ok(error instanceof EastGuardError && error.code === 'RECORDS_LOST', String(error))
      values.push('-')
      from = error.detail['nextOffset'] as number
    }
  }
}

test('a segment that no replica can read is a named gap, and the rest is backed up [long]', () =>
  simulate(withStore(), async (c) => {
    await fill(c, ONE_PER_SEGMENT)
    await damageSecondSegment(c)
    const backup = await damagedJob(c.admin.backup(), /was stored without offsets 1 to 1 of t\/0$/)
    assert.deepEqual(backup.gaps, [gap(1, 2)])
    assert.deepEqual(
      (await c.admin.listBackups()).map(({ gaps }) => gaps),
      [1],
    )
    assert.deepEqual((await damagedJob(c.admin.verifyBackup(), /lacks offsets 1 to 1/)).gaps, [
      gap(1, 2),
    ])
    for (const topic of ['t', 'sound']) await c.admin.deleteTopic(topic)
    await damagedJob(
      c.admin.restore(),
      /^all was restored except t, because the backup lacks offsets 1/,
    )
    assert.deepEqual(await valuesOf(c.client, 'sound'), ['v'])
    assert.equal(await outcomeOf(c.admin.describeTopic('t')), 'UNKNOWN_TOPIC')
    await damagedJob(
      c.admin.restore({ allowGaps: true }),
      /^all was restored except offsets 1 to 1 of t\/0$/,
    )
    assert.deepEqual(await readAroundLosses(c, 't'), ['a', '-', 'c'])
    await damagedJob(c.admin.restore(), /restored earlier with gaps, and still have them: t$/)
  }))

test('a range without a leader is a gap of unknown length, whose offsets are not used again [long]', () =>
  simulate(withStore(), async (c) => {
    await fill(c, { partitions: 1, replicationFactor: 1, minInsyncReplicas: 1 })
    await c.admin.backup()
    await c.client.producer().send({ topic: 't', value: 'd' })
    const [leader] = (await c.admin.describeTopic('t')).ranges[0]?.segments.at(-1)?.replicas ?? []
    c.kill(c.indexOf(leader))
    const { gaps, isConsistent } = await damagedJob(
      c.admin.backup(),
      /without offsets 3 to the end of t\/0$/,
    )
    assert.deepEqual({ gaps, isConsistent }, { gaps: [gap(3, -1)], isConsistent: true })
    await damagedJob(
      c.admin.restore({ topic: 't', newName: 'copy', allowGaps: true }),
      /3 to the end/,
    )
    assert.ok((await c.client.producer().send({ topic: 'copy', value: 'e' })).offset > 3)
    assert.deepEqual(await readAroundLosses(c, 'copy'), ['a', 'b', 'c', '-', 'e'])
  }))

for (const [name, kind] of [
  ['index', 'empty'],
  ['000000', 'flip'],
] as const) {
  test(`a backup replaces an earlier upload whose object ${name} is damaged (${kind}), and reads no sound one twice [long]`, () =>
    simulate(withStore(), async (c) => {
      await fill(c, ONE_PER_SEGMENT)
      await c.admin.backup()
      await c.sleep(1000)
      c.store.damage(await objectOf(c, 2, name), { kind, touch: true })
      await c.admin.backup()
      const { bytesGot } = c.store.counts
      await c.admin.backup()
      assert.ok(c.store.counts.bytesGot - bytesGot < 300_000)
      assert.equal((await c.admin.verifyBackup()).topicsDone, 2)
      await c.admin.restore({ topic: 't', newName: 'copy' })
      assert.deepEqual(await valuesOf(c.client, 'copy'), ['a', 'b', 'c'])
    }))
}

test('a damaged object without a local copy is a gap, and a restore loses only its damaged piece [long]', () =>
  simulate(withStore(), async (c) => {
    await fill(c, { ...TIERED, partitions: 1, segmentMs: 5000 })
    await untilOffloaded(c, 't', 1)
    c.store.damage(await objectOf(c, 1, '000000'), { kind: 'flip', at: 450_000 })
    assert.deepEqual((await damagedJob(c.admin.backup(), /was stored without/)).gaps, [gap(0, 3)])
    await damagedJob(
      c.admin.restore({ topic: 't', newName: 'copy', allowGaps: true }),
      /except offsets/,
    )
    assert.deepEqual(await readAroundLosses(c, 'copy'), ['a', '-', 'c'])
  }))

test('records whose abort marker is in a gap stay hidden', () =>
  simulate(withStore(), async (c) => {
    await allowTransactions(c)
    await c.admin.createTopic('t', { policy: ONE_PER_SEGMENT })
    const producer = c.client.producer({ transactionalId: 'tx' })
    const aborted = producer.transaction(async (tx) => {
      await tx.send({ topic: 't', value: 'aborted' })
      throw new Error('abort')
    })
    await assert.rejects(aborted, /abort/)
    await producer.transaction((tx) => tx.send({ topic: 't', value: 'kept' }))
    await c.admin.backup()
    c.store.delete(await objectOf(c, 2, '000000'))
    await c.admin.deleteTopic('t')
    await damagedJob(c.admin.restore(), /it is missing/)
    await damagedJob(c.admin.restore({ allowGaps: true }), /except offsets 1 to 1/)
    assert.deepEqual(await readAroundLosses(c, 't'), ['-', 'kept'])
  }))

test('damaged offsets stop a restore unless gaps are allowed, and fail a verification', () =>
  simulate(withStore(), async (c) => {
    const admin = c.admin
    await fill(c, ONE_PER_SEGMENT)
    await admin.resetOffsets('g', 'earliest', { topic: 't' })
    const { backupId } = await admin.backup()
    c.store.corrupt(`backups/${backupId}/0.groups`, 40)
    await damagedJob(admin.verifyBackup(), /0\.groups/)
    await admin.deleteTopic('t')
    await damagedJob(admin.restore({ topic: 't' }), /^nothing was restored/)
    await damagedJob(admin.restore({ topic: 't', allowGaps: true }), /except the committed offsets/)
    assert.equal((await recordsOf(c.client, 't')).length, 3)
  }))

test('damage that a verification finds is repaired, although the object seems unchanged', () =>
  simulate(withStore(), async (c) => {
    const admin = c.admin
    await fill(c, ONE_PER_SEGMENT)
    const { backupId } = await admin.backup()
    c.store.corrupt(await objectOf(c, 2, '000000'))
    await damagedJob(admin.verifyBackup(), /lacks offsets 1 to 1 of t\/0; the object .* is damaged/)
    await admin.backup()
    await admin.verifyBackup()
    await admin.verifyBackup({ backupId })
  }))

test('a lost segment hides no transaction of a partition that had no offset in it [long]', () =>
  simulate(withStore(), async (c) => {
    await allowTransactions(c)
    await c.admin.createTopic('t', { policy: { partitions: 2, segmentEntries: 1 } })
    await c.client.producer({ transactionalId: 'tx' }).transaction(async (tx) => {
      await tx.send({ topic: 't', partition: 1, value: 'debit' })
      await c.client
        .producer({ codec: 'none' })
        .send({ topic: 't', partition: 0, value: ''.padEnd(300_000) })
    })
    await damageSecondSegment(c)
    await damagedJob(c.admin.backup(), /without offsets 0 to 0 of t\/0$/)
    await damagedJob(c.admin.restore({ topic: 't', newName: 'copy', allowGaps: true }), /of t\/0$/)
    assert.deepEqual(await readValues(c.client, 'copy', { partitions: [1] }), ['debit'])
  }))

test('a denied object is a gap, and a backup with a denied manifest can be deleted', () =>
  simulateDamage({}, async (c, tap) => {
    await fill(c, { ...TIERED, ...ONE_PER_SEGMENT })
    await untilOffloaded(c, 't', 3)
    let denied = await objectOf(c, 2, '000000')
    tap.faultOf = (operation, key) => (operation === 'get' && key === denied ? 'denied' : undefined)
    const { backupId } = await damagedJob(c.admin.backup(), /without offsets 1 to 1 of t\/0$/)
    await damagedJob(c.admin.restore({ topic: 't', newName: 'copy', allowGaps: true }), /1 to 1/)
    assert.deepEqual(await readAroundLosses(c, 'copy'), ['a', '-', 'c'])
    denied = `backups/${backupId}/manifest`
    const damaged: string[] = []
    assert.deepEqual(await c.admin.listBackups({ onDamaged: (id) => void damaged.push(id) }), [])
    assert.deepEqual(damaged, [backupId])
    await c.admin.deleteBackup(backupId)
  }))

test('the backups in a store that refuses writes can be listed, verified and deleted [long]', () =>
  simulateDamage({}, async (c, tap) => {
    await fill(c, ONE_PER_SEGMENT)
    const { backupId } = await c.admin.backup()
    tap.faultOf = (operation) => (operation === 'put' ? 'unavailable' : undefined)
    await c.start(2)
    await c.sleep(8000)
    assert.equal((await c.admin.listBackups()).length, 1)
    assert.match((await c.admin.verifyBackup()).warnings.join(), /^the backup was not pinned/)
    await c.admin.deleteBackup(backupId)
  }))

test('a backup that began on full disks is complete once retention has freed them [long]', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1, segmentBytes: 1024 * 1024 } })
    await c.admin.resetOffsets('g', 'earliest', { topic: 't' })
    const producer = c.client.producer({ codec: 'none', deliveryTimeoutMs: 5000 })
    const send = () => outcomeOf(producer.send({ topic: 't', value: 'x'.repeat(500_000) }))
    for (let i = 0; i < 11; i++) assert.equal(await send(), 'ok')
    await c.sleep(5000)
    for (const { disk } of c.machines) disk.capacityBytes = disk.usedBytes() + 100_000
    await c.sleep(3000)
    assert.equal(await send(), 'STORAGE_FULL')
    const backup = c.admin.backup()
    await c.sleep(5000)
    await c.admin.deleteRecords('t', 8)
    assert.deepEqual((await backup).gaps, [])
    await c.until('writes go on', async () => (await send()) === 'ok')
    await c.admin.restore({ topic: 't', newName: 'copy' })
    assert.match(
      (await recordsOf(c.client, 'copy')).map((each) => each.slice(0, 5)).join(),
      /0@10 .*0@8 x,0@9 x$/,
    )
  }))
