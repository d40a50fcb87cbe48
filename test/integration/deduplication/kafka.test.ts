import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Consumer, stringDeserializers } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { EastGuard } from '../../../src/index.ts'
import { ID_HEADER } from '../../../src/model/batch/deduplication.ts'
import { setBatchCrc } from '../../../src/model/batch/header.ts'
import { startBroker } from '../../../src/testing.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { gzipBatch } from '../../support/batches.ts'
import { batchAt, send, withTopic } from '../../support/kafka/partition.ts'
import { KAFKA_CLUSTER } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

const DAY_MS = 86_400_000

for (const policy of [{}, { deduplicationWindowMs: DAY_MS }, { cleanupPolicy: 'compact' }] as const)
  test(`a Kafka producer cannot set the attributes of deduplication or the delete horizon, with ${JSON.stringify(policy)}`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const { leader } = await withTopic(cluster, policy)
      for (const [at, byte, acks] of [
        [21, 1, -1],
        [21, 0x80, 1],
        [22, 0x40, -1],
      ] as const) {
        for (const batch of [batchAt([1]), gzipBatch()]) {
          batch[at] = (batch[at] as number) | byte
          assert.equal((await send(leader, batch, acks)).errorCode, KAFKA_ERROR.CORRUPT_MESSAGE)
          setBatchCrc(batch)
          const { errorCode, errorMessage, recordErrors } = await send(leader, batch, acks)
          assert.deepEqual([errorCode, recordErrors], [KAFKA_ERROR.INVALID_RECORD, []])
          assert.match(errorMessage ?? '', /unsupported batch attributes/)
        }
      }
      assert.equal((await cluster.admin.listOffsets('t', 'latest'))[0]?.offset, 0)
    }))

/** Both readers return the offset and id of each record, up to the key 'end'. */
async function readWithKafkajs(kafka: kafkajs.Kafka, groupId: string): Promise<string> {
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 })
  const seen: string[] = []
  try {
    await consumer.subscribe({ topic: 't', fromBeginning: true })
    return await new Promise((resolve, reject) => {
      consumer
        .run({
          async eachMessage({ message: { key, offset, headers } }) {
            seen.push(`${offset}${String(headers?.[ID_HEADER])}`)
            if (String(key) === 'end') resolve(seen.join(' '))
          },
        })
        .catch(reject)
    })
  } finally {
    await consumer.disconnect()
  }
}

async function readWithPlatformatic(bootstrapBrokers: string[], groupId: string): Promise<string> {
  const consumer = new Consumer({
    clientId: 'test',
    groupId,
    bootstrapBrokers,
    deserializers: stringDeserializers,
  })
  const seen: string[] = []
  try {
    const stream = await consumer.consume({
      topics: ['t'],
      mode: 'earliest',
      maxWaitTime: 100,
      autocommit: false,
    })
    for await (const { key, offset, headers } of stream) {
      seen.push(`${offset}${headers.get(ID_HEADER)}`)
      if (key === 'end') break
    }
    return seen.join(' ')
  } finally {
    await new Promise((resolve) => consumer.close(true, resolve))
  }
}

test('Kafka clients read ids of the shortest and longest window, also after compaction, and their copies are stored [long]', {
  timeout: 120_000,
}, async (t) => {
  await using broker = await startBroker({
    kafka: true,
    config: { kafka_initial_rebalance_delay_ms: 0 },
  })
  await using native = new EastGuard({ seeds: [broker.address] })
  const admin = native.admin()
  const write = (...pairs: [string, string][]) =>
    native
      .producer()
      .sendBatch(pairs.map(([key, id]) => ({ topic: 't', key, value: 'v', deduplicationId: id })))
  await admin.createTopic('t', {
    policy: { partitions: 1, cleanupPolicy: 'compact', deduplicationWindowMs: 1000 },
  })
  await write(['k1', 'a'])
  await admin.alterTopic('t', { deduplicationWindowMs: 30 * DAY_MS, deduplicationMode: 'strict' })
  await write(['k2', 'b'], ['k3', 'c'])
  await write(['k2', 'd'])

  const brokers = broker.kafkaBrokers
  const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  t.after(() => producer.disconnect())
  await producer.connect()
  const messages = ['d', 'e'].map((id) => ({ key: id, value: 'v', headers: { [ID_HEADER]: id } }))
  await producer.send({ topic: 't', messages })
  assert.equal((await write(['end', 'e']))[0]?.offset, 6)

  const check = async (group: string, expected: string): Promise<void> => {
    assert.equal(await readWithKafkajs(kafka, `${group}-1`), expected)
    assert.equal(await readWithPlatformatic(brokers, `${group}-2`), expected)
  }
  await check('before', '0a 1b 2c 3d 4d 5e 6e')
  await admin.compactTopic('t')
  await check('after', '0a 2c 3d 4d 5e 6e')
})
