// Positions that move without a delivery are kept and committed.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { numbers } from '../../support/groups/records.ts'
import { type App, type GroupRig, withGroups } from './support.ts'

const P0 = { topic: 't', partition: 0 }
const TO_LATEST = { onOffsetOutOfRange: 'latest' } as const

async function committed(rig: GroupRig): Promise<number | null | undefined> {
  return (await rig.client.admin().describeGroup('g')).partitions[0]?.committed
}

/** The group is at 10, and the log holds 50 to 59. */
async function fallBehind(rig: GroupRig): Promise<void> {
  await rig.create('t', 1, 60)
  await rig.client.admin().resetOffsets('g', { offset: 10 }, { topic: 't' })
  await rig.client.admin().deleteRecords('t', 50)
}

for (const when of ['before it starts', 'in onAssigned', 'later']) {
  test(`an automatic reset to 'latest' is kept when the consumer pauses ${when}`, () =>
    withGroups(async (rig) => {
      await fallBehind(rig)
      const onAssigned = (): unknown => when === 'in onAssigned' && app.consumer.pause()
      const app: App = rig.start({ ...TO_LATEST, onAssigned })
      if (when === 'before it starts') app.consumer.pause()
      await rig.pause(500)
      app.consumer.pause()
      await rig.write('t', 1, 20)
      assert.deepEqual([app.consumer.position(P0), await committed(rig)], [60, 60])
      app.consumer.resume()
      await rig.until(() => app.seen.length === 20)
    }))
}

for (const autoCommit of [true, false]) {
  test(`a reset to 'latest' while running survives a crash, with autoCommit ${autoCommit}`, () =>
    withGroups(async (rig) => {
      await rig.create('t', 1)
      const app = rig.start({ ...TO_LATEST, autoCommit, autoCommitIntervalMs: 60_000 })
      await rig.pause(500)
      app.consumer.pause()
      await rig.write('t', 1, 10)
      await rig.client.admin().deleteRecords('t', 5)
      app.consumer.resume()
      await rig.pause(500)
      app.process.kill()
      await rig.write('t', 1, 2)
      assert.deepEqual(await rig.uncommitted(), ['t:0:10', 't:0:11'])
    }))
}

test("an automatic reset to 'latest' queued behind a slow handler is kept across a pause", () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 1)
    const slow = { ...TO_LATEST, prefetchBytes: 1 }
    const app = rig.start(slow, ({ offset }) => offset < 2 && rig.pause(2000))
    const plain = rig.client.consumer({ topic: 't', ...slow })
    const records = plain[Symbol.asyncIterator]()
    await records.next()
    await rig.until(() => app.seen.length === 1)
    // The second record uses up the credit, so the brokers hold back the rest.
    for (const _ of numbers(4)) await rig.write('t', 1, 1)
    await rig.client.admin().deleteRecords('t', 4)
    assert.equal((await records.next()).value?.offset, 1)
    await rig.until(() => app.warnings.length > 0, 3000)
    app.consumer.pause()
    plain.pause()
    await rig.write('t', 1, 1)
    app.consumer.resume()
    plain.resume()
    await rig.until(() => app.seen.length === 3, 3000)
    assert.deepEqual([app.seen.at(-1), (await records.next()).value?.offset], ['t:0:5', 5])
  }))

test("a reset to 'earliest' is committed when no record follows", () =>
  withGroups(async (rig) => {
    await fallBehind(rig)
    await rig.client.admin().deleteRecords('t', 60)
    rig.start({ onOffsetOutOfRange: 'earliest' })
    await rig.pause(1500)
    assert.equal(await committed(rig), 60)
  }))

for (const stopAtEnd of [true, false]) {
  test(`an automatic reset after a seek past the end is committed, with stopAtEnd ${stopAtEnd}`, () =>
    withGroups(async (rig) => {
      await rig.create('t', 1, 3)
      const onAssigned = (): void => app.consumer.seek({ ...P0, offset: 100 })
      const app: App = rig.start({ ...TO_LATEST, stopAtEnd, onAssigned })
      await rig.pause(1500)
      assert.equal(await committed(rig), 3)
    }))
}

test('skipped records at the end are committed, but not past an unfinished record', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 1)
    await rig.writeUndecodable('t')
    let skips = 0
    const work: { finish(): void }[] = []
    const app = rig.start({ onUnreadable: () => void skips++ }, (_, consumer) =>
      work.push(consumer.defer()),
    )
    await rig.pause(1500)
    assert.equal(await committed(rig), 0)
    app.consumer.pause()
    app.consumer.resume()
    work[0]?.finish()
    await rig.pause(1500)
    assert.deepEqual([await committed(rig), skips], [3, 1])
  }))

test('lag reaches 0 when compaction has removed the last records', () =>
  withGroups(async (rig) => {
    const admin = rig.client.admin()
    const policy = { partitions: 1, cleanupPolicy: 'compact', deleteRetentionMs: 0 } as const
    await admin.createTopic('t', { policy })
    const producer = rig.client.producer()
    await producer.send({ topic: 't', key: 'a', value: 'v' })
    await producer.send({ topic: 't', key: 'b', value: null })
    await admin.resetOffsets('g', { offset: 1 }, { topic: 't' })
    for (const _ of numbers(3)) {
      await admin.compactTopic('t')
      await rig.pause(2000)
    }
    rig.start()
    await rig.pause(1500)
    assert.equal((await admin.describeGroup('g')).lag, 0)
  }))
