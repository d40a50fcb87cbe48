// A recovery from a survivor that crashed while the other brokers went on, and life after its gap.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, fromUtf8 } from '../../../src/base/bytes.ts'
import type { Client, ConsumerRecord } from '../../../src/client/api.ts'
import { batchesIn, readRecords } from '../../../src/model/batch/decode.ts'
import type { RecoveryReport } from '../../../src/model/cluster/recovery.ts'
import type { ApiRecordPage } from '../../../src/model/http-api.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import type { Cluster, Settings } from '../../../src/sim/cluster.ts'
import { membershipOf } from '../../../src/sim/settings.ts'
import { OFFSET_FOR_LEADER_EPOCH } from '../../../src/wire/kafka/messages/offset-for-leader-epoch.ts'
import { readAll } from '../../support/client/read.ts'
import { first, locate, poll } from '../../support/kafka/partition.ts'
import { kafkaListener, SLOW_HEARTBEATS, WITH_HTTP, walrusListener } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { sendTo } from '../listeners/walrus/support.ts'
import { OBJECT_STORE } from '../object-storage/support.ts'
import { bringBack, lose, untilCaughtUp } from './zones.ts'

const GAP = 1e9
const OLD = ['0 old', '1 old']
const NEW = [`${GAP + 2} new`, `${GAP + 3} new`]

interface Story {
  readonly policy?: Partial<TopicPolicy>
  readonly settings?: Settings
  /** While the survivor runs. By default it gets the records `OLD`. */
  readonly seen?: (cluster: Cluster) => Promise<unknown>
  /** After its crash, and after eight further records. */
  readonly unseen?: (cluster: Cluster) => Promise<unknown>
  readonly after: (cluster: Cluster, preview: RecoveryReport) => Promise<unknown>
}

function recoverStale({ policy, settings, seen, unseen, after }: Story): Promise<void> {
  const settingsOf = (broker: number): Settings => ({
    ...WITH_HTTP,
    kafka: kafkaListener(broker),
    walrus: walrusListener(broker),
    objectStore: OBJECT_STORE,
    metadataShards: 2,
    metadataTiming: SLOW_HEARTBEATS,
    retentionCheckMs: 1000,
    ...settings,
  })
  const client = { connectTimeoutMs: 300, backoffMaxMs: 500 }
  return simulate({ settings: settingsOf, client, deadlineMs: 900_000 }, async (cluster) => {
    const { admin } = cluster
    await untilCaughtUp(cluster)
    await admin.createTopic('t', { policy: { partitions: 1, ...policy } })
    await (seen?.(cluster) ?? write(cluster.client, 'old', 2))
    cluster.machine(0).powerOff()
    await cluster.sleep(10_000)
    await write(cluster.client, 'unseen', 8)
    await unseen?.(cluster)
    const lost = [1, 2].map((broker) => cluster.broker(broker).nodeId)
    for (const broker of [1, 2]) cluster.machine(broker).powerOff()
    await cluster.start(0, { settings: { metadataRecovery: true } })
    const preview = await cluster.until(() =>
      admin.recoverMetadata(lost, { dryRun: true }).catch(() => undefined),
    )
    assert.deepEqual((await admin.recoverMetadata(lost)).losses, preview.losses)
    for (const broker of [1, 2]) bringBack(cluster, broker, 'empty')
    await untilCaughtUp(cluster)
    await after(cluster, preview)
  })
}

async function write(client: Client, value: string, count: number, partition = 0): Promise<void> {
  const producer = client.producer()
  for (let i = 0; i < count; i++) await producer.send({ topic: 't', partition, key: value, value })
}

function show({ offset, value }: Pick<ConsumerRecord, 'offset' | 'value'>): string {
  return `${offset} ${fromUtf8(value ?? EMPTY)}`
}

/** The records, with a line for each reported loss. */
async function read(client: Client, options: object = {}, topic = 't'): Promise<string[]> {
  const lines: string[] = []
  const consumer = client.consumer({
    topic,
    stopAtEnd: true,
    onUnreadable: ({ offset, nextOffset }) => void lines.push(`lost ${offset} to ${nextOffset}`),
    ...options,
  })
  for await (const record of consumer) lines.push(show(record))
  return lines
}

const lostFrom = (offset: number): string => `lost ${offset} to ${GAP + 2}`
const WHOLE = [...OLD, lostFrom(2), ...NEW]

test('the preview names the gap, and every kind of reader finds the records after it', () =>
  recoverStale({
    async after(cluster, { losses }) {
      const { client, admin } = cluster
      assert.deepEqual(losses, [
        {
          topic: 't',
          partition: 0,
          offset: 2,
          nextOffset: GAP + 2,
          isExact: false,
          isStateLost: false,
        },
      ])
      await write(client, 'new', 2)
      await assert.rejects(readAll(client, 't'), { code: 'RECORDS_LOST' })
      const http = new HttpClient(cluster)
      for (const offset of [0, 2, 10, GAP + 1, GAP + 2]) {
        const before = OLD.slice(offset)
        const loss = offset < GAP + 2 ? [lostFrom(Math.max(2, offset))] : []
        const expected = [...before, ...loss, ...NEW]
        assert.deepEqual(await read(client, { from: { offset } }), expected)
        await admin.resetOffsets(`g${offset}`, { offset }, { topic: 't' })
        assert.deepEqual(await read(client, { group: `g${offset}` }), expected)
        assert.deepEqual(await readByHttp(http, `offset=${offset}`), expected)
        assert.deepEqual(await readByKafka(cluster, offset), [...before, ...NEW])
      }
      assert.deepEqual(await readByHttp(http, 'last=3'), WHOLE.slice(1))
      assert.equal((await http.send('GET /v1/topics/t/records?offset=10')).status, 410)
    },
  }))

