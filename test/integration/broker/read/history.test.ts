// A history of single records after a restart: its files are unread, and its batches come in runs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { crc32c } from '../../../../src/base/checksum.ts'
import { keyHash } from '../../../../src/client/key-hash.ts'
import { RangeReconciler } from '../../../../src/core/segment/range-reconciler.ts'
import { batchesIn } from '../../../../src/model/batch/decode.ts'
import { baseOffset, leaderEpoch } from '../../../../src/model/batch/header.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { addUser, topicGrant } from '../../../support/access.ts'
import { readAll } from '../../../support/client/read.ts'
import {
  batchOfSize,
  first,
  locate,
  poll,
  send,
  timestampsIn,
} from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { loggedIn, securedKafka } from '../../auth/kafka-support.ts'

const SEGMENT_ENTRIES = 20
const RECORDS = 2 * SEGMENT_ENTRIES + 1
const BATCH_BYTES = 4000
const ALONE = { ...KAFKA_CLUSTER, brokers: 1, warmUpMs: 0 }
const POLICY = { partitions: 1, segmentEntries: SEGMENT_ENTRIES }
const SEALED_FILE = /^topics\/t-.*0[12]\.(log|index)$/

async function writeHistory(cluster: Cluster): Promise<void> {
  const replicationFactor = cluster.machines.length
  await cluster.admin.createTopic('t', { policy: { replicationFactor, ...POLICY } })
  const client =
    replicationFactor === 1 ? await connectKafka(cluster) : (await locate(cluster)).leader
  for (let i = 0; i < RECORDS; i++)
    assert.equal((await send(client, batchOfSize(BATCH_BYTES, i))).errorCode, 0)
  await cluster.sleep(3000)
}

async function restart(cluster: Cluster): Promise<void> {
  await cluster.stop(0)
  await cluster.start(0)
}

async function assertReadable(cluster: Cluster): Promise<void> {
  let next = 0
  for await (const { timestamp } of cluster.client.consumer({
    topic: 't',
    from: 'earliest',
    stopAtEnd: true,
  }))
    assert.equal(timestamp, next++)
  assert.equal(next, RECORDS)
}

function sealedFiles(cluster: Cluster): string[] {
  return cluster
    .machine()
    .disk.paths()
    .filter((path) => SEALED_FILE.test(path))
}

test('a start reads no verified segment, and still counts, serves and deletes them', () =>
  simulate(ALONE, async (cluster) => {
    await writeHistory(cluster)
    const sealed = async () =>
      first((await cluster.admin.describeTopic('t')).ranges).segments.slice(0, 2)
    const before = await sealed()
    const read = new Set<string>()
    cluster.machine().disk.before = ({ kind, path }) => {
      if (kind === 'read' && SEALED_FILE.test(path)) read.add(path)
    }
    await restart(cluster)
    assert.deepEqual(await sealed(), before)
    assert.deepEqual([...read], [])
    await assertReadable(cluster)
    assert.equal(read.size, 4)
    await restart(cluster)
    await cluster.admin.alterTopic('t', { retentionMs: 1000 })
    await cluster.until('retention has removed the files', () => sealedFiles(cluster).length === 0)
  }))

const DAMAGE: Record<string, (bytes: Uint8Array) => Uint8Array | undefined> = {
  missing: () => undefined,
  truncated: (bytes) => bytes.slice(0, -10),
  zeroed: (bytes) => new Uint8Array(bytes.length),
}

