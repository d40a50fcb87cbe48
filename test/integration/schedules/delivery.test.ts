// Scheduled records as an application uses them. The `schedules` simulation adds faults.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { headerValue } from '../../../src/client/headers.ts'
import { RECURRING_SCHEDULES_MAX } from '../../../src/model/schedule/limits.ts'
import { partitionOf } from '../../../src/model/topic/partitioner.ts'
import { readAll } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'
import {
  ALONE,
  delivered,
  LOG,
  numbered,
  THREE,
  topic,
  untilDelivered,
  values,
  wall,
} from './support.ts'

test('records arrive at their times and in their order, with their keys and headers', () =>
  simulate(THREE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 4 } })
    const producer = c.client.producer()
    const startMs = wall(c)
    const headers = { trace: 'abc' }
    await producer.schedule({
      topic,
      key: 'k',
      value: 'third',
      delayMs: '3s',
      scheduleId: 'x',
      headers,
    })
    await producer.schedule({
      topic,
      key: 'k',
      value: 'first',
      deliverAt: new Date(startMs + 2000),
    })
    await producer.schedule({ topic, key: 'k', value: 'second', deliverAt: startMs + 2000 })
    await producer.schedule({ topic, value: 'placed', partition: 3, deliverAt: startMs + 2000 })
    await c.sleep(startMs + 1950 - wall(c))
    assert.deepEqual(await values(c), [])
    await untilDelivered(c)
    const all = await delivered(c.client)
    const keyed = all.filter(({ value }) => value !== 'placed')
    assert.deepEqual(
      keyed.map(({ value, partition }) => [value, partition]),
      ['first', 'second', 'third'].map((value) => [value, partitionOf(Buffer.from('k'), 4)]),
    )
    assert.equal(all.find(({ value }) => value === 'placed')?.partition, 3)
    for (const { dueMs, timestamp } of all) assert.ok(timestamp >= dueMs && timestamp < dueMs + 100)
    const third = (await readAll(c.client, topic)).find(({ value }) => String(value) === 'third')
    assert.ok(third !== undefined && third.timestamp >= startMs + 3000)
    assert.equal(String(headerValue(third, 'trace')), 'abc')
    assert.equal(String(headerValue(third, 'eastguard.scheduled-id')), 'x')
    // A delivered record can be copied, as a dead letter or a pipeline does, and scheduled again.
    await producer.send({ topic, value: third.value, headers: third.headers })
    await producer.schedule({ topic, value: 'again', headers: third.headers, delayMs: 0 })
    await untilDelivered(c)
    const again = (await readAll(c.client, topic)).find(({ value }) => String(value) === 'again')
    assert.deepEqual(
      again?.headers.map(({ key }) => key),
      ['trace', 'eastguard.scheduled-for', 'eastguard.source'],
    )
  }))

test('an id replaces and cancels a record, a key does not, and each answer is true', () =>
  simulate(THREE, { deadlineMs: 1_000_000 }, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    const producer = c.client.producer()
    const schedule = (value: string, delayMs: number, scheduleId?: string) =>
      producer.schedule({ topic, key: 'k', value, delayMs, scheduleId })
    assert.equal(await producer.cancel(topic, 'never'), 'unknown')
    const [, , anonymous, , , cancelled] = await Promise.all([
      schedule('replaced', 1000, 'a'),
      schedule('replacement', 2000, 'a'),
      schedule('anonymous', 1000),
      schedule('kept', 1000),
      schedule('cancelled', 1000, 'b'),
      producer.cancel(topic, 'b'),
      schedule('after the cancellation', 3000, 'c'),
    ])
    assert.equal(cancelled, 'cancelled')
    assert.equal(await producer.cancel(topic, anonymous.scheduleId), 'cancelled')
    await untilDelivered(c)
    assert.deepEqual(await values(c), ['kept', 'replacement', 'after the cancellation'])
    const outcomes = () => Promise.all(['a', 'b'].map((id) => producer.cancel(topic, id)))
    assert.deepEqual(await outcomes(), ['too-late', 'cancelled'])
    await schedule('the id again', 0, 'c')
    await untilDelivered(c)
    assert.equal((await values(c)).at(-1), 'the id again')
    for (const { internals } of c.machines) internals.schedules.shiftTime(540_000)
    await c.sleep(2000)
    assert.deepEqual(await outcomes(), ['too-late', 'cancelled'])
    for (const { internals } of c.machines) internals.schedules.shiftTime(1_200_000)
    await c.sleep(2000)
    assert.deepEqual(await outcomes(), ['unknown', 'unknown'])
  }))

