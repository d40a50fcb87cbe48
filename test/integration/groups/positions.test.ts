// Positions that move without a delivery are kept and committed.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GroupConsumer } from '../../../src/client/group/api.ts'
import { OFFSET_RESET } from '../../../src/client/offsets/lookup.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import {
  type App,
  createFilled,
  ONE_BROKER,
  startApp,
  uncommittedOf,
  withTopic,
  writeEach,
  writeUndecodable,
} from './support.ts'

const P0 = { topic: 't', partition: 0 }
const TO_LATEST = { onOffsetOutOfRange: 'latest' } as const

async function committed(c: Cluster): Promise<number | null | undefined> {
  return (await c.admin.describeGroup('g')).partitions[0]?.committed
}

/** The group is at 10, and the log holds 50 to 59. */
async function fallBehind(c: Cluster): Promise<void> {
  await createFilled(c, 't', 1, 60)
  await c.admin.resetOffsets('g', { offset: 10 }, { topic: 't' })
  await c.admin.deleteRecords('t', 50)
}

for (const when of ['before it starts', 'in onAssigned', 'later']) {
  test(`an automatic reset to 'latest' is kept when the consumer pauses ${when}`, () =>
    simulate(ONE_BROKER, async (c) => {
      await fallBehind(c)
      const onAssigned = (): unknown => when === 'in onAssigned' && app.consumer.pause()
      const app: App = startApp(c, { ...TO_LATEST, onAssigned })
      if (when === 'before it starts') app.consumer.pause()
      await c.sleep(500)
      app.consumer.pause()
      await writeEach(c, 't', 1, 20)
      assert.deepEqual([app.consumer.position(P0), await committed(c)], [60, 60])
      app.consumer.resume()
      await c.until(() => app.seen.length === 20, 500)
    }))
}

test("a reset to 'latest' that is not committed assigns nothing, and the next owner reports its own", () =>
  simulate(ONE_BROKER, async (c) => {
    await fallBehind(c)
    const resets: unknown[] = []
    let assignments = 0
    const startMember = (): GroupConsumer => {
      const process = c.clientProcess(undefined, ({ message, fields }) => {
        if (message === OFFSET_RESET && resets.push(fields) === 1) process.kill()
      })
      const onAssigned = (): unknown => assignments++
      const options = { group: 'g', topic: 't', ...TO_LATEST, onAssigned }
      const consumer = c.connect({}, process.ports).consumer(options)
      void consumer[Symbol.asyncIterator]().next()
      return consumer
    }
    startMember()
    await c.sleep(500)
    await writeEach(c, 't', 1, 2)
    assert.deepEqual([assignments, await committed(c)], [0, 10])
    const next = startMember()
    await c.until(() => assignments === 1, 60_000)
    assert.deepEqual([next.position(P0), await committed(c)], [62, 62])
    assert.deepEqual(
      resets,
      [60, 62].map((to) => ({ ...P0, offset: 10, to })),
    )
  }))

for (const autoCommit of [true, false]) {
  test(`a reset to 'latest' while running survives a crash, with autoCommit ${autoCommit}`, () =>
    withTopic({}, async (c) => {
      const app = startApp(c, { ...TO_LATEST, autoCommit, autoCommitIntervalMs: 60_000 })
      await c.sleep(500)
      app.consumer.pause()
      await writeEach(c, 't', 1, 10)
      await c.admin.deleteRecords('t', 5)
      app.consumer.resume()
      await c.sleep(500)
      app.process.kill()
      await writeEach(c, 't', 1, 2)
      assert.deepEqual(await uncommittedOf(c), ['t:0:10', 't:0:11'])
    }))
}

test("an automatic reset to 'latest' queued behind a slow handler is kept across a pause", () =>
  withTopic({ records: 1 }, async (c) => {
    const slow = { ...TO_LATEST, prefetchBytes: 1 }
    const app = startApp(c, slow, ({ offset }) => offset < 2 && c.sleep(2000))
    const plain = c.client.consumer({ topic: 't', ...slow })
    const records = plain[Symbol.asyncIterator]()
    await records.next()
    await c.until(() => app.seen.length === 1, 500)
    // The second record uses up the credit, so the brokers hold back the rest.
    for (const _ of numbers(4)) await writeEach(c, 't', 1, 1)
    await c.admin.deleteRecords('t', 4)
    assert.equal((await records.next()).value?.offset, 1)
    await c.until(() => app.warnings.length > 0, 3000)
    app.consumer.pause()
    plain.pause()
    await writeEach(c, 't', 1, 1)
    app.consumer.resume()
    plain.resume()
    await c.until(() => app.seen.length === 3, 3000)
    assert.deepEqual([app.seen.at(-1), (await records.next()).value?.offset], ['t:0:5', 5])
  }))

test("a reset to 'earliest' is committed when no record follows", () =>
  simulate(ONE_BROKER, async (c) => {
    await fallBehind(c)
    await c.admin.deleteRecords('t', 60)
    startApp(c, { onOffsetOutOfRange: 'earliest' })
    await c.sleep(1500)
    assert.equal(await committed(c), 60)
  }))

for (const stopAtEnd of [true, false]) {
  test(`an automatic reset after a seek past the end is committed, with stopAtEnd ${stopAtEnd}`, () =>
    withTopic({ records: 3 }, async (c) => {
      const onAssigned = (): void => app.consumer.seek({ ...P0, offset: 100 })
      const app: App = startApp(c, { ...TO_LATEST, stopAtEnd, onAssigned })
      await c.sleep(1500)
      assert.equal(await committed(c), 3)
    }))
}

test('skipped records at the end are committed, but not past an unfinished record', () =>
  withTopic({ records: 1 }, async (c) => {
    await writeUndecodable(c, 't')
    let skips = 0
    const work: { finish(): void }[] = []
    const app = startApp(c, { onUnreadable: () => void skips++ }, (_, consumer) =>
      work.push(consumer.defer()),
    )
    await c.sleep(1500)
    assert.equal(await committed(c), 0)
    app.consumer.pause()
    app.consumer.resume()
    work[0]?.finish()
    await c.sleep(1500)
    assert.deepEqual([await committed(c), skips], [3, 1])
  }))

test('lag reaches 0 when compaction has removed the last records', () =>
  simulate(ONE_BROKER, async (c) => {
    const admin = c.admin
    const policy = { partitions: 1, cleanupPolicy: 'compact', deleteRetentionMs: 0 } as const
    await admin.createTopic('t', { policy })
    const producer = c.client.producer()
    await producer.send({ topic: 't', key: 'a', value: 'v' })
    await producer.send({ topic: 't', key: 'b', value: null })
    await admin.resetOffsets('g', { offset: 1 }, { topic: 't' })
    for (const _ of numbers(3)) {
      await admin.compactTopic('t')
      await c.sleep(2000)
    }
    startApp(c)
    await c.sleep(1500)
    assert.equal((await admin.describeGroup('g')).lag, 0)
  }))
