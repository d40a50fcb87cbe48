// The manual's transactional loops, with late answers, restarts and dead letters.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client, ConsumerRecord, Producer } from '../../../src/client/api.ts'
import type { GroupConsumer } from '../../../src/client/group/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { withLateAnswers } from '../../../src/sim/ports/late-answers.ts'
import { OPERATION } from '../../../src/wire/native/operations.ts'
import { joinedValues } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER, uncommittedOf, withTopic, writeEach } from './support.ts'

const INPUT = { group: 'g', topic: 't', autoCommit: false }

function copy(
  producer: Producer,
  consumer: GroupConsumer,
  records: readonly ConsumerRecord[],
  afterSends?: () => unknown,
): Promise<void> {
  return producer.transaction(
    async (tx) => {
      await tx.sendBatch(records.map(({ value }) => ({ topic: 'out', value })))
      await afterSends?.()
    },
    { consumer, records },
  )
}

/** The answer to the next commit outside a transaction comes 3 s after `delayNextCommit`. */
function slowClient(c: Cluster) {
  const { ports } = c.world.process('app')
  const state = { delayNextCommit: false, isDelayed: false }
  const streams = withLateAnswers(ports.streams, ports.clock, (operation) => {
    if (operation !== OPERATION.COMMIT_OFFSETS || !state.delayNextCommit) return 0
    Object.assign(state, { delayNextCommit: false, isDelayed: true })
    return 3000
  })
  const client: Client = c.connect({}, { ...ports, streams })
  return { client, state }
}

async function createTopics(c: Cluster): Promise<void> {
  for (const topic of ['t', 'out', 'dead']) await createFilled(c, topic, 1)
}

test('a late answer to the commit past a marker repeats no record after an abort', () =>
  simulate(ONE_BROKER, async (c) => {
    await createTopics(c)
    const source = c.client.producer({ transactionalId: 'source' })
    const write = (value: string) => source.transaction((tx) => tx.send({ topic: 't', value }))
    const { client, state } = slowClient(c)
    const producer = client.producer({ transactionalId: 'id' })
    const consumer = client.consumer(INPUT)
    let hasFailed = false
    const failOnce = async (): Promise<void> => {
      if (hasFailed) return
      hasFailed = true
      await c.sleep(4000)
      throw new Error('failed')
    }
    const loop = async (): Promise<void> => {
      for await (const record of consumer) {
        const afterSends = String(record.value) === 'c' ? failOnce : undefined
        await copy(producer, consumer, [record], afterSends).catch(() => {})
      }
    }
    void loop()
    state.delayNextCommit = true
    await write('a')
    await c.until(() => state.isDelayed, 5000)
    for (const value of ['b', 'c']) await write(value)
    await c.sleep(10_000)
    assert.equal(await joinedValues(c, 'out'), 'a,b,c')
  }))

test('a late answer to a commit does not undo a transaction that moved the offset back', () =>
  simulate(ONE_BROKER, async (c) => {
    await createTopics(c)
    await writeEach(c, 't', 1, 4)
    const { client, state } = slowClient(c)
    const producer = client.producer({ transactionalId: 'id' })
    const consumer = client.consumer(INPUT)
    const records = consumer[Symbol.asyncIterator]()
    const next = async (): Promise<ConsumerRecord> => (await records.next()).value
    for (const _ of [0, 1, 2]) await next()
    state.delayNextCommit = true
    const late = consumer.commit()
    await c.until(() => state.isDelayed, 500)
    consumer.seek({ topic: 't', partition: 0, offset: 0 })
    await copy(producer, consumer, [await next()])
    await late
    await copy(producer, consumer, [await next()])
    assert.equal(await joinedValues(c, 'out'), 'v0,v1')
    await consumer.close()
    assert.deepEqual(await uncommittedOf(c), ['t:0:2', 't:0:3'])
  }))

