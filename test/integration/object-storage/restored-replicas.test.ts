import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SegmentView } from '../../../src/model/topic/metadata.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { membershipOf } from '../../../src/sim/settings.ts'
import { idGrant } from '../auth/transaction-support.ts'
import { isAlerting, type StoreTap, simulateDamage, untilCleared } from './damage-support.ts'
import { NO_STORE } from './read-support.ts'
import {
  recordsOf,
  segmentFilesOf,
  TIERED,
  untilOffloaded,
  valuesOf,
  withStore,
  writeRounds,
} from './support.ts'

const PLAIN = { partitions: 2, segmentMs: 1000 }
const SLOW = { uploadBytesPerSecond: 100 }

/** Backs up and deletes the topic `t`. Returns its records. */
async function saved(
  c: Cluster,
  policy: Partial<TopicPolicy> = PLAIN,
  fill: () => Promise<unknown> = () => writeRounds(c, 't', 3),
): Promise<string[]> {
  await c.admin.createTopic('t', { policy })
  await fill()
  const records = await recordsOf(c.client, 't')
  await c.admin.backup()
  await c.admin.deleteTopic('t')
  await c.until('the files are gone', () => segmentFilesOf(c, 't').length === 0)
  return records
}

async function sealed(c: Cluster): Promise<SegmentView[]> {
  const { ranges } = await c.admin.describeTopic('t')
  return ranges.flatMap(({ segments }) => segments.filter(({ endEntry = 0 }) => endEntry > 0))
}

async function replicaCounts(c: Cluster): Promise<number[]> {
  return (await sealed(c)).map(({ replicas }) => replicas.length)
}

async function issuesOf(c: Cluster): Promise<string> {
  return (await c.admin.describeCluster()).issues.map(({ why }) => why).join()
}

async function replicated(c: Cluster, replicas: number = 3): Promise<void> {
  await c.until('replicated', async () => (await replicaCounts(c)).every((n) => n === replicas))
}

async function readsWithoutStore(c: Cluster, records: readonly string[]): Promise<void> {
  await c.until('healthy', async () => (await issuesOf(c)) === '')
  const { healthy, damaged } = await c.admin.scrub('t')
  assert.deepEqual([healthy, damaged], [true, 0])
  c.store.faults.outage = 'refuse'
  assert.deepEqual(await recordsOf(c.client, 't'), records)
  c.store.faults.outage = 'none'
}

/** Restores `t`, and lets no broker download the new objects until the result is called. */
async function restoreBlocked(c: Cluster, tap: StoreTap): Promise<() => void> {
  // The first read is the restore's own check.
  const isDownload = (key: string): boolean =>
    isRestored(key) && tap.requests.get.filter((each) => each === key).length > 1
  tap.faultOf = (operation, key) =>
    operation === 'get' && isDownload(key) ? 'unavailable' : undefined
  await c.admin.restore()
  return () => {
    tap.faultOf = () => undefined
  }
}

function isRestored(key: string): boolean {
  return /^segments\/.*-r[0-9a-f]{16}\//.test(key)
}

test('a restored topic with splits and transactions gets its replicas, and outlives the store [long]', () =>
  simulateDamage({}, async (c) => {
    await c.access.grant('admin', [idGrant('produce', 'tx')])
    const records = await saved(c, { partitions: 2 }, async () => {
      const producer = c.client.producer({ transactionalId: 'tx' })
      for (const [i, value] of ['aborted', 'aborted', 'aborted', 'kept', 'aborted'].entries()) {
        const outcome = producer.transaction(async (tx) => {
          for (const partition of [1, 0]) await tx.send({ topic: 't', partition, value: value + i })
          if (value === 'aborted') throw new Error('abort')
        })
        await outcome.catch(() => {})
      }
      await c.admin.splitRange('t', 0)
      await writeRounds(c, 't', 1)
    })
    assert.equal(records.length, 4)
    await c.admin.restore()
    await replicated(c)
    for (const index of [0, 1, 2]) await c.start(index)
    await readsWithoutStore(c, records)
    for (const { id } of await c.admin.listBackups()) await c.admin.deleteBackup(id)
    await c.until('the store is empty', () => c.store.keys('segments/').length === 0)
    await readsWithoutStore(c, records)
  }))

