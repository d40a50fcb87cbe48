import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seedCount } from '../../../../support/seed-count.ts'
import { driven } from '../../../../support/virtual-time.ts'
import { SimulatedCluster } from './cluster.ts'
import { History, PARTITIONS, SimulatedConsumer } from './consumer.ts'

async function simulate(cluster: SimulatedCluster): Promise<void> {
  const { rng } = cluster
  const history = new History()
  const consumers: SimulatedConsumer[] = []
  const failures: unknown[] = []
  const running = (): SimulatedConsumer[] => consumers.filter(({ isRunning }) => isRunning)
  const start = (instance: string | null): void => {
    const consumer = new SimulatedConsumer(cluster, history, `c${consumers.length}`, instance)
    consumers.push(consumer)
    consumer.run().catch((error: unknown) => failures.push(error))
  }
  cluster.faultRate = rng.float() * 0.08
  for (let step = 0; step < 40; step++) {
    const victim = running()[rng.below(5)]
    const action = rng.below(6)
    if (action < 2) cluster.failOver()
    else if (action < 4) start(`static-${rng.below(2)}`)
    else if (victim === undefined) start(null)
    else if (action === 4) await victim.leave()
    else victim.isRunning = false
    await cluster.sleep(rng.below(rng.below(2) === 0 ? 300 : 6000))
  }
  cluster.faultRate = 0
  if (running().length < 3) start(null)
  await cluster.sleep(60_000)
  assert.ifError(failures[0])
  assert.deepEqual(
    running()
      .flatMap(({ owned }) => owned)
      .sort((a, b) => a - b),
    PARTITIONS,
    'every partition has one owner after the faults end',
  )

  const { generation, commits } = history
  cluster.failOver()
  await cluster.sleep(12_000)
  assert.equal(history.generation, generation, 'a fail-over causes no rebalance')
  assert.ok(history.commits > commits)

  for (const consumer of consumers) consumer.isRunning = false
  await cluster.sleep(1000)
  cluster.failOver()
  await cluster.sleep(9000)
  assert.deepEqual(cluster.state?.header.members, [], 'saved members expire without any request')
  assert.ifError(failures[0])
}

test('Kafka groups stay safe under faults and settle afterwards', async () => {
  for (let seed = 1; seed <= seedCount(500, 20); seed++) {
    const cluster = new SimulatedCluster(seed)
    await driven(cluster.world.clock, () => simulate(cluster)).catch((cause: unknown) => {
      throw new Error(`seed ${seed}: ${String(cause)}`, { cause })
    })
  }
})
