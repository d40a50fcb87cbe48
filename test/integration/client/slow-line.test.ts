// A connection whose bytes move is alive, and records hold up no heartbeat.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClientPorts } from '../../../src/client/ports.ts'
import { BatchBuilder } from '../../../src/model/batch/encode.ts'
import type { Connection } from '../../../src/ports/streams.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { PRODUCE } from '../../../src/wire/kafka/messages/produce.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { kafkaListener } from '../../support/setups.ts'
import { simulate, type TestSetup, timed } from '../../support/simulate.ts'

/** 800 kbit/s. */
const BYTES_PER_MS = 100
const ONE_BROKER: TestSetup = { brokers: 1, settings: { kafka: kafkaListener(0) } }
const LARGE = new Uint8Array(800_000)

async function withSlowUplink(cluster: Cluster): Promise<void> {
  await cluster.admin.createTopic('t', { policy: { partitions: 8 } })
  cluster.world.network.change('client', brokerHost(0), { bytesPerMs: BYTES_PER_MS })
}

function observing(
  ports: ClientPorts,
  onChunk: (chunk: Uint8Array, connection: Connection) => void,
): ClientPorts {
  const connect: ClientPorts['streams']['connect'] = async (address, options) => {
    const connection = await ports.streams.connect(address, options)
    const handle = connection.handle.bind(connection)
    connection.handle = (handlers) =>
      handle({
        ...handlers,
        onData: (chunk) => {
          onChunk(chunk, connection)
          handlers.onData(chunk)
        },
      })
    return connection
  }
  return { ...ports, streams: { listen: ports.streams.listen.bind(ports.streams), connect } }
}

/** Each connection receives at the line's rate, as with fair queueing. */
function slowDownlink(cluster: Cluster): ClientPorts {
  return observing(cluster.clientPorts(), (chunk, connection) => {
    connection.pause()
    cluster.world.clock.after(chunk.length / BYTES_PER_MS, () => connection.resume())
  })
}

for (const records of [1, 8]) {
  test(`${records} × 800 kB over 800 kbit/s are sent once and stored`, () =>
    simulate(ONE_BROKER, async (cluster) => {
      await withSlowUplink(cluster)
      const client = cluster.connect({ requestTimeoutMs: 30_000 }, cluster.ports)
      const producer = client.producer({ codec: 'none' })
      const sends = () =>
        Array.from({ length: records }, (_, partition) =>
          producer.send({ topic: 't', partition, value: LARGE }),
        )
      const tookMs = await timed(cluster, () => Promise.all(sends()))
      assert.ok(tookMs > 8000 * records && tookMs < 8500 * records, `${tookMs} ms`)
      const nextMs = await timed(cluster, () => producer.send({ topic: 't', value: 'x' }))
      assert.ok(nextMs < 500, `the line was busy for another ${nextMs} ms`)
    }))
}

test('a producer with acks 0, which may have exited, is sent nothing that would reset its connection', () =>
  simulate(ONE_BROKER, async (cluster) => {
    await withSlowUplink(cluster)
    let receivedBytes = 0
    const ports = observing(cluster.ports, (chunk) => {
      receivedBytes += chunk.length
    })
    const producer = cluster.connect({}, ports).producer({ codec: 'none', acks: '0' })
    await producer.send({ topic: 't', value: LARGE })
    await cluster.sleep(100)
    const before = receivedBytes
    await cluster.sleep(9000)
    assert.equal(receivedBytes, before)
  }))

test('a Kafka request may take longer than frame_timeout_ms while its bytes move', () =>
  simulate(ONE_BROKER, { settings: { frameTimeoutMs: 3000 } }, async (cluster) => {
    await withSlowUplink(cluster)
    const builder = new BatchBuilder()
    builder.append(null, LARGE, [], 1)
    const topicData = [{ name: 't', partitionData: [{ index: 0, records: [builder.finish()] }] }]
    const client = await connectKafka(cluster)
    const { responses } = await client.call(PRODUCE, { acks: -1, timeoutMs: 30_000, topicData }, 9)
    assert.equal(responses[0]?.partitionResponses[0]?.errorCode, 0)
  }))

test('a member that reads a backlog over a slow line keeps its partitions', () =>
  simulate(ONE_BROKER, async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
    const producer = cluster.client.producer({ codec: 'none' })
    for (let i = 0; i < 4; i++) await producer.send({ topic: 't', value: LARGE })
    const warnings: string[] = []
    const ports = slowDownlink(cluster)
    const log = Object.assign(Object.create(ports.log), {
      warn: (message: string) => warnings.push(message),
    })
    const client = cluster.connect({}, { ...ports, log })
    const offsets: number[] = []
    const tookMs = await timed(cluster, async () => {
      for await (const { offset } of client.consumer({ topic: 't', group: 'g', from: 'earliest' }))
        if (offsets.push(offset) === 4) break
    })
    assert.deepEqual(offsets, [0, 1, 2, 3])
    assert.deepEqual(warnings, [])
    assert.ok(tookMs < 36_000, `${tookMs} ms`)
  }))
