// A disk that loses synced writes, and the gap of `force-end`, beside resizes, transactions, retention
// and the object store.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { batchEndOffset, batchesIn } from '../../../../src/model/batch/decode.ts'
import { hasLostSegments, OFFSET_GAP } from '../../../../src/model/segment/lost.ts'
import { groupPartition, OFFSETS_TOPIC } from '../../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { Rig } from '../../../support/cli/rig.ts'
import { openTransaction } from '../../../support/client/open-transactions.ts'
import { readValues } from '../../../support/client/read.ts'
import { locate, poll, splitOrMerge } from '../../../support/kafka/partition.ts'
import { FIVE_VOTERS, kafkaListener, SLOW_HEARTBEATS } from '../../../support/setups.ts'
import { simulate, type TestSetup } from '../../../support/simulate.ts'
import { OBJECT_STORE } from '../../object-storage/support.ts'

const SKIP = { onUnreadable: 'skip' } as const
const SETUP: TestSetup = {
  settings: (broker) => ({
    defaultReplicationFactor: 3,
    metadataShards: 1,
    metadataTiming: SLOW_HEARTBEATS,
    retentionCheckMs: 1000,
    objectStore: OBJECT_STORE,
    kafka: kafkaListener(broker),
  }),
}

async function send(c: Cluster, key: string, value: string = key): Promise<void> {
  await using producer = c.client.producer({ codec: 'none' })
  await producer.send({ topic: 't', partition: 0, key, value })
}

/** One replica of the range in use forgets what `lose` does. Returns the others, which stay down. */
async function cutPower(c: Cluster, lose: () => Promise<unknown>, topic = 't'): Promise<number[]> {
  // Balancing may move a new range.
  await c.sleep(3000)
  const { ranges } = await c.admin.describeTopic(topic)
  const partition = topic === OFFSETS_TOPIC ? groupPartition('g') : 0
  const range = ranges.find(
    (each) =>
      each.state === 'active' && each.firstPartition <= partition && partition < each.endPartition,
  )
  const [rolledBack, ...late] = range?.segments.at(-1)?.replicas.map((id) => c.indexOf(id)) ?? []
  const { disk } = c.machine(rolledBack)
  const image = disk.snapshot()
  await lose()
  for (const at of c.machines.keys()) c.kill(at)
  disk.restore(image)
  const early = [...c.machines.keys()].filter((at) => !late.includes(at))
  await Promise.all(early.map((at) => c.start(at)))
  await c.sleep(8000)
  return late
}

async function startAll(c: Cluster, brokers: readonly number[]): Promise<void> {
  await Promise.all(brokers.map((at) => c.start(at)))
  await c.sleep(5000)
}

async function leaveGap(c: Cluster, lose: () => Promise<unknown>, topic = 't'): Promise<void> {
  const late = await cutPower(c, lose, topic)
  const rig = new Rig()
  rig.connect = () => c.connect()
  const { code, out, err } = await rig.run(['force-end', '--all', '--yes'])
  assert.equal(code, 0, err)
  assert.ok(hasLostSegments(await c.admin.describeTopic(topic)), out + err)
  await startAll(c, late)
}

test('a restarted replica waits for a second one in the child of a split and of a merge [long]', () =>
  simulate(FIVE_VOTERS, SETUP, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 2, cleanupPolicy: 'compact' } })
    for (const step of ['split', 'merge']) {
      await splitOrMerge(c)
      await send(c, 'key', `before the ${step}`)
      await c.admin.compactTopic('t')
      const late = await cutPower(c, () => send(c, step))
      assert.ok((await c.admin.describeCluster()).unavailable > 0, step)
      await startAll(c, late)
    }
    await c.admin.compactTopic('t')
    assert.deepEqual(await readValues(c.client, 't'), ['split', 'before the merge', 'merge'])
  }))

