// groups: join and hand-over times, throughput against a stand-alone consumer, the brokers' cost of
// idle members, and the time from a restart until committed offsets can be read.

import { EastGuard, type GroupConsumer } from '../../src/index.ts'
import { numbers } from '../../test/support/groups/records.ts'
import { WAIT_MS, WorkerProcess } from '../../test/support/groups/worker/process.ts'
import { LocalCluster } from '../../test/support/local-cluster.ts'
import { pause, within } from '../../test/support/time.ts'
import { corePercentSince, processorUse } from '../process.ts'
import type { Result } from '../report.ts'

const PARTITIONS = 48
const IDLE_GROUPS = 100
const IDLE_GROUP_SIZE = 10
const COMMITTERS = 100
const RESTARTS = 3
/** By each committer between two measured restarts. */
const RECENT_COMMITS = 5
/** `--seconds` scales the work of the cases that are not timed by it. */
const BATCHES_PER_SECOND = 200
const COMMITS_PER_SECOND = 20_000
const BATCH_RECORDS = 1000

export async function* groups(
  dir: string,
  seconds: number,
  brokers: number,
): AsyncGenerator<Result> {
  const cluster = await LocalCluster.form({ parent: dir, brokers, flags: ['--log-level=warn'] })
  const connect = (): EastGuard => new EastGuard({ seeds: cluster.seeds, backoffMaxMs: 50 })
  try {
    for (const measure of [handOver, idleMembers, throughput]) {
      await using owner = connect()
      await owner.admin().createTopic('t', { policy: { partitions: PARTITIONS } })
      await using client = connect()
      yield* await measure(cluster, client, seconds)
      await client.close()
      await owner.admin().deleteTopic('t')
    }
    yield* restore(cluster, seconds)
  } finally {
    await cluster.close()
  }
}

function result(what: string, unit: string, value: number): Result {
  return { name: 'groups', case: what, unit, value }
}

function row(what: string, ms: readonly number[]): Result {
  return { ...result(what, 'ms', median(ms)), max_ms: Math.max(...ms) }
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
    return timed(() =>
      Promise.all([
        leave(),
        within(WAIT_MS, 'every partition is read again', () => seen.size === PARTITIONS),
      ]),
    )
  }
  const first = await takeOver(() => join(client, 'g', 't', seen))
  const times: Record<'join' | 'leave' | 'kill', number[]> = { join: [], leave: [], kill: [] }
  while (times.kill.length < seconds / 2) {
    await using other = new EastGuard({ seeds: cluster.seeds })
    const received = new Set<number>()
    const member = join(other, 'g', 't', received)
    times.join.push(
      await timed(() => within(WAIT_MS, 'the new member gets a record', () => received.size > 0)),
    )
    times.leave.push(await takeOver(() => member.close()))
    const worker = new WorkerProcess(['consume', cluster.seeds.join(','), 'g', 't'])
    await worker.progress()
    times.kill.push(await takeOver(() => worker.kill()))
  }
  stop.abort()
  await load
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
    grouped.push(await rate(client.consumer({ topic: 't', group: `reader${round}` })))
  }
  const member = result(
    'one member against a stand-alone consumer (target 90 %)',
    'records/s',
    median(grouped),
  )
  return [{ ...member, limit: median(alone), ratio: member.value / median(alone) }]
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
      await within(
        WAIT_MS,
        'every partition has an owner',
        () => members.flatMap((member) => member.assignment()).length === PARTITIONS,
      )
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

/**
 * A restart replays recent writes, bounded by the WAL and the open segment. To isolate the effect
 * of history, the same few commits precede each of the compared restarts.
 */
async function* restore(cluster: LocalCluster, seconds: number): AsyncGenerator<Result> {
  await using client = new EastGuard({ seeds: cluster.seeds })
  await client.admin().createTopic('one', { policy: { partitions: 1 } })
  let offset = 0
  const restartAfter = async (commits: number): Promise<Restart> => {
    await commitOffsets(cluster, offset + 1, offset + commits)
    offset += commits
    return restart(cluster, offset)
  }
  // Clears the WAL of the earlier cases.
  await restartAfter(1)
  for (const share of [0.01, 1]) {
    const commits = Math.ceil((share * seconds * COMMITS_PER_SECOND) / COMMITTERS)
    const burst = await restartAfter(commits)
    yield result(
      `start and restore right after a burst of ${commits * COMMITTERS} commits`,
      'ms',
      burst.startMs + burst.restoreMs,
    )
    const history = `with ${offset * COMMITTERS} past commits (target: no growth)`
    const restarts: Restart[] = []
    while (restarts.length < RESTARTS) restarts.push(await restartAfter(RECENT_COMMITS))
    yield row(
      `broker start ${history}`,
      restarts.map(({ startMs }) => startMs),
    )
    yield row(
      `then offsets readable ${history}`,
      restarts.map(({ restoreMs }) => restoreMs),
    )
  }
}

async function commitOffsets(cluster: LocalCluster, from: number, to: number): Promise<void> {
  await using client = new EastGuard({ seeds: cluster.seeds })
  await Promise.all(
    numbers(COMMITTERS).map(async (n) => {
      const consumer = client.consumer({
        group: `committer${n}`,
        topic: 'one',
        autoCommit: false,
        sessionTimeoutMs: 30_000,
      })
      consumer.pause()
      void consumer.run({ eachBatch: () => undefined })
      await within(WAIT_MS, 'the consumer has partitions', () => consumer.assignment().length > 0)
      for (let offset = from; offset <= to; offset++)
        await consumer.commit([{ topic: 'one', partition: 0, offset }])
    }),
  )
}

interface Restart {
  readonly startMs: number
  readonly restoreMs: number
}

async function restart(cluster: LocalCluster, committed: number): Promise<Restart> {
  const { brokers, seeds } = cluster
  await Promise.all(brokers.map((broker) => broker.end('SIGKILL')))
  const startMs = await timed(() =>
    Promise.all(brokers.map((broker) => cluster.start(broker).then(() => broker.ready()))),
  )
  await using client = new EastGuard({ seeds, backoffMs: 5, backoffMaxMs: 5 })
  const restoreMs = await timed(async () => {
    const { partitions } = await client.admin().describeGroup('committer0')
    if (partitions[0]?.committed !== committed) throw new Error('the last commit was not restored')
  })
  return { startMs, restoreMs }
}
