// Creates and deletes topics in waves: empty, with records only in the WAL, with segment files, and
// with sealed segments. Disk and memory use must return to their initial levels.
//
// EASTGUARD_CHURN_TOPICS=100000 sets the topic count. The default is sized for a test run.

import assert from 'node:assert/strict'
import { queryObjects } from 'node:v8'
import { RangeReplica } from '../../src/broker/range/range-replica.ts'
import type { Admin, Producer } from '../../src/client/api.ts'
import type { EastGuardClient } from '../../src/client/client.ts'
import { driven } from '../support/virtual-time.ts'
import { testApart } from './isolated-test.ts'
import { heapBytes, LoneBroker } from './soak-broker.ts'

const TOPICS = Number(process.env['EASTGUARD_CHURN_TOPICS'] ?? 1500)
const WAVE = 500
/** Heap allowance per deleted topic, for memory retained by the runtime and its compiler. */
const HEAP_BYTES_PER_TOPIC = 100
const HEAP_BYTES_NOISE = 2 * 1024 * 1024

const PROMISE = 'topics that were created and deleted leave nothing on disk or in memory'

await testApart(import.meta.url, PROMISE, async (report) => {
  const broker = new LoneBroker(11, { walFileBytes: 256 * 1024, flushAgeMs: 50 })
  await driven(broker.cluster.world.clock, async () => {
    await broker.cluster.start(0)
    const client = broker.cluster.connect()
    const admin = client.admin()
    const producer = client.producer({ lingerMs: 1 })
    await admin.createTopic('stays', { policy: { partitions: 1 } })
    await producer.send({ topic: 'stays', value: 'here' })
    // Warm-up waves absorb one-time allocations.
    await wave(broker, client, producer, -2 * WAVE)
    await wave(broker, client, producer, -WAVE)
    await broker.cluster.sleep(120_000)
    const before = await usageOf(broker, admin)
    const began = performance.now()
    for (let made = 0; made < TOPICS; made += WAVE) {
      await wave(broker, client, producer, made)
      if ((made / WAVE) % 4 === 3) report(`${made} topics: ${heapBytes()} B`)
    }
    const seconds = (performance.now() - began) / 1000
    // Routes and time-outs of the last wave have had their time.
    await broker.cluster.sleep(120_000)
    const after = await usageOf(broker, admin)
    report(`${TOPICS} topics in ${seconds.toFixed(1)} s`)
    report(`before ${JSON.stringify(before)}`)
    report(`after  ${JSON.stringify(after)}`)
    assert.deepEqual(after.paths, before.paths)
    assert.equal(after.topics, 1)
    assert.equal(after.segments, 1)
    assert.equal(queryObjects(RangeReplica, { format: 'count' }), 1)
    assert.ok(after.wal <= (broker.settings.walFilesMax + 2) * broker.settings.walFileBytes)
    // In use at most a few; of those released eight are kept.
    assert.ok(after.journal <= 12 * broker.settings.journalFileBytes)
    // The simulated disk lies in memory too.
    const grown =
      after.heap - after.wal - after.journal - (before.heap - before.wal - before.journal)
    const most = HEAP_BYTES_NOISE + TOPICS * HEAP_BYTES_PER_TOPIC
    assert.ok(grown < most, `the heap grew by ${grown} bytes over ${TOPICS} topics`)
    await client.close()
    await broker.cluster.stop(0)
  })
  assert.deepEqual(broker.complaints, [])
})

async function wave(
  broker: LoneBroker,
  client: EastGuardClient,
  producer: Producer,
  first: number,
): Promise<void> {
  const admin = client.admin()
  const numbers = Array.from({ length: WAVE }, (_, i) => first + i)
  await eachOf(numbers, async (n) => {
    await admin.createTopic(`topic-${n}`, { policy: { partitions: 2, segmentEntries: 2 } })
  })
  await eachOf(numbers, async (n) => {
    // Of every five topics, one has segment files and states, one a file, and one only WAL records.
    const records = [8, 1, 0, 0, 0][Math.abs(n % 5)] ?? 0
    for (let i = 0; i < records; i++) {
      await producer.send({ topic: `topic-${n}`, partition: i % 2, value: `record ${i}` })
    }
    if (n % 50 === 0) await readAll(client, `topic-${n}`, records)
  })
  await broker.cluster.sleep(200)
  await eachOf(numbers, async (n) => {
    if (Math.abs(n % 5) === 2)
      await producer.send({ topic: `topic-${n}`, partition: 0, value: 'late' })
    // One that is deleted while it is written to: whether the record got there does not matter.
    const topic = `topic-${n}`
    const racing =
      Math.abs(n % 5) === 3 ? [producer.send({ topic, partition: 0, value: 'too late' })] : []
    await Promise.allSettled([...racing, admin.deleteTopic(topic)])
  })
}

async function readAll(client: EastGuardClient, topic: string, records: number): Promise<void> {
  let read = 0
  for await (const _ of client.consumer({ topic, stopAtEnd: true })) read++
  assert.equal(read, records)
}

/** So many at a time as a busy administrator would. */
async function eachOf(
  numbers: readonly number[],
  run: (n: number) => Promise<void>,
): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    for (let at = next++; at < numbers.length; at = next++) await run(numbers[at] as number)
  }
  await Promise.all(Array.from({ length: 50 }, worker))
}

interface Usage {
  readonly topics: number
  readonly segments: number
  readonly paths: readonly string[]
  readonly wal: number
  readonly journal: number
  readonly heap: number
}

async function usageOf(broker: LoneBroker, admin: Admin): Promise<Usage> {
  const { topics, segments } = await admin.describeCluster()
  const paths = broker.disk.paths().filter((path) => !/^(wal|journal)\//.test(path))
  const dirs = [...(await broker.list('topics')), ...(await broker.list('trash'))]
  return {
    topics,
    segments,
    paths: [...paths, ...dirs],
    wal: broker.below('wal').bytes,
    journal: broker.below('journal').bytes,
    heap: heapBytes(),
  }
}
