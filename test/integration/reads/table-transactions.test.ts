// A table that follows a topic shows whole transactions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import { jsonSerde, stringSerde } from '../../../src/client/serialization.ts'
import type { Table } from '../../../src/client/table/api.ts'
import { BatchBuilder } from '../../../src/model/batch/encode.ts'
import { TRANSACTIONAL } from '../../../src/model/batch/header.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { PRODUCE } from '../../../src/wire/kafka/messages/produce.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { numbers } from '../../support/groups/records.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { allVia, RawTransaction } from '../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { withTopic } from '../groups/support.ts'

type Accounts = Table<string, number>

/** `onChange` gets the table once it is ready. */
async function follow(c: Cluster, onChange?: (table: Accounts) => void): Promise<Accounts> {
  let ready: Accounts | undefined
  const table = c.connect().table('t', {
    keyDeserializer: stringSerde(),
    valueDeserializer: jsonSerde<number>(),
    onChange: () => ready && onChange?.(ready),
  })
  await table.ready
  ready = table
  return table
}

function total(table: Accounts): number {
  return [...table].reduce((sum, [, amount]) => sum + amount, 0)
}

function record(partition: number, key: string, value: number) {
  return { topic: 't', partition, key, value: String(value) }
}

function contents(table: Accounts): string[] {
  return [...table].map(([key, value]) => `${key}=${value}`).sort()
}

test('transfers that build on each other keep the total, across two ranges and a fail-over [long]', () =>
  simulate({ warmUpMs: 8000, settings: { defaultReplicationFactor: 3 } }, async (c) => {
    const { ranges } = await c.admin
      .createTopic('t', { policy: { partitions: 4, ranges: 2 } })
      .then(() => c.admin.describeTopic('t'))
    const totals = new Set<number>()
    const table = await follow(c, (ready) => totals.add(total(ready)))
    const tellers = numbers(3).map((id) => c.connect().producer({ transactionalId: `t${id}` }))
    const balances = [0, 0, 0, 0]
    for (let n = 0; n < 200; ) {
      const [from, to] = [n % 4, (n + 1 + (n % 3)) % 4]
      const next = balances.map((each, i) => each + n * (Number(i === to) - Number(i === from)))
      const sends = [from, to].map((i) => record(i, `a${i}`, next[i] ?? 0))
      await tellers[n % 3]?.transaction((tx) => tx.sendBatch(sends))
      balances.splice(0, 4, ...next)
      if (++n === 100) c.kill(c.indexOf(ranges[1]?.segments.at(-1)?.replicas[0]))
    }
    await c.sleep(3000)
    assert.deepEqual([...totals], [0])
    assert.deepEqual(
      contents(table),
      balances.map((each, i) => `a${i}=${each}`),
    )
  }))

test('transactions that overlap on the same keys without a pause are shown whole, and soon [long]', () =>
  withTopic({ partitions: 3 }, async (c) => {
    let isRunning = true
    const teller = async (id: number): Promise<void> => {
      const producer = c.connect().producer({ transactionalId: `teller${id}` })
      for (let n = 1; isRunning; n++) {
        await producer.transaction(async (tx) => {
          await tx.sendBatch([record(id, `from${id}`, -n), record(0, 'shared', 0)])
          await c.sleep(37 + 16 * id)
          await tx.sendBatch([record((id + 1) % 3, `to${id}`, n), record(0, 'shared', 0)])
        })
      }
    }
    const tellers = Promise.all([0, 1, 2].map(teller))
    await c.sleep(300)
    const totals = new Set<number>()
    const startMs = c.now
    const table = await follow(c, (ready) => totals.add(total(ready)))
    assert.ok(c.now - startMs < 3000)
    totals.add(total(table))
    for (let check = 0; check < 3; check++) {
      const before = table.get('to0') ?? 0
      await c.sleep(3000)
      assert.ok((table.get('to0') ?? 0) > before)
    }
    isRunning = false
    await tellers
    assert.deepEqual([...totals], [0])
  }))

