// The workloads on three brokers: a burst beside other writers, and a fail-over with many waiting records.

import { headerValue } from '../../src/client/headers.ts'
import type { EastGuard } from '../../src/index.ts'
import { DELIVERED_HEADER } from '../../src/model/schedule/headers.ts'
import { scheduleLogName } from '../../src/model/schedule/log.ts'
import { metricsOf } from '../../test/support/broker-process.ts'
import type { LocalBroker, LocalCluster } from '../../test/support/local-cluster.ts'
import { pause, within } from '../../test/support/time.ts'
import { openLoop } from '../open-loop.ts'
import { HOST } from '../peers/servers.ts'
import { residentBytes } from '../process.ts'
import { openSegments } from '../replicas.ts'
import { latencies } from '../report.ts'
import type { Measured } from './beside-bullmq.ts'
import { eastguardDelays, scattered, scheduleAll } from './queues.ts'

const BURST = 1_000_000
const BURST_LEAD_MS = 90_000
const BASELINE_MS = 10_000
const WRITES_PER_SECOND = 500
const DAY_MS = 86_400_000
const WAIT_MS = 900_000

async function* burst(cluster: LocalCluster): AsyncGenerator<Measured> {
  await using client = cluster.connect()
  const admin = client.admin()
  await admin.createTopic('others')
  const producer = client.producer()
  const queue = await eastguardDelays(cluster.seeds, 'burst')
  const dueMs = Date.now() + BURST_LEAD_MS
  await scheduleAll(queue, { count: BURST, bytes: 200 }, () => dueMs)
  if (Date.now() > dueMs - BASELINE_MS)
    throw new Error('scheduling took too long for this benchmark')
  const write = async (name: string, until: Promise<unknown>): Promise<Measured> => {
    const { latency } = await openLoop(WRITES_PER_SECOND, until, (n) =>
      producer.send({ topic: 'others', key: `k${n}`, value: 'x'.repeat(200) }),
    )
    const value = latency.getValueAtPercentile(99) / 1000
    return { case: `other writers ${name}`, unit: 'ms p99', value, ...latencies(latency) }
  }
  await write('warming up', pause(dueMs - BASELINE_MS - Date.now()))
  yield await write('before the burst', pause(dueMs - Date.now()))
  const arrived = async (): Promise<boolean> => {
    await pause(200)
    const ends = await admin.listOffsets('burst', 'latest')
    return ends.reduce((sum, { offset }) => sum + offset, 0) >= BURST
  }
  yield await write('during the burst', within(WAIT_MS, 'the burst has arrived', arrived))
  yield {
    case: 'a million 200 B records due at once',
    unit: 's',
    value: (Date.now() - dueMs) / 1000,
  }
  await queue.close()
}

/** Kills the leader of the topic's log while 100 records a second come due. */
async function worstLateness(
  cluster: LocalCluster,
  client: EastGuard,
  topic: string,
): Promise<{ worstMs: number; killed: LocalBroker }> {
  const producer = client.producer()
  const startMs = Date.now() + 2000
  const dueTimes = Array.from({ length: 800 }, (_, n) => startMs + 10 * n)
  const [end] = await client.admin().listOffsets(topic, 'latest', { partitions: [0] })
  await Promise.all(
    dueTimes.map((deliverAt) => producer.schedule({ topic, partition: 0, value: '', deliverAt })),
  )
  const [open] = openSegments(await client.admin().describeTopic(scheduleLogName(topic)))
  const { brokers } = await client.admin().describeCluster()
  const port = brokers.find(({ nodeId }) => nodeId === open?.replicas[0])?.clientPort
  const killed = cluster.brokers.find((broker) => broker.port === port) as LocalBroker
  const killing = pause(startMs + 2000 - Date.now()).then(() => killed.end('SIGKILL'))
  let [worstMs, count] = [0, 0]
  for await (const record of client.consumer({
    topic,
    partitions: [0],
    from: { offset: end?.offset ?? 0 },
  })) {
    worstMs = Math.max(worstMs, Date.now() - Number(headerValue(record, DELIVERED_HEADER.dueMs)))
    if (++count === dueTimes.length) break
  }
  await killing
  return { worstMs, killed }
}

async function untilLoaded(cluster: LocalCluster): Promise<void> {
  for (const broker of cluster.brokers) {
    await broker.ready()
    await within(WAIT_MS, 'the logs are loaded', async () => {
      await pause(200)
      return /^eastguard_schedule_loading_seconds 0$/m.test(await metricsOf(HOST, broker.httpPort))
    })
  }
}

async function* failover(cluster: LocalCluster, waiting: number): AsyncGenerator<Measured> {
  await using client = cluster.connect()
  const topic = 'failover'
  const queue = await eastguardDelays(cluster.seeds, topic)
  for (const count of [0, waiting]) {
    const nowMs = Date.now()
    await scheduleAll(
      queue,
      { count, bytes: 100 },
      (n) => nowMs + DAY_MS + scattered(n, count, DAY_MS),
    )
    const label = `with ${count.toLocaleString('en')} waiting`
    for (let round = 0; round < 2; round++) {
      const { worstMs, killed } = await worstLateness(cluster, client, topic)
      yield { case: `worst lateness in a fail-over ${label}`, unit: 'ms', value: worstMs }
      const startMs = performance.now()
      await cluster.start(killed)
      await cluster.until('the broker is back', WAIT_MS)
      await untilLoaded(cluster)
      yield {
        case: `restart until loaded ${label}`,
        unit: 's',
        value: (performance.now() - startMs) / 1000,
      }
    }
    const sizes = cluster.brokers.map(({ process }) => residentBytes(process?.child.pid))
    yield { case: `largest broker ${label}`, unit: 'MiB', value: Math.max(...sizes) / 2 ** 20 }
  }
  await queue.close()
}

export const ON_A_CLUSTER = { burst, failover }
