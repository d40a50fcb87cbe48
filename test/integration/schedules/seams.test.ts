// Scheduled delivery together with the broker's other features.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, clientOf, login, outcomeOf, topicGrant } from '../../support/access.ts'
import { readValues } from '../../support/client/read.ts'
import { atLevel, secured, setDiskFull, WITH_RESERVE } from '../../support/setups.ts'
import { alertOf, simulate, warningsIn } from '../../support/simulate.ts'
import { withStore } from '../object-storage/support.ts'
import {
  ALONE,
  delivered,
  LOG,
  numbered,
  replicasOf,
  THREE,
  topic,
  untilDelivered,
  values,
  wall,
} from './support.ts'

/** Schedules `count` records with as many keys, due evenly over `spanMs` from a second on. */
async function scheduleSpread(c: Cluster, count: number, spanMs: number): Promise<string[]> {
  const producer = c.client.producer()
  const startMs = wall(c) + 1000
  const all = numbered(count)
  await Promise.all(
    all.map((value, i) => {
      const deliverAt = startMs + Math.floor((((i * 7919) % count) * spanMs) / count)
      return producer.schedule({ topic, key: value, value, deliverAt, scheduleId: value })
    }),
  )
  return all.sort()
}

async function assertOnceInOrder(c: Cluster, expected: string[], of = topic): Promise<void> {
  const all = await delivered(c.client, of)
  assert.deepEqual(all.map(({ value }) => value).sort(), expected)
  const lastDue = new Map<number, number>()
  for (const { partition, dueMs, timestamp } of all) {
    assert.ok(dueMs >= (lastDue.get(partition) ?? 0) && timestamp >= dueMs)
    lastDue.set(partition, dueMs)
  }
}

function shiftTime(c: Cluster, ms: number): void {
  for (const { internals } of c.machines) internals.schedules.shiftTime(ms)
}

async function sealedBytes(c: Cluster): Promise<number> {
  const { ranges } = await c.admin.describeTopic(LOG)
  return (ranges[0]?.segments ?? []).reduce((sum, { held }) => sum + (held?.bytes ?? 0), 0)
}

test('each record arrives once and in order through a split, a fail-over and a full restart', () =>
  simulate(THREE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 4 } })
    const expected = await scheduleSpread(c, 600, 12_000)
    await c.sleep(2000)
    await c.admin.splitRange(topic, 0)
    await c.sleep(1500)
    const [leader = 0] = await replicasOf(c, LOG)
    c.kill(leader)
    await c.sleep(3000)
    assert.ok((await c.admin.describeSchedules(topic)).lateMs < 100)
    await c.start(leader)
    for (const broker of [0, 1, 2]) c.kill(broker)
    await c.startAll()
    await c.sleep(40_000)
    await assertOnceInOrder(c, expected)
  }))

test('a wrong clock among three fires nothing early, and delays it only briefly', () =>
  simulate(THREE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    const producer = c.client.producer()
    await producer.schedule({ topic, value: 'in an hour', delayMs: '1h' })
    const [leader = 0] = await replicasOf(c, LOG)
    for (const byMs of [86_400_000, -86_400_000]) {
      c.machine(leader).setWall(byMs)
      await c.sleep(3000)
      await producer.schedule({ topic, value: `${byMs}`, delayMs: 2000 })
      await c.sleep(1900)
      assert.ok(!(await values(c)).includes(`${byMs}`))
      // Until the next ping, a clock that has jumped knows the others' only to within 5 %.
      await c.sleep(1500)
      assert.equal((await values(c)).at(-1), `${byMs}`)
    }
    assert.equal((await values(c)).length, 2)
  }))

