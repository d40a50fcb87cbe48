// sharing: latency of a small segment while a large one saturates the link to their followers. On
// loopback the CPUs saturate first, so three brokers run in network namespaces, each limited to
// BENCH_LINK_MBITS. Run as a program, this file measures inside the sandbox and prints JSON.

import { fileURLToPath } from 'node:url'
import { EastGuard } from '../../src/index.ts'
import { LocalCluster } from '../../test/support/local-cluster.ts'
import { pause } from '../../test/support/time.ts'
import { Hosts } from '../../test/system/torture/netns/hosts.ts'
import { runSandboxed, sandboxUnavailable } from '../../test/system/torture/netns/sandbox.ts'
import { openLoop } from '../open-loop.ts'
import { replicasOf } from '../replicas.ts'
import { latencies, type Result } from '../report.ts'

const PROGRAM = fileURLToPath(import.meta.url)
const LINK_MBITS = Number(process.env['BENCH_LINK_MBITS'] ?? 200)
const BATCH_BYTES = Number(process.env['BENCH_BATCH_BYTES'] ?? 16 * 1024)
/** Each batch holds one record. */
const LARGE = new Uint8Array(BATCH_BYTES - 256)
const BACKLOG_BYTES = 2 * 1024 * 1024
/** A producer keeps only a few batches in flight per partition. */
const PARTITIONS = 32
/** All followers share the leader's link. */
const FOLLOWERS = 2
const SMALL_PER_SECOND = 200
const WARMUP_SECONDS = 4

export async function sharing(dir: string, seconds: number): Promise<Result[]> {
  const trouble = sandboxUnavailable()
  if (trouble !== undefined) {
    process.stderr.write(`sharing is left out: ${trouble}\n`)
    return []
  }
  let said = ''
  const code = await runSandboxed(PROGRAM, [dir, String(seconds)], (text) => {
    said += text
  })
  if (code !== 0) throw new Error(`sharing ended with ${code}:\n${said}`)
  return JSON.parse(said) as Result[]
}

async function inside(parent: string, seconds: number): Promise<Result[]> {
  const { all: places } = await Hosts.make(3)
  const flags = ['--metadata-shards=8']
  const cluster = await LocalCluster.form({ brokers: 3, flags, places, parent })
  try {
    await using small = new EastGuard({ seeds: cluster.seeds })
    await using large = new EastGuard({ seeds: cluster.seeds })
    const [smallTopic, largeTopic] = await topicsOfOneLeader(cluster, small)
    const alone = await trickle(small, smallTopic, seconds, 'alone')
    const [free] = await Promise.all([
      trickle(small, smallTopic, seconds, 'beside the same load, link free'),
      steady(large, largeTopic, seconds),
    ])
    for (const host of places) await host.shape(LINK_MBITS)
    const [beside, flooded] = await Promise.all([
      trickle(small, smallTopic, seconds, 'beside it, link saturated'),
      flood(large, largeTopic, seconds),
    ])
    return [
      alone,
      free,
      { ...beside, limit: free.value, ratio: beside.value / free.value },
      flooded,
    ]
  } finally {
    await cluster.close()
  }
}

async function topicsOfOneLeader(
  cluster: LocalCluster,
  client: EastGuard,
): Promise<readonly [string, string]> {
  const brokers = cluster.brokers.flatMap(({ process }) => process ?? [])
  const byLeader = new Map<unknown, string>()
  for (;;) {
    const topic = `bench-${byLeader.size}`
    await client.admin().createTopic(topic, { policy: { partitions: PARTITIONS } })
    const [leader] = await replicasOf({ brokers, client }, topic)
    const other = byLeader.get(leader)
    if (other !== undefined) return [other, topic]
    byLeader.set(leader, topic)
  }
}

async function trickle(
  client: EastGuard,
  topic: string,
  seconds: number,
  how: string,
): Promise<Result> {
  await using producer = client.producer({ lingerMs: 0 })
  const value = new Uint8Array(100)
  const send = (n: number): Promise<unknown> =>
    producer.send({ topic, partition: n % PARTITIONS, value })
  await openLoop(SMALL_PER_SECOND, pause(WARMUP_SECONDS * 1000), send)
  const { latency, errors } = await openLoop(SMALL_PER_SECOND, pause(seconds * 1000), send)
  return {
    name: 'sharing',
    case: `small segment ${how}`,
    unit: 'ms p99',
    value: latency.getValueAtPercentile(99) / 1000,
    errors,
    ...latencies(latency),
  }
}

/** Roughly the shaped link's rate. On a free link, this load isolates disk and CPU contention. */
async function steady(client: EastGuard, topic: string, seconds: number): Promise<void> {
  await using producer = client.producer({ lingerMs: 0, maxBatchBytes: BATCH_BYTES })
  const perSecond = (0.9 * LINK_MBITS * 1e6) / (8 * BATCH_BYTES * FOLLOWERS)
  await openLoop(perSecond, pause((WARMUP_SECONDS + seconds) * 1000), (n) =>
    producer.send({ topic, partition: n % PARTITIONS, value: LARGE }),
  )
}

async function flood(client: EastGuard, topic: string, seconds: number): Promise<Result> {
  await using producer = client.producer({ lingerMs: 0, maxBatchBytes: BATCH_BYTES })
  const fromMs = performance.now() + WARMUP_SECONDS * 1000
  const untilMs = fromMs + seconds * 1000
  let bytes = 0
  const keepSending = async (partition: number): Promise<void> => {
    for (;;) {
      await producer.send({ topic, partition, value: LARGE })
      if (performance.now() >= untilMs) return
      if (performance.now() >= fromMs) bytes += LARGE.length
    }
  }
  const length = Math.ceil(BACKLOG_BYTES / BATCH_BYTES)
  await Promise.all(Array.from({ length }, (_, n) => keepSending(n % PARTITIONS)))
  const mbits = (8 * bytes * FOLLOWERS) / seconds / 1e6
  return {
    name: 'sharing',
    case: `large segment, batches of ${BATCH_BYTES / 1024} KiB`,
    unit: 'Mbit/s',
    value: mbits,
    limit: LINK_MBITS,
    ratio: mbits / LINK_MBITS,
  }
}

if (process.argv[1] === PROGRAM) {
  const [dir = '.', seconds] = process.argv.slice(2)
  // The hosts end with this process.
  process.stdout.write(JSON.stringify(await inside(dir, Number(seconds))), () => process.exit(0))
}
