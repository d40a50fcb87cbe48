// Faults that a review of scheduled delivery has found. Each test fails until its fault is fixed.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicId } from '../../../src/model/ids.ts'
import { scheduleLogName } from '../../../src/model/schedule/log.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simulate } from '../../support/simulate.ts'
import { ALONE, delivered, replicasOf, THREE, topic, wall } from './support.ts'

/** Creates a topic with one replica, on another broker than its log. Returns that broker. */
async function apartFromItsLog(c: Cluster): Promise<{ name: string; broker: number }> {
  for (let i = 0; ; i++) {
    const name = `${topic}${i}`
    await c.admin.createTopic(name, { policy: { partitions: 1, replicationFactor: 1 } })
    await c.client.producer().cancel(name, 'creates the log')
    const [[broker = 0], [log]] = [await replicasOf(c, name), await replicasOf(c, scheduleLogName(name))]
    if (broker !== log) return { name, broker }
  }
}

test("no tick arrives after a recurring schedule's cancellation was answered with 'cancelled'", () =>
  simulate(THREE, async (c) => {
    const { name, broker } = await apartFromItsLog(c)
    const producer = c.client.producer()
    await producer.schedule({ topic: name, value: 'tick', cron: '* * * * * *', scheduleId: 'r' })
    c.kill(broker)
    await c.sleep(20_000)
    const outcome = await producer.cancel(name, 'r')
    const answeredMs = wall(c)
    await c.start(broker)
    await c.sleep(30_000)
    const later = (await delivered(c.client, name)).filter((each) => each.timestamp > answeredMs)
    assert.ok(outcome !== 'cancelled' || later.length === 0, `${later.length} ticks arrived`)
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
    assert.deepEqual(
      times,
      times.toSorted((a, b) => a - b),
    )
  }))

test('a schedule for a partition that does not exist fails no other call', () =>
  simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 2 } })
    const producer = c.client.producer()
    await producer.schedule({ topic, value: 'waits', delayMs: '1h', scheduleId: 'a' })
    const results = await Promise.allSettled([
      producer.schedule({ topic, value: 'good', delayMs: 1000 }),
      producer.cancel(topic, 'a'),
      producer.schedule({ topic, value: 'bad', delayMs: 1000, partition: 2 }),
    ])
    assert.deepEqual(
      results.map(({ status }) => status),
      ['fulfilled', 'fulfilled', 'rejected'],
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
    assert.deepEqual({ waiting, lateMs }, { waiting: 0, lateMs: 0 }, String(logged[0]?.fields?.['err']))
  }))

test('the index stays bounded while a delivery is stuck and one id is replaced', () =>
  simulate(THREE, async (c) => {
    const { name, broker } = await apartFromItsLog(c)
    const producer = c.client.producer()
    const { topicId } = await c.admin.describeTopic(scheduleLogName(name))
    const [leader = 0] = await replicasOf(c, scheduleLogName(name))
    const { schedules } = c.machine(leader).internals
    c.kill(broker)
    await producer.schedule({ topic: name, value: 'stuck', delayMs: 0 })
    await c.sleep(1000)
    const record = { topic: name, value: 'v', delayMs: '1000h', scheduleId: 'a' }
    await Promise.all(Array.from({ length: 1000 }, () => producer.schedule(record)))
    for (const hours of [1, 2, 3]) {
      schedules.shiftTime(hours * 3_600_000)
      await c.sleep(2000)
    }
    const held = schedules.indexOf(topicId as TopicId)?.heldCount ?? 0
    assert.ok(held < 10, `${held} records are held`)
  }))
