// After a power cut, one disk lacks its last synced writes, and the other replicas start late.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { runCli } from '../../../support/cli/simulated.ts'
import { readAll, readValues } from '../../../support/client/read.ts'
import { FIVE_VOTERS } from '../../../support/setups.ts'
import { alertOf, simulate, timed } from '../../../support/simulate.ts'

const KEPT = 20
const ALL = 30

interface Replicas {
  readonly rolledBack: number
  readonly late: readonly number[]
}

async function send(cluster: Cluster, from: number, to: number, topic = 't'): Promise<number> {
  await using producer = cluster.client.producer()
  let last = -1
  for (let i = from; i < to; i++) last = (await producer.send({ topic, value: `${i}` })).offset
  return last
}

async function replicasOf(cluster: Cluster, policy: Partial<TopicPolicy> = {}): Promise<Replicas> {
  const { ranges } = await cluster.admin.createTopic('t', {
    policy: { partitions: 1, replicationFactor: 3, minInsyncReplicas: 2, ...policy },
  })
  const [rolledBack = -1, ...late] = (ranges[0]?.segments[0]?.replicas ?? []).map((node) =>
    cluster.indexOf(node),
  )
  return { rolledBack, late }
}

/** Leaves the late replicas down. */
async function cutPower(cluster: Cluster, { rolledBack, late }: Replicas): Promise<void> {
  await send(cluster, 0, KEPT)
  const { disk } = cluster.machine(rolledBack)
  const image = disk.snapshot()
  await send(cluster, KEPT, ALL)
  for (const at of cluster.machines.keys()) cluster.kill(at)
  disk.restore(image)
  const early = [...cluster.machines.keys()].filter((at) => !late.includes(at))
  await Promise.all(early.map((at) => cluster.start(at)))
  await cluster.sleep(15_000)
}

function values(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${i}`)
}

test('[I1] a restarted replica does not end its segment alone, and an alert says so', () =>
  simulate(FIVE_VOTERS, { settings: { defaultReplicationFactor: 3 } }, async (cluster) => {
    const replicas = await replicasOf(cluster)
    await cutPower(cluster, replicas)
    const { issues } = await cluster.admin.describeCluster()
    assert.match(
      issues.find(({ topic }) => topic === 't')?.why ?? '',
      /a restarted replica may lack/,
    )
    assert.ok(await alertOf(cluster, 'RangesUnavailable'))
    await cluster.start(replicas.late[0] ?? -1)
    assert.equal(await send(cluster, ALL, ALL + 1), ALL)
    assert.deepEqual(await readValues(cluster.client, 't'), values(ALL + 1))
  }))

test('with min_insync_replicas 1, one restarted replica is enough', () =>
  simulate(FIVE_VOTERS, { settings: { defaultReplicationFactor: 3 } }, async (cluster) => {
    await cutPower(cluster, await replicasOf(cluster, { minInsyncReplicas: 1 }))
    assert.equal(await send(cluster, KEPT, KEPT + 1), KEPT)
  }))

test('a restarted replica ends its segment once the others are removed', () =>
  simulate(FIVE_VOTERS, { settings: { defaultReplicationFactor: 3 } }, async (cluster) => {
    const replicas = await replicasOf(cluster)
    const late = replicas.late.map((at) => cluster.broker(at).nodeId)
    await cutPower(cluster, replicas)
    for (const node of late) await cluster.admin.setBrokerRole(node, 'removed')
    assert.ok((await timed(cluster, () => send(cluster, KEPT, KEPT + 1))) < 5000)
  }))

test('one force-end ends all such ranges, and neither a group nor a transaction misses the loss', () =>
  simulate(FIVE_VOTERS, { settings: { defaultReplicationFactor: 3 } }, async (cluster) => {
    const { admin, client } = cluster
    const replicas = await replicasOf(cluster)
    const topics = Array.from({ length: 30 }, (_, i) => `other-${i}`)
    for (const name of topics)
      await admin.createTopic(name, { policy: { partitions: 1, replicationFactor: 3 } })
    const readInGroup = async (): Promise<string[]> => {
      const options = { group: 'g', topics: ['t'], onUnreadable: 'skip', stopAtEnd: true } as const
      const read = []
      for await (const { value } of client.consumer(options)) read.push(`${value?.toString()}`)
      return read
    }
    await send(cluster, 0, KEPT)
    const { disk } = cluster.machine(replicas.rolledBack)
    await readInGroup()
    const image = disk.snapshot()
    await send(cluster, KEPT, ALL)
    assert.equal((await readInGroup()).length, ALL - KEPT)
    const producer = client.producer({ transactionalId: 'tx', transactionTimeoutMs: 600_000 })
    const transaction = producer.transaction(async (open) => {
      await open.send({ topic: 't', value: 'lost' })
      for (const at of cluster.machines.keys()) cluster.kill(at)
      disk.restore(image)
      const early = [...cluster.machines.keys()].filter((at) => !replicas.late.includes(at))
      await Promise.all(early.map((at) => cluster.start(at)))
      await cluster.sleep(15_000)
      const { unavailable } = await admin.describeCluster()
      assert.ok(unavailable > 1)
      const { code, out, err } = await runCli(cluster, 'force-end --all --yes --json', {
        seed: replicas.rolledBack,
      })
      assert.equal(code, 0, err)
      assert.equal(JSON.parse(out).ranges.length, unavailable)
    })
    await assert.rejects(transaction, { code: 'TRANSACTION_ABORTED' })
    await cluster.until(
      'all are available',
      async () => !(await admin.describeCluster()).unavailable,
    )
    for (const topic of topics) await send(cluster, 0, 1, topic)
    assert.ok((await send(cluster, ALL, ALL + 1)) > ALL)
    await assert.rejects(readAll(client, 't'), { code: 'RECORDS_LOST' })
    assert.deepEqual(await readInGroup(), [`${ALL}`])
    // The returning replicas have the lost records, and must not serve them.
    await Promise.all(replicas.late.map((at) => cluster.start(at)))
    await cluster.until(
      'all are repaired',
      async () => !(await admin.describeCluster()).underReplicated,
      60_000,
    )
    const read = await readValues(client, 't', { onUnreadable: 'skip' })
    assert.deepEqual(read, [...values(KEPT), `${ALL}`])
  }))
