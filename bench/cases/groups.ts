// groups: join and hand-over times, throughput against a stand-alone consumer, the brokers' cost of
// idle members, and the time from a restart until committed offsets can be read.

import { EastGuard, type GroupConsumer } from '../../src/index.ts'
import { numbers } from '../../test/groups/records.ts'
import { until, WorkerProcess } from '../../test/groups/worker/process.ts'
import { LocalCluster } from '../../test/support/local-cluster.ts'
import { pause } from '../../test/support/time.ts'
import { corePercentSince, processorUse } from '../process.ts'
import type { Result } from '../report.ts'

const PARTITIONS = 48
const IDLE_GROUPS = 100
const IDLE_GROUP_SIZE = 10
const COMMITTERS = 50
/** `--seconds` scales the work of the cases that are not timed by it. */
const BATCHES_PER_SECOND = 200
const COMMITS_PER_SECOND = 10_000
const BATCH_RECORDS = 1000

type Case = (cluster: LocalCluster, client: EastGuard, seconds: number) => Promise<Result[]>

export async function groups(dir: string, seconds: number, brokers: number): Promise<Result[]> {
  const results: Result[] = []
  for (const measure of [handOver, throughput, idleMembers, restore] satisfies Case[]) {
    const cluster = await LocalCluster.form({ parent: dir, brokers, flags: ['--log-level=warn'] })
    try {
      await using client = new EastGuard({ seeds: cluster.seeds, backoffMaxMs: 50 })
      await client.admin().createTopic('t', { policy: { partitions: PARTITIONS } })
      results.push(...(await measure(cluster, client, seconds)))
    } finally {
      await cluster.close()
    }
  }
  return results
}

function result(what: string, unit: string, value: number): Result {
  return { name: 'groups', case: what, unit, value }
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

function join(client: EastGuard, group: string, topic: string, seen?: Set<number>): GroupConsumer {
  const consumer = client.consumer({ group, topic })
  void consumer.run({ eachBatch: ({ partition }) => seen?.add(partition) })
  return consumer
}

/** A hand-over ends when the remaining member has received a record from every partition. */
async function handOver(
  cluster: LocalCluster,
  client: EastGuard,
  seconds: number,
): Promise<Result[]> {
  const producer = client.producer()
  const records = numbers(PARTITIONS).map((partition) => ({ topic: 't', partition, value: 'v' }))
  const stop = new AbortController()
  const load = (async () => {
    for (; !stop.signal.aborted; await pause(20)) await producer.sendBatch(records)
  })()
  const seen = new Set<number>()
  const takeOver = (leave: () => unknown): Promise<number> => {
    seen.clear()
    return timed(() => Promise.all([leave(), until(() => seen.size === PARTITIONS)]))
  }
  const first = await takeOver(() => join(client, 'g', 't', seen))
  const times: Record<'join' | 'leave' | 'kill', number[]> = { join: [], leave: [], kill: [] }
  while (times.kill.length < seconds / 2) {
    await using other = new EastGuard({ seeds: cluster.seeds })
    const received = new Set<number>()
    const member = join(other, 'g', 't', received)
    times.join.push(await timed(() => until(() => received.size > 0)))
    times.leave.push(await takeOver(() => member.close()))
    const worker = new WorkerProcess(['consume', cluster.seeds.join(','), 'g', 't'])
    await worker.progress()
    times.kill.push(await takeOver(() => worker.kill()))
  }
  stop.abort()
  await load
  const row = (what: string, ms: number[]): Result => ({
    ...result(what, 'ms', median(ms)),
    max_ms: Math.max(...ms),
  })
  return [
    result("the cluster's first group reads all partitions", 'ms', first),
    row('first record after joining (target 500)', times.join),
    row('hand-over after a leave (target 500)', times.leave),
    row('hand-over after a kill (target 5,000)', times.kill),
  ]
}

async function throughput(_: LocalCluster, client: EastGuard, seconds: number): Promise<Result[]> {
  const producer = client.producer()
  const value = new Uint8Array(100)
  const batches = Math.ceil(seconds * BATCHES_PER_SECOND)
  for (const n of numbers(batches))
    await producer.sendBatch(
      numbers(BATCH_RECORDS).map(() => ({ topic: 't', partition: n % PARTITIONS, value })),
    )
  const rate = async (records: AsyncIterable<unknown>): Promise<number> => {
    let [count, startMs] = [0, 0]
    for await (const _record of records) {
      if (count++ === 0) startMs = performance.now()
      if (count === batches * BATCH_RECORDS) return (count * 1000) / (performance.now() - startMs)
    }
    throw new Error('the consumer ended early')
  }
  const [alone, grouped]: [number[], number[]] = [[], []]
  for (const round of numbers(5)) {
    alone.push(await rate(client.consumer({ topic: 't' })))
    grouped.push(await rate(client.consumer({ topic: 't', group: `g${round}` })))
  }
  const row = result(
    'one member against a stand-alone consumer (target 90 %)',
    'records/s',
    median(grouped),
  )
  return [{ ...row, limit: median(alone), ratio: row.value / median(alone) }]
}

async function idleMembers(
  cluster: LocalCluster,
  _: EastGuard,
  seconds: number,
): Promise<Result[]> {
  const clients: EastGuard[] = []
  try {
    for (const group of numbers(IDLE_GROUPS)) {
      // Each member has its own connections, as separate applications would.
      const added = numbers(IDLE_GROUP_SIZE).map(() => new EastGuard({ seeds: cluster.seeds }))
      clients.push(...added)
      const members = added.map((client) => join(client, `g${group}`, 't'))
      await until(() => members.flatMap((member) => member.assignment()).length === PARTITIONS)
    }
    await pause(3000)
    const before = cluster.brokers.map((broker) => processorUse(broker.process?.child.pid))
    await pause(seconds * 1000)
    const percent = before.reduce((sum, each) => sum + corePercentSince(each), 0)
    return [
      result(
        `${clients.length} idle members in ${IDLE_GROUPS} groups (target 25)`,
        '% of a core',
        percent,
      ),
    ]
  } finally {
    await Promise.all(clients.map((client) => client.close()))
  }
}

async function restore(
  cluster: LocalCluster,
  client: EastGuard,
  seconds: number,
): Promise<Result[]> {
  await client.admin().createTopic('one', { policy: { partitions: 1 } })
  const results: Result[] = []
  let done = 0
  for (const share of [0.01, 0.1, 0.5, 1]) {
    const [from, to] = [done, Math.ceil((share * seconds * COMMITS_PER_SECOND) / COMMITTERS)]
    await Promise.all(
      numbers(COMMITTERS).map(async (group) => {
        await using consumer = client.consumer({
          group: `g${group}`,
          topic: 'one',
          autoCommit: false,
          sessionTimeoutMs: 30_000,
        })
        consumer.pause()
        void consumer.run({ eachBatch: () => undefined })
        await until(() => consumer.assignment().length > 0)
        for (let offset = from + 1; offset <= to; offset++)
          await consumer.commit([{ topic: 'one', partition: 0, offset }])
      }),
    )
    done = to
    await Promise.all(cluster.brokers.map((broker) => broker.end('SIGKILL')))
    const ms = await timed(async () => {
      await Promise.all(cluster.brokers.map((broker) => cluster.start(broker)))
      const { partitions } = await client.admin().describeGroup('g0')
      if (partitions[0]?.committed !== to) throw new Error('the last commit was not restored')
    })
    results.push(
      result(`restart and restore after ${to * COMMITTERS} commits (target: no growth)`, 'ms', ms),
    )
  }
  return results
}