test('a delay waits for a third clock while two disagree, and is then not postponed', () =>
  simulate(THREE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    await c.client.producer().cancel(topic, 'none')
    c.machine(1).setWall(30 * 86_400_000)
    c.kill(2)
    // A restart makes the brokers forget the third clock.
    for (const broker of [0, 1]) c.kill(broker)
    await c.startAll(2)
    await c.sleep(10_000)
    const producer = c.client.producer()
    await producer.schedule({ topic, value: 'at', deliverAt: wall(c) })
    const delayed = producer.schedule({ topic, value: 'delayed', delayMs: 1000 })
    const impatient = c.client.producer({ deliveryTimeoutMs: 2000 })
    const recurring = impatient.schedule({ topic, value: '', cron: '@daily', scheduleId: 'daily' })
    await assert.rejects(recurring, /clocks differ/)
    await c.start(2)
    await delayed
    await untilDelivered(c)
    assert.deepEqual(await values(c), ['at', 'delayed'])
  }))

test("the target's retention, compaction and open transactions neither delete nor hold waiting records", () =>
  simulate(ALONE, async (c) => {
    const policy = { partitions: 1, retentionMs: 1000, segmentMs: 1000 }
    await c.admin.createTopic(topic, { policy })
    const producer = c.client.producer()
    await producer.schedule({ topic, value: 'x'.repeat(5000), delayMs: 20_000 })
    await producer.send({ topic, value: 'expires' })
    await c.sleep(10_000)
    assert.deepEqual(await values(c), [])
    // The record was accepted, so a stricter policy does not stop it.
    const stricter = { retentionMs: -1, cleanupPolicy: 'compact', maxMessageBytes: 1024 } as const
    await c.admin.alterTopic(topic, stricter)
    await assert.rejects(producer.schedule({ topic, value: '', delayMs: 1 }), {
      code: 'KEY_REQUIRED',
    })
    await c.client.producer({ transactionalId: 'tx' }).transaction(async (tx) => {
      await tx.send({ topic, key: 'k', value: 'open' })
      await untilDelivered(c)
      const read = await readValues(c.client, topic, { isolation: 'read-uncommitted' })
      assert.equal(read.length, 2)
    })
    assert.deepEqual(await values(c), ['open', 'x'.repeat(5000)])
    assert.equal((await c.admin.describeTopic(LOG)).policy.maxMessageBytes, 1024)
  }))

test('compaction shrinks the log, and a restarted broker has the same waiting records', () =>
  simulate(THREE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 2 } })
    const producer = c.client.producer()
    await producer.schedule({ topic, value: 'far', delayMs: '1d', scheduleId: 'far' })
    await producer.schedule({ topic, value: 'old', cron: '@yearly', scheduleId: 'yearly' })
    await c.admin.alterTopic(LOG, { segmentMs: 1000 })
    await scheduleSpread(c, 500, 2000)
    await producer.schedule({ topic, value: 'new', cron: '@yearly', scheduleId: 'yearly' })
    await untilDelivered(c, 1)
    await c.sleep(35_000)
    assert.ok((await sealedBytes(c)) > 20_000)
    shiftTime(c, 660_000)
    await c.until('the log has shrunk', async () => (await sealedBytes(c)) < 1000)
    const { topicId } = await c.admin.describeTopic(LOG)
    assert.equal(c.machine().internals.schedules.indexOf(topicId)?.waitingCount, 1)
    assert.ok((c.machine().internals.schedules.indexOf(topicId)?.memoryBytes ?? Infinity) < 2000)
    const before = await c.admin.describeSchedules(topic, { upcoming: 10 })
    for (const broker of [0, 1, 2]) c.kill(broker)
    await c.startAll()
    assert.deepEqual(await c.admin.describeSchedules(topic, { upcoming: 10 }), before)
    shiftTime(c, 86_400_000)
    await untilDelivered(c)
    assert.equal((await values(c)).length, 501)
  }))