test('twenty instances declare a recurring schedule, and it fires once per tick until cancelled', () =>
  simulate(THREE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    const declare = async (instance: number): Promise<void> => {
      const producer = c.connect().producer()
      for (let round = 0; round < 8; round++) {
        await producer.schedule({
          topic,
          value: `${instance}`,
          cron: '*/2 * * * * *',
          scheduleId: 'n',
        })
        await c.sleep(1000 + 37 * instance)
      }
    }
    await Promise.all(Array.from({ length: 20 }, (_, instance) => declare(instance)))
    const { recurring, upcoming } = await c.admin.describeSchedules(topic, { upcoming: 5 })
    assert.deepEqual([recurring, upcoming.map(({ cron }) => cron)], [1, ['*/2 * * * * *']])
    assert.equal(await c.client.producer().cancel(topic, 'n'), 'cancelled')
    const cancelledMs = wall(c)
    await c.sleep(5000)
    const ticks = (await delivered(c.client)).map(({ dueMs }) => dueMs)
    assert.ok(ticks.length >= 6 && (ticks.at(-1) as number) <= cancelledMs)
    assert.deepEqual(
      ticks,
      ticks.map((_, i) => (ticks[0] as number) + 2000 * i),
    )
  }))

test('after an outage, a lone broker delivers what is due, and one of the missed ticks', () =>
  simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    const producer = c.client.producer()
    await producer.schedule({ topic, value: 'hourly', cron: '@hourly', scheduleId: 'h' })
    await producer.schedule({ topic, value: 'missed', delayMs: '2h' })
    await producer.schedule({ topic, value: 'later', delayMs: '2d' })
    c.kill(0)
    c.machine().setWall(10 * 3_600_000)
    await c.start(0)
    await c.sleep(5000)
    assert.deepEqual((await values(c)).sort(), ['hourly', 'missed'])
    await producer.schedule({ topic, value: 'new', delayMs: 500 })
    await c.sleep(1000)
    assert.equal((await values(c)).at(-1), 'new')
  }))

test('bad schedules are refused with their cause, and fail no other record', () =>
  simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 2 } })
    const producer = c.client.producer()
    const recurring = { scheduleId: 'r', cron: '0 21 * * *' }
    const cases: [object, RegExp][] = [
      [{}, /exactly one of delayMs, deliverAt and cron/],
      [{ delayMs: 1, deliverAt: wall(c) }, /exactly one/],
      [{ deliverAt: Math.floor(wall(c) / 1000) }, /looks like seconds/],
      [{ deliverAt: wall(c) * 1000 }, /at most 3660/],
      [{ deliverAt: new Date(Number.NaN) }, /valid Date/],
      [{ delayMs: wall(c) }, /at most 3660/],
      [{ delayMs: '1 month' }, /write 30d/],
      [{ delayMs: 1, timeZone: 'UTC' }, /only a cron/],
      [{ delayMs: 1, scheduleId: '@5' }, /reserved/],
      [{ delayMs: 1, scheduleId: 'é'.repeat(257) }, /more than 512 bytes/],
      [{ cron: '0 21 * * *' }, /needs a scheduleId/],
      [{ ...recurring, cron: '61 * * * *' }, /minute: 61/],
      [{ ...recurring, cron: '0 0 31 2 *' }, /no future time/],
      [{ ...recurring, cron: '0 2 * * ? *' }, /as on AWS/],
      [{ ...recurring, cron: '0 2 ? * MON *' }, /as on AWS/],
      [{ delayMs: 1, headers: { 'eastguard.delay': '5' } }, /did you mean eastguard.delay-ms/],
      [{ ...recurring, cron: '21:00' }, /five fields/],
      [{ ...recurring, timeZone: 'Asia/Bangalore' }, /unknown or ambiguous/],
      [{ ...recurring, timeZone: 'IST' }, /unknown or ambiguous/],
    ]
    await Promise.all(
      cases.flatMap(([fields, message], i) => [
        producer.schedule({ topic, value: `v${i}`, delayMs: -5 }),
        assert.rejects(producer.schedule({ topic, value: 'bad', ...fields }), {
          code: 'INVALID_SCHEDULE',
          message,
        }),
      ]),
    )
    await assert.rejects(
      producer.schedule({ topic, value: 'bad', delayMs: 1, partition: 2 }),
      /no partition 2/,
    )
    await assert.rejects(producer.schedule({ topic: 'absent', value: 'bad', delayMs: 1 }), {
      code: 'UNKNOWN_TOPIC',
      message: /'absent'/,
    })
    await assert.rejects(
      producer.send({ topic, value: 'bad', headers: { 'eastguard.delay-ms': '5' } }),
      {
        code: 'INVALID_SCHEDULE',
        message: /send the record to __eastguard_schedule\.t/,
      },
    )
    await assert.rejects(
      producer.send({ topic: LOG, value: Uint8Array.of(1, 3) }),
      /exactly one of the headers/,
    )
    for (const key of ['eastguard.timezone', 'eastguard.scheduleId', 'eastguard.scheduled-id'])
      await assert.rejects(
        producer.send({
          topic: LOG,
          value: '',
          headers: { 'eastguard.delay-ms': '5', [key]: 'a' },
        }),
        /did you mean eastguard.(time-zone|schedule-id)/,
      )
    const later = { topic, value: 'bad', delayMs: 5 }
    await assert.rejects(producer.send(later), /use producer.schedule/)
    await assert.rejects(
      producer.schedule(later, { jobId: 'a' } as object),
      /schedule has no 'jobId'; give the record a scheduleId/,
    )
    await assert.rejects(c.client.producer({ acks: 1 }).cancel(topic, 'x'), {
      code: 'INVALID_ACKS',
    })
    await untilDelivered(c)
    assert.deepEqual((await values(c)).sort(), numbered(cases.length).sort())
  }))

