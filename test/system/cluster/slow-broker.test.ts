// Three processes, of which one takes 500 ms for each sync.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { LocalCluster, SMALL_WAL } from '../../support/local-cluster.ts'
import { pause, within } from '../../support/time.ts'
import { replicasOf } from '../torture/replicated/placement.ts'

const TOPICS = ['slow-a', 'slow-b', 'slow-c']
/** On a busy machine. The simulator checks the times. */
const SETTLED_MS = 120_000

test('a broker with 500 ms syncs is left, named by an alert and taken back, and no record is lost', async (t) => {
  const flags = ['--metadata-shards=8', SMALL_WAL]
  const cluster = await LocalCluster.form({ brokers: 3, flags, faulty: true })
  t.after(() => cluster.close())
  await using client = new EastGuard({ seeds: cluster.seeds })
  const admin = client.admin()
  for (const topic of TOPICS) await admin.createTopic(topic, { policy: { partitions: 1 } })
  const producer = client.producer()
  const sent: Promise<unknown>[] = []
  const load = setInterval(() => {
    const value = String(sent.length / TOPICS.length)
    for (const topic of TOPICS) sent.push(producer.send({ topic, value }))
  }, 20)
  t.after(() => clearInterval(load))
  const [slow = assert.fail()] = await replicasOf(cluster, 'slow-a')
  const holds = async (count: number): Promise<boolean> => {
    const all = await Promise.all(TOPICS.map((topic) => replicasOf(cluster, topic)))
    return all.filter((replicas) => replicas.includes(slow)).length === count
  }
  const alert = async (): Promise<string | undefined> =>
    (await admin.listAlerts()).find(({ name }) => name === 'BrokerDegraded')?.message

  await slow.fault({ kind: 'slow-syncs', ms: 500 })
  await within(SETTLED_MS, 'segments without the slow broker', () => holds(0))
  await within(SETTLED_MS, 'an alert', async () => (await alert()) !== undefined)
  assert.match((await alert()) ?? '', /is degraded: its disk syncs take \d+ ms/)

  await slow.fault({ kind: 'slow-syncs', ms: 0 })
  await within(
    SETTLED_MS,
    'its return',
    async () => (await alert()) === undefined && holds(TOPICS.length),
  )
  await pause(200)
  clearInterval(load)
  await Promise.all(sent)
  for (const topic of TOPICS) {
    const values: number[] = []
    for await (const { value } of client.consumer({ topic, from: 'earliest', stopAtEnd: true }))
      values.push(Number(value?.toString()))
    assert.deepEqual(
      values,
      Array.from({ length: sent.length / TOPICS.length }, (_, i) => i),
    )
  }
})