test('a segment of several parts is repaired in place, restored and downloaded [long]', () =>
  simulateDamage({}, async (c, tap) => {
    await c.admin.createTopic('t', { policy: { partitions: 2, segmentBytes: 2 ** 26 } })
    const producer = c.client.producer()
    for (let i = 0; i < 45; i++)
      await producer.send({ topic: 't', partition: i % 2, value: String(i).padEnd(200_000) })
    const records = await recordsOf(c.client, 't')
    await c.admin.backup()
    const keys = c.store.keys('segments/')
    assert.equal(keys.length, 3)
    c.store.damage(keys[1] ?? '', { kind: 'truncate' })
    tap.requests.put.length = 0
    assert.equal((await c.admin.scrub('t')).repaired, 1)
    assert.deepEqual(
      tap.requests.put.filter((key) => key.startsWith('segments/')),
      [keys[1]],
    )
    await c.admin.deleteTopic('t')
    await c.admin.restore()
    await replicated(c)
    await readsWithoutStore(c, records)
  }))

test('a restored compacted topic gets its replicas despite remote_storage, and is compacted again', () =>
  simulateDamage({}, async (c) => {
    const records = await saved(c, { ...TIERED, cleanupPolicy: 'compact' }, async () => {
      await writeRounds(c, 't', 2)
      await c.admin.compactTopic('t')
    })
    await c.admin.restore()
    await replicated(c)
    await readsWithoutStore(c, records)
    const newest = await writeRounds(c, 't', 1, 'n')
    await c.admin.compactTopic('t')
    assert.deepEqual(await valuesOf(c.client, 't'), newest)
  }))

test('disabling remote_storage downloads nothing until the local limits are removed too', () =>
  simulateDamage({}, async (c) => {
    const records = await saved(c, TIERED)
    await c.admin.restore()
    await writeRounds(c, 't', 1, 'n')
    await untilOffloaded(c, 't', 4)
    await c.admin.alterTopic('t', { remoteStorage: 'disabled' })
    await c.sleep(5000)
    assert.deepEqual([await replicaCounts(c), await issuesOf(c)], [[0, 0, 0, 0], ''])
    await c.admin.alterTopic('t', { localRetentionMs: -1 })
    await c.until('replicated', async () => (await replicaCounts(c)).join() === '3,3,3,0')
    assert.equal((await recordsOf(c.client, 't')).length, records.length + 2)
  }))

test('slow downloads survive restarts and a fail-over, and health reports them meanwhile [long]', () =>
  simulateDamage({}, async (c) => {
    const records = await saved(c, PLAIN, () => writeRounds(c, 't', 6))
    for (const index of [0, 1, 2]) await c.start(index, withStore(SLOW))
    await c.admin.restore()
    await c.sleep(5000)
    assert.match(await issuesOf(c), /only in the object store/)
    assert.deepEqual(await recordsOf(c.client, 't'), records)
    for (const index of [0, 1, 2]) await c.start(index, withStore(SLOW))
    await c.stop(2)
    await replicated(c, 2)
    await c.start(2)
    await replicated(c)
    await c.until('copied', async () => (await c.admin.scrub('t')).damaged === 0)
    await readsWithoutStore(c, records)
  }))

test('a broker keeps its downloads across a restart while another is still downloading [long]', () =>
  simulateDamage({}, async (c) => {
    const records = await saved(c, PLAIN, () => writeRounds(c, 't', 6))
    await c.start(2, withStore({ uploadBytesPerSecond: 60 }))
    await c.admin.restore()
    await c.until('two brokers have their copies', () => segmentFilesOf(c, 't').length === 12)
    await c.start(1)
    await c.sleep(3000)
    assert.deepEqual(
      [segmentFilesOf(c, 't').length, await replicaCounts(c)],
      [12, [0, 0, 0, 0, 0, 0]],
    )
    await replicated(c)
    await readsWithoutStore(c, records)
  }))

test('a download that is damaged before it becomes a replica is downloaded again', () =>
  simulateDamage({}, async (c) => {
    const records = await saved(c)
    await c.start(2, withStore({ uploadBytesPerSecond: 60 }))
    await c.admin.restore()
    await c.until('two brokers have their copies', () => segmentFilesOf(c, 't').length >= 6)
    await c.stop(1)
    const { disk } = c.machine(1)
    for (const path of disk.paths().filter((one) => /^topics\/t-.*\.log$/.test(one)))
      disk.flipBit(
        path,
        disk.bytesOf(path).findLastIndex((byte) => byte !== 0),
        0,
      )
    await c.start(1)
    await replicated(c)
    await c.start(1)
    assert.deepEqual(
      c.logs.filter(({ message }) => /replac.* damaged/.test(message)),
      [],
    )
    await readsWithoutStore(c, records)
  }))

