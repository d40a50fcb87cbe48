// Consumer groups and pipelines as real processes on three brokers.

import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { numbers, readText } from '../../support/groups/records.ts'
import { WAIT_MS, WorkerProcess } from '../../support/groups/worker/process.ts'
import { LocalCluster } from '../../support/local-cluster.ts'
import { pause, within } from '../../support/time.ts'

interface Rig {
  readonly cluster: LocalCluster
  readonly client: EastGuard
  readonly start: (
    mode: string,
    onRecord?: ConstructorParameters<typeof WorkerProcess>[1],
  ) => WorkerProcess
  /** Stops the load and waits until the group has committed it. Returns the record count. */
  readonly drain: () => Promise<number>
}

async function underLoad(t: TestContext, partitions: number): Promise<Rig> {
  const cluster = await LocalCluster.form({ brokers: 3, flags: ['--log-level=warn'] })
  const client = new EastGuard({ seeds: cluster.seeds })
  const workers: WorkerProcess[] = []
  const stop = new AbortController()
  let drained = false
  t.after(async () => {
    stop.abort()
    for (const worker of workers) worker.kill()
    if (!drained) console.error(cluster.logs(4000).join('\n'))
    await client.close()
    await cluster.close()
  })
  await client
    .admin()
    .createTopic('in', { policy: { partitions, ranges: 3, replicationFactor: 3 } })
  const producer = client.producer({ name: 'load' })
  let sent = 0
  const load = (async () => {
    for (; !stop.signal.aborted; await pause(100))
      await producer.sendBatch(
        numbers(96).map((n) => ({ topic: 'in', partition: n % partitions, value: `${sent++}` })),
      )
  })()
  return {
    cluster,
    client,
    start: (mode, onRecord) => {
      const worker = new WorkerProcess([mode, cluster.seeds.join(','), 'g', 'in', 'out'], onRecord)
      workers.push(worker)
      return worker
    },
    drain: async () => {
      stop.abort()
      await load
      await within(WAIT_MS, 'every record is committed', async () => {
        await pause(250)
        const group = await client.admin().describeGroup('g')
        return group.partitions.reduce((sum, { committed }) => sum + (committed ?? 0), 0) === sent
      })
      for (const { child } of workers) assert.equal(child.exitCode, null, 'no worker fails')
      drained = true
      return sent
    },
  }
}

/** An overloaded machine can make ranges drop replicas; the kill must be the only broker fault. */
async function killBroker(cluster: LocalCluster, client: EastGuard, index: number): Promise<void> {
  await within(WAIT_MS, 'all ranges are replicated', async () => {
    await pause(250)
    const { underReplicated, unavailable } = await client.admin().describeCluster()
    return underReplicated + unavailable === 0
  })
  await cluster.brokers[index]?.end('SIGKILL')
}

test('six consumers process everything through a kill, a pause, two joins and a broker kill', async (t) => {
  const { cluster, client, start, drain } = await underLoad(t, 48)
  const seen = new Set<string>()
  /** The next offset of each ownership. */
  const positions = new Map<string, number>()
  /** Observed commits, oldest first. */
  const commits: { partition: number; offset: number }[] = []
  const violations: string[] = []
  let deliveries = 0
  const onRecord = (partition: number, offset: number, epoch: number): void => {
    const ownership = `${partition}@${epoch}`
    const expected = positions.get(ownership)
    const committed = commits.findLast((each) => each.partition === partition)?.offset ?? 0
    if (expected === undefined ? offset < committed : offset !== expected)
      violations.push(
        `${ownership} delivered ${offset}; expected ${expected}, committed ${committed}`,
      )
    positions.set(ownership, offset + 1)
    seen.add(`${partition}:${offset}`)
    deliveries++
  }
  const observeCommits = async (): Promise<void> => {
    const { partitions } = await client.admin().describeGroup('g')
    // Lines printed before those commits must be read first.
    await pause(500)
    for (const { partition, committed } of partitions)
      commits.push({ partition, offset: committed ?? 0 })
  }
  const add = (): WorkerProcess => start('consume', onRecord)
  const [killed, paused] = [add(), add()]
  await Promise.all([killed, paused, ...numbers(4).map(add)].map((worker) => worker.progress()))
  await within(WAIT_MS, 'every partition has a commit', async () => {
    await observeCommits()
    return commits.slice(-48).every(({ offset }) => offset > 0)
  })
  killed.kill()
  paused.child.kill('SIGSTOP')
  const resumed = pause(20_000).then(() => paused.child.kill('SIGCONT'))
  await Promise.all([add().progress(), add().progress()])
  await observeCommits()
  await killBroker(cluster, client, 1)
  await observeCommits()
  await resumed
  await within(WAIT_MS, 'the group has seven members', async () => {
    await pause(250)
    assert.equal(paused.child.exitCode ?? paused.child.signalCode, null, 'the paused worker runs')
    return (await client.admin().describeGroup('g')).members.length === 7
  })
  const sent = await drain()
  await within(WAIT_MS, 'every record is seen', () => seen.size === sent)
  assert.deepEqual(violations, [])
  t.diagnostic(`${sent} records, ${deliveries - sent} repeated, ${positions.size} ownerships`)
})

test('a pipeline that is killed at random outputs each record once and in order', async (t) => {
  const { cluster, client, start, drain } = await underLoad(t, 12)
  await client.admin().createTopic('out', {
    policy: {
      partitions: 6,
      ranges: 3,
      replicationFactor: 3,
      idempotence: 'required',
      segmentEntries: 500,
    },
  })
  let transformed = 0
  const add = (): WorkerProcess => start('pipeline', () => transformed++)
  const workers = [add(), add()]
  for (const round of numbers(8)) {
    const before = workers.map(({ records }) => records)
    const busy = (): number => workers.findIndex(({ records }, i) => records !== before[i])
    await within(WAIT_MS, 'a worker is busy', () => busy() >= 0)
    const victim = busy()
    await pause(randomInt(1500))
    workers[victim]?.kill()
    workers[victim] = add()
    if (round === 4) await killBroker(cluster, client, randomInt(3))
  }
  const sent = await drain()
  const output = await readText(client, 'out')
  const expected = numbers(sent).flatMap((n) => [`debit ${n} ${n % 12}`, `credit ${n} ${n % 12}`])
  assert.deepEqual(output.map(({ value }) => String(value)).sort(), expected.sort())
  const latest = new Map<string, number>()
  for (const { partition, value } of output) {
    const [, n, source] = String(value).split(' ')
    assert.ok(Number(n) >= (latest.get(`${source}>${partition}`) ?? 0), `${value} is out of order`)
    latest.set(`${source}>${partition}`, Number(n))
  }
  assert.ok(transformed > sent, 'the kills caused replays')
  t.diagnostic(`${sent} records, ${transformed - sent} transformed again`)
})
