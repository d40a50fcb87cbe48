import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Transaction } from '../../../src/client/transaction/api.ts'
import { numbers } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { crashBroker, createFilled, ONE_BROKER, values, withTopic } from '../groups/support.ts'

const ID = { transactionalId: 'id' }

function sending(value: string): (tx: Transaction) => Promise<unknown> {
  return (tx) => tx.send({ topic: 't', value })
}

test('a transaction commits on return and aborts on a throw, in all its topics', () =>
  withTopic({ partitions: 3 }, async (c) => {
    await createFilled(c, 'u', 1)
    const producer = c.client.producer({ ...ID, codec: 'gzip' })
    const write = async (tx: Transaction, value: string): Promise<void> => {
      await tx.sendBatch(numbers(3).map((partition) => ({ topic: 't', partition, value })))
      await tx.send({ topic: 'u', value })
    }
    const result = await producer.transaction(async (tx) => {
      await write(tx, 'a')
      assert.deepEqual(await values(c, 'u'), [])
      return 7
    })
    assert.equal(result, 7)
    const thrown = new Error('no funds')
    await assert.rejects(
      producer.transaction((tx) => write(tx, 'b').then(() => Promise.reject(thrown))),
      (error) => error === thrown,
    )
    await producer.transaction((tx) => write(tx, 'd'))
    assert.deepEqual((await values(c, 't')).sort().join(''), 'aaaddd')
    assert.deepEqual(await values(c, 'u'), ['a', 'd'])
    assert.deepEqual(await c.admin.listTransactions(), [])
  }))

test('a failed send aborts its transaction, even if it is caught or not awaited', () =>
  withTopic({}, async (c) => {
    const producer = c.client.producer(ID)
    await assert.rejects(
      producer.transaction(async (tx) => {
        await sending('a')(tx)
        void tx.send({ topic: 'missing', value: 'b' })
      }),
      { code: 'UNKNOWN_TOPIC' },
    )
    await assert.rejects(
      producer.transaction(async (tx) => {
        await sending('c')(tx)
        await sending('x'.repeat(2 << 20))(tx).catch(() => {})
      }),
      { code: 'RECORD_TOO_LARGE' },
    )
    await producer.transaction((tx) => void sending('d')(tx))
    assert.deepEqual(await values(c, 't'), ['d'])
  }))

test('buffered records of an aborted transaction do not join the next one', () =>
  withTopic({}, async (c) => {
    const producer = c.client.producer({ ...ID, lingerMs: 100 })
    let leaked: Transaction | undefined
    const failing = producer.transaction((tx) => {
      leaked = tx
      void sending('aborted')(tx)
      throw new Error('stop')
    })
    await assert.rejects(failing, { message: 'stop' })
    await producer.transaction(async (tx) => {
      await assert.rejects(sending('late')(leaked ?? tx), { code: 'INVALID_TRANSACTION_STATE' })
      await sending('kept')(tx)
    })
    assert.deepEqual(await values(c, 't'), ['kept'])
  }))

test('overlapping transactions run in call order, and close waits for them', () =>
  withTopic({}, async (c) => {
    const producer = c.client.producer(ID)
    const all = numbers(20).map((i) => producer.transaction(sending(String(i))))
    all.push(
      producer.transaction(() => {}),
      producer.transaction((tx) => tx.sendBatch([])),
    )
    await producer.close()
    assert.deepEqual(await values(c, 't'), numbers(20).map(String))
    await Promise.all(all)
    await assert.rejects(producer.transaction(sending('late')), { code: 'CLOSED' })
  }))

test('a nested transaction fails and commits nothing', () =>
  withTopic({}, async (c) => {
    const producer = c.client.producer({ ...ID, deliveryTimeoutMs: 2000 })
    const nest = (): Promise<unknown> => producer.transaction(sending('nested'))
    await assert.rejects(producer.transaction(nest), { message: /cannot be nested/ })
    await assert.rejects(
      producer.transaction((tx) => sending('outer')(tx).then(nest)),
      { code: 'TIMEOUT', hint: /do not nest/ },
    )
    await producer.transaction(sending('next'))
    assert.deepEqual(await values(c, 't'), ['next'])
  }))

test('a newer producer fences the older one and aborts its transaction', () =>
  withTopic({}, async (c) => {
    const [old, next] = [c.client.producer(ID), c.client.producer(ID)]
    const interrupted = old.transaction(async (tx) => {
      await sending('old')(tx)
      await next.transaction(sending('new'))
      await sending('old')(tx)
    })
    await assert.rejects(interrupted, { code: 'PRODUCER_FENCED' })
    await assert.rejects(old.transaction(sending('old')), { code: 'PRODUCER_FENCED' })
    await next.transaction(sending('new'))
    assert.deepEqual(await values(c, 't'), ['new', 'new'])
  }))

for (const after of ['commits', 'sends'])
  test(`a producer that ${after} after the time-out gets TRANSACTION_ABORTED and can go on`, () =>
    withTopic({}, async (c) => {
      const producer = c.client.producer({ ...ID, transactionTimeoutMs: 1000 })
      const slow = producer.transaction(async (tx) => {
        await sending('slow')(tx)
        await c.sleep(4000)
        if (after === 'sends') await sending('slow')(tx)
      })
      const detail = after === 'sends' ? { maybeStored: false } : {}
      await assert.rejects(slow, { code: 'TRANSACTION_ABORTED', message: /1000 ms/, detail })
      await producer.transaction(sending('next'))
      assert.deepEqual(await values(c, 't'), ['next'])
    }))