for (const [how, damage] of Object.entries(DAMAGE)) {
  const restartWithDamaged = async (cluster: Cluster, extension: string): Promise<string> => {
    await writeHistory(cluster)
    await cluster.stop(0)
    const { disk } = cluster.machine()
    const path = first(sealedFiles(cluster).filter((each) => each.endsWith(extension)))
    disk.replace(path, damage(disk.bytesOf(path)))
    await cluster.start(0)
    return path
  }

  test(`a verified segment whose index is ${how} is served`, () =>
    simulate(ALONE, async (cluster) => {
      await restartWithDamaged(cluster, '.index')
      await assertReadable(cluster)
    }))

  test(`the only copy of a verified segment that is ${how} is reported as damaged`, () =>
    simulate(ALONE, async (cluster) => {
      await restartWithDamaged(cluster, '.log')
      await assert.rejects(assertReadable(cluster), { code: 'DAMAGED' })
    }))

  test(`a replica of a verified segment that is ${how} is not vouched for, and is repaired [long]`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      await restartWithDamaged(cluster, '.log')
      const { topicId, ranges } = await cluster.admin.describeTopic('t')
      const inspect = () =>
        cluster.machine().internals.replicas.inspect({ topicId, range: 0, segment: 1 })
      // Only damage that leaves the size as it was waits for a read.
      if (how === 'zeroed') assert.equal((await inspect()).kind, 'damaged')
      await cluster.sleep(10_000)
      const answer = await inspect()
      assert.equal(answer.kind === 'whole' && answer.digest, first(first(ranges).segments).digest)
    }))
}

test('Kafka fetches of a recreated topic return the same bytes from files as from the cache', () =>
  simulate(ALONE, async (cluster) => {
    await cluster.admin.createTopic('t')
    await cluster.admin.deleteTopic('t')
    await writeHistory(cluster)
    const fetchAll = async (): Promise<string[][]> => {
      const client = await connectKafka(cluster)
      const fetched: string[][] = []
      for (const offset of [0, 5, 11, 18, 20]) {
        const { records } = await poll(client, offset, { maxBytes: 6 * BATCH_BYTES - 1 })
        fetched.push(
          batchesIn(records ?? EMPTY).map(
            (batch) => `${baseOffset(batch)} ${leaderEpoch(batch)} ${crc32c(batch)}`,
          ),
        )
      }
      return fetched
    }
    const cached = await fetchAll()
    assert.deepEqual(
      cached.map(({ length }) => length),
      [5, 5, 5, 2, 5],
    )
    await restart(cluster)
    assert.deepEqual(await fetchAll(), cached)
  }))

test('runs from a file leave out aborted records, and end at an open transaction', () =>
  simulate(ALONE, async (cluster) => {
    await cluster.admin.createTopic('t', { policy: POLICY })
    const plain = cluster.client.producer()
    const teller = cluster.client.producer({ transactionalId: 'teller' })
    const record = (timestamp: number) => ({ topic: 't', value: 'v', timestamp })
    const sendEach = async (...timestamps: number[]): Promise<void> => {
      for (const timestamp of timestamps) await plain.send(record(timestamp))
    }
    await sendEach(1, 2)
    const aborted = teller.transaction(async (tx) => {
      await tx.send(record(3))
      await sendEach(4, 5)
      throw new Error('cancelled')
    })
    await assert.rejects(aborted, /cancelled/)
    await sendEach(6, 7)
    await teller.transaction(async (tx) => {
      await tx.send(record(8))
      await sendEach(9, 10)
      await restart(cluster)
      const read: number[] = []
      const options = { topic: 't', stopAtEnd: true, onOpenTransaction: 'stop' } as const
      for await (const { timestamp } of cluster.client.consumer(options)) read.push(timestamp)
      assert.deepEqual(read, [1, 2, 4, 5, 6, 7])
    })
  }))

const TIMESTAMPS = Array.from({ length: RECORDS }, (_, i) => i)
const QUOTA_BYTES = 4 * BATCH_BYTES

