// The rows in which a lone broker starts with many segments or many ranges.

import { forEachConcurrently } from '../../src/base/concurrently.ts'
import { TINY_SEGMENT_BYTES_MAX } from '../../src/model/limits.ts'
import { statusOf } from '../../test/support/broker-process.ts'
import { CA } from '../../test/support/deployment.ts'
import type { LocalBroker, LocalCluster } from '../../test/support/local-cluster.ts'
import { pause, within } from '../../test/support/time.ts'
import { processorUse, residentBytes } from '../process.ts'
import { type Figure, type Histories, saveProfiles, TOPIC } from './history.ts'
import { ENTRY_BYTES, writeSingleRecords } from './writer.ts'

const TOPICS = 40
const PARTITIONS = 64
/** A week of hourly segments. */
const SEGMENTS = 168
const CONCURRENT_TOPICS = 8
const RANGES = 10_000
const TIMEOUT_MS = 600_000
const PROBE_INTERVAL_MS = 100

/** The segments are as many as in a week, but only as large as the size of the history allows. */
export function cleanStart(histories: Histories): Promise<Figure[]> {
  return histories.onEmptyBroker({ isSecured: true }, async (cluster, broker) => {
    await writeWeek(cluster, histories.bytes)
    await broker.end('SIGTERM')
    const beganMs = performance.now()
    await cluster.start(broker)
    await broker.ready(TIMEOUT_MS)
    const pid = broker.process?.child.pid
    const figures = [
      { case: 'ready', unit: 's', value: secondsSince(beganMs) },
      { case: 'CPU', unit: 's', value: processorUse(pid).seconds },
      { case: 'memory', unit: 'MB', value: residentBytes(pid) / 1e6 },
    ]
    await saveProfiles({ cluster, options: histories.options }, 'start')
    return figures
  })
}

async function writeWeek(cluster: LocalCluster, bytes: number): Promise<void> {
  await using client = cluster.connect()
  const admin = client.admin()
  // Tiny segments would share files.
  const segmentBytes = Math.max(TINY_SEGMENT_BYTES_MAX + 1, bytes / TOPICS / SEGMENTS)
  const segmentEntries = Math.ceil(segmentBytes / ENTRY_BYTES)
  const policy = { partitions: PARTITIONS, rangeMode: 'fixed', ranges: 1, segmentEntries } as const
  const topics = Array.from({ length: TOPICS }, (_, i) => `${TOPIC}-${i}`)
  await forEachConcurrently(topics, CONCURRENT_TOPICS, async (topic) => {
    await admin.createTopic(topic, { policy })
    await writeSingleRecords(admin, topic, Math.ceil((SEGMENTS * segmentEntries + 1) / PARTITIONS))
    await within(TIMEOUT_MS, `${topic} is verified`, async () => {
      const { ranges } = await admin.describeTopic(topic)
      return (
        ranges.flatMap(({ segments }) => segments).filter(({ digest }) => digest).length >= SEGMENTS
      )
    })
  })
}

export function killWithManyRanges(histories: Histories): Promise<Figure[]> {
  return histories.onEmptyBroker({ isSecured: true }, async (cluster, broker) => {
    await using client = cluster.connect()
    const policy = { partitions: RANGES, rangeMode: 'fixed', ranges: RANGES } as const
    await client.admin().createTopic(TOPIC, { policy })
    await writeToEachRange(cluster)
    await broker.end('SIGKILL')
    const beganMs = performance.now()
    await cluster.start(broker)
    await broker.begun()
    const figures: Figure[] = []
    const reached = (step: string): void =>
      void figures.push({ case: step, unit: 's', value: secondsSince(beganMs) })
    const value = await slowestProbe(broker, async () => {
      await broker.ready(TIMEOUT_MS)
      reached('ready')
      await readFromEachRange(cluster)
      reached('every range read')
      await saveProfiles({ cluster, options: histories.options }, 'ranges-read')
      await writeToEachRange(cluster)
      reached('every range written')
    })
    await saveProfiles({ cluster, options: histories.options }, 'ranges-written')
    return [...figures, { case: 'slowest /healthz', unit: 's', value }]
  })
}

async function writeToEachRange(cluster: LocalCluster): Promise<void> {
  await using client = cluster.connect()
  const producer = client.producer({ deliveryTimeoutMs: TIMEOUT_MS })
  await Promise.all(
    Array.from({ length: RANGES }, (_, partition) =>
      producer.send({ topic: TOPIC, partition, value: 'value' }),
    ),
  )
}

async function readFromEachRange(cluster: LocalCluster): Promise<void> {
  await using client = cluster.connect()
  let left = RANGES
  for await (const _ of client.consumer({ topic: TOPIC, from: 'earliest' })) if (--left === 0) break
}

/** In seconds, while `work` runs. */
async function slowestProbe(
  { place, httpPort }: LocalBroker,
  work: () => Promise<void>,
): Promise<number> {
  const done = work().then(() => true)
  let slowest = 0
  while (!(await Promise.race([done, pause(PROBE_INTERVAL_MS)]))) {
    const beganMs = performance.now()
    await within(
      TIMEOUT_MS,
      '/healthz answers',
      async () => (await statusOf(place.host, httpPort, '/healthz', CA)) === 200,
    )
    slowest = Math.max(slowest, secondsSince(beganMs))
  }
  return slowest
}

function secondsSince(beganMs: number): number {
  return (performance.now() - beganMs) / 1000
}