test('a damaged segment is reported, holds up no other, and is downloaded once it is put back', () =>
  simulateDamage({}, async (c, tap) => {
    const records = await saved(c)
    const unblock = await restoreBlocked(c, tap)
    const key = c.store.keys().findLast((each) => isRestored(each) && each.endsWith('0')) ?? ''
    const sound = c.store.peek(key) ?? assert.fail()
    c.store.corrupt(key)
    unblock()
    await c.until('the others', async () => (await replicaCounts(c)).join() === '3,3,0')
    await c.until('the alert fires', () => isAlerting(c))
    await c.store.connect().put(key, sound)
    await replicated(c)
    await untilCleared(c)
    c.store.delete(key)
    assert.equal((await c.admin.scrub('t')).repaired, 1)
    assert.equal(c.store.peek(key)?.length, sound.length)
    await readsWithoutStore(c, records)
  }))

test('downloads wait for disk space without stopping writes', () =>
  simulateDamage({}, async (c) => {
    await saved(c)
    const disk = c.machine(1).disk
    disk.capacityBytes = Math.ceil(disk.usedBytes() * 1.11)
    await c.sleep(2000)
    await c.admin.restore()
    await writeRounds(c, 't', 1, 'n')
    await c.sleep(5000)
    assert.deepEqual(await replicaCounts(c), [0, 0, 0, 3])
    assert.ok(c.logs.some(({ fields }) => /free disk space/.test(String(fields['why']))))
    const records = await recordsOf(c.client, 't')
    disk.capacityBytes = Infinity
    await replicated(c)
    await readsWithoutStore(c, records)
  }))

test('replicas go to different zones, and not to a draining broker [long]', () =>
  simulateDamage({}, async (c) => {
    const records = await saved(c, { ...PLAIN, replicationFactor: 2, minInsyncReplicas: 1 })
    for (const [index, rackLabel] of ['a', 'a', 'a', 'b', 'b'].entries())
      await c.start(
        index,
        withStore({}, { membership: { ...membershipOf([0], 60_000), rackLabel } }),
      )
    await c.sleep(5000)
    const { brokers } = await c.admin.describeCluster()
    const [draining, other] = brokers.filter(({ rackLabel }) => rackLabel === 'b')
    await c.admin.setBrokerRole(draining?.nodeId ?? assert.fail(), 'draining')
    await c.admin.restore()
    await replicated(c, 2)
    for (const { replicas } of await sealed(c))
      assert.deepEqual(
        [draining, other].map((broker) => replicas.some((node) => node === broker?.nodeId)),
        [false, true],
      )
    await readsWithoutStore(c, records)
  }))

test('a broker without the store gets its replicas from the others', () =>
  simulateDamage({}, async (c) => {
    const records = await saved(c)
    await c.start(2, withStore({}, NO_STORE))
    await c.admin.restore()
    await replicated(c)
    await c.until('healthy', async () => (await issuesOf(c)) === '')
    c.store.faults.outage = 'refuse'
    assert.deepEqual(await recordsOf(c.client, 't'), records)
  }))

test('a restored topic that an earlier release left without replicas gets them', () =>
  simulateDamage({}, async (c, tap) => {
    const records = await saved(c)
    const unblock = await restoreBlocked(c, tap)
    assert.deepEqual(await replicaCounts(c), [0, 0, 0])
    for (const index of [0, 1, 2]) c.kill(index)
    unblock()
    await c.startAll()
    await replicated(c)
    await readsWithoutStore(c, records)
  }))

const ENDINGS: Readonly<Record<string, (c: Cluster) => Promise<unknown>>> = {
  retention: (c) => c.admin.alterTopic('t', { retentionMs: 1000 }),
  remote_storage: (c) => c.admin.alterTopic('t', { remoteStorage: 'enabled' }),
  'a deletion': (c) => c.admin.deleteTopic('t'),
}

for (const [name, end] of Object.entries(ENDINGS)) {
  test(`downloads that ${name} makes unnecessary leave no files [long]`, () =>
    simulateDamage({}, async (c) => {
      await saved(c, PLAIN, () => writeRounds(c, 't', 6))
      await c.start(2, withStore(SLOW))
      await c.admin.restore()
      await c.until('a copy is written', () => segmentFilesOf(c, 't').length > 0)
      await end(c)
      await c.sleep(20_000)
      assert.deepEqual(segmentFilesOf(c, 't'), [])
    }))
}
