// kafkajs runs transactions against a real broker process.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Producer } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { startBroker } from '../../../../src/testing.ts'

const TIMEOUT = { timeout: 60_000 }
const LAST = 'last'

let broker: Awaited<ReturnType<typeof startBroker>>
let kafka: kafkajs.Kafka
const clients: { disconnect(): Promise<void> }[] = []

before(async () => {
  const config = { kafka_initial_rebalance_delay_ms: 0, default_partitions: 1 }
  broker = await startBroker({ kafka: true, config })
  kafka = new kafkajs.Kafka({ brokers: broker.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
})

after(async () => {
  await Promise.allSettled(clients.map((client) => client.disconnect()))
  await broker.stop()
})

async function connected<Client extends kafkajs.Producer | kafkajs.Consumer | kafkajs.Admin>(
  client: Client,
): Promise<Client> {
  clients.push(client)
  await client.connect()
  return client
}

function producerWith(transactionalId?: string): Promise<kafkajs.Producer> {
  const createPartitioner = kafkajs.Partitioners.DefaultPartitioner
  return connected(
    kafka.producer({ createPartitioner, ...(transactionalId && { transactionalId }) }),
  )
}

async function begin(
  producer: kafkajs.Producer,
  value: string,
  ...topics: string[]
): Promise<kafkajs.Transaction> {
  const transaction = await producer.transaction()
  for (const topic of topics) await transaction.send({ topic, messages: [{ value }] })
  return transaction
}

async function sendLast(topic: string): Promise<void> {
  await (await producerWith()).send({ topic, messages: [{ value: LAST }] })
}

/** The values before LAST. */
async function read(topic: string, readUncommitted: boolean = false): Promise<string[]> {
  const groupId = `${topic}-${readUncommitted}`
  const consumer = await connected(
    kafka.consumer({ groupId, readUncommitted, maxWaitTimeInMs: 100 }),
  )
  await consumer.subscribe({ topic, fromBeginning: true })
  const values: string[] = []
  return await new Promise((resolve, reject) => {
    const eachMessage: kafkajs.EachMessageHandler = async ({ message }) => {
      if (String(message.value) === LAST) resolve(values)
      else values.push(String(message.value))
    }
    consumer.run({ eachMessage }).catch(reject)
  })
}

test(
  'read_committed gets the commits in each topic, and read_uncommitted the aborts too',
  TIMEOUT,
  async () => {
    const producer = await producerWith('transfers')
    await (await begin(producer, 'first', 'debits', 'credits')).commit()
    await (await begin(producer, 'aborted', 'debits', 'credits')).abort()
    const open = await begin(producer, 'second', 'debits', 'credits')
    await Promise.all([sendLast('debits'), sendLast('credits')])
    assert.deepEqual(await read('debits', true), ['first', 'aborted', 'second'])
    await open.commit()
    for (const topic of ['debits', 'credits'])
      assert.deepEqual(await read(topic), ['first', 'second'])
  },
)

test("a group's offsets are committed and aborted with the transaction", TIMEOUT, async () => {
  const [producer, admin] = await Promise.all([producerWith('copier'), connected(kafka.admin())])
  await admin.createTopics({ topics: [{ topic: 'input', numPartitions: 2 }] })
  const withOffset = async (partition: number): Promise<kafkajs.Transaction> => {
    const transaction = await begin(producer, `from ${partition}`, 'output')
    const topics = [{ topic: 'input', partitions: [{ partition, offset: '5' }] }]
    await transaction.sendOffsets({ consumerGroupId: 'copiers', topics })
    return transaction
  }
  const offsets = async (): Promise<unknown> => {
    const [found] = await admin.fetchOffsets({ groupId: 'copiers', topics: ['input'] })
    return Object.fromEntries(found?.partitions.map((each) => [each.partition, each.offset]) ?? [])
  }
  await (await withOffset(0)).abort()
  const open = await withOffset(1)
  assert.deepEqual(await offsets(), { 0: '-1', 1: '-1' })
  await open.commit()
  // The next transaction starts only when the markers of this one are stored.
  await (await begin(producer, LAST, 'output')).commit()
  assert.deepEqual(await offsets(), { 0: '-1', 1: '5' })
  assert.deepEqual(await read('output'), ['from 1'])
})

test(
  'a second producer with the same id fences the first and aborts its records',
  TIMEOUT,
  async () => {
    const zombie = await begin(await producerWith('shared'), 'zombie', 'fenced')
    const successor = await begin(await producerWith('shared'), 'successor', 'fenced')
    const FENCED = { type: 'INVALID_PRODUCER_EPOCH' }
    await assert.rejects(zombie.send({ topic: 'fenced', messages: [{ value: 'late' }] }), FENCED)
    await assert.rejects(zombie.commit(), FENCED)
    await successor.commit()
    await sendLast('fenced')
    assert.deepEqual(await read('fenced'), ['successor'])
  },
)

test(
  'each restart of a @platformatic/kafka producer takes its transactional id over',
  TIMEOUT,
  async (t) => {
    const topic = 'restarted'
    const options = {
      clientId: topic,
      transactionalId: topic,
      idempotent: true,
      autocreateTopics: true,
    }
    const beginAnew = async (value: string) => {
      const producer = new Producer({ ...options, bootstrapBrokers: broker.kafkaBrokers })
      t.after(() => producer.close())
      const transaction = await producer.beginTransaction()
      await transaction.send({ messages: [{ topic, value: Buffer.from(value) }] })
      return transaction
    }
    await (await beginAnew('first')).commit()
    await (await beginAnew('second')).commit()
    const unfinished = await beginAnew('unfinished')
    await (await beginAnew('third')).commit()
    await sendLast(topic)
    assert.deepEqual(await read(topic), ['first', 'second', 'third'])
    await assert.rejects(unfinished.commit())
  },
)
