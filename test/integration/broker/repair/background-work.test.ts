// What brokers read to settle and move segments, and how they pace it, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MIB } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { readAll } from '../../../support/client/read.ts'
import { background, metric, segmentFile, segmentFiles, threeOf, withSegments } from './support.ts'

const VALUE = new Uint8Array(8000)

/** Collects the segment files of topic `big` that are read from now on, in order. */
function watchReads({ disk }: Machine): Set<string> {
  const paths = new Set<string>()
  disk.before = ({ kind, path }) => {
    if (kind === 'read' && /^topics\/big.*\.log$/.test(path)) paths.add(path)
  }
  return paths
}

/** Its segments are not tiny, so the coordinator asks for their digests. */
async function createBig({ admin }: Cluster, replicationFactor: number = 3): Promise<void> {
  const policy = {
    partitions: 2,
    replicationFactor,
    segmentBytes: 256 * 1024,
    splitBytesPerSecond: -1,
  }
  await admin.createTopic('big', { policy })
}

async function write({ client }: Cluster, records: number): Promise<void> {
  await using producer = client.producer({ lingerMs: 0, codec: 'none' })
  for (let i = 0; i < records; i++)
    await producer.send({ topic: 'big', partition: i % 2, value: VALUE })
}

async function sealedSegments({ admin }: Cluster) {
  const { ranges } = await admin.describeTopic('big')
  return ranges.flatMap(({ segments }) => segments).filter(({ state }) => state === 'sealed')
}

test('segments that end by a roll or a split are settled without a read [long]', () =>
  withSegments({}, async (cluster) => {
    await createBig(cluster)
    const reads = cluster.machines.map(watchReads)
    await write(cluster, 120)
    await cluster.admin.splitRange('big', 0)
    await cluster.sleep(5000)
    const sealed = await sealedSegments(cluster)
    assert.equal(sealed.length, 4)
    assert.ok(sealed.every(({ digest }) => digest !== ''))
    assert.deepEqual(reads, [new Set(), new Set(), new Set()])
  }))

test('a drain finds a damaged copy by reading it, although its digest is in memory [long]', () =>
  withSegments({}, async (cluster) => {
    const [draining, damaged, sound] = threeOf(cluster)
    await createBig(cluster)
    await write(cluster, 60)
    await cluster.sleep(5000)
    const bigFiles = (member: Machine) =>
      segmentFiles(member).filter((path) => path.includes('big'))
    const [sealed = '', open = ''] = bigFiles(damaged)
    for (const path of [sealed, open]) damaged.disk.flipBit(path, 6000, 1)
    await cluster.admin.setBrokerRole(draining.broker.nodeId, 'draining')
    // The drain does not roll a segment that no other broker could take.
    await write(cluster, 20)
    await cluster.sleep(30_000)
    for (const { replicas } of await sealedSegments(cluster)) assert.equal(replicas.length, 2)
    assert.ok([sealed, open].every((path) => bigFiles(sound).includes(path)))
    assert.equal((await cluster.admin.scrub('big')).damaged, 0)
  }))

test('the background scrub reads the segments that were written since its last pass first [long]', () =>
  withSegments({ scrub: { intervalMs: 60_000, bytesPerSecond: MIB } }, async (cluster) => {
    const member = cluster.machine()
    await createBig(cluster)
    await write(cluster, 400)
    // The last segment of the parent is old too, although its range has no later one.
    await cluster.admin.splitRange('big', 0)
    await cluster.sleep(1000)
    const old = segmentFiles(member).filter((path) => /big.*\/range-0\//.test(path))
    await cluster.until(
      async () => (await metric(member, 'last_completed_timestamp_seconds')) !== 0,
      200_000,
    )
    await write(cluster, 100)
    const reads = watchReads(member)
    await cluster.sleep(70_000)
    assert.ok(old.length >= 10 && reads.size >= old.length + 3)
    assert.deepEqual([...reads].slice(-old.length).sort(), old)
  }))

test('only the file reads of a consumer that is behind count as catching up [long]', () =>
  withSegments({ cacheBytes: 64 * 1024, unflushedBytesMax: 32 * 1024 }, async (cluster) => {
    await cluster.admin.createTopic('big', { policy: { partitions: 1, replicationFactor: 3 } })
    await using producer = cluster.client.producer({ codec: 'none' })
    const batch = Array.from({ length: 50 }, () => ({ topic: 'big', value: new Uint8Array(400) }))
    for (let i = 0; i < 40; i++) await producer.sendBatch(batch)
    const reads = cluster.machines.map(watchReads)
    const pacedFrom = async (offset: number): Promise<number> => {
      const { length: count } = await readAll(cluster.client, 'big', { from: { offset } })
      assert.equal(count, 2000 - offset)
      const bytes = cluster.machines.map((member) =>
        background(member, 'bytes_total', 'kind="catch_up"'),
      )
      return (await Promise.all(bytes)).reduce((sum, each) => sum + each)
    }
    assert.equal(await pacedFrom(1000), 0)
    assert.ok(reads.some(({ size }) => size > 0))
    assert.ok((await pacedFrom(0)) >= 1000 * 400)
  }))

test('a repair keeps to repair_bytes_per_second, and the metrics show its wait', () =>
  withSegments({ repairBytesPerSecond: 100_000 }, async (cluster) => {
    const member = cluster.machine()
    await createBig(cluster)
    await write(cluster, 40)
    await cluster.sleep(5000)
    member.disk.flipBit(segmentFile(member, 0), 6000, 1)
    assert.equal((await cluster.admin.scrub('big')).repaired, 1)
    await cluster.sleep(5000)
    const bytes = await background(member, 'bytes_total', 'kind="repair"')
    const seconds = await background(member, 'wait_seconds_total', 'kind="repair",reason="cap"')
    assert.ok(
      bytes > 250_000 && Math.abs(bytes / seconds - 100_000) < 10_000,
      `${bytes} in ${seconds} s`,
    )
  }))

test('copies of tiny segments do not wait for repair_bytes_per_second [long]', () =>
  withSegments({ repairBytesPerSecond: 1000 }, async (cluster) => {
    const policy = { partitions: 2, replicationFactor: 2, segmentEntries: 4 }
    await cluster.admin.createTopic('big', { policy })
    await write(cluster, 40)
    await cluster.sleep(5000)
    const leaving = (await sealedSegments(cluster))[0]?.replicas[0] ?? assert.fail()
    await cluster.admin.setBrokerRole(leaving, 'draining')
    await cluster.sleep(15_000)
    for (const { replicas } of await sealedSegments(cluster)) assert.ok(!replicas.includes(leaving))
    const copied = cluster.machines.map((each) => background(each, 'bytes_total', 'kind="repair"'))
    assert.ok(Math.max(...(await Promise.all(copied))) >= 4 * VALUE.length)
  }))