test('a delivered record can be scheduled again with its headers', () =>
  simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    const producer = c.client.producer()
    await producer.schedule({ topic, value: 'v', delayMs: 0, scheduleId: 'a' })
    await untilDelivered(c)
    for (const { value, headers } of await readAll(c.client, topic))
      await producer.schedule({ topic, value, headers, delayMs: 0 })
    await untilDelivered(c)
    assert.deepEqual(await values(c), ['v', 'v'])
  }))

test('waiting records are counted, and listed by due time or by id', () =>
  simulate(THREE, async (c) => {
    await c.admin.createTopic(topic)
    assert.equal((await c.admin.describeSchedules(topic)).waiting, 0)
    await assert.rejects(c.admin.describeSchedules('absent'), { code: 'UNKNOWN_TOPIC' })
    const producer = c.client.producer({ codec: 'gzip' })
    const ids = numbered(2500)
    const dueOf = (i: number): number => startMs + 1_000_000 - i
    const startMs = wall(c)
    await Promise.all(
      ids.map((id, i) =>
        producer.schedule({ topic, value: id, scheduleId: id, deliverAt: dueOf(i) }),
      ),
    )
    await producer.cancel(topic, 'v2499')
    await producer.schedule({ topic, value: 'moved', scheduleId: 'v10', deliverAt: dueOf(5000) })
    const { waiting, nextDueMs, upcoming } = await c.admin.describeSchedules(topic, { upcoming: 3 })
    assert.deepEqual([waiting, nextDueMs], [2499, dueOf(5000)])
    assert.deepEqual(
      upcoming.map(({ value }) => String(value)),
      ['moved', 'v2498', 'v2497'],
    )
    const listed = async (idPrefix: string): Promise<string[]> => {
      const found = []
      for await (const { scheduleId } of c.admin.listSchedules(topic, { idPrefix }))
        found.push(scheduleId)
      return found
    }
    const expected = [...ids.filter((id) => id !== 'v10' && id !== 'v2499'), 'v10']
    assert.deepEqual(await listed(''), expected)
    assert.deepEqual(
      await listed('v10'),
      expected.filter((id) => id.startsWith('v10')),
    )
    assert.deepEqual(await c.admin.listTopics(), [topic])
  }))

test('at the limit of recurring schedules, one can still be replaced or cancelled [long]', () =>
  simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic)
    const producer = c.client.producer()
    const declare = (scheduleId: string) =>
      producer.schedule({ topic, value: '', cron: '@yearly', scheduleId })
    await Promise.all(numbered(RECURRING_SCHEDULES_MAX).map(declare))
    await c.admin.describeSchedules(topic)
    await assert.rejects(declare('more'), { code: 'SCHEDULES_FULL', message: /10000 recurring/ })
    await declare('v7')
    assert.equal(await producer.cancel(topic, 'v7'), 'cancelled')
    await declare('more')
  }))