async function readByHttp(http: HttpClient, start: string): Promise<string[]> {
  const lines: string[] = []
  for (let query = start; ; ) {
    const { body } = await http.send<ApiRecordPage>(
      `GET /v1/topics/t/records?skipLost=true&${query}`,
    )
    for (const { offset, nextOffset } of body.lost ?? [])
      lines.push(`lost ${offset} to ${nextOffset}`)
    for (const { offset, value } of body.records) lines.push(`${offset} ${value as string}`)
    if (body.atEnd) return lines
    query = `cursor=${body.cursor}`
  }
}

async function readByKafka(cluster: Cluster, from: number): Promise<string[]> {
  const { leader } = await locate(cluster)
  const lines: string[] = []
  for (let offset = from; ; ) {
    const { errorCode, records, highWatermark } = await poll(leader, offset)
    assert.equal(errorCode, 0)
    const found = batchesIn(records ?? EMPTY).flatMap((batch) => readRecords(batch))
    lines.push(...found.map(show))
    offset = (found.at(-1) ?? assert.fail(`no record follows ${offset}`)).offset + 1
    if (offset >= highWatermark) return lines
  }
}

test('a Kafka consumer that had read the lost records is not told to go back [long]', () => {
  let leaderEpoch = 0
  return recoverStale({
    policy: { segmentEntries: 3 },
    async unseen(cluster) {
      leaderEpoch = (await locate(cluster, kafkaAddress(1))).epoch
    },
    async after(cluster) {
      const { leader, epoch } = await locate(cluster)
      const { topics } = await leader.call(OFFSET_FOR_LEADER_EPOCH, {
        topics: [{ topic: 't', partitions: [{ partition: 0, leaderEpoch }] }],
      })
      assert.ok(epoch > leaderEpoch)
      assert.equal(first(first(topics).partitions).endOffset, GAP + 2)
    },
  })
})

function kafkaAddress(broker: number): { host: string; port: number } {
  const { advertiseHost: host, port } = kafkaListener(broker)
  return { host, port }
}

test('a Walrus reader stops at the gap until its group is reset [long]', () =>
  recoverStale({
    async after(cluster) {
      await write(cluster.client, 'new', 1)
      const get = () => sendTo(cluster, 1, 'GET t')
      assert.deepEqual([await get(), await get()], ['OK old', 'OK old'])
      for (let i = 0; i < 2; i++) assert.match(await get(), new RegExp(`^ERR .* ${GAP + 2}$`))
      await cluster.admin.resetOffsets('walrus.t', { offset: GAP + 2 }, { topic: 't' })
      assert.deepEqual([await get(), await get()], ['OK new', 'EMPTY'])
    },
  }))

test('an idle topic keeps its state through a second recovery, from a replacement [long]', () =>
  recoverStale({
    settings: { membership: membershipOf([0, 1, 2], 3_600_000) },
    async after(cluster) {
      const { admin, client } = cluster
      await cluster.until(
        async () => (await admin.describeCluster()).underReplicated === 0,
        200_000,
      )
      const { losses } = await admin.recoverMetadata(await lose(cluster, 0, 2))
      assert.deepEqual(
        losses.map(({ offset, nextOffset, isStateLost }) => [offset, nextOffset, isStateLost]),
        [[2, 2 * GAP + 2, false]],
      )
      for (const broker of [0, 2]) bringBack(cluster, broker, 'empty')
      await untilCaughtUp(cluster)
      await write(client, 'new', 1)
      const records = (await read(client)).filter((line) => !line.startsWith('lost'))
      assert.deepEqual(records, [...OLD, `${2 * GAP + 2} new`])
    },
  }))

test('the preview dates the metadata to within a minute before the crash [long]', () => {
  let crashMs = 0
  return recoverStale({
    async seen(cluster) {
      await cluster.sleep(150_000)
      crashMs = cluster.ports.clock.wall()
    },
    unseen: (cluster) => cluster.sleep(70_000),
    async after(_, { shards }) {
      assert.equal(shards.length, 2)
      for (const { completeAsOfMs = 0 } of shards)
        assert.ok(completeAsOfMs <= crashMs && completeAsOfMs >= crashMs - 60_000)
    },
  })
})

