// The longest names and ids and the largest batches, on a real disk and in a file object store,
// through a flush, a restart, a backup, a restore and a deletion.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { Kafka, logLevel } from 'kafkajs'
import { EastGuard, type ProducerRecord, type TopicPolicy } from '../../../src/index.ts'
import { ROOT_BYTES_MAX } from '../../../src/io/disk/file-disk.ts'
import { RECORD_HEADERS_MAX } from '../../../src/model/batch/decode.ts'
import { MEMBER_NAME_MAX } from '../../../src/model/group/membership.ts'
import { GROUP_NAME_MAX } from '../../../src/model/group/name.ts'
import { COMMIT_METADATA_BYTES_MAX } from '../../../src/model/group/offsets.ts'
import { BATCH_BYTES_MAX } from '../../../src/model/limits.ts'
import { PARTITIONS_MAX } from '../../../src/model/topic/policy.ts'
import { freePort, spawnBroker } from '../../support/broker-process.ts'
import { deepPath, tempDir } from '../../support/temp-dir.ts'
import { within } from '../../support/time.ts'

/** The most bytes that a UTF-16 code unit takes in UTF-8. */
const wide = (length: number): string => '€'.repeat(length)
const longest = (end: string): string => end.padStart(249, 'n')

const PASSWORD = wide(1024)
/** A user name has 128 code points, and this letter takes four bytes. */
const USER = '𠀀'.repeat(128)
const OIDC_USER = `oidc:${'😀'.repeat(255)}`
const GRANTED = wide(255)
const GROUP = wide(GROUP_NAME_MAX)
const KAFKA_GROUP = '😀'.repeat(GROUP_NAME_MAX / 2)
const METADATA = '😀'.repeat(COMMIT_METADATA_BYTES_MAX / 4)
const TRANSACTIONAL_ID = wide(512)
const PRODUCER_NAME = wide(250)
/** The batch header, and what the SDK reserves for the other fields of a record. */
const BATCH_OVERHEAD_BYTES = 88
const LARGEST = randomBytes(BATCH_BYTES_MAX - BATCH_OVERHEAD_BYTES)
const BULK = { value: randomBytes(100_000) }
const SMALL = longest('small')

interface Sample {
  readonly policy?: Partial<TopicPolicy>
  readonly record: Omit<ProducerRecord, 'topic'>
}

const TOPICS: Readonly<Record<string, Sample>> = {
  ['f'.repeat(222)]: { record: BULK },
  ['s'.repeat(223)]: { record: BULK },
  [SMALL]: { record: { value: 'small' } },
  [longest('a')]: { record: BULK },
  [longest('A')]: { record: { value: randomBytes(100_000) } },
  ['.'.repeat(249)]: { policy: { remoteStorage: 'enabled' }, record: BULK },
  [longest('value')]: { policy: { segmentBytes: 64 * 1024 }, record: { value: LARGEST } },
  [longest('key')]: {
    policy: { cleanupPolicy: 'compact' },
    record: { key: LARGEST, value: new Uint8Array(0) },
  },
  [longest('headers')]: {
    policy: { cleanupPolicy: 'compact' },
    record: {
      key: 'k',
      value: 'v',
      headers: Array.from({ length: RECORD_HEADERS_MAX }, () => ({ key: wide(9), value: 'h' })),
    },
  },
  // Its range state is too large for the staging log, so it has the longest file names.
  [longest('partitions')]: {
    policy: { partitions: PARTITIONS_MAX, segmentEntries: 1 },
    record: { ...BULK, partition: PARTITIONS_MAX - 1, timestamp: 8_640_000_000_000_000 },
  },
}

interface Running {
  readonly seeds: string[]
  readonly client: EastGuard
  readonly kafka: Kafka
}

function dataDirIn(dir: string): string {
  return deepPath(dir, ROOT_BYTES_MAX)
}

function storeIn(dir: string): string {
  return pathToFileURL(join(dir, 's'.repeat(255))).href
}

async function withBroker(
  dir: string,
  signal: 'SIGTERM' | 'SIGKILL',
  body: (running: Running) => Promise<void>,
): Promise<void> {
  mkdirSync(new URL(storeIn(dir)), { recursive: true })
  writeFileSync(join(dir, 'password'), PASSWORD)
  const kafkaPort = await freePort()
  const flags = [
    '--metadata-shards=2',
    '--auth=optional',
    `--admin-password-file=${join(dir, 'password')}`,
    `--object-store-url=${storeIn(dir)}`,
    `--kafka-port=${kafkaPort}`,
    '--kafka-initial-rebalance-delay-ms=0',
  ]
  const broker = await spawnBroker({ dataDir: dataDirIn(dir), flags })
  try {
    await broker.ready(60_000)
    const seeds = [`127.0.0.1:${broker.port}`]
    await using client = new EastGuard({
      seeds,
      credentials: { user: 'admin', password: PASSWORD },
    })
    const brokers = [`127.0.0.1:${kafkaPort}`]
    const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING, connectionTimeout: 30_000 })
    await body({ seeds, client, kafka })
  } finally {
    broker.child.kill(signal)
    await broker.exited
  }
  assert.equal(await broker.exited, signal === 'SIGTERM' ? 0 : signal, broker.log())
  assert.equal(broker.log().match(/^.*"level":"error".*/gm), null)
}

