// The client process of one run: starts a cluster, runs the workloads and reports to its parent.

import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { pause } from '../../test/support/time.ts'
import { probeSyncLatency } from '../probes/sync-latency.ts'
import { Faults } from './faults.ts'
import type { KafkaTools } from './kafka-tools.ts'
import { metered } from './metered.ts'
import { nodeGenerator, sender } from './node-generator.ts'
import { Servers } from './servers.ts'
import { CLIENT_WORKLOADS, type ClientWorkload } from './small-clients.ts'
import { startEastGuard } from './systems/eastguard.ts'
import { startKafka } from './systems/kafka.ts'
import { startNats } from './systems/nats.ts'
import { startValkey } from './systems/valkey.ts'
import type {
  BrokerTotals,
  Figures,
  Load,
  LoadGenerator,
  Records,
  Report,
  Run,
  Workload,
} from './types.ts'

const STARTS = {
  eastguard: startEastGuard,
  kafka: startKafka,
  nats: startNats,
  valkey: startValkey,
}

/** The same for every system. On two cores, the JVM and V8 both need two minutes of `platform`. */
const WARMUP_SECONDS = { tiny: 45, tinyAgain: 10, bulk: 30, transactions: 60, platform: 120 }
/** The start of `platform` is reported too, because it follows every restart. */
const START_SECONDS = 15
/** A JVM that is short of CPU can hold a rate for 15 s while it compiles, and then triple it. */
const LEVEL_SECONDS = 30
const TOOLS_CONSUMED_MAX = 1_000_000

const run = JSON.parse(process.argv[2] as string) as Run
const { seconds } = run
const [name, variant] = run.system.split(':')
const servers = new Servers(run.dir)

function report(message: Report): Promise<unknown> {
  return new Promise((resolve) => process.send?.(message, resolve))
}

/** Keeps a workload from paying for the dirty pages of the previous one. */
function syncDisk(): void {
  execFileSync('sync', ['-f', servers.dir])
}

syncDisk()
const beganMs = performance.now()
const elapsed = (): number => (performance.now() - beganMs) / 1000
const system = await STARTS[name as keyof typeof STARTS](
  servers,
  run.nodes,
  variant,
  run.cores,
  run.secure,
)
await servers.retry(() => system.create('first', 1))
await servers.retry(() => system.send('first', undefined, randomBytes(100)))
const first = { 's to first ack': elapsed(), 'MiB resident': servers.residentMiB }
await system.settle?.()
await report({ workload: 'start', figures: { ...first, 's to settle': elapsed() } })

const generator = system.generator ?? nodeGenerator(system)
/** The records in each topic that may be consumed. */
const written = new Map<string, number>()
let hasRunTiny = false

async function measure(
  load: () => Promise<Load>,
  client: Pick<LoadGenerator, 'cpuSeconds'> = generator,
): Promise<Figures> {
  const before = await system.brokerTotals?.()
  const loopsBefore = servers.mainThreadSeconds
  const startSeconds = elapsed()
  const figures = await metered(servers, client, load)
  const seconds = elapsed() - startSeconds
  const loops = servers.mainThreadSeconds.map((used, i) => used - (loopsBefore[i] as number))
  const after = await system.brokerTotals?.()
  if (before === undefined || after === undefined) return figures
  const added = (key: keyof BrokerTotals): number => after[key] - before[key]
  const loopSeconds = loops.reduce((sum, used) => sum + used)
  return {
    ...figures,
    '% of the busiest event loop': (100 * Math.max(...loops)) / seconds,
    'busiest event loop µs/record':
      (1e6 * Math.max(...loops)) / seconds / (figures['records/s'] as number),
    ...(added('requests') > 0 && {
      'requests/s': added('requests') / seconds,
      'event loop µs/request': (1e6 * loopSeconds) / added('requests'),
    }),
    ...(added('syncs') > 0 && {
      'ms mean WAL sync': (1000 * added('syncSeconds')) / added('syncs'),
    }),
  }
}

