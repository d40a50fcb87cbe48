// walrus: pipelined PUT and GET on three brokers, at the topic's leader and at another node. The
// limit for PUT is the native protocol with one record per request, in the same run.

import { once } from 'node:events'
import { connect } from 'node:net'
import { resolve } from 'node:path'
import { KEYS } from '../../src/app/config/keys.ts'
import { utf8 } from '../../src/base/bytes.ts'
import { EastGuard } from '../../src/index.ts'
import { encodeFrames, WalrusFrameReader } from '../../src/model/walrus-frame.ts'
import { startCluster, type TestCluster } from '../../src/testing.ts'
import { run } from '../load.ts'
import { openSegments } from '../replicas.ts'
import type { Result } from '../report.ts'
import { HELLO_FRAME, makeBatch, makeProduceFrame } from '../workload.ts'

const CONNECTIONS = 8
const IN_FLIGHT = 256
const VALUE_BYTES = 100
const WARMUP_SECONDS = 1
const LETTER_O = 0x4f

export async function walrus(dir: string, seconds: number): Promise<Result[]> {
  const tmp = process.env['TMPDIR']
  // startCluster keeps its data in the temporary directory.
  process.env['TMPDIR'] = resolve(dir)
  const config = {
    walrus_port: 0,
    auto_balance: 'off',
    wal_file_bytes: KEYS.wal_file_bytes.default,
  }
  const cluster = await startCluster({ config }).finally(() => {
    if (tmp === undefined) delete process.env['TMPDIR']
    else process.env['TMPDIR'] = tmp
  })
  const client = new EastGuard({ seeds: cluster.seeds })
  try {
    return await measure(cluster, client, seconds)
  } finally {
    await client.close()
    await cluster.stop()
  }
}

async function measure(
  cluster: TestCluster,
  client: EastGuard,
  seconds: number,
): Promise<Result[]> {
  const admin = client.admin()
  // Not created by REGISTER, whose rotating leader would mix direct and forwarded requests.
  const policy = { partitions: 1, replicationFactor: 3 }
  const leaderOf = async (topic: string): Promise<number> => {
    const nodeId = openSegments(await admin.describeTopic(topic))[0]?.replicas[0]
    return (
      (await admin.describeCluster()).brokers.find((one) => one.nodeId === nodeId)?.clientPort ?? 0
    )
  }
  const { topicId } = await admin.createTopic('native', { policy })
  await client.producer().send({ topic: 'native', value: 'waits for a leader' })
  const { perSecond: limit } = await run({
    port: await leaderOf('native'),
    leader: () => leaderOf('native'),
    hello: HELLO_FRAME,
    frame: makeProduceFrame(topicId, makeBatch(1, VALUE_BYTES)),
    connections: CONNECTIONS,
    inFlight: IN_FLIGHT,
    seconds,
    warmupSeconds: WARMUP_SECONDS,
  })
  const results: Result[] = []
  for (const route of ['direct', 'forwarded']) {
    await admin.createTopic(route, { policy })
    const leader = await leaderOf(route)
    const broker = cluster.brokers.find(({ port }) => (port === leader) === (route === 'direct'))
    const port = broker?.ports['walrus_port'] ?? 0
    const command = `PUT ${route} ${'x'.repeat(VALUE_BYTES)}`
    await load(port, command, WARMUP_SECONDS)
    const put = await load(port, command, seconds)
    const get = await load(port, `GET ${route}`, seconds, put.value * seconds)
    const common = { name: 'walrus', unit: 'entries/s' }
    results.push(
      {
        ...common,
        case: `PUT, ${route}; the limit is native`,
        ...put,
        limit,
        ratio: put.value / limit,
      },
      { ...common, case: `GET, ${route}`, ...get },
    )
  }
  return results
}

/** Repeats a command for `seconds` or `requestsMax` times. Any response but OK is an error. */
async function load(
  port: number,
  command: string,
  seconds: number,
  requestsMax: number = Infinity,
): Promise<{ value: number; errors: number }> {
  const frames = encodeFrames(Array(IN_FLIGHT).fill(utf8(command)))
  const startedAt = performance.now()
  const elapsed = (): number => (performance.now() - startedAt) / 1000
  let sent = 0
  let succeeded = 0
  const connections = Array.from({ length: CONNECTIONS }, () => {
    const socket = connect({ host: '127.0.0.1', port, noDelay: true })
    const reader = new WalrusFrameReader(Infinity)
    let inFlight = 0
    const refill = (): void => {
      const count =
        elapsed() < seconds ? Math.floor(Math.min(IN_FLIGHT - inFlight, requestsMax - sent)) : 0
      sent += count
      inFlight += count
      if (inFlight === 0) socket.end()
      else socket.write(frames.subarray(0, (count * frames.length) / IN_FLIGHT))
    }
    socket.on('data', (chunk: Buffer) => {
      reader.push(chunk, (body) => {
        inFlight--
        if (body?.[0] === LETTER_O) succeeded++
      })
      refill()
    })
    refill()
    return once(socket, 'close')
  })
  await Promise.all(connections)
  return { value: succeeded / elapsed(), errors: sent - succeeded }
}