/** Every tenth record has the same key. The user `slow` may read four records per second. */
async function keyedHistory(cluster: Cluster) {
  await cluster.admin.createTopic('t', { policy: POLICY })
  const producer = cluster.client.producer({ codec: 'none' })
  const value = 'v'.repeat(BATCH_BYTES - 100)
  for (const timestamp of TIMESTAMPS)
    await producer.send({ topic: 't', key: `k${timestamp % 10}`, value, timestamp })
  const slow = await addUser(cluster, 'slow', topicGrant('consume', 't'))
  await cluster.access.setQuota('slow', { consumeBytesPerSecond: QUOTA_BYTES })
  await cluster.sleep(3000)
  await restart(cluster)
  return slow
}

test('a key span finds its records in files, wherever they would lie in a run', () =>
  simulate(securedKafka(), async (cluster) => {
    await keyedHistory(cluster)
    for (let key = 0; key < 10; key++) {
      const hash = keyHash(`k${key}`)
      const read = await readAll(cluster.client, 't', { keySpan: { least: hash, greatest: hash } })
      assert.deepEqual(
        read.map(({ timestamp }) => timestamp),
        TIMESTAMPS.filter((i) => i % 10 === key),
      )
    }
  }))

const FETCHES = {
  'a stream': undefined,
  'a Kafka fetch': {},
  'a Kafka fetch that waits for more': { minBytes: 3 * QUOTA_BYTES },
  'a Kafka fetch with little room': { maxBytes: 2.5 * BATCH_BYTES },
}
for (const [name, limits] of Object.entries(FETCHES)) {
  test(`${name} reads runs from files at the rate of its quota`, () =>
    simulate(securedKafka(), async (cluster) => {
      const slow = await keyedHistory(cluster)
      const kafka = await loggedIn(cluster, 'slow')
      const read: number[] = []
      const ms = await timed(cluster, async () => {
        if (limits === undefined)
          read.push(...(await readAll(slow, 't')).map(({ timestamp }) => timestamp))
        else
          while (read.length < RECORDS)
            read.push(
              ...timestampsIn(await poll(kafka, read.length, { maxWaitMs: 1500, ...limits })),
            )
      })
      assert.deepEqual(read, TIMESTAMPS)
      const dueMs = (1000 * RECORDS * BATCH_BYTES) / QUOTA_BYTES
      assert.ok(ms > dueMs - 2000 && ms < dueMs + 1000, `${ms} ms`)
    }))
}

test('the work of rolling every range after a kill grows only with their number', (t) =>
  simulate(ALONE, async (cluster) => {
    const ranges = 60
    const policy = { partitions: ranges, ranges, rangeMode: 'fixed' } as const
    await cluster.admin.createTopic('t', { policy })
    cluster.kill(0)
    const { mock } = t.mock.method(RangeReconciler.prototype, 'onMetadataApplied')
    await cluster.start(0)
    await cluster.sleep(10_000)
    const updates = mock.callCount()
    assert.ok(updates >= ranges && updates <= 3 * ranges, `${updates} updates`)
  }))

for (const end of ['kill', 'stop'] as const) {
  test(`after a ${end}, ranges that share a pack are loaded with fewer reads than ranges`, () =>
    simulate(ALONE, async (cluster) => {
      const ranges = 60
      const policy = { partitions: ranges, ranges, rangeMode: 'fixed' } as const
      await cluster.admin.createTopic('t', { policy })
      const producer = cluster.client.producer()
      for (let partition = 0; partition < ranges; partition++)
        await producer.send({ topic: 't', partition, value: 'v' })
      if (end === 'kill') cluster.kill(0)
      else await cluster.stop(0)
      let reads = 0
      cluster.machine().disk.before = ({ kind, path }) => {
        if (kind === 'read' && path.endsWith('.pack')) reads++
      }
      await cluster.start(0)
      const { topicId } = await cluster.admin.describeTopic('t')
      const { partitions } = cluster.machine().internals
      const ends = Array.from({ length: ranges }, (_, i) =>
        partitions.findOffset(topicId, i, 'latest'),
      )
      assert.ok((await Promise.all(ends)).every(({ offset }) => offset === 1))
      assert.ok(reads < ranges, `${reads} reads`)
    }))
}
