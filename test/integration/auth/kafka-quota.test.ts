import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestFrame } from '../../../src/sim/workloads/kafka-client.ts'
import { PRODUCE } from '../../../src/wire/kafka/messages/produce.ts'
import { addUser, topicGrant } from '../../support/access.ts'
import {
  batchAt,
  first,
  poll,
  produceRequest,
  send,
  timestampsIn,
} from '../../support/kafka/partition.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { loggedIn, securedKafka } from './kafka-support.ts'

const BATCHES = 200
const RATE = 1024

for (const acks of [-1, 0]) {
  test(`over its quota, a Kafka producer with acks=${acks} is paused and loses nothing`, () =>
    simulate(securedKafka(), async (cluster) => {
      await cluster.admin.createTopic('t', { policy: { partitions: 1, retentionMs: -1 } })
      await addUser(cluster, 'app', topicGrant('produce', 't'))
      await cluster.access.setQuota('app', { produceBytesPerSecond: RATE })
      const [producer, consumer] = [
        await loggedIn(cluster, 'app'),
        await loggedIn(cluster, 'admin'),
      ]
      const times = Array.from({ length: BATCHES }, (_, i) => i + 1)
      const requests = times.map((time) => produceRequest(batchAt([time]), acks))
      const tookMs = await timed(cluster, async () => {
        if (acks === 0)
          producer.socket.write(requests.map((each) => requestFrame(PRODUCE, 9, each)))
        else {
          const answers = await Promise.all(requests.map((each) => producer.call(PRODUCE, each)))
          assert.equal(first(answers).throttleTimeMs, 0)
          assert.ok(answers.slice(20).every(({ throttleTimeMs: ms }) => ms > 0 && ms < 1000))
        }
        await cluster.until(async () => (await poll(consumer, 0)).highWatermark >= BATCHES)
      })
      const expectedMs = (1000 * BATCHES * batchAt([1]).length) / RATE - 1000
      assert.ok(Math.abs(tookMs - expectedMs) < 500, `${tookMs} ms instead of ${expectedMs}`)
      const stored: number[] = []
      while (stored.length < BATCHES)
        stored.push(...timestampsIn(await poll(consumer, stored.length)))
      assert.deepEqual(stored, times)
    }))
}

test('a native producer of the same user does not starve a Kafka producer', () =>
  simulate(securedKafka(), async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 1, retentionMs: -1 } })
    const app = await addUser(cluster, 'app', topicGrant('produce', 't'))
    await cluster.access.setQuota('app', { produceBytesPerSecond: RATE })
    const client = await loggedIn(cluster, 'app')
    const flood = async (): Promise<void> => {
      const producer = app.producer()
      for (let i = 0; i < 50; i++) await producer.send({ topic: 't', value: 'x'.repeat(200) })
    }
    const floods = [flood(), flood()]
    await cluster.sleep(5000)
    const tookMs = await timed(cluster, () => send(client, batchAt([1])))
    assert.ok(tookMs > 0 && tookMs < 3000, `${tookMs} ms`)
    await Promise.all(floods)
  }))
