import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACKS } from '../../../src/model/topic/policy.ts'
import { world } from '../../support/client/world.ts'

const ON_THE_WIRE = { '0': 0, '1': 1, all: 255 }

test('a producer uses its configured acks, or otherwise the default of each topic', async () => {
  const w = await world()
  for (const acksDefault of ACKS) w.broker.create(acksDefault, 1, { acksDefault })
  for (const acks of [undefined, ...ACKS]) {
    const producer = w.client.producer(acks === undefined ? {} : { acks })
    for (const topic of ACKS) {
      const { offset } = await w.until(producer.send({ topic, value: 'v' }))
      await w.pass(10)
      assert.equal(w.broker.acks, ON_THE_WIRE[acks ?? topic])
      assert.equal(offset === -1, (acks ?? topic) === '0')
    }
  }
  await w.until(w.client.close())
})
