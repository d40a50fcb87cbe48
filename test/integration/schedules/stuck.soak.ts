// The memory of a schedule log whose target stays down.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SCHEDULE_HEADER } from '../../../src/model/schedule/headers.ts'
import { ENDED_RECORDS_MAX } from '../../../src/model/schedule/limits.ts'
import { scheduleLogName } from '../../../src/model/schedule/log.ts'
import { simulate } from '../../support/simulate.ts'
import { apartFromItsLog, THREE, untilDelivered, values } from './support.ts'

const STEP = 20_000

test('a log with a stuck delivery refuses requests at its limit, until it is delivered', () =>
  simulate(THREE, async (c) => {
    const { name, broker } = await apartFromItsLog(c)
    const producer = c.client.producer()
    c.kill(broker)
    await producer.schedule({ topic: name, value: 'stuck', delayMs: 0 })
    await c.sleep(1000)
    const headers = { [SCHEDULE_HEADER.cancel]: '@9' }
    const cancels = Array(STEP).fill({ topic: scheduleLogName(name), value: null, headers })
    for (let sent = STEP; sent < 2 * ENDED_RECORDS_MAX; sent += STEP)
      await producer.sendBatch(cancels)
    await assert.rejects(producer.sendBatch([...cancels, ...cancels]), {
      code: 'SCHEDULES_FULL',
      message: /are stuck/,
    })
    await c.start(broker)
    await untilDelivered(c, 0, name)
    await c.sleep(2000)
    assert.equal(await producer.cancel(name, 'absent'), 'unknown')
    assert.deepEqual(await values(c, name), ['stuck'])
  }))
