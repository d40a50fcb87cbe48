// When every replica has lost the same record, only an operator can end the segment. All replicas
// then hold the earlier records, and writes resume after a gap in the offsets.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import type { Admin, ForceableEnd } from '../../../src/client/api.ts'
import { EastGuard } from '../../../src/index.ts'
import { OFFSET_GAP } from '../../../src/model/segment/lost.ts'
import { readValues } from '../../support/client/read.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../../support/local-cluster.ts'
import { within } from '../../support/time.ts'

const RECORDS = 60
const LOST = 40
/** Of everything that the cluster does by itself, on a busy machine. */
const WITHIN_MS = 60_000

function valueOf(i: number): string {
  return `record ${i}: ${'x'.repeat(1000)}`
}

/** One bit of the record in the broker's write-ahead log. */
function spoil({ dataDir }: LocalBroker): void {
  for (const name of readdirSync(`${dataDir}/wal`)) {
    const path = `${dataDir}/wal/${name}`
    const bytes = readFileSync(path)
    const at = bytes.indexOf(`record ${LOST}: `)
    if (at < 0) continue
    bytes[at + 500] = 0
    writeFileSync(path, bytes)
    return
  }
  throw new Error(`the log in ${dataDir} has no such record`)
}

async function forceable(admin: Admin): Promise<ForceableEnd | undefined> {
  try {
    return await admin.describeForcedEnd('t', 0)
  } catch (error) {
    if (error instanceof EastGuardError && error.code === 'END_NOT_FORCED') return undefined
    throw error
  }
}

test('an operator can discard records lost by every replica while keeping all earlier ones', async () => {
  const cluster = await LocalCluster.make({ flags: ['--metadata-shards=8', SMALL_WAL] })
  try {
    for (let i = 0; i < 3; i++) await cluster.add()
    await cluster.until('three brokers', WITHIN_MS)
    await using client = new EastGuard({ seeds: cluster.seeds })
    const admin = client.admin()
    await admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 3 } })
    const producer = client.producer()
    for (let i = 0; i < RECORDS; i++) await producer.send({ topic: 't', value: valueOf(i) })
    assert.equal(await forceable(admin), undefined)
    await Promise.all(cluster.brokers.map((broker) => broker.end('SIGKILL')))
    for (const broker of cluster.brokers) spoil(broker)
    await Promise.all(cluster.brokers.map((broker) => cluster.start(broker)))

    // Shard leaders move for a few seconds after the restart, and any call below may meet that.
    await within(WITHIN_MS, 'nobody is sure', async () => {
      const { answers = [] } = (await forceable(admin)) ?? {}
      return answers.length === 3 && answers.every(({ unsure }) => unsure !== undefined)
    })
    for (const { address, name } of cluster.brokers) {
      await cluster.until(
        `unavailable at ${name}`,
        WITHIN_MS,
        (info) => info.unavailable === 1 && info.underReplicated === 0,
        [address],
      )
    }
    const known = await admin.describeForcedEnd('t', 0)
    const { segment } = known
    assert.deepEqual(
      known.answers.map(({ end }) => end),
      [LOST, LOST, LOST],
    )
    assert.ok(known.highWatermark > LOST, 'what is lost was readable')
    assert.ok(known.answers.every(({ unsure }) => unsure !== undefined && unsure.length < 500))
    await admin.forceEnd('t', 0, { segment, end: LOST })
    await within(WITHIN_MS, 'the successor is open', async () => {
      const topic = await admin.describeTopic('t')
      return topic.ranges[0]?.segments.at(-1)?.segment === segment + 2
    })
    // Use a new producer: the first lost acknowledged records, so its next write may be in doubt.
    const place = await client.producer().send({ topic: 't', value: 'after' })
    assert.equal(place.offset, LOST + OFFSET_GAP)

    const read = await readValues(client, 't', { onUnreadable: 'skip' })
    const kept = Array.from({ length: LOST }, (_, i) => valueOf(i))
    assert.deepEqual(read, [...kept, 'after'])
    await within(WITHIN_MS, 'all replicas agree', async () => {
      const topic = await admin.describeTopic('t')
      const sealed = topic.ranges[0]?.segments.find((one) => one.segment === segment)
      return sealed?.endEntry === LOST && (sealed.digest ?? '') !== ''
    })
  } finally {
    await cluster.close()
  }
})