test('the gap outlasts a restart, a fail-over and the loss of the survivor [long]', () =>
  recoverStale({
    async after(cluster) {
      for (const machine of cluster.machines) machine.kill({ keepUnsynced: false }, 500, 'crashes')
      await write(cluster.client, 'new', 1)
      await untilCaughtUp(cluster)
      await cluster.until(
        async () => (await cluster.admin.describeCluster()).underReplicated === 0,
        200_000,
      )
      cluster.machine(0).powerOff()
      await write(cluster.client, 'new', 1)
      assert.deepEqual(await read(cluster.client), WHOLE)
    },
  }))

test('retention removes the gap with the records before it [long]', () =>
  recoverStale({
    async after(cluster) {
      const { admin } = cluster
      await admin.resumeCollection()
      await admin.alterTopic('t', { retentionMs: 5000 })
      await cluster.until(async () => (await read(cluster.client)).length === 0)
      await admin.alterTopic('t', { retentionMs: -1 })
      await write(cluster.client, 'new', 2)
      assert.deepEqual(await read(cluster.client), NEW)
    },
  }))

test('compaction keeps the gap and the latest value on each side [long]', () =>
  recoverStale({
    policy: { cleanupPolicy: 'compact' },
    async after({ admin, client }) {
      await write(client, 'new', 2)
      await admin.compactTopic('t')
      assert.deepEqual(await read(client), [OLD[1], lostFrom(2), NEW[1]])
    },
  }))

test('tiering, a backup and a restore keep the gap [long]', () =>
  recoverStale({
    policy: { segmentEntries: 3, remoteStorage: 'enabled' },
    // The lost brokers upload their own, longer version of the survivor's open segment.
    unseen: ({ admin }) => admin.backup(),
    async after(cluster) {
      const { admin, client } = cluster
      await write(client, 'new', 2)
      await admin.resumeCollection()
      assert.equal((await admin.backup()).isConsistent, true)
      await admin.alterTopic('t', { localRetentionMs: 0 })
      await cluster.until(
        async () => (await admin.describeTopic('t')).ranges[0]?.segments[0]?.replicas.length === 0,
      )
      await admin.restore({ topic: 't', newName: 'copy' })
      for (const topic of ['t', 'copy']) assert.deepEqual(await read(client, {}, topic), WHOLE)
      const [earlier] = await admin.listBackups()
      await admin.restore({ backupId: earlier?.id ?? '', topic: 't', newName: 'earlier' })
      assert.equal((await read(client, {}, 'earlier')).length, 10)
    },
  }))

test('offsets are not reused after a split and added partitions that the survivor missed [long]', () =>
  recoverStale({
    policy: { partitions: 2, ranges: 1 },
    async unseen({ admin, client }) {
      await admin.splitRange('t', 0)
      await admin.addPartitions('t', 3)
      for (const partition of [1, 2]) await write(client, 'unseen', 2, partition)
    },
    async after(cluster) {
      const { admin } = cluster
      const client = cluster.connect()
      await admin.splitRange('t', 0)
      await admin.addPartitions('t', 3)
      for (const partition of [0, 1, 2]) await write(client, 'new', 2, partition)
      const news = [`${GAP} new`, `${GAP + 1} new`]
      assert.deepEqual(await read(client, { partitions: [0] }), WHOLE)
      assert.deepEqual(await read(client, { partitions: [1] }), [`lost 0 to ${GAP}`, ...news])
      assert.deepEqual(await read(client, { partitions: [2] }), news)
    },
  }))

test('transactions before the gap keep their outcome, and one that was open is aborted [long]', () =>
  recoverStale({
    async seen({ client }) {
      const producer = client.producer({ transactionalId: 'clerk', transactionTimeoutMs: 120_000 })
      await producer.transaction((tx) => tx.send({ topic: 't', value: 'committed' }))
      const aborted = producer.transaction(async (tx) => {
        await tx.send({ topic: 't', value: 'aborted' })
        throw new Error('abort')
      })
      await assert.rejects(aborted, /abort/)
      await new Promise((resolve) => {
        void producer.transaction(async (tx) => {
          resolve(await tx.send({ topic: 't', value: 'open' }))
          await new Promise(() => {})
        })
      })
    },
    async after({ client }) {
      const producer = client.producer({ transactionalId: 'clerk' })
      await producer.transaction((tx) => tx.send({ topic: 't', value: 'next' }))
      assert.deepEqual(await read(client), [
        '0 committed',
        `lost 5 to ${GAP + 5}`,
        `${GAP + 6} next`,
      ])
    },
  }))

test('a running producer fails one send whose outcome it cannot tell, and then goes on [long]', () => {
  let send = (_value: string): Promise<unknown> => assert.fail('not started')
  return recoverStale({
    async seen({ client }) {
      const producer = client.producer({ deliveryTimeoutMs: 120_000 })
      send = (value) => producer.send({ topic: 't', value })
      for (let i = 0; i < 2; i++) await send('old')
    },
    unseen: () => send('unseen'),
    async after({ client }) {
      // Its first attempt goes to a connection that died with the lost brokers.
      await assert.rejects(send('in doubt'), { code: 'OUT_OF_ORDER_SEQUENCE' })
      for (let i = 0; i < 2; i++) await send('new')
      assert.deepEqual(await read(client), WHOLE)
    },
  })
})
