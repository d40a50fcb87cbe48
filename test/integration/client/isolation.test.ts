import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ListOffsetsOptions } from '../../../src/client/api.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { readText } from '../../support/groups/records.ts'
import { createFilled, withTopic, writeEach } from '../groups/support.ts'

const UNCOMMITTED = { isolation: 'read-uncommitted' } as const

test('the latest offset is the high watermark with read-uncommitted', () =>
  withTopic({ records: 3 }, async (c) => {
    const open = await openTransaction(c.client, [{ topic: 't', value: 'open' }])
    await writeEach(c, 't', 1, 10)
    const latest = async (options: ListOffsetsOptions): Promise<number | undefined> =>
      (await c.admin.listOffsets('t', 'latest', options))[0]?.offset
    assert.equal(await latest({}), 3)
    assert.deepEqual(await c.admin.listOffsets('t', 'latest', UNCOMMITTED), [
      { partition: 0, offset: 14, timestamp: -1 },
    ])
    await open.commit()
    await c.sleep(100)
    assert.equal(await latest(UNCOMMITTED), 15)
    assert.equal(await latest({ ...UNCOMMITTED, beforeMarkers: true }), 14)
    await assert.rejects(latest({ isolation: 'dirty' as never }), { code: 'INVALID_ARGUMENT' })
  }))

test("a slow send of the client's transaction to another topic does not shorten a read", () =>
  withTopic({ records: 3 }, async (c) => {
    await createFilled(c, 'u', 1)
    const foreign = await openTransaction(c.client, [{ topic: 't', value: 'open' }])
    await writeEach(c, 't', 1, 10)
    const client = c.connect({}, c.clientPorts('app'))
    const valueSerializer = { serialize: (value: string) => c.sleep(5000).then(() => value) }
    const sent = client
      .producer({ transactionalId: 'own', valueSerializer })
      .transaction((tx) => tx.send({ topic: 'u', value: 'v' }))
    await c.sleep(500)
    const committed = c.sleep(4000).then(() => foreign.commit())
    assert.equal((await readText(client, 't')).length, 14)
    await Promise.all([sent, committed])
  }))

for (const group of [false, true])
  test(`a read from a time skips earlier held-back records, ${group ? 'in' : 'without'} a group`, () =>
    withTopic({}, async (c) => {
      const open = await openTransaction(c.client, [{ topic: 't', value: 'open' }])
      const producer = c.client.producer()
      await producer.send({ topic: 't', value: 'early' })
      await c.sleep(1000)
      const { timestamp } = await producer.send({ topic: 't', value: 'late' })
      const committed = c.sleep(4000).then(() => open.commit())
      const options = { topic: 't', from: { timestampMs: timestamp }, stopAtEnd: true }
      const client = c.connect({}, c.clientPorts('app'))
      const read: string[] = []
      const consumer = group
        ? client.consumer({ ...options, group: 'g' })
        : client.consumer(options)
      for await (const { value } of consumer) read.push(String(value))
      await committed
      assert.deepEqual(read, ['late'])
    }))
