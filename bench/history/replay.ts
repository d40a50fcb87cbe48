// The rows in which franz-go reads the history from its start, again and again.

import { CA, SERVICE } from '../../test/support/deployment.ts'
import type { LocalCluster } from '../../test/support/local-cluster.ts'
import { tempDir } from '../../test/support/temp-dir.ts'
import { goClients } from '../peers/go-clients.ts'
import { install } from '../peers/install.ts'
import { Servers } from '../peers/servers.ts'
import { startKafka } from '../peers/systems/kafka.ts'
import type { ClientPlan, RunningClients } from '../peers/types.ts'
import { processorUse } from '../process.ts'
import {
  type Figure,
  type Histories,
  PARTITIONS,
  saveProfiles,
  TOPIC,
  untilVerified,
} from './history.ts'
import { underLoad } from './services.ts'
import { ENTRY_BYTES, VALUE_BYTES } from './writer.ts'

const WARMUP_SECONDS = 4
const SECONDS = 8
const PLAN: ClientPlan = {
  name: 'replay',
  writes: [TOPIC],
  reads: [TOPIC],
  perSecond: 0,
  callers: 0,
  valueBytes: VALUE_BYTES,
  keys: 0,
  lz4: false,
  replays: 0,
}

interface Brokers {
  startClient(plan: ClientPlan): RunningClients
  cpuSeconds(): number
}

interface Replayed {
  readonly perSecond: number
  readonly microsPerRecord: number
}

/** Both systems run without TLS, which lets Kafka send from its page cache. */
export async function replay(histories: Histories): Promise<Figure[]> {
  const { bytes, options } = histories
  const records = Math.ceil(bytes / ENTRY_BYTES)
  const ours = await histories.onEmptyBroker({ isSecured: false }, async (cluster, broker) => {
    await using client = cluster.connect()
    await client
      .admin()
      .createTopic(TOPIC, { policy: { partitions: PARTITIONS, rangeMode: 'fixed', ranges: 1 } })
    const brokers = brokersOf(cluster)
    await fill(brokers, records)
    // Of a week's history, next to nothing is in the broker's cache.
    await broker.end('SIGTERM')
    await cluster.start(broker)
    await broker.ready()
    await client.producer().send({ topic: TOPIC, value: '' })
    await untilVerified(client.admin(), records)
    await saveProfiles({ cluster, options }, 'before-replay')
    const replayed = await measure(brokers, { ...PLAN, replays: records })
    await saveProfiles({ cluster, options }, 'replay')
    return replayed
  })
  const kafka = await replayFromKafka(options.dir, records)
  return [
    {
      case: 'rate',
      unit: 'records/s',
      value: ours.perSecond,
      ratio: ours.perSecond / kafka.perSecond,
    },
    { case: 'CPU', unit: 'µs/record', value: ours.microsPerRecord },
    { case: "Kafka's rate", unit: 'records/s', value: kafka.perSecond },
    { case: "Kafka's CPU", unit: 'µs/record', value: kafka.microsPerRecord },
  ]
}

export async function replayUnderLoad(histories: Histories): Promise<Figure[]> {
  const history = await histories.on(3)
  const brokers = brokersOf(history.cluster)
  // The brokers' caches hold the newest records.
  const replays = Math.ceil(history.records / 2)
  const plan = { login: { ca: CA, ...SERVICE.credentials }, ...PLAN, replays }
  const idle = await measure(brokers, plan)
  return await underLoad(history, async () => {
    await saveProfiles(history, 'before-replay-load')
    const { perSecond } = await measure(brokers, plan)
    await saveProfiles(history, 'replay-load')
    return [
      { case: 'rate without the load', unit: 'MB/s', value: (idle.perSecond * ENTRY_BYTES) / 1e6 },
      { case: 'rate', unit: 'MB/s', value: (perSecond * ENTRY_BYTES) / 1e6 },
    ]
  })
}

async function replayFromKafka(dir: string, records: number): Promise<Replayed> {
  install('kafka')
  const servers = new Servers(dir)
  try {
    const kafka = await startKafka(servers, 1, 'go', 1)
    await servers.retry(() => kafka.create(TOPIC, PARTITIONS))
    const brokers: Brokers = {
      startClient: (plan) => kafka.startClients?.([plan]) as RunningClients,
      cpuSeconds: () => servers.cpuSeconds,
    }
    await fill(brokers, records)
    return await measure(brokers, { ...PLAN, replays: records })
  } finally {
    servers.kill()
  }
}

function brokersOf({ brokers }: LocalCluster): Brokers {
  const dir = tempDir('go')
  const addresses = brokers.map(({ place, kafkaPort }) => `${place.host}:${kafkaPort}`)
  return {
    startClient: (plan) => goClients(dir, addresses, [plan]),
    cpuSeconds: () =>
      brokers.reduce((sum, { process }) => sum + processorUse(process?.child.pid).seconds, 0),
  }
}

async function fill(brokers: Brokers, records: number): Promise<void> {
  const client = brokers.startClient({ fills: records, ...PLAN })
  await client.sample(0)
  await client.stop()
}

async function measure(brokers: Brokers, plan: ClientPlan): Promise<Replayed> {
  const client = brokers.startClient(plan)
  await client.sample(WARMUP_SECONDS)
  const before = brokers.cpuSeconds()
  const { delivered } = await client.sample(SECONDS)
  const cpuSeconds = brokers.cpuSeconds() - before
  await client.stop()
  return { perSecond: delivered / SECONDS, microsPerRecord: (1e6 * cpuSeconds) / delivered }
}
