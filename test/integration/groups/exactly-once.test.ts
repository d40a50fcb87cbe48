import assert from 'node:assert/strict'
import { test } from 'node:test'
import { numbers } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { assertOnce, pipeline } from './pipelines.ts'
import { createFilled, ONE_BROKER, uncommittedOf, values, withTopic, writeEach } from './support.ts'

test('a pipeline outputs each record once across crashes, rolls, a split and added partitions [long]', () =>
  simulate(ONE_BROKER, async (c) => {
    const admin = c.admin
    await createFilled(c, 't', 3)
    await admin.createTopic('out', {
      policy: { partitions: 4, idempotence: 'required', segmentEntries: 20, maxMessageBytes: 1024 },
    })
    for (const round of numbers(5)) {
      const process = c.world.process(`worker${round}`)
      let calls = 0
      void pipeline(c.connect({}, process.ports), false, () => calls++).run()
      await writeEach(c, 't', 3, 90)
      await c.until(() => calls > 270 * round, 10_000)
      await c.sleep(round)
      process.kill()
      if (round === 1) await admin.splitRange('out', 0)
      if (round === 2) await admin.addPartitions('out', 7)
    }
    assert.ok((await values(c, 'out')).length > 0)
    await admin.alterTopic('out', { maxMessageBytes: 65_536 })
    await pipeline(c.client, true).run()
    await assertOnce(c, 3, 450)
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test('a pipeline completes a batch whose first part is already stored', () =>
  simulate(ONE_BROKER, async (c) => {
    const admin = c.admin
    await createFilled(c, 't', 1, 1)
    await admin.createTopic('out', { policy: { partitions: 1, maxMessageBytes: 1024 } })
    const outputs = ['a', 'b', 'c', 'x'.repeat(2000), 'd']
    const run = (): Promise<void> =>
      c.client
        .pipeline({
          input: { group: 'g', topic: 't', stopAtEnd: true },
          output: { topic: 'out' },
          transform: () => outputs.map((value) => ({ value })),
        })
        .run()
    await assert.rejects(run(), { code: 'RECORD_TOO_LARGE' })
    assert.deepEqual(await values(c, 'out'), ['a', 'b', 'c'])
    await admin.alterTopic('out', { maxMessageBytes: 65_536 })
    await run()
    assert.deepEqual(await values(c, 'out'), outputs)
  }))

test('a paused pipeline adds nothing after its successor has finished', () =>
  withTopic({ partitions: 2, records: 30 }, async (c) => {
    await createFilled(c, 'out', 3)
    const process = c.world.process('worker')
    void pipeline(c.connect({}, process.ports), false, () => process.pause()).run()
    await c.until(() => process.paused, 5000)
    await pipeline(c.client, true).run()
    process.resume()
    await c.sleep(5000)
    await assertOnce(c, 2, 30)
  }))

test('a pipeline does not drop the records of a recreated input topic as duplicates', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 'out', 1)
    for (const round of [1, 2]) {
      await createFilled(c, 't', 1, 3)
      await pipeline(c.client, true).run()
      assert.equal((await values(c, 'out')).length, 3 * round)
      await c.admin.deleteTopic('t')
    }
  }))

test('a topic can require idempotent writes with acks all', () =>
  withTopic({}, async (c) => {
    const record = { topic: 't', value: 'v' }
    // This producer has cached the old policy, so only the broker can refuse it.
    const early = c.connect({}, c.clientPorts('early')).producer({ idempotent: false })
    await early.send(record)
    await c.admin.alterTopic('t', { idempotence: 'required', acksDefault: '1' })
    for (const producer of [early, c.client.producer({ acks: 0 }), c.client.producer({ acks: 1 })])
      await assert.rejects(producer.send(record), { code: 'IDEMPOTENCE_REQUIRED' })
    assert.equal((await c.client.producer().send(record)).offset, 1)
  }))

test('a named producer fences its predecessor on every partition and topic', () =>
  withTopic({ partitions: 2 }, async (c) => {
    await createFilled(c, 'u', 1)
    const old = c.client.producer({ name: 'ledger' })
    const next = c.client.producer({ name: 'ledger' })
    const other = c.client.producer({ name: 'other' })
    const record = { topic: 't', partition: 0, value: 'stored' }
    for (const producer of [old, other, old, next]) await producer.send(record)
    for (const place of [{ partition: 1 }, {}, {}, { topic: 'u' }])
      await assert.rejects(old.send({ ...record, ...place, value: 'fenced' }), {
        code: 'PRODUCER_FENCED',
      })
    await next.send({ ...record, topic: 'u' })
    for (const producer of [next, other]) await producer.send(record)
    assert.deepEqual(await values(c, 't'), Array(6).fill('stored'))
    assert.throws(() => c.client.producer({ name: 'n', acks: 1 }), { code: 'INVALID_ARGUMENT' })
  }))

test('when several producers claim one name concurrently, all but one are fenced', () =>
  withTopic({}, async (c) => {
    const producers = numbers(4).map(() => c.client.producer({ name: 'ledger' }))
    const stored = async (): Promise<number> => {
      const results = await Promise.allSettled(
        producers.map((each) => each.send({ topic: 't', value: 'v' })),
      )
      return results.filter(({ status }) => status === 'fulfilled').length
    }
    const atFirst = await stored()
    assert.equal(await stored(), 1)
    assert.equal((await values(c, 't')).length, atFirst + 1)
  }))

test('a named producer continues in order after a rejected batch', () =>
  withTopic({}, async (c) => {
    const producer = c
      .connect({}, c.clientPorts('app'))
      .producer({ name: 'ledger', maxBatchRecords: 1 })
    await producer.send({ topic: 't', value: 'a' })
    await c.admin.alterTopic('t', { maxMessageBytes: 1024 })
    const records = ['x'.repeat(2000), 'b', 'c'].map((value) => ({ topic: 't', value }))
    await assert.rejects(producer.sendBatch(records), { code: 'BATCH_TOO_LARGE' })
    assert.deepEqual(await values(c, 't'), ['a', 'b', 'c'])
  }))