test('a deletion stops delivery, an undo resumes it, and a new topic of the name gets nothing', () =>
  simulate(THREE, { settings: { undoWindowMs: 60_000 } }, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    const producer = c.client.producer()
    await producer.schedule({ topic, value: 'kept', delayMs: 2000 })
    await producer.schedule({ topic, value: 'purged', delayMs: 20_000 })
    for (const change of [
      c.admin.deleteTopic(LOG),
      c.admin.addPartitions(LOG, 2, { moveKeys: true }),
      c.admin.alterTopic(LOG, { cleanupPolicy: 'delete' }),
      c.admin.deleteRecords(LOG, 'latest'),
      c.admin.createTopic(`${LOG}2`),
    ].map(outcomeOf))
      assert.equal(await change, 'TOPIC_PROTECTED')
    await c.admin.deleteTopic(topic)
    await c.sleep(5000)
    await assert.rejects(producer.schedule({ topic, value: 'no', delayMs: 1 }), {
      message: /is deleted/,
      detail: { maybeStored: false },
    })
    await c.admin.undoRemoval(topic)
    await producer.schedule({ topic, value: 'after the undo', delayMs: 1 })
    await untilDelivered(c, 1)
    assert.deepEqual(await values(c), ['kept', 'after the undo'])
    await c.admin.deleteTopic(topic)
    await c.admin.purgeRemoval(topic)
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    await c.client.producer().schedule({ topic, value: 'new', delayMs: 1 })
    await c.sleep(20_000)
    assert.deepEqual(await values(c), ['new'])
    await c.admin.deleteTopic(topic)
    await c.admin.purgeRemoval(topic)
    await c.until(
      'the log is gone',
      async () => (await outcomeOf(c.admin.describeTopic(LOG))) === 'UNKNOWN_TOPIC',
    )
  }))

test('a backup in the middle of a delivery restores each record once, also under another name', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 4, rangeMode: 'fixed', ranges: 4 } })
    const expected = await scheduleSpread(c, 800, 4000)
    await c.sleep(2500)
    await c.admin.backup()
    await untilDelivered(c)
    await c.admin.restore({ topics: [topic], newName: 'copy' })
    await untilDelivered(c, 0, 'copy')
    await assertOnceInOrder(c, expected, 'copy')
    const originals = new Map(
      (await delivered(c.client)).map((each) => [each.value, each.timestamp]),
    )
    const saved = (await delivered(c.client, 'copy')).filter(
      (each) => originals.get(each.value) === each.timestamp,
    )
    assert.ok(saved.length > 0 && saved.length < expected.length, 'the backup had a part of them')
    await c.admin.deleteTopic(topic)
    await c.sleep(3000)
    await c.admin.restore({ topics: [topic] })
    await untilDelivered(c)
    await assertOnceInOrder(c, expected)
  }))

test('a full disk refuses schedules, delays delivery with an alert, and loses nothing', () =>
  simulate(ALONE, { settings: WITH_RESERVE }, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    const producer = c.client.producer({ deliveryTimeoutMs: 3000 })
    await producer.schedule({ topic, value: 'due', delayMs: 15_000 })
    setDiskFull(c, c.machine().host, true)
    await c.sleep(10_000)
    await assert.rejects(producer.schedule({ topic, value: 'no', delayMs: 1 }), /full/)
    await c.until('the alert', () => alertOf(c, 'SchedulesLate'), 120_000)
    assert.ok((c.machine().metrics.readGauge('eastguard_schedule_lateness_seconds') ?? 0) >= 60)
    assert.ok(warningsIn(c).includes('firing scheduled records failed and will be retried'))
    setDiskFull(c, c.machine().host, false)
    await untilDelivered(c)
    assert.deepEqual(await values(c), ['due'])
    assert.equal(await alertOf(c, 'SchedulesLate'), undefined)
  }))

