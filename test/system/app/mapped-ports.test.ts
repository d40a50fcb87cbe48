import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { freePort } from '../../support/broker-process.ts'
import { within } from '../../support/time.ts'

const HOST = '127.0.0.1'

interface Mapping {
  readonly inner: number
  readonly outer: number
  connections: number
}

/** Forwards TCP and one peer's UDP from an outer port to an inner one, as `docker run -p` does. */
async function mapPort(t: TestContext): Promise<Mapping> {
  const mapping = { inner: await freePort(), outer: await freePort(), connections: 0 }
  const tcp = createServer((socket) => {
    mapping.connections++
    pipeline(socket, connect(mapping.inner, HOST), socket, () => {})
  })
  let peer = mapping.inner
  const udp = createSocket('udp4', (packet, { port }) => {
    if (port !== mapping.inner) peer = port
    udp.send(packet, port === mapping.inner ? peer : mapping.inner, HOST)
  })
  await once(tcp.listen(mapping.outer, HOST), 'listening')
  await once(udp.bind(mapping.outer, HOST), 'listening')
  t.after(() => {
    tcp.close()
    udp.close()
  })
  return mapping
}

test('clients and brokers reach a broker through its advertised ports', async (t) => {
  const [native, cluster, data] = [await mapPort(t), await mapPort(t), await mapPort(t)]
  const seed = await freePort()
  await using plain = await startBroker({ config: { cluster_port: seed } })
  await using mapped = await startBroker({
    port: native.inner,
    config: {
      join_seed_nodes: `${HOST}:${seed}`,
      cluster_port: cluster.inner,
      data_port: data.inner,
      advertise_client_port: native.outer,
      advertise_cluster_port: cluster.outer,
      advertise_data_port: data.outer,
    },
  })
  for (const { address, port } of [plain, mapped]) {
    await using client = new EastGuard({ seeds: [address] })
    const { brokers } = await client.admin().describeCluster()
    assert.deepEqual(
      new Set(brokers.map((each) => each.clientPort)),
      new Set([plain.port, native.outer]),
    )
    const topic = `via-${port}`
    // Only a leader dials its follower's data port, so both brokers must lead a range.
    const policy = { partitions: 8, ranges: 8, replicationFactor: 2, minInsyncReplicas: 2 }
    await client.admin().createTopic(topic, { policy })
    const records = Array.from({ length: 8 }, (_, partition) => ({ topic, partition, value: 'v' }))
    await client.producer().sendBatch(records)
  }
  await within(
    5000,
    'brokers connect through the mappings',
    () => cluster.connections > 0 && data.connections > 0,
  )
})
