// Walrus clients ask for the leader once, and then wait for that node's METRICS to show replication.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { simulate } from '../../../support/simulate.ts'
import { NODE_NUMBERS, sendTo, withWalrus } from './support.ts'

interface Metrics {
  readonly current_term: number
  readonly current_leader: number
  readonly last_log_index: number
  readonly replication: Record<string, { readonly index: number }> | null
}

async function metricsOf(cluster: Cluster, broker: number): Promise<Metrics> {
  return JSON.parse(await sendTo(cluster, broker, 'METRICS'))
}

/** Once no shard has a move left, the broker still leads in the same term and has three replicas. */
async function assertLeads(cluster: Cluster, broker: number, before: Metrics): Promise<void> {
  await cluster.sleep(5000)
  await cluster.until(
    'the shards are placed',
    async () => (await cluster.admin.describeMargin()).movingShards === 0,
  )
  const now = await metricsOf(cluster, broker)
  assert.deepEqual(
    [now.current_leader, now.current_term],
    [NODE_NUMBERS[broker], before.current_term],
  )
  assert.deepEqual(
    Object.values(now.replication ?? {}).map(({ index }) => index),
    Array(3).fill(now.last_log_index),
  )
}

for (let seed = 1; seed <= seedCount(20, 2); seed++) {
  test(`the leader in METRICS stays while nodes join, also beyond the number of voters (seed ${seed})`, () =>
    simulate(withWalrus(), { seed, brokers: 1, warmUpMs: 0 }, async (cluster) => {
      const before = await metricsOf(cluster, 0)
      for (const joining of [
        [1, 2],
        [3, 4, 5],
      ]) {
        await Promise.all(joining.map((broker) => cluster.start(broker)))
        await assertLeads(cluster, 0, before)
      }
    }))
}

test('the leader in METRICS changes when it stops or is drained, and not when it returns', () =>
  simulate(withWalrus(), async (cluster) => {
    const first = NODE_NUMBERS.indexOf((await metricsOf(cluster, 0)).current_leader)
    await cluster.stop(first)
    await cluster.sleep(3000)
    const before = await metricsOf(cluster, (first + 1) % 3)
    const second = NODE_NUMBERS.indexOf(before.current_leader)
    assert.notEqual(second, first)
    await cluster.start(first)
    await assertLeads(cluster, second, before)
    await cluster.admin.setBrokerRole(cluster.broker(second).nodeId, 'draining')
    await cluster.until(
      'another node leads',
      async () => (await metricsOf(cluster, second)).replication === null,
    )
  }))