test('a gap outlasts a split, a backup and tiering, and retention by size removes it [long]', () =>
  simulate(FIVE_VOTERS, SETUP, async (c) => {
    const { admin, client } = c
    await admin.createTopic('t', { policy: { partitions: 2 } })
    await admin.resetOffsets('g', 'earliest', { topic: 't' })
    await send(c, 'before')
    await leaveGap(c, () => send(c, 'lost'))
    await admin.backup()
    await admin.restore({ topic: 't', newName: 'at-gap' })
    const { offset } = await client.producer().send({ topic: 'at-gap', partition: 0, value: 'new' })
    assert.ok(offset > OFFSET_GAP)
    assert.deepEqual(await readValues(client, 'at-gap', SKIP), ['before', 'new'])

    await splitOrMerge(c)
    await send(c, 'after')
    assert.equal((await admin.deleteTopic('t', { dryRun: true })).impact?.precision, 'upper-bound')
    await admin.alterTopic('t', { remoteStorage: 'enabled', localRetentionMs: 0, segmentMs: 1000 })
    await c.until(async () => (await admin.describeRemoteStorage('t')).offloadedSegments >= 2)
    await admin.backup()
    await admin.verifyBackup()
    await admin.restore({ topic: 't', newName: 'copy' })
    for (const topic of ['t', 'copy']) {
      await assert.rejects(readValues(client, topic), { code: 'RECORDS_LOST' })
      assert.deepEqual(await readValues(client, topic, SKIP), ['before', 'after'])
    }

    const { leader } = await locate(c)
    const { errorCode, records } = await poll(leader, 2)
    assert.equal(errorCode, 0)
    assert.ok(batchEndOffset(batchesIn(records ?? assert.fail())[0] ?? assert.fail()) > OFFSET_GAP)

    await admin.alterTopic('t', { retentionBytes: 2 ** 20 })
    await c.sleep(3000)
    assert.deepEqual(await readValues(client, 't', SKIP), ['before', 'after'])
    for (const key of ['a', 'b']) await send(c, key, 'x'.repeat(600_000))
    await c.until(
      async () => ((await admin.describeTopic('t')).logStartOffsets[0] ?? 0) > offset - 1,
    )
    assert.ok((await readValues(client, 't')).length >= 2)
  }))

test('transactions whose markers are lost in a gap are aborted, and their producers go on [long]', () =>
  simulate(FIVE_VOTERS, SETUP, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    const producer = c.connect().producer({ transactionalId: 'committed' })
    const aborted = await openTransaction(c.connect(), [{ topic: 't', value: 'aborted' }])
    const committed = await openTransaction(
      c.connect(),
      [{ topic: 't', value: 'half' }],
      'committed',
    )
    await leaveGap(c, async () => {
      await committed.send({ topic: 't', value: 'other half' })
      await Promise.all([aborted.abort(), committed.commit()])
      await c.sleep(200)
    })
    assert.deepEqual(await readValues(c.client, 't', SKIP), [])
    await producer.transaction((tx) => tx.send({ topic: 't', value: 'after' }))
    assert.deepEqual(await readValues(c.client, 't', SKIP), ['after'])
  }))

test('a running producer goes on after a gap that holds the log start and its lost ids [long]', () =>
  simulate(FIVE_VOTERS, SETUP, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1, deduplicationWindowMs: 3_600_000 } })
    const producer = c.client.producer()
    const sendOnce = (value: string) => producer.send({ topic: 't', value, deduplicationId: value })
    await sendOnce('kept')
    await leaveGap(c, async () => {
      for (const value of ['deleted', 'lost']) await sendOnce(value)
      await c.admin.deleteRecords('t', 2)
    })
    for (const value of ['kept', 'lost', 'after']) await sendOnce(value)
    assert.deepEqual(await readValues(c.client, 't', SKIP), ['lost', 'after'])
  }))

test('groups and backups go on after a gap in the offsets topic [long]', () =>
  simulate(FIVE_VOTERS, SETUP, async (c) => {
    const { admin, client } = c
    await admin.createTopic('t', { policy: { partitions: 1 } })
    for (const key of ['a', 'b']) await send(c, key)
    const consume = async (): Promise<string[]> => {
      const read = []
      const consumer = client.consumer({ group: 'g', topic: 't', stopAtEnd: true, ...SKIP })
      for await (const { value } of consumer) read.push(String(value))
      return read
    }
    await admin.resetOffsets('g', { offset: 1 }, { topic: 't' })
    await leaveGap(c, consume, OFFSETS_TOPIC)
    assert.deepEqual(await consume(), ['b'])
    await send(c, 'c')
    assert.deepEqual(await consume(), ['c'])
    await admin.backup()
    await admin.deleteTopic('t')
    await admin.restore()
    assert.deepEqual(await consume(), [])
  }))
