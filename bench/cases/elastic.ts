// elastic: how long producers wait during a split or merge, and how long a fourth broker takes to
// carry its share. Records are sent at a fixed rate throughout. The pause of a change is the longest
// latency of any record that was in flight during it or shortly after.

import { type Admin, EastGuard } from '../../src/index.ts'
import { LocalCluster } from '../../test/support/local-cluster.ts'
import { pause, within } from '../../test/support/time.ts'
import { latencyHistogram, openLoop } from '../open-loop.ts'
import { latencies, type Result } from '../report.ts'
import { Tally } from '../tally.ts'
import { TallyReaders } from '../tally-readers.ts'

const TOPIC = 'elastic'
const PARTITIONS = 48
const RANGES = 12
const PER_SECOND = 1000
const VALUE_BYTES = 800
const WARMUP_MS = 3000
/** Records sent this soon after a change still count, because they may be redirected. */
const AFTERMATH_MS = 150
/** A broker has its share when it is within 20 % of even. */
const SHARE_MIN = 0.8
const SHARE_TIMEOUT_MS = 180_000
const DRAIN_TIMEOUT_MS = 30_000

export async function elastic(dir: string, seconds: number): Promise<Result[]> {
  const cluster = await LocalCluster.form({ parent: dir, brokers: 3, flags: ['--log-level=warn'] })
  try {
    await using client = new EastGuard({ seeds: cluster.seeds })
    return await measure(cluster, client, seconds)
  } finally {
    await cluster.close()
  }
}

async function measure(
  cluster: LocalCluster,
  client: EastGuard,
  seconds: number,
): Promise<Result[]> {
  const admin = client.admin()
  const policy = { partitions: PARTITIONS, replicationFactor: 3, splitBytesPerSecond: -1 }
  await admin.createTopic(TOPIC, { policy })
  const producer = client.producer()
  const tally = new Tally()
  const pauses = { split: latencyHistogram(), merge: latencyHistogram(), none: latencyHistogram() }
  let longestMs = 0
  const timed = async <T>(kind: keyof typeof pauses, change: () => Promise<T>): Promise<T> => {
    longestMs = 0
    const result = await change()
    await pause(AFTERMATH_MS)
    await producer.flush()
    pauses[kind].recordValue(Math.max(1, Math.round(longestMs * 1000)))
    return result
  }
  const changing = (async () => {
    await pause(WARMUP_MS)
    let range = 0
    for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs; ) {
      await timed('none', () => Promise.resolve())
      const [left, right] = await timed('split', () => admin.splitRange(TOPIC, range))
      range = (await timed('merge', () => admin.mergeRanges(TOPIC, left.range, right.range))).range
    }
    for (let i = 1; i < RANGES; i++) {
      range = (await admin.splitRange(TOPIC, range, { at: (i * PARTITIONS) / RANGES }))[1].range
    }
    return await secondsUntilShare(cluster, admin)
  })()
  const { latency, errors } = await openLoop(PER_SECOND, changing, async (n, intendedMs) => {
    const { number, value } = tally.value(VALUE_BYTES, intendedMs)
    await producer.send({ topic: TOPIC, partition: n % PARTITIONS, value })
    tally.acked(number)
    longestMs = Math.max(longestMs, performance.now() - intendedMs)
  })
  const shareSeconds = await changing
  const readers = new TallyReaders(client, [TOPIC], tally)
  const lost = await readers.drained(DRAIN_TIMEOUT_MS)
  await readers.close()
  const name = 'elastic'
  return [
    ...Object.entries(pauses).map(([kind, histogram]) => ({
      name,
      case: kind === 'none' ? 'the same without a change' : `producer pause per ${kind}`,
      unit: 'times',
      value: histogram.totalCount,
      ...latencies(histogram),
    })),
    {
      name,
      case: `a fourth broker has its share of ${RANGES} ranges`,
      unit: 's',
      value: shareSeconds,
    },
    {
      name,
      case: `all records; out of order: ${tally.misordered}`,
      unit: 'acks',
      value: latency.totalCount,
      ...latencies(latency),
      errors,
      lost,
    },
  ]
}

async function secondsUntilShare(cluster: LocalCluster, admin: Admin): Promise<number> {
  const old = new Set((await admin.describeUsage()).map(({ nodeId }) => nodeId))
  const startMs = performance.now()
  const share = (SHARE_MIN * RANGES) / 4
  await cluster.add()
  const hasShare = async (): Promise<boolean> => {
    const added = (await admin.describeUsage()).find(({ nodeId }) => !old.has(nodeId))
    return added !== undefined && added.rangesLed >= share && added.openReplicas >= 3 * share
  }
  await within(SHARE_TIMEOUT_MS, 'the fourth broker has its share', hasShare, 250)
  return (performance.now() - startMs) / 1000
}