async function createTopic(
  prefix: string,
  partitions: number,
  valueBytes: number,
): Promise<Records> {
  const topic = `${prefix}-${partitions}`
  await system.create(topic, partitions)
  const records = { topics: [topic], valueBytes, keyed: partitions > 1 }
  if (records.keyed) await waitForLeaders(records, 200)
  return records
}

/** A Java producer that starts before Kafka's new partitions have leaders can stall until it fails. */
async function waitForLeaders(records: Records, sends: number): Promise<void> {
  const send = sender(system, records)
  await Promise.all(Array.from({ length: sends }, (_, n) => servers.retry(() => send(n))))
}

async function tiny(partitions: number): Promise<Figures> {
  const records = await createTopic('tiny', partitions, 100)
  const warmupSeconds = hasRunTiny ? WARMUP_SECONDS.tinyAgain : WARMUP_SECONDS.tiny
  hasRunTiny = true
  await generator.closedLoop(records, 256, warmupSeconds * run.warmup, Infinity)
  return measure(() => generator.closedLoop(records, 256, seconds, Infinity))
}

async function bulk(partitions: number): Promise<Figures> {
  const records = await createTopic('bulk', partitions, 1024)
  const topic = records.topics[0] as string
  const write = async (forSeconds: number, recordsMax: number): Promise<Load> => {
    const load = await generator.closedLoop(records, 4096, forSeconds, recordsMax)
    written.set(topic, (written.get(topic) ?? 0) + load.records)
    return load
  }
  // The record limits bound the disk space.
  await write(WARMUP_SECONDS.bulk * run.warmup, 200_000)
  return measure(() => write(seconds, 600_000))
}

async function consume(partitions: number): Promise<Figures> {
  const topic = `bulk-${partitions}`
  if (!written.has(topic)) await bulk(partitions)
  const count = written.get(topic) as number
  await generator.consume(topic, Math.ceil(count / 5))
  return measure(() => generator.consume(topic, count))
}

/** Gives no figures for a client without transactions. */
async function transactions(producers: number, size: number): Promise<Figures> {
  if (generator.transactions === undefined) return {}
  const records = await createTopic(`transactions-${producers}`, 12, 100)
  const load = generator.transactions.bind(generator, records, producers)
  await load(WARMUP_SECONDS.transactions * run.warmup, size)
  return measure(() => load(seconds, size))
}

async function platform(): Promise<Figures> {
  const topics = Array.from({ length: 40 }, (_, i) => `platform-${i}`)
  const records = { topics, valueBytes: 800, keyed: true }
  await Promise.all(topics.map((topic, i) => system.create(topic, i < 20 ? 11 : 10)))
  await waitForLeaders(records, 2000)
  await generator.closedLoop(records, 400, seconds, 2000)
  const start = await generator.fixedRate(records, 3500, START_SECONDS)
  const warmupSeconds = WARMUP_SECONDS.platform * run.warmup - START_SECONDS
  if (warmupSeconds > 0) await generator.fixedRate(records, 3500, warmupSeconds)
  const stopProbe = await probeSyncLatency(servers.dir)
  const figures = await measure(() => generator.fixedRate(records, 3500, seconds))
  const disk = await stopProbe()
  return {
    ...figures,
    [`ms p99, first ${START_SECONDS} s`]: start.p99Ms as number,
    'ms disk probe p99': disk.getValueAtPercentile(99) / 1000,
    'MiB resident': servers.residentMiB,
  }
}

