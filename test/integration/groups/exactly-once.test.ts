import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../src/client/api.ts'
import type { Pipeline } from '../../../src/client/pipeline/api.ts'
import { numbers, readText } from '../../support/groups/records.ts'
import { type GroupRig, withGroups } from './support.ts'

/** Gives 0 to 2 outputs per input, and commits only when it closes. */
function pipeline(client: Client, stopAtEnd: boolean, onRecord?: () => unknown): Pipeline {
  return client.pipeline({
    input: { group: 'g', topic: 't', stopAtEnd, autoCommitIntervalMs: 600_000 },
    output: { topic: 'out' },
    transform: async ({ partition, offset }) => {
      await onRecord?.()
      return outputsOf(partition, offset).map((value) => ({ key: value, value }))
    },
  })
}

function outputsOf(partition: number, offset: number): string[] {
  return numbers(offset % 3).map((index) => `${partition}:${offset}:${index}`)
}

async function values(rig: GroupRig, topic: string): Promise<string[]> {
  return (await readText(rig.client, topic)).map(({ value }) => String(value))
}

async function assertOnce(rig: GroupRig, partitions: number, records: number): Promise<void> {
  const expected = numbers(partitions).flatMap((p) =>
    numbers(records).flatMap((offset) => outputsOf(p, offset)),
  )
  assert.deepEqual((await values(rig, 'out')).sort(), expected.sort())
}

test('a pipeline outputs each record once across crashes, rolls, a split and added partitions', () =>
  withGroups(async (rig) => {
    const admin = rig.client.admin()
    await rig.create('t', 3)
    await admin.createTopic('out', {
      policy: { partitions: 4, idempotence: 'required', segmentEntries: 20, maxMessageBytes: 1024 },
    })
    for (const round of numbers(5)) {
      const process = rig.world.process(`worker${round}`)
      let calls = 0
      void pipeline(rig.connect(process), false, () => calls++).run()
      await rig.write('t', 3, 90)
      await rig.until(() => calls > 270 * round, 10_000)
      await rig.pause(round)
      process.kill()
      if (round === 1) await admin.splitRange('out', 0)
      if (round === 2) await admin.addPartitions('out', 7)
    }
    assert.ok((await values(rig, 'out')).length > 0)
    await admin.alterTopic('out', { maxMessageBytes: 65_536 })
    await pipeline(rig.client, true).run()
    await assertOnce(rig, 3, 450)
    assert.deepEqual(await rig.uncommitted(), [])
  }))

test('a pipeline completes a batch whose first part is already stored', () =>
  withGroups(async (rig) => {
    const admin = rig.client.admin()
    await rig.create('t', 1, 1)
    await admin.createTopic('out', { policy: { partitions: 1, maxMessageBytes: 1024 } })
    const outputs = ['a', 'b', 'c', 'x'.repeat(2000), 'd']
    const run = (): Promise<void> =>
      rig.client
        .pipeline({
          input: { group: 'g', topic: 't', stopAtEnd: true },
          output: { topic: 'out' },
          transform: () => outputs.map((value) => ({ value })),
        })
        .run()
    await assert.rejects(run(), { code: 'RECORD_TOO_LARGE' })
    assert.deepEqual(await values(rig, 'out'), ['a', 'b', 'c'])
    await admin.alterTopic('out', { maxMessageBytes: 65_536 })
    await run()
    assert.deepEqual(await values(rig, 'out'), outputs)
  }))

test('a paused pipeline adds nothing after its successor has finished', () =>
  withGroups(async (rig) => {
    await rig.create('t', 2, 30)
    await rig.create('out', 3)
    const process = rig.world.process('worker')
    void pipeline(rig.connect(process), false, () => process.pause()).run()
    await rig.until(() => process.paused, 5000)
    await pipeline(rig.client, true).run()
    process.resume()
    await rig.pause(5000)
    await assertOnce(rig, 2, 30)
  }))

test('a pipeline does not drop the records of a recreated input topic as duplicates', () =>
  withGroups(async (rig) => {
    await rig.create('out', 1)
    for (const round of [1, 2]) {
      await rig.create('t', 1, 3)
      await pipeline(rig.client, true).run()
      assert.equal((await values(rig, 'out')).length, 3 * round)
      await rig.client.admin().deleteTopic('t')
    }
  }))

test('a topic can require idempotent writes with acks all', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1)
    const record = { topic: 't', value: 'v' }
    // This producer has cached the old policy, so only the broker can refuse it.
    const early = rig.connect(rig.world.process('early')).producer({ idempotent: false })
    await early.send(record)
    await rig.client.admin().alterTopic('t', { idempotence: 'required', acksDefault: '1' })
    for (const producer of [
      early,
      rig.client.producer({ acks: 0 }),
      rig.client.producer({ acks: 1 }),
    ])
      await assert.rejects(producer.send(record), { code: 'IDEMPOTENCE_REQUIRED' })
    assert.equal((await rig.client.producer().send(record)).offset, 1)
  }))

test('a named producer fences its predecessor on every partition and topic', () =>
  withGroups(async (rig) => {
    await rig.create('t', 2)
    await rig.create('u', 1)
    const old = rig.client.producer({ name: 'ledger' })
    const next = rig.client.producer({ name: 'ledger' })
    const other = rig.client.producer({ name: 'other' })
    const record = { topic: 't', partition: 0, value: 'stored' }
    for (const producer of [old, other, old, next]) await producer.send(record)
    for (const place of [{ partition: 1 }, {}, {}, { topic: 'u' }])
      await assert.rejects(old.send({ ...record, ...place, value: 'fenced' }), {
        code: 'PRODUCER_FENCED',
      })
    await next.send({ ...record, topic: 'u' })
    for (const producer of [next, other]) await producer.send(record)
    assert.deepEqual(await values(rig, 't'), Array(6).fill('stored'))
    assert.throws(() => rig.client.producer({ name: 'n', acks: 1 }), { code: 'INVALID_ARGUMENT' })
  }))

test('when several producers claim one name concurrently, all but one are fenced', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1)
    const producers = numbers(4).map(() => rig.client.producer({ name: 'ledger' }))
    const stored = async (): Promise<number> => {
      const results = await Promise.allSettled(
        producers.map((each) => each.send({ topic: 't', value: 'v' })),
      )
      return results.filter(({ status }) => status === 'fulfilled').length
    }
    const atFirst = await stored()
    assert.equal(await stored(), 1)
    assert.equal((await values(rig, 't')).length, atFirst + 1)
  }))

test('a named producer continues in order after a rejected batch', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1)
    const producer = rig
      .connect(rig.world.process('app'))
      .producer({ name: 'ledger', maxBatchRecords: 1 })
    await producer.send({ topic: 't', value: 'a' })
    await rig.client.admin().alterTopic('t', { maxMessageBytes: 1024 })
    const records = ['x'.repeat(2000), 'b', 'c'].map((value) => ({ topic: 't', value }))
    await assert.rejects(producer.sendBatch(records), { code: 'BATCH_TOO_LARGE' })
    assert.deepEqual(await values(rig, 't'), ['a', 'b', 'c'])
  }))
