// The list of open transactions.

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
}
