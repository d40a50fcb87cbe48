// Topics with one replica move to another broker as files, and are then read from there alone.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TINY_SEGMENT_BYTES_MAX } from '../../../../src/model/limits.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { openTransaction } from '../../../support/client/open-transactions.ts'
import { readAll } from '../../../support/client/read.ts'
import { simulate } from '../../../support/simulate.ts'
import { withStore } from '../../object-storage/support.ts'

const SETUP = withStore({}, { metadataShards: 1, autoBalance: false, blockBytes: 16 * 1024 })
const POLICY = { partitions: 2, replicationFactor: 1, segmentEntries: 24 }
/** Small enough to be read in runs. */
const VALUE = 'v'.repeat(3900)

/** Returns each record as "partition offset key". */
async function write({ client }: Cluster, topic: string, label: string): Promise<string[]> {
  const producer = client.producer({ codec: 'none', lingerMs: 0 })
  const written: string[] = []
  for (let i = 0; i < 44; i++) {
    const key = `${label}-${i}`
    const { partition, offset } = await producer.send({
      topic,
      partition: i % 2,
      key,
      value: VALUE,
    })
    written.push(`${partition} ${offset} ${key}`)
  }
  return written
}

async function assertRecords({ client }: Cluster, expected: readonly string[]): Promise<void> {
  const records = await readAll(client, 't', { onOpenTransaction: 'stop' })
  const read = records.map(({ partition, offset, key }) => `${partition} ${offset} ${String(key)}`)
  assert.deepEqual(read.sort(), expected.toSorted())
  assert.ok(records.every(({ value }) => String(value) === VALUE))
}

/** Drains the three brokers to a fourth, and reads from it before and after its restart. */
async function assertMovedAsFiles(cluster: Cluster, expected: readonly string[]): Promise<void> {
  const { admin } = cluster
  const segments = async () =>
    (await admin.describeTopic('t')).ranges.flatMap((range) => range.segments)
  await cluster.start(3)
  await cluster.sleep(5000)
  const large = (await segments()).filter(
    ({ endEntry = 0 }) => endEntry * VALUE.length > TINY_SEGMENT_BYTES_MAX,
  )
  let files = 0
  cluster.machine(3).disk.before = ({ kind, path }) => {
    if (kind === 'rename' && /^trash.*log$/.test(path)) files++
  }
  for (const broker of [0, 1, 2])
    await admin.setBrokerRole(cluster.broker(broker).nodeId, 'draining')
  const { nodeId } = cluster.broker(3)
  await cluster.until(async () =>
    (await segments()).every(({ replicas }) => replicas.join() === nodeId),
  )
  assert.ok(large.length >= 3 && files >= large.length, `${files} files of ${large.length}`)
  await assertRecords(cluster, expected)
  cluster.kill(3)
  await cluster.start(3)
  await assertRecords(cluster, expected)
  assert.equal((await admin.scrub('t')).damaged, 0)
}

async function begin({ client, access }: Cluster, topic: string, id: string) {
  await access.grant('admin', [
    { operation: 'produce', resource: 'transactional-id', name: id, prefix: false },
  ])
  const records = [0, 1].map((partition) => ({ topic, partition, key: id, value: VALUE }))
  return await openTransaction(client, records, id)
}

async function writeAroundAbort(cluster: Cluster, topic: string): Promise<string[]> {
  await cluster.admin.createTopic(topic, { policy: POLICY })
  const aborted = await begin(cluster, topic, 'aborted')
  const during = await write(cluster, topic, 'during')
  await aborted.abort()
  return [...during, ...(await write(cluster, topic, 'after'))]
}

test('file copies keep the records from before, between and after a split and a merge', () =>
  simulate(SETUP, async (cluster) => {
    await cluster.admin.createTopic('t', { policy: POLICY })
    const written = await write(cluster, 't', 'whole')
    const [left, right] = await cluster.admin.splitRange('t', 0)
    written.push(...(await write(cluster, 't', 'split')))
    await cluster.admin.mergeRanges('t', left.range, right.range)
    written.push(...(await write(cluster, 't', 'merged')))
    await assertMovedAsFiles(cluster, written)
  }))

for (const end of ['commit', 'abort'] as const) {
  test(`file copies hide an aborted transaction, and end at an open one until its ${end} [long]`, () =>
    simulate(SETUP, async (cluster) => {
      const stable = await writeAroundAbort(cluster, 't')
      const open = await begin(cluster, 't', 'open')
      const later = await write(cluster, 't', 'later')
      await assertMovedAsFiles(cluster, stable)
      await open[end]()
      await cluster.sleep(1000)
      // Each partition has half of the stable records, an aborted one and its marker.
      const committed = [0, 1].map((partition) => `${partition} ${stable.length / 2 + 2} open`)
      await assertRecords(cluster, [...stable, ...later, ...(end === 'commit' ? committed : [])])
    }))
}

test('file copies keep the records of a topic that was restored under another name [long]', () =>
  simulate(SETUP, async (cluster) => {
    const written = await writeAroundAbort(cluster, 'original')
    await cluster.admin.backup()
    await cluster.admin.restore({ topic: 'original', newName: 't' })
    await cluster.admin.deleteTopic('original')
    await cluster.until(
      async () => (await cluster.admin.describeRemoteStorage('t')).offloadedSegments === 0,
    )
    await assertMovedAsFiles(cluster, written)
  }))
