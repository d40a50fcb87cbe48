// A released SDK takes any control batch for lost records, so the broker must send it plain gaps.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { startBroker } from '../../src/testing.ts'
import { previousSdk } from './checkout.ts'

const topic = 'transfers'

test('the previous SDK reads only committed records, and reports none as lost', async (t) => {
  const old = await previousSdk()
  await using broker = await startBroker({ kafka: true })
  await using client = new old.EastGuard({ seeds: [broker.address] })
  await client.admin().createTopic(topic, { policy: { partitions: 1, segmentEntries: 3 } })
  const producer = new kafkajs.Kafka({
    brokers: broker.kafkaBrokers,
    logLevel: kafkajs.logLevel.NOTHING,
  }).producer({
    transactionalId: 'billing',
    createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
  })
  t.after(() => producer.disconnect())
  await producer.connect()
  const begin = async (value: string): Promise<kafkajs.Transaction> => {
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: [{ value }] })
    return transaction
  }
  // By default, a consumer fails at lost records.
  const read = async (stopAtEnd: boolean, last?: string): Promise<string[]> => {
    const found: string[] = []
    const options = {
      topic,
      from: 'earliest' as const,
      stopAtEnd,
      ...(stopAtEnd && { onOpenTransaction: 'stop' as const }),
    }
    for await (const record of client.consumer(options)) {
      const value = Buffer.from(record.value ?? []).toString()
      found.push(`${record.offset} ${value}`)
      if (value === last) break
    }
    return found
  }

  const followed = read(false, 'plain')
  await (await begin('aborted')).abort()
  await (await begin('committed')).commit()
  await (await begin('aborted')).abort()
  const open = await begin('open')
  await using plain = client.producer()
  await plain.send({ topic, value: 'plain' })
  assert.deepEqual(await read(true), ['2 committed'])

  await open.commit()
  const all = ['2 committed', '6 open', '7 plain']
  assert.deepEqual(await followed, all)
  assert.deepEqual(await read(true), all)
})

test('the previous SDK commits and aborts transactions', async () => {
  const old = await previousSdk()
  await using broker = await startBroker()
  await using client = new old.EastGuard({ seeds: [broker.address] })
  await client.admin().createTopic(topic, { policy: { partitions: 1 } })
  await using producer = client.producer({ transactionalId: 'billing' })
  const transact = (value: string) =>
    producer.transaction(async (tx) => {
      await tx.send({ topic, value })
      assert.notEqual(value, 'aborted')
    })
  await assert.rejects(transact('aborted'), assert.AssertionError)
  await transact('committed')
  await using consumer = client.consumer({ topic, from: 'earliest' })
  const next = await consumer[Symbol.asyncIterator]().next()
  assert.equal(next.done !== true && String(next.value.value), 'committed')
})
