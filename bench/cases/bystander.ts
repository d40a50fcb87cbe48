// bystander: what topics cost a broker that holds none of them and hosts no shard. One of four
// brokers is drained first. The same run with `metadata_feed: full` gives the comparison.

import { EastGuard } from '../../src/index.ts'
import { pause, within } from '../../test/support/time.ts'
import { LIVE_MEMORY_FLAGS, liveBytes } from '../live-memory.ts'
import { processorUse } from '../process.ts'
import type { Result } from '../report.ts'
import { type Measured, withBrokers } from '../workload.ts'

const TOPICS = Number(process.env['BENCH_TOPICS'] ?? 10_000)
const BROKERS = 4
const CALLERS = 64
const SETTLE_MS = 5000
const IDLE_MS = 10_000
const DRAIN_MS = 120_000

export async function bystander(dir: string): Promise<Result[]> {
  const results: Result[] = []
  for (const feed of ['filtered', 'full']) {
    const flags = ['--metadata-shards=256', `--metadata-feed=${feed}`]
    const figures = await withBrokers(dir, BROKERS, measure, flags, LIVE_MEMORY_FLAGS)
    for (const [what, unit, value] of figures) {
      results.push({ name: 'bystander', case: `${what}, ${feed} feed`, unit, value })
    }
  }
  return results
}

async function measure({ brokers }: Measured): Promise<[string, string, number][]> {
  const [serving, drained] = [brokers[0], brokers.at(-1)]
  if (serving === undefined || drained === undefined) throw new Error('brokers are missing')
  await using client = new EastGuard({ seeds: [`127.0.0.1:${serving.port}`] })
  await drain(client, drained.port)
  const { pid } = drained.child
  const cpuDuring = async (work: () => Promise<unknown>) => {
    const [startMs, before] = [performance.now(), processorUse(pid).seconds]
    await work()
    return { cpuMs: (processorUse(pid).seconds - before) * 1000, ms: performance.now() - startMs }
  }
  await pause(SETTLE_MS)
  const idle = await cpuDuring(() => pause(IDLE_MS))
  const emptyBytes = await liveBytes(pid)
  const creating = await cpuDuring(() => createTopics(client))
  await pause(SETTLE_MS)
  const after = await cpuDuring(() => pause(IDLE_MS))
  const extraMs = creating.cpuMs - (idle.cpuMs / idle.ms) * creating.ms
  return [
    ['live memory per topic', 'bytes', ((await liveBytes(pid)) - emptyBytes) / TOPICS],
    ['CPU per creation, above idle', 'µs', (extraMs * 1000) / TOPICS],
    ['idle without topics', '% of a core', (100 * idle.cpuMs) / idle.ms],
    [
      `idle with ${TOPICS.toLocaleString('en')} topics`,
      '% of a core',
      (100 * after.cpuMs) / after.ms,
    ],
  ]
}

async function drain(client: EastGuard, port: number): Promise<void> {
  const admin = client.admin()
  const isDrained = async (): Promise<boolean> => {
    const { brokers } = await admin.describeCluster()
    const broker = brokers.find(({ clientPort }) => clientPort === port)
    if (broker?.role === 'member') await admin.setBrokerRole(broker.nodeId, 'draining')
    return broker?.role !== 'member' && broker?.shards === 0
  }
  await within(DRAIN_MS, 'the drained broker hosts no shards', isDrained, 500)
}

async function createTopics(client: EastGuard): Promise<void> {
  const admin = client.admin()
  const policy = { partitions: 1, replicationFactor: 1 }
  let next = 0
  const caller = async (): Promise<void> => {
    while (next < TOPICS) await admin.createTopic(`bench-${next++}`, { policy })
  }
  await Promise.all(Array.from({ length: CALLERS }, caller))
}