/** Gives no figures for a system without such clients. */
async function smallClients(workload: ClientWorkload): Promise<Figures> {
  if (system.startClients === undefined) return {}
  const { topics, partitions, isSplit = false } = workload
  const create = (topic: string): Promise<unknown> =>
    (isSplit ? system.createSplit?.(topic, partitions) : undefined) ??
    system.create(topic, partitions)
  await Promise.all(topics.map(create))
  const { history } = workload
  if (history !== undefined) {
    const writer = system.startClients([history.writer])
    for (let count = 0; count < history.records; ) count += (await writer.sample(0.5)).records
    await writer.stop()
    syncDisk()
  }
  const clients = system.startClients(workload.clients)
  const hasReaders = workload.clients.some(({ reads }) => reads.length > 0)
  await clients.sample(workload.warmupSeconds * run.warmup)
  let deliveries: Figures = {}
  const figures = await measure(async () => {
    const load = await clients.sample(seconds)
    if (history !== undefined) return { records: load.delivered }
    if (hasReaders)
      deliveries = {
        'delivered/s': load.delivered / seconds,
        'ms p99 to the consumer': load.deliveryP99Ms,
      }
    return load
  }, clients)
  await clients.stop()
  return { ...figures, ...deliveries }
}

/** `workloadsOf` in cases/peers.ts gives these workloads only to systems that have the tools. */
function tools(): KafkaTools {
  if (system.tools === undefined) throw new Error(`${run.system} does not use Kafka's tools`)
  return system.tools
}

async function toolsProduce(partitions: number, valueBytes: number): Promise<Figures> {
  const [topic = ''] = (await createTopic(`tools-${valueBytes}`, partitions, valueBytes)).topics
  const { records, ...figures } = await tools().produce(
    topic,
    valueBytes,
    LEVEL_SECONDS * run.warmup,
  )
  written.set(topic, records)
  return figures
}

/** The first pass warms the brokers up. */
async function toolsConsume(): Promise<Figures> {
  const topic = 'tools-1024-12'
  if (!written.has(topic)) await toolsProduce(12, 1024)
  // The last records that the producer reported may not have been stored.
  const count = Math.min(TOOLS_CONSUMED_MAX, Math.floor(0.8 * (written.get(topic) as number)))
  const first = await tools().consume(topic, count)
  const second = await tools().consume(topic, count)
  return { ...second, 'records/s, first pass': first['records/s'] as number }
}

async function toolsLatency(): Promise<Figures> {
  const [topic = ''] = (await createTopic('tools-latency', 12, 800)).topics
  return tools().latency(topic, 800, 3500, seconds)
}

const faults = new Faults(servers, system, run)

const workloads: Record<Workload, () => Promise<Figures>> = {
  'tools-tiny': () => toolsProduce(1, 100),
  'tools-bulk': () => toolsProduce(1, 1024),
  'tools-bulk-12': () => toolsProduce(12, 1024),
  'tools-consume-12': toolsConsume,
  'tools-latency': toolsLatency,
  tiny: () => tiny(1),
  bulk: () => bulk(1),
  consume: () => consume(1),
  'tiny-12': () => tiny(12),
  'bulk-12': () => bulk(12),
  'consume-12': () => consume(12),
  transactions: () => transactions(1, 10),
  'transactions-16': () => transactions(16, 100),
  platform,
  services: () => smallClients(CLIENT_WORKLOADS.services()),
  'services-steady': () => smallClients(CLIENT_WORKLOADS['services-steady']()),
  'services-triple': () => smallClients(CLIENT_WORKLOADS['services-triple']()),
  requests: () => smallClients(CLIENT_WORKLOADS.requests()),
  'requests-split': () => smallClients(CLIENT_WORKLOADS['requests-split']()),
  wide: () => smallClients(CLIENT_WORKLOADS.wide()),
  large: () => smallClients(CLIENT_WORKLOADS.large()),
  lz4: () => smallClients(CLIENT_WORKLOADS.lz4()),
  replay: () => smallClients(CLIENT_WORKLOADS.replay()),
  crash: () => faults.pauses('crash'),
  freeze: () => faults.pauses('freeze'),
  restart: () => faults.rollingRestart(),
  async idle() {
    await pause(5000)
    const before = servers.cpuSeconds
    await pause(5000)
    return { '% of a core': ((servers.cpuSeconds - before) / 5) * 100 }
  },
}

for (const workload of run.workloads) {
  syncDisk()
  await report({ workload, figures: { ...(await workloads[workload]()), ...system.counts?.() } })
}
process.exit(0)
