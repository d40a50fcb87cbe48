// The stated limits of scheduled records, on both sides of each.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicId } from '../../../src/model/ids.ts'
import { WAITING_RECORDS_MAX } from '../../../src/model/schedule/limits.ts'
import { simulate } from '../../support/simulate.ts'
import { ALONE, LOG, topic } from './support.ts'

const DAY_MS = 86_400_000

test('at the limit of waiting records, one can still be replaced or cancelled', () =>
  simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic)
    const producer = c.client.producer()
    const schedule = async (scheduleId: string) => {
      await c.admin.describeSchedules(topic)
      return await producer.schedule({ topic, value: '', delayMs: '1h', scheduleId })
    }
    await schedule('first')
    const { topicId } = await c.admin.describeTopic(LOG)
    const index = c.machine(0).internals.schedules.indexOf(topicId as TopicId) ?? assert.fail()
    // Twelve million real records would take minutes, so the count is raised by all but two.
    Object.defineProperty(index, 'waitingCount', {
      get: () => [...index.waiting()].length + WAITING_RECORDS_MAX - 2,
    })
    await schedule('last')
    await assert.rejects(schedule('more'), { code: 'SCHEDULES_FULL', message: /12000000 waiting/ })
    await schedule('first')
    assert.equal(await producer.cancel(topic, 'first'), 'cancelled')
    await schedule('more')
  }))

test('the longest name, id and delay are accepted, and longer ones are refused', () =>
  simulate(ALONE, async (c) => {
    const longest = {
      topic: 'n'.repeat(228),
      value: '',
      scheduleId: 'i'.repeat(512),
      delayMs: 3660 * DAY_MS,
    }
    const producer = c.client.producer()
    for (const name of [longest.topic, `${longest.topic}n`]) await c.admin.createTopic(name)
    await producer.schedule(longest)
    assert.equal((await c.admin.describeSchedules(longest.topic)).waiting, 1)
    for (const more of [
      { topic: `${longest.topic}n` },
      { scheduleId: `${longest.scheduleId}i` },
      { delayMs: longest.delayMs + 1 },
    ])
      await assert.rejects(producer.schedule({ ...longest, ...more }), { code: 'INVALID_SCHEDULE' })
  }))