test('a loop that calls init() commits within seconds of a restart with the same id', () =>
  simulate(ONE_BROKER, async (c) => {
    await createTopics(c)
    await writeEach(c, 't', 1, 1)
    const killed = c.world.process('killed')
    const { ports } = killed
    // The offsets are in the transaction, and its commit is never requested.
    const streams = withLateAnswers(ports.streams, ports.clock, (operation) => {
      if (operation !== OPERATION.COMMIT_TRANSACTION_OFFSETS) return 0
      killed.kill()
      return 1
    })
    const loop = async (client: Client): Promise<void> => {
      const producer = client.producer({ transactionalId: 'id' })
      await producer.init()
      const consumer = client.consumer({ ...INPUT, stopAtEnd: true })
      for await (const { records } of consumer.batches()) await copy(producer, consumer, records)
    }
    void loop(c.connect({}, { ...ports, streams }))
    await c.sleep(1000)
    assert.equal((await c.admin.listTransactions()).length, 1)
    const startMs = c.now
    await loop(c.client)
    assert.ok(c.now - startMs < 6000)
    assert.equal(await joinedValues(c, 'out'), 'v0')
  }))

for (const handler of ['eachRecord', 'eachBatch'])
  for (const input of ['1,2,poison', 'poison', '1,poison,poison', 'poison,1,poison,2'])
    for (const isTransactional of [false, true])
      test(`three runs of ${handler} on ${isTransactional ? 'transactional' : 'plain'} ${input} write each dead letter once`, () =>
        simulate(ONE_BROKER, async (c) => {
          await createTopics(c)
          const sent = input.split(',').map((value) => ({ topic: 't', value }))
          if (isTransactional)
            await c.client
              .producer({ transactionalId: 's' })
              .transaction((tx) => tx.sendBatch(sent))
          else await c.client.producer().sendBatch(sent)
          for (const _ of [1, 2, 3]) {
            await using producer = c.client.producer({ transactionalId: 'id' })
            const consumer = c.client.consumer({ ...INPUT, stopAtEnd: true })
            const handle = (records: readonly ConsumerRecord[]): Promise<void> =>
              copy(producer, consumer, records, () => {
                if (records.some(({ value }) => String(value) === 'poison')) throw new Error('bad')
              })
            await consumer.run({
              deadLetterTopic: 'dead',
              ...(handler === 'eachRecord'
                ? { eachRecord: (record) => handle([record]) }
                : { eachBatch: ({ records }) => handle(records) }),
            })
          }
          const only = (pattern: RegExp): string => (input.match(pattern) ?? []).join()
          assert.equal(await joinedValues(c, 'dead'), only(/poison/g))
          assert.equal(await joinedValues(c, 'out'), only(/\d/g))
          assert.equal((await c.admin.describeGroup('g')).lag, 0)
        }))

test('a dead letter does not commit earlier records that the application has not committed', () =>
  simulate(ONE_BROKER, async (c) => {
    await createTopics(c)
    await writeEach(c, 't', 1, 2)
    await c.client.consumer({ ...INPUT, stopAtEnd: true }).run({
      deadLetterTopic: 'dead',
      eachRecord: ({ offset }) => assert.equal(offset, 0),
    })
    assert.deepEqual(await uncommittedOf(c), ['t:0:0', 't:0:1'])
  }))

test('an output topic without transactions ends the run, and no record is skipped', () =>
  simulate(ONE_BROKER, async (c) => {
    await createTopics(c)
    await writeEach(c, 't', 1, 5)
    await c.admin.alterTopic('out', { transactions: 'disabled' })
    const producer = c.client.producer({ transactionalId: 'id' })
    const consumer = c.client.consumer({ ...INPUT, stopAtEnd: true })
    const running = consumer.run({
      onFailure: 'skip',
      eachBatch: ({ records }) => copy(producer, consumer, records),
    })
    await assert.rejects(running, { code: 'TRANSACTIONS_DISABLED' })
    assert.equal((await uncommittedOf(c)).length, 5)
  }))