test('a follower without memory makes the leader refuse new records, but no replacement or cancellation', () =>
  simulate(THREE, async (c) => {
    await c.admin.createTopic(topic)
    const producer = c.client.producer()
    const schedule = (scheduleId: string) =>
      producer.schedule({ topic, value: '', delayMs: '1h', scheduleId })
    await Promise.all(numbered(100).map(schedule))
    const [, follower] = await replicasOf(c, LOG)
    const { limits } = c.machine(follower).internals.parts.memory
    Object.assign(limits, { scheduleBytes: 1000 })
    await c.sleep(2000)
    await assert.rejects(schedule('more'), {
      code: 'SCHEDULES_FULL',
      message: /raise its memory_bytes/,
      detail: { maybeStored: false },
    })
    await schedule('v1')
    assert.equal(await producer.cancel(topic, 'v2'), 'cancelled')
    await c.until('the alert', () => alertOf(c, 'SchedulesFilling'))
    Object.assign(limits, { scheduleBytes: 1_000_000 })
    await c.sleep(5000)
    await schedule('more')
  }))

test("the target's grants apply, including the rule for critical topics", () =>
  simulate(secured(1), async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    await addUser(c, 'writer', topicGrant('produce', 't*'))
    await addUser(c, 'reader', topicGrant('consume', topic))
    await addUser(c, 'other', topicGrant('produce', '_*'), topicGrant('consume', '_*'))
    const outcomes = async (user: string): Promise<string[]> => {
      const client = clientOf(c, login(user))
      return [
        await outcomeOf(
          client.producer().schedule({ topic, value: '', delayMs: '1h', scheduleId: user }),
        ),
        await outcomeOf(client.producer().cancel(topic, 'x')),
        await outcomeOf(client.admin().describeSchedules(topic)),
        await outcomeOf(client.admin().describeSchedules(topic, { upcoming: 1 })),
        await outcomeOf(client.admin().listSchedules(topic)[Symbol.asyncIterator]().next()),
        await outcomeOf(
          client.consumer({ topic: LOG, stopAtEnd: true })[Symbol.asyncIterator]().next(),
        ),
      ].map((code) => code.replace('NOT_AUTHORIZED', 'no'))
    }
    await outcomes('reader')
    assert.ok(!(await c.admin.listTopics({ internal: true })).includes(LOG))
    assert.deepEqual(await outcomes('writer'), ['ok', 'ok', 'ok', 'no', 'no', 'no'])
    assert.deepEqual(await outcomes('reader'), ['no', 'no', 'ok', 'ok', 'ok', 'no'])
    assert.deepEqual(await outcomes('other'), ['no', 'no', 'no', 'no', 'no', 'no'])
    await c.admin.alterTopic(topic, { tier: 'critical' })
    await c.sleep(2000)
    assert.deepEqual((await outcomes('writer')).slice(0, 2), ['no', 'no'])
  }))

test("a deduplication id has the target's window, and a pipeline schedules each output once", () =>
  simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1, deduplicationWindowMs: '1h' } })
    await c.admin.createTopic('input', { policy: { partitions: 1 } })
    const producer = c.client.producer()
    const record = { topic, key: 'k', value: 'once', delayMs: 1000, deduplicationId: 'd' }
    const { scheduleId } = await producer.schedule(record)
    assert.deepEqual(await producer.schedule(record), { scheduleId, duplicate: true })
    await producer.send({ topic: 'input', value: 'piped' })
    const pipeline = c.client.pipeline({
      input: { topic: 'input', group: 'g', from: 'earliest' },
      output: { topic: LOG },
      transform: ({ value }) => ({ value, headers: { 'eastguard.delay-ms': '2000' } }),
    })
    void pipeline.run()
    await c.until('both have arrived', async () => (await values(c)).length >= 2)
    await pipeline.close()
    assert.deepEqual(await values(c), ['once', 'piped'])
  }))

test('scheduling waits for feature level 6', () =>
  simulate(ALONE, { settings: atLevel(5) }, async (c) => {
    await c.admin.createTopic(topic)
    await assert.rejects(c.client.producer().schedule({ topic, value: '', delayMs: 1 }), {
      code: 'UNSUPPORTED_VERSION',
      message: /scheduling needs feature level 6/,
    })
  }))
