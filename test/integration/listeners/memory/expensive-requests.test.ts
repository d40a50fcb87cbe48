// Small requests that could cause much work or memory.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RECORD_HEADERS_MAX, RecordReader } from '../../../../src/model/batch/decode.ts'
import { simCompute } from '../../../../src/sim/ports/compute.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { LIST_OFFSETS } from '../../../../src/wire/kafka/messages/list-offsets.ts'
import { addUser, outcomeOf, PASSWORD, REQUIRED, topicGrant } from '../../../support/access.ts'
import { gzipBatch, manyHeadersBatch } from '../../../support/batches.ts'
import { first, send } from '../../../support/kafka/partition.ts'
import { connectWalrus } from '../../../support/walrus.ts'
import { connectAnew, loggedIn } from '../../auth/kafka-support.ts'
import { HttpClient } from '../http/client.ts'
import { createTopic, produceNative, withListeners } from './broker.ts'

test('a denied Kafka produce decompresses nothing, and a denied HTTP produce reads no body', (t) =>
  withListeners(
    {},
    async (cluster) => {
      await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
      await addUser(cluster, 'viewer', topicGrant('describe', 't'))
      const decompress = t.mock.method(cluster.broker().memory.decompression, 'run')
      const readBody = t.mock.fn(async () => Buffer.from('{"records":[{"value":"v"}]}'))
      const produceAs = async (user: string): Promise<number[]> => {
        const { errorCode } = await send(await loggedIn(cluster, user), gzipBatch())
        const headers = { authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` }
        const http = new HttpClient(cluster, {
          headers,
          readBody,
          tls: { clientCertificate: undefined },
        })
        const { status } = await http.send('POST /v1/topics/t/records')
        return [errorCode, decompress.mock.callCount(), status, readBody.mock.callCount()]
      }
      const denied = KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED
      assert.deepEqual(await produceAs('viewer'), [denied, 0, 403, 0])
      assert.deepEqual(await produceAs('admin'), [0, 1, 200, 1])
    },
    REQUIRED,
  ))

test('a partition that a ListOffsets repeats is refused and not searched', (t) =>
  withListeners({}, async (cluster) => {
    await produceNative(cluster, await createTopic(cluster), gzipBatch())
    const client = await connectAnew(cluster)
    const decompress = t.mock.method(cluster.broker().memory.decompression, 'run')
    const seek = async (topics: number, partitions: number): Promise<number[]> => {
      const asked = { partitionIndex: 0, timestamp: 2001 }
      const topic = { name: 't', partitions: Array<typeof asked>(partitions).fill(asked) }
      const request = { replicaId: -1, topics: Array<typeof topic>(topics).fill(topic) }
      const response = await client.call(LIST_OFFSETS, request)
      return [first(first(response.topics).partitions).errorCode, decompress.mock.callCount()]
    }
    assert.deepEqual(await seek(1, 30), [KAFKA_ERROR.INVALID_REQUEST, 0])
    assert.deepEqual(await seek(30, 1), [KAFKA_ERROR.INVALID_REQUEST, 0])
    assert.deepEqual(await seek(1, 1), [0, 1])
  }))

test('every produce path limits the headers of a record', () =>
  withListeners({}, async (cluster) => {
    const topicId = await createTopic(cluster)
    const kafka = await connectAnew(cluster)
    const producer = cluster.connect().producer()
    const outcomes = async (count: number): Promise<unknown[]> => [
      (await produceNative(cluster, topicId, manyHeadersBatch(count, 'none'))).error,
      (await send(kafka, manyHeadersBatch(count, 'none'))).errorCode,
      (await send(kafka, manyHeadersBatch(count, 'gzip'))).errorCode,
      await outcomeOf(
        producer.send({ topic: 't', value: 'v', headers: Array(count).fill(['h', '']) }),
      ),
    ]
    const { INVALID_RECORD } = KAFKA_ERROR
    assert.deepEqual(await outcomes(RECORD_HEADERS_MAX), [undefined, 0, 0, 'ok'])
    assert.deepEqual(await outcomes(RECORD_HEADERS_MAX + 1), [
      'CORRUPT_BATCH',
      INVALID_RECORD,
      INVALID_RECORD,
      'RECORD_TOO_LARGE',
    ])
    const records = [{ value: 'v', headers: Array(65).fill({ key: 'h', value: '' }) }]
    const { status } = await new HttpClient(cluster).send('POST /v1/topics/t/records', { records })
    assert.equal(status, 400)
  }))

test('a broker never decodes the millions of headers of a stored record, and the SDK refuses them', (t) =>
  withListeners({}, async (cluster) => {
    const topicId = await createTopic(cluster)
    const batch = manyHeadersBatch(3_000_000, 'gzip')
    const headers = t.mock.method(RecordReader.prototype, 'headers')
    const decompress = t.mock.method(simCompute, 'decompress')
    for (const offset of [0, 1])
      assert.equal((await produceNative(cluster, topicId, batch)).baseOffset, offset)
    const client = cluster.connect()
    await client.admin().alterTopic('t', { cleanupPolicy: 'compact' })
    await client.admin().compactTopic('t')
    assert.ok(decompress.mock.callCount() > 0)

    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: 2000 }] }]
    const found = await (await connectAnew(cluster)).call(LIST_OFFSETS, { replicaId: -1, topics })
    assert.equal(first(first(found.topics).partitions).offset, 1)
    const http = new HttpClient(cluster)
    assert.equal((await http.send('GET /v1/topics/t/records')).outcome, 'RECORD_TOO_LARGE')
    assert.equal((await http.send('GET /v1/topics/t/records?contains=z')).outcome, 'ok')
    assert.equal(await (await connectWalrus(cluster)).request('GET t'), 'OK v')
    assert.equal(headers.mock.callCount(), 0)

    const consumer = client.consumer({ topic: 't', from: 'earliest' })
    await assert.rejects(consumer[Symbol.asyncIterator]().next(), {
      code: 'DECODE_FAILED',
      message: /3000000 headers/,
    })
  }))
