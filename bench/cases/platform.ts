// platform: three brokers, 40 topics, 420 partitions, three replicas, keyed records of 800 bytes and
// acks=all, at several fixed rates. A producer and a consumer group share one process. Latency counts
// from the intended send time. No record may be lost, and each key must keep its order.

import type { EastGuard } from '../../src/index.ts'
import { pause } from '../../test/support/time.ts'
import { latencyHistogram, openLoop, recordSince } from '../open-loop.ts'
import { probeSyncLatency } from '../probes/sync-latency.ts'
import { corePercentSince, processorUse, writeCalls } from '../process.ts'
import { UseMeter } from '../replicas.ts'
import { latencies, type Result } from '../report.ts'
import { Tally } from '../tally.ts'
import { TallyReaders } from '../tally-readers.ts'
import { type Measured, withBrokers } from '../workload.ts'

const BROKERS = 3
const TOPICS = Number(process.env['BENCH_TOPICS'] ?? 40)
const PARTITIONS = Number(process.env['BENCH_PARTITIONS'] ?? 420)
/** A prime, so that every topic gets every key. */
const KEYS = 10_007
export const PLATFORM_VALUE_BYTES = 800
/** Records per second. Each rate is one window of the given length. */
const RATES = (process.env['BENCH_RATES'] ?? '500,3500,10500').split(',').map(Number)
const RANGE_PER_PARTITION = process.env['BENCH_RANGES'] === 'partition'
const WARMUP_PER_SECOND = 3500
/** As for Kafka. The caches fill, and V8 finishes compiling the four processes. */
const WARMUP_SECONDS = Number(process.env['BENCH_WARMUP_SECONDS'] ?? 120)
const PATIENCE_MS = 30_000
const SETTLE_MS = 3000
const REST_MS = 10_000

export function platform(dir: string, seconds: number): Promise<Result[]> {
  return withBrokers(dir, BROKERS, (measured) => measure(measured, dir, seconds))
}

async function measure(measured: Measured, dir: string, seconds: number): Promise<Result[]> {
  const { client, brokers } = measured
  const topics = await createPlatformTopics(client)
  const tally = new Tally()
  let toConsumer = latencyHistogram()
  const readers = new TallyReaders(
    client,
    topics,
    tally,
    (ms) => recordSince(toConsumer, ms),
    'platform',
  )
  await readers.assigned(PARTITIONS)
  const producer = client.producer()
  const send = async (n: number, intendedMs: number): Promise<void> => {
    const { number, value } = tally.value(PLATFORM_VALUE_BYTES, intendedMs)
    const topic = topics[n % TOPICS] as string
    await producer.send({ topic, key: platformKey(n), value })
    tally.acked(number)
  }
  const cold = await openLoop(WARMUP_PER_SECOND, pause(WARMUP_SECONDS * 1000), send)
  const results: Result[] = [
    {
      name: 'platform',
      case: `warm-up: the first ${WARMUP_SECONDS} s after a start`,
      unit: 'acks',
      value: cold.latency.totalCount,
      ...latencies(cold.latency),
      errors: cold.errors,
    },
  ]
  const writes = (): number => brokers.reduce((sum, { child }) => sum + writeCalls(child.pid), 0)
  for (const rate of RATES) {
    await readers.drained(PATIENCE_MS)
    const stopProbe = await probeSyncLatency(dir)
    toConsumer = latencyHistogram()
    const meter = new UseMeter(brokers)
    meter.begin()
    const writesBefore = writes()
    const until = pause(seconds * 1000)
    const { latency, sent, errors, longestGapMs } = await openLoop(rate, until, send)
    meter.end()
    const writesPerRecord = (writes() - writesBefore) / sent
    const disk = await stopProbe()
    const lost = await readers.drained(PATIENCE_MS)
    const what = `${rate.toLocaleString('en')}/s; brokers waited for a processor ${meter.starvedPercent.toFixed(0)} %, steal ${meter.stealPercent.toFixed(1)} %`
    results.push(
      {
        name: 'platform',
        case: `to the acknowledgement, ${what}`,
        unit: 'acks',
        value: latency.totalCount,
        ...latencies(latency),
        errors,
        lost,
        gap_ms: longestGapMs,
      },
      {
        name: 'platform',
        case: `to the consumer group, ${rate.toLocaleString('en')}/s; out of order: ${tally.misordered}`,
        unit: 'records',
        value: toConsumer.totalCount,
        ...latencies(toConsumer),
      },
      {
        name: 'platform',
        case: `CPU of all brokers; ${writesPerRecord.toFixed(2)} write calls per record`,
        unit: 'µs/record',
        value: (meter.used.reduce((sum, used) => sum + used.seconds, 0) * 1e6) / sent,
      },
      {
        name: 'platform',
        case: 'disk probe in the same window',
        unit: 'syncs',
        value: disk.totalCount,
        ...latencies(disk),
      },
    )
  }
  await producer.close()
  await readers.close()
  return [...results, await atRest(measured)]
}

/** Measures the brokers' idle cost after the load. */
async function atRest({ brokers }: Measured): Promise<Result> {
  await pause(SETTLE_MS)
  const before = brokers.map(({ child }) => processorUse(child.pid))
  await pause(REST_MS)
  return {
    name: 'platform',
    case: `at rest with ${PARTITIONS} partitions, the busiest of ${BROKERS} brokers`,
    unit: '% of a core',
    value: Math.max(...before.map(corePercentSince)),
  }
}

export function platformKey(n: number): string {
  return `key-${(n * 7919) % KEYS}`
}

export async function createPlatformTopics(client: EastGuard): Promise<readonly string[]> {
  const admin = client.admin()
  const topics = Array.from({ length: TOPICS }, (_, i) => `platform-${i}`)
  const each = Math.floor(PARTITIONS / TOPICS)
  const more = PARTITIONS - each * TOPICS
  await Promise.all(
    topics.map((topic, i) => {
      const partitions = each + (i < more ? 1 : 0)
      const policy = {
        partitions,
        ...(RANGE_PER_PARTITION && { rangeMode: 'fixed' as const, ranges: partitions }),
        replicationFactor: BROKERS,
        minInsyncReplicas: 2,
      }
      return admin.createTopic(topic, { policy })
    }),
  )
  return topics
}