test('a producer whose id has expired gets TRANSACTION_ABORTED once', () =>
  simulate(ONE_BROKER, async (c) => {
    await crashBroker(c, { settings: { transactions: { timeoutMsMax: 60_000, idExpiryMs: 1000 } } })
    await createFilled(c, 't', 1)
    const producer = c.client.producer(ID)
    await producer.transaction(sending('a'))
    await c.until(async () => (await c.admin.listTransactions({ all: true })).length === 0, 300_000)
    await assert.rejects(producer.transaction(sending('b')), { code: 'TRANSACTION_ABORTED' })
    await producer.transaction(sending('c'))
    assert.deepEqual(await values(c, 't'), ['a', 'c'])
  }))

for (const lost of ['request', 'response'])
  test(`a commit whose ${lost} is lost is reported as unknown, and the producer goes on`, () =>
    withTopic({}, async (c) => {
      const { network } = c.world
      const producer = c
        .connect({}, c.clientPorts('app'))
        .producer({ ...ID, deliveryTimeoutMs: 3000 })
      const link = lost === 'request' ? (['app', 'broker'] as const) : (['broker', 'app'] as const)
      const unanswered = producer.transaction(async (tx) => {
        await sending('a')(tx)
        network.cut(link[0], link[1])
      })
      await assert.rejects(unanswered, {
        code: 'TIMEOUT',
        retriable: false,
        detail: { maybeCommitted: true },
      })
      await crashBroker(c)
      network.heal(link[0], link[1])
      await c.sleep(3000)
      assert.deepEqual(await c.admin.listTransactions(), [])
      await producer.transaction(sending('b'))
      assert.deepEqual(await values(c, 't'), lost === 'request' ? ['b'] : ['a', 'b'])
    }))

test('the sends of a transaction that timed out are not retried', () =>
  withTopic({ partitions: 2 }, async (c) => {
    const producer = c.client.producer({ ...ID, deliveryTimeoutMs: 20_000 })
    let late: unknown
    const failing = producer.transaction(async (tx) => {
      await sending('a')(tx)
      c.kill(0)
      const first = tx.send({ topic: 't', partition: 0, value: 'b' })
      await c.sleep(19_000)
      tx.send({ topic: 't', partition: 1, value: 'c' }).catch(
        (error: { code: string }) => (late = error.code),
      )
      await first
    })
    await assert.rejects(failing, { code: 'TIMEOUT' })
    assert.equal(late, 'TRANSACTION_ABORTED')
  }))

test('misuse of transactions gets an error that names the cause', () =>
  simulate(ONE_BROKER, async (c) => {
    const { client } = c
    await createFilled(c, 't', 1)
    for (const [options, message] of [
      [{ transactionalId: '' }, /1 to 512 characters/],
      [{ ...ID, acks: 1 }, /acks 'all'/],
      [{ ...ID, name: 'n' }, /omit the name/],
      [{ transactionTimeoutMs: 5 }, /needs a transactionalId/],
    ] as const)
      assert.throws(() => client.producer(options), { code: 'INVALID_ARGUMENT', message })
    const producer = client.producer(ID)
    const work = sending('v')
    const input = (consumer: unknown, records: unknown): never => ({ consumer, records }) as never
    const manual = client.consumer({ group: 'g', topic: 't', autoCommit: false })
    for (const [call, message] of [
      [() => client.producer().transaction(work), /needs a producer with a transactionalId/],
      [() => producer.send({ topic: 't', value: 'v' }), /only in transactions/],
      [
        () => producer.transaction((tx) => Reflect.get(tx, 'commit')()),
        /commits when its function returns/,
      ],
      [
        () => producer.transaction(work, input(manual, [{ topic: 't', partition: 0, offset: 0 }])),
        /has not delivered offset 0/,
      ],
      [() => producer.transaction(undefined as never), /a function such as/],
      [
        () => producer.transaction(work, input(client.consumer({ topic: 't' }), [])),
        /with a group/,
      ],
      [
        () => producer.transaction(work, input(client.consumer({ group: 'g', topic: 't' }), [])),
        /commits by itself/,
      ],
      [() => producer.transaction(work, input(manual, {})), /a list of the consumed records/],
      [() => producer.transaction(work, input(manual, [{ topic: 't', partition: 0 }])), /offset/],
    ] as const)
      await assert.rejects(call(), { code: 'INVALID_ARGUMENT', message })
    await assert.rejects(
      client.producer({ ...ID, transactionTimeoutMs: 900_001 }).transaction(work),
      {
        code: 'INVALID_TRANSACTION_TIMEOUT',
      },
    )
    assert.deepEqual(await values(c, 't'), [])
  }))

for (const outcome of ['committed', 'aborted'])
  test(`when retention removes the start of a transaction that is ${outcome}, its rest follows the outcome`, () =>
    simulate(ONE_BROKER, async (c) => {
      const policy = { partitions: 1, retentionMs: 20_000, segmentEntries: 20 }
      await c.admin.createTopic('t', { policy })
      const producer = c.client.producer(ID)
      const written: { value: string; offset: number }[] = []
      const ended = await producer
        .transaction(async (tx) => {
          for (const value of numbers(50).map(String)) {
            written.push({ value, offset: (await tx.send({ topic: 't', value })).offset })
            if (value === '24') await c.sleep(30_000)
          }
          assert.deepEqual(await values(c, 't'), [])
          if (outcome === 'aborted') throw new Error('aborted')
          return 'committed'
        })
        .catch((error: Error) => error.message)
      assert.equal(ended, outcome)
      await producer.transaction(sending('next'))
      const [start = 0] = (await c.admin.describeTopic('t')).logStartOffsets
      assert.ok(start > 0 && start <= 25, `the log starts at ${start}`)
      const rest = outcome === 'committed' ? written.filter(({ offset }) => offset >= start) : []
      assert.deepEqual(await values(c, 't'), [...rest.map(({ value }) => value), 'next'])
    }))