test('an open transaction holds back only its partition and the transactions that wrote there', () =>
  withTopic({ partitions: 3 }, async (c) => {
    const table = await follow(c)
    const open = await openTransaction(c.connect(), [record(2, 'open', 1)])
    const producer = c.connect().producer({ transactionalId: 'bank' })
    await producer.transaction((tx) => tx.sendBatch([record(0, 'a', 1), record(2, 'b', 1)]))
    const other = c.connect().producer({ transactionalId: 'other' })
    await other.transaction((tx) => tx.sendBatch([record(0, 'c', 1), record(1, 'd', 1)]))
    await c.client.producer().sendBatch([record(0, 'plain', 1), record(0, 'a', 2)])
    await c.sleep(1000)
    assert.deepEqual(contents(table), ['c=1', 'd=1', 'plain=1'])
    await open.abort()
    await c.sleep(1000)
    assert.deepEqual(contents(table), ['a=2', 'b=1', 'c=1', 'd=1', 'plain=1'])
  }))

test('a producer of the older protocol does not hold back its commit with its next transaction', () =>
  simulate(KAFKA_CLUSTER, { brokers: 1 }, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    const table = await follow(c)
    const kafka = await connectKafka(c)
    const via = allVia(kafka, 't', (ms) => c.sleep(ms))
    const producer = await RawTransaction.start(via, 'old')
    const send = async (baseSequence: number): Promise<void> => {
      assert.equal(await producer.addPartition(3), 'NONE')
      const builder = new BatchBuilder()
      builder.append(utf8('k'), utf8(String(baseSequence)), [], 1)
      const records = [builder.finish({ ...producer.identity, baseSequence, flags: TRANSACTIONAL })]
      const topicData = [{ name: 't', partitionData: [{ records }] }]
      await kafka.call(PRODUCE, { transactionalId: 'old', acks: -1, timeoutMs: 5000, topicData }, 9)
    }
    // Makes the table see the commit only when the next transaction has written.
    const blocker = await openTransaction(c.connect(), [record(0, 'blocker', 0)])
    await send(0)
    assert.equal(await producer.end('commit', 3), 'NONE')
    await send(1)
    await blocker.abort()
    await c.sleep(1000)
    assert.deepEqual(contents(table), ['k=0'])
    assert.equal(await producer.end('abort', 3), 'NONE')
    await c.sleep(1000)
    assert.deepEqual(contents(table), ['k=0'])
  }))

test('a table stops reading while too much is pending, and catches up afterwards [long]', () =>
  withTopic({ partitions: 2 }, async (c) => {
    const table = await follow(c)
    const open = await openTransaction(c.connect(), [record(1, 'open', 1)])
    const bank = c.connect().producer({ transactionalId: 'bank' })
    await bank.transaction((tx) => tx.sendBatch([record(0, 'a', 0), record(1, 'b', 0)]))
    const producer = c.client.producer()
    const padding = ' '.repeat(900_000)
    for (const n of numbers(90)) await producer.send({ ...record(0, 'a', n), value: padding + n })
    await producer.send(record(0, 'last', 1))
    await c.sleep(1000)
    assert.deepEqual(contents(table), [])
    await open.abort()
    await c.sleep(2000)
    assert.deepEqual(contents(table), ['a=89', 'b=0', 'last=1'])
  }))

test('a load that waits for the rest of a transaction times out, or with stop goes without it', () =>
  withTopic({ partitions: 2 }, async (c) => {
    const first = await openTransaction(c.connect(), [record(0, 'a', 1)], 'first')
    const table = c.connect().table('t', { openTransactionTimeoutMs: 5000 })
    await c.sleep(500)
    await openTransaction(c.connect(), [record(1, 'open', 1)], 'second')
    await first.send(record(1, 'b', 1))
    await first.commit()
    await assert.rejects(table.ready, { code: 'TIMEOUT', message: /open transaction at offset 0/ })
    const stopping = c.connect().table('t', { onOpenTransaction: 'stop' })
    await stopping.ready
    assert.equal(stopping.size, 1)
  }))