async function writeRecords({ client }: Running): Promise<void> {
  await using producer = client.producer({ maxBatchBytes: BATCH_BYTES_MAX })
  for (const [topic, { policy, record }] of Object.entries(TOPICS)) {
    const common = { partitions: 1, maxMessageBytes: BATCH_BYTES_MAX, retentionMs: -1 }
    await client.admin().createTopic(topic, { policy: { ...common, ...policy } })
    await producer.send({ topic, ...record })
  }
  const tooLarge = new Uint8Array(LARGEST.length + 1)
  await assert.rejects(producer.send({ topic: longest('value'), value: tooLarge }), {
    code: 'RECORD_TOO_LARGE',
  })
}

async function writeNames({ client, kafka }: Running): Promise<void> {
  const access = client.access()
  await access.createUser(OIDC_USER)
  await access.createUser(USER, PASSWORD)
  await access.createToken(USER, { label: wide(255) })
  await access.grant(USER, [
    { operation: 'consume', resource: 'topic', name: SMALL },
    { operation: 'consume', resource: 'group', name: GRANTED, prefix: true },
  ])
  await access.grant('admin', [
    { operation: 'produce', resource: 'transactional-id', name: GRANTED, prefix: true },
  ])
  const instanceId = wide(MEMBER_NAME_MAX)
  await using member = client.consumer({ topic: SMALL, group: GROUP, instanceId, stopAtEnd: true })
  for await (const _ of member);
  await member.close({ leaveGroup: true })
  const consumer = kafka.consumer({ groupId: KAFKA_GROUP, maxWaitTimeInMs: 100 })
  await consumer.subscribe({ topic: SMALL })
  await consumer.run({ autoCommit: false, eachMessage: () => Promise.resolve() })
  await consumer.commitOffsets([{ topic: SMALL, partition: 0, offset: '1', metadata: METADATA }])
  await consumer.disconnect()
  await client.admin().createTopic(longest('ids'), { policy: { partitions: 1 } })
}

/** Each call adds two records. */
async function writeWithIds({ client }: Running): Promise<void> {
  const record = { topic: longest('ids'), value: 'v' }
  await using transactional = client.producer({ transactionalId: TRANSACTIONAL_ID })
  await transactional.transaction((tx) => tx.send(record))
  await using named = client.producer({ name: PRODUCER_NAME })
  await named.send(record)
}

async function readAll(client: EastGuard, topic: string, partition: number = 0) {
  const records = []
  for await (const record of client.consumer({ topic, partitions: [partition], stopAtEnd: true }))
    records.push(record)
  return records
}

async function verify({ seeds, client, kafka }: Running, recordsWithIds: number): Promise<void> {
  const same = (read: Uint8Array | null | undefined, sent: string | Uint8Array | null = null) =>
    sent === null ? read === null : Buffer.from(sent).equals(read ?? Buffer.of(0))
  for (const [topic, { record: sent }] of Object.entries(TOPICS)) {
    const [read, ...more] = await readAll(client, topic, sent.partition)
    assert.ok(same(read?.key, sent.key) && same(read?.value, sent.value), topic)
    const headers = Array.isArray(sent.headers) ? sent.headers.length : 0
    assert.deepEqual([read?.headers.length, more.length], [headers, 0], topic)
  }
  assert.equal((await readAll(client, longest('ids'))).length, recordsWithIds)
  await using user = new EastGuard({ seeds, credentials: { user: USER, password: PASSWORD } })
  assert.equal((await readAll(user, SMALL)).length, 1)
  assert.equal((await user.admin().describeGroup(GROUP)).partitions[0]?.committed, 1)
  assert.ok((await client.access().listUsers()).some(({ name }) => name === OIDC_USER))
  const admin = kafka.admin()
  const [offsets] = await admin.fetchOffsets({ groupId: KAFKA_GROUP, topics: [SMALL] })
  await admin.disconnect()
  assert.deepEqual(offsets?.partitions, [{ partition: 0, offset: '1', metadata: METADATA }])
}

function topicBytesIn(dir: string): number {
  const topics = join(dataDirIn(dir), 'topics')
  return readdirSync(topics, { recursive: true, encoding: 'utf8' })
    .map((path) => statSync(join(topics, path), { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, size) => sum + size, 0)
}

test('names, ids and batches at their limits survive a flush, a restart, a backup and a restore [long]', async () => {
  const [first, second] = [tempDir('edges'), tempDir('edges')]
  await withBroker(first, 'SIGKILL', async (running) => {
    await writeRecords(running)
    await writeNames(running)
    await writeWithIds(running)
  })
  await withBroker(first, 'SIGTERM', async (running) => {
    await verify(running, 2)
    await writeWithIds(running)
    const admin = running.client.admin()
    for (const name of ['key', 'headers']) await admin.compactTopic(longest(name))
    await admin.backup()
  })
  assert.ok(topicBytesIn(first) > 2 * LARGEST.length)
  await withBroker(first, 'SIGKILL', async (running) => {
    await verify(running, 4)
    for (const topic of Object.keys(TOPICS)) await running.client.admin().deleteTopic(topic)
    const topics = join(dataDirIn(first), 'topics')
    const isLeft = (name: string): boolean => name.length > 200
    // The topic with the ids stays, and may be in a pack.
    await within(60_000, 'the files go', () => readdirSync(topics).filter(isLeft).length <= 1)
    assert.ok(topicBytesIn(first) < 1_000_000)
  })
  await withBroker(second, 'SIGTERM', async (running) => {
    await running.client.admin().restore({ from: storeIn(first) })
    await verify(running, 4)
  })
  await withBroker(second, 'SIGTERM', (running) => verify(running, 4))
})