test('skipped records share their commits', () =>
  withTopic({ records: 2000 }, async (c) => {
    const { ports } = c.world.process('app')
    let commits = 0
    const streams = withLateAnswers(ports.streams, ports.clock, (operation) => {
      if (operation === OPERATION.COMMIT_OFFSETS) commits++
      return 5
    })
    await c
      .connect({}, { ...ports, streams })
      .consumer({ ...INPUT, stopAtEnd: true })
      .run({ onFailure: 'skip', eachRecord: () => assert.fail('poison') })
    assert.ok(commits < 100, `${commits} commits`)
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test('a dead letter that directly follows a seek is committed', () =>
  simulate(ONE_BROKER, async (c) => {
    await createTopics(c)
    await writeEach(c, 't', 1, 1)
    for (const _ of [1, 2]) {
      const consumer: GroupConsumer = c.client.consumer({
        ...INPUT,
        stopAtEnd: true,
        onAssigned: (partitions) => partitions.forEach((each) => consumer.seek(each)),
      })
      await consumer.run({ deadLetterTopic: 'dead', eachRecord: () => assert.fail('poison') })
    }
    assert.equal(await joinedValues(c, 'dead'), 'v0')
  }))

for (const [handler, abortedAt] of [
  ['eachRecord', 'v1'],
  ['eachRecord', 'v3'],
  ['eachBatch', 'v1'],
  ['eachBatch', 'v3'],
] as const)
  test(`${handler} gets ${abortedAt} again if it catches the abort of its transaction`, () =>
    simulate(ONE_BROKER, async (c) => {
      await createTopics(c)
      await writeEach(c, 't', 1, 4)
      const producer = c.client.producer({ transactionalId: 'id' })
      const consumer = c.client.consumer({ ...INPUT, stopAtEnd: true })
      const codes: string[] = []
      const handle = async (records: readonly ConsumerRecord[]): Promise<void> => {
        for (const record of records) {
          const isAborted = codes.length === 0 && String(record.value) === abortedAt
          const abort = () => isAborted && c.admin.abortTransaction('id')
          await copy(producer, consumer, [record], abort).catch(({ code }) => codes.push(code))
        }
      }
      await consumer.run(
        handler === 'eachBatch'
          ? { eachBatch: ({ records }) => handle(records) }
          : { eachRecord: (record) => handle([record]) },
      )
      assert.deepEqual(new Set(codes), new Set(['TRANSACTION_ABORTED']))
      assert.equal(await joinedValues(c, 'out'), 'v0,v1,v2,v3')
    }))

test('transactions on a consumer that commits by itself end the run without dead letters', () =>
  simulate(ONE_BROKER, async (c) => {
    await createTopics(c)
    await writeEach(c, 't', 1, 2)
    const producer = c.client.producer({ transactionalId: 'id' })
    const consumer = c.client.consumer({ group: 'g', topic: 't', stopAtEnd: true })
    const running = consumer.run({
      deadLetterTopic: 'dead',
      eachBatch: ({ records }) => copy(producer, consumer, records),
    })
    await assert.rejects(running, { code: 'INVALID_ARGUMENT' })
    assert.deepEqual([await joinedValues(c, 'dead'), (await uncommittedOf(c)).length], ['', 2])
  }))

test('a loop whose transactions all abort is stalled', () =>
  simulate(ONE_BROKER, async (c) => {
    await createTopics(c)
    await writeEach(c, 't', 1, 1)
    const producer = c.client.producer({ transactionalId: 'id' })
    const consumer = c.client.consumer(INPUT)
    const fail = () => c.sleep(500).then(() => assert.fail('bug'))
    void (async () => {
      for await (const record of consumer)
        await copy(producer, consumer, [record], fail).catch(() => {})
    })()
    await c.sleep(10_000)
    const { lastProgressAt, stalledMs } = await consumer.status()
    assert.deepEqual([lastProgressAt, stalledMs >= 10_000], [null, true])
  }))
