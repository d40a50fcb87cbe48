// A `close` with an unknown option.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringSerde } from '../../../src/client/serialization.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER } from '../groups/support.ts'

const UNKNOWN = { commit: false } as never
const REFUSED = { code: 'INVALID_ARGUMENT', message: /close has no 'commit'/ }

test('a close with an unknown option is refused, and does nothing', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', 1, 3)
    const client = c.connect()
    const options = { topic: 't', autoCommitIntervalMs: 1e6 }
    for (const [group, consumer] of [
      ['plain', client.consumer({ ...options, group: 'plain' })],
      ['typed', client.consumer({ ...options, group: 'typed', valueDeserializer: stringSerde() })],
    ] as const) {
      const committed = async () => (await c.admin.describeGroup(group)).partitions[0]?.committed
      const records = consumer[Symbol.asyncIterator]()
      await records.next()
      await records.next()
      const before = await committed()
      await assert.rejects(consumer.close(UNKNOWN), REFUSED)
      assert.equal(await committed(), before)
      assert.equal((await records.next()).value?.offset, 2)
      await consumer.close({ leaveGroup: true, timeoutMs: 5000 })
      assert.equal(await committed(), 2)
    }
    const producer = client.producer()
    for (const target of [producer, client.producer({ transactionalId: 'tx' }), client])
      await assert.rejects(target.close(UNKNOWN), REFUSED)
    await producer.send({ topic: 't', value: 'v' })
    // As a listener, `close` gets an event.
    await client.close(Object.assign(new Event('abort'), { reason: 'deploy' }) as never)
  }))
