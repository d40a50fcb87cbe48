// Scheduled delivery when the target is down, full or refuses a record.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from '../../support/simulate.ts'
import { ALONE, apartFromItsLog, delivered, THREE, topic, wall } from './support.ts'

test('ticks do not pile up for a target that is down, so only the fired one follows a cancellation', () =>
  simulate(THREE, async (c) => {
    const { name, broker } = await apartFromItsLog(c)
    const producer = c.client.producer()
    await producer.schedule({ topic: name, value: 'tick', cron: '* * * * * *', scheduleId: 'r' })
    c.kill(broker)
    const killedMs = wall(c)
    await c.sleep(20_000)
    const outcome = await producer.cancel(name, 'r')
    await c.start(broker)
    await c.sleep(30_000)
    const later = (await delivered(c.client, name)).filter(({ dueMs }) => dueMs > killedMs)
    assert.deepEqual([outcome, later.length], ['cancelled', 1])
  }))

test('after an outage, a tick and a record arrive in the order of their due times', () =>
  simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    const producer = c.client.producer()
    await producer.schedule({ topic, value: 'tick', cron: '*/10 * * * * *', scheduleId: 'r' })
    await producer.schedule({ topic, value: 'once', delayMs: 25_000 })
    await c.stop(0)
    await c.sleep(60_000)
    await c.start(0)
    await c.sleep(5000)
    const times = (await delivered(c.client)).map(({ dueMs }) => dueMs)
    assert.ok(times.length >= 2)
    assert.deepEqual(
      times,
      times.toSorted((a, b) => a - b),
    )
  }))

test('a schedule without its partition or key fails no other call', () =>
  simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 2, cleanupPolicy: 'compact' } })
    const producer = c.client.producer()
    const results = await Promise.allSettled([
      producer.schedule({ topic, key: 'k', value: 'good', delayMs: 1000 }),
      producer.schedule({ topic, value: 'bad', delayMs: 1000 }),
      producer.cancel(topic, 'a'),
      producer.schedule({ topic, key: 'k', value: 'bad', delayMs: 1000, partition: 2 }),
    ])
    assert.deepEqual(
      results.map(({ status }) => status),
      ['fulfilled', 'rejected', 'fulfilled', 'rejected'],
    )
  }))

test("an accepted record is delivered although pipelines have used up the topic's room for sources", () =>
  simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 2000 } })
    await c.admin.createTopic('input', { policy: { partitions: 83 } })
    const producer = c.client.producer()
    await producer.sendBatch(
      Array.from({ length: 82 }, (_, partition) => ({ topic: 'input', partition, value: 'piped' })),
    )
    const pipeline = c.client.pipeline({
      input: { topic: 'input', group: 'g', from: 'earliest' },
      output: { topic },
      transform: ({ value }) => ({ value, partition: 0 }),
    })
    const running = pipeline.run()
    await c.sleep(10_000)
    await pipeline.close()
    await running
    await producer.schedule({ topic, value: 'first', delayMs: 100, partition: 0 })
    for (let i = 0; i < 40; i++) {
      await c.sleep(100)
      await producer.schedule({ topic, value: 'other', delayMs: 100, partition: 1 })
    }
    await c.sleep(60_000)
    const { waiting, lateMs } = await c.admin.describeSchedules(topic)
    const logged = c.logs.filter(({ message }) => message.startsWith('delivering scheduled'))
    assert.deepEqual(
      { waiting, lateMs },
      { waiting: 0, lateMs: 0 },
      String(logged[0]?.fields?.['err']),
    )
  }))
