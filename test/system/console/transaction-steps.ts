// Open transactions: their list, what they hold back, and their abort.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import kafkajs from 'kafkajs'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import type { Operator } from './browser.ts'

const { Kafka, Partitioners, logLevel } = kafkajs
const ID = '<b>payouts</b>'

export async function transactionSteps(t: TestContext, ui: Operator): Promise<void> {
  await using broker = await startBroker({ kafka: true, config: { http_api: true } })
  await using client = new EastGuard({ seeds: [broker.address] })
  await ui.page.goto(`http://127.0.0.1:${broker.httpPort}/`)

  await t.test('a transaction is listed while it is open', async () => {
    await client.admin().createTopic('payouts', { policy: { partitions: 1 } })
    const kafka = new Kafka({
      brokers: broker.kafkaBrokers,
      logLevel: logLevel.NOTHING,
      connectionTimeout: 30_000,
    })
    const producer = kafka.producer({
      transactionalId: ID,
      transactionTimeout: 600_000,
      createPartitioner: Partitioners.DefaultPartitioner,
    })
    await producer.connect()
    try {
      const transaction = await producer.transaction()
      await transaction.send({ topic: 'payouts', messages: [{ value: 'v' }] })
      await ui.follow('Transactions')
      await ui.row(`${ID} Ongoing \\d+ 0`)
      await ui.screenshot('transactions')
      await transaction.commit()
      await ui.see(/^No open transactions$/)
    } finally {
      await producer.disconnect()
    }
  })

  await t.test('held-back records are shown, and an abort releases them', async () => {
    const topic = 'refunds'
    await client.admin().createTopic(topic, { policy: { partitions: 1 } })
    await client.admin().resetOffsets('auditors', 'earliest', { topic })
    const producer = client.producer({ transactionalId: `${ID}/2`, transactionTimeoutMs: 600_000 })
    const aborted = producer.transaction(async (tx) => {
      await tx.send({ topic, value: 'open' })
      await client.producer().send({ topic, value: 'acknowledged' })
      await ui.open('groups/auditors')
      await ui.see(/leaves out 2 records that the group cannot read/)
      await ui.open(`topics/${topic}/partitions`)
      await ui.row('0 0 2 2 2 0')
      await ui.review('Trim records', { start: 'latest' })
      await ui.see(/keeps 2 records from the start of an open transaction/)
      await ui.close()
      await ui.follow('Transactions')
      await ui.press(`Partitions of ${ID}/2`)
      await ui.page.getByRole('link', { name: topic }).waitFor()
      await ui.screenshot('transaction-partitions')
      await ui.press(`Abort ${ID}/2`)
      await ui.dialog.getByRole('link', { name: topic }).waitFor()
      assert.equal(await ui.page.locator('main b, dialog b').count(), 0)
      await ui.confirm('Abort transaction', /Aborted the transaction of/)
      await ui.see(/^No open transactions$/)
    })
    await assert.rejects(aborted, { code: 'TRANSACTION_ABORTED' })
  })
}
