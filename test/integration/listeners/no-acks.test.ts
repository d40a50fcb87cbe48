// A producer with acks=0 never resends, so a clean stop stores whatever it has sent.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { requestFrame } from '../../../src/sim/workloads/kafka-client.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../../src/wire/kafka/messages/produce.ts'
import { batchAt, withTopic } from '../../support/kafka/partition.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

const DEFAULT_DRAIN = { settings: { drainTimeoutMs: 10_000 } }

function produceFrame(acks: number): Uint8Array {
  const topicData = [{ name: 't', partitionData: [{ index: 0, records: [batchAt([1])] }] }]
  return requestFrame(PRODUCE, 9, { acks, timeoutMs: 30_000, topicData })
}

async function storedCount(cluster: Cluster): Promise<number> {
  await cluster.sleep(3000)
  let count = 0
  for await (const _ of cluster.connect().consumer({ topic: 't', stopAtEnd: true })) count++
  return count
}

for (const [title, earlier, crossing, expected] of [
  ["a connection's first batch with acks=0", [], [0], 1],
  ['a batch with acks=0 after acknowledged ones', [-1], [0], 2],
  ['no batch that its producer will resend', [0], [-1, 0, 1], 2],
] as const) {
  test(`a stopping Kafka listener stores ${title}`, () =>
    simulate(KAFKA_CLUSTER, DEFAULT_DRAIN, async (cluster) => {
      const { node } = await withTopic(cluster, { retentionMs: -1 })
      const { streams } = cluster.ports
      const socket = await streams.connect(node, { timeoutMs: 1000 })
      socket.handle({
        onData: () => {},
        // These were sent before the client saw the close.
        onEnd: () => {
          socket.write([requestFrame(METADATA, 9, { topics: [] }), ...crossing.map(produceFrame)])
          socket.end()
        },
        onClose: () => {},
      })
      socket.write(earlier.map(produceFrame))
      const idle = await connectKafka(cluster, node)
      await cluster.sleep(500)
      await cluster.machineAt(node.host).stop()
      assert.ok(idle.isEnded)
      assert.equal(await storedCount(cluster), expected)
    }))
}

test('a stopping broker stores all that the SDK has sent with acks 0', () =>
  simulate(KAFKA_CLUSTER, DEFAULT_DRAIN, async (cluster) => {
    const { node } = await withTopic(cluster, { retentionMs: -1 })
    const producer = cluster.client.producer({ acks: '0' })
    const send = () => producer.send({ topic: 't', partition: 0, value: 'x' })
    const sends = [send()]
    await sends[0]
    cluster.world.network.change(node.host, 'client', { latencyMs: [100, 100] })
    const stopped = cluster.machineAt(node.host).stop()
    while (sends.length < 600) {
      sends.push(send())
      await cluster.sleep(5)
    }
    await Promise.all([stopped, ...sends])
    assert.equal(await storedCount(cluster), sends.length)
  }))

test('a former leader forwards what the SDK sends with acks 0', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await withTopic(cluster, { leaderRotation: 'round-robin', segmentEntries: 5 })
    const producer = cluster.client.producer({ acks: '0' })
    for (let i = 0; i < 30; i++) {
      await producer.send({ topic: 't', partition: 0, value: 'x' })
      await cluster.sleep(100)
    }
    assert.equal(await storedCount(cluster), 30)
  }))
