// The ids of a range that gets no writes, across a restart.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readValues } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'
import { ONE_BROKER } from '../groups/support.ts'

const WINDOW_MS = 32_000

for (const [what, beforeMs, afterMs, stored] of [
  ['an expired id stays expired', 37_000, 0, 2],
  ['an id keeps its age', 25_000, 13_000, 2],
  ['an id is remembered for its whole window', 25_000, 0, 1],
] as const) {
  test(`${what} through a crash`, () =>
    simulate(ONE_BROKER, async (c) => {
      await c.admin.createTopic('t', {
        policy: { partitions: 1, deduplicationWindowMs: WINDOW_MS },
      })
      const record = { topic: 't', value: 'reminder', deduplicationId: 'id' }
      await c.client.producer().send(record)
      await c.sleep(beforeMs)
      c.kill(0)
      await c.start(0)
      await c.sleep(afterMs)
      await c.client.producer().send(record)
      assert.equal((await readValues(c.client, 't')).length, stored)
    }))
}

test('a range stores its time only until its last id has expired', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1, deduplicationWindowMs: WINDOW_MS } })
    const producer = c.client.producer()
    await producer.send({ topic: 't', value: 'first', deduplicationId: 'id' })
    await c.sleep(5 * WINDOW_MS)
    assert.ok((await producer.send({ topic: 't', value: 'second' })).offset <= 18)
  }))
