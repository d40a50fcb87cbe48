// The full-stop upgrade of a cluster of 0.4.0 that is set up as docs/operate/deploy.md says, has
// been in use, and has clients waiting for it.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { Kafka, logLevel, Partitioners, type Transaction } from 'kafkajs'
import { CAPABILITIES } from '../../src/broker/capabilities.ts'
import { EastGuard } from '../../src/index.ts'
import { ADMIN, addService, CA, Deployment, loginAs, SERVICE } from '../support/deployment.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { repeating } from '../support/repeating.ts'
import { pause, within } from '../support/time.ts'
import { retry } from '../system/clients/matrix/recipes/kafkajs.ts'
import { buildCommit, load, type Sdk } from './checkout.ts'
import { contentsOf, put } from './features.ts'
import { untilWaitingForOne } from './full-stop.ts'
import { forceSnapshots } from './metadata-snapshots.ts'
import { POLICY, verify, write } from './records.ts'

const RELEASE_0_4_0 = 'fadab09'
const FLAGS = [SMALL_WAL, '--metadata-shards=2', '--retention-check-ms=1s']
const NEEDS = { topics: ['orders', 'ledger'], transactionalIds: ['teller-*'] }
const WAIT_MS = 60_000
const CLIENTS = 80
/** Each of these records has a segment of its own. */
const HISTORY = 300
const LIMIT_BYTES = 2 ** 20
const VALUE_BYTES = 2 ** 15
/** Three times the limit. */
const FILL = (3 * LIMIT_BYTES) / VALUE_BYTES

async function valuesOf(client: EastGuard, topic: string): Promise<string[]> {
  const values = []
  const options = { topic, stopAtEnd: true, onOpenTransaction: 'stop' } as const
  for await (const { value } of client.consumer(options)) values.push(String(value).trimEnd())
  return values
}

async function logStartOf(client: EastGuard, topic: string): Promise<number> {
  return (await client.admin().describeTopic(topic)).logStartOffsets[0] ?? assert.fail()
}

/** Writes records whose value is their offset, until retention has deleted some of them. */
async function overfill(client: EastGuard, from: number): Promise<void> {
  await using producer = client.producer({ codec: 'none' })
  for (let n = from; n < from + FILL; n++)
    await producer.send({ topic: 'limited', value: String(n).padEnd(VALUE_BYTES) })
  await within(WAIT_MS, 'retention', async () => (await logStartOf(client, 'limited')) > from)
}

async function fillTopics(client: EastGuard): Promise<void> {
  const admin = client.admin()
  for (const [topic, own] of Object.entries({
    history: { segmentEntries: 1 },
    split: {},
    limited: { partitions: 1, retentionBytes: LIMIT_BYTES },
    compacted: { partitions: 1, cleanupPolicy: 'compact' as const },
    ledger: { partitions: 1 },
    orders: { partitions: 8 },
  }))
    await admin.createTopic(topic, { policy: { ...POLICY, replicationFactor: 3, ...own } })
  await write(client, 'history', 0, HISTORY)
  await write(client, 'split', 0, 10)
  await admin.splitRange('split', 0)
  await write(client, 'split', 10, 20)
  await put(client, 'a=1 b=1 a=2 c=1 b')
  await admin.compactTopic('compacted')
  await overfill(client, 0)
}

async function openTransaction(kafka: Kafka, transactionalId: string): Promise<Transaction> {
  const producer = kafka.producer({
    transactionalId,
    transactionTimeout: 600_000,
    createPartitioner: Partitioners.DefaultPartitioner,
  })
  after(() => producer.disconnect())
  await producer.connect()
  const transaction = await producer.transaction()
  await transaction.send({ topic: 'ledger', messages: [{ value: transactionalId }] })
  return transaction
}

/** A client that writes four records a second to `orders`. A failed send fails the test. */
function startWriter(seeds: readonly string[], key: string) {
  const warnings: string[] = []
  const note = (message: string): void => void warnings.push(message)
  const log = { debug() {}, info() {}, warn: note, error: note }
  const client = new EastGuard({ ...SERVICE, seeds, log })
  after(() => client.close({ timeoutMs: 1000 }))
  const producer = client.producer()
  const acknowledged: string[] = []
  const stop = repeating(async (round) => {
    const value = `${key} ${round}`
    await producer.send({ topic: 'orders', key, value })
    acknowledged.push(value)
    await pause(250)
  })
  return { key, acknowledged, warnings, stop }
}

test('three killed brokers of 0.4.0 with TLS and logins are upgraded while clients wait', async (t) => {
  const release = buildCommit(RELEASE_0_4_0)
  const cluster = await LocalCluster.make({
    deployment: new Deployment(),
    flags: FLAGS,
    kafka: true,
    program: join(release, 'build/bin/eastguard.js'),
  })
  after(() => cluster.close())
  const [a, b, c] = [await cluster.add(), await cluster.add(), await cluster.add()]
  const { seeds } = cluster
  const kafkaAs = (user: string): Kafka =>
    new Kafka({
      brokers: cluster.brokers.map(({ kafkaPort }) => `127.0.0.1:${kafkaPort}`),
      ...loginAs(user).kafkajs,
      logLevel: logLevel.NOTHING,
      connectionTimeout: 30_000,
      retry,
    })

  const { EastGuard: OldClient } = await load<Sdk>(release, 'build/src/index.js')
  await using old = new OldClient({ ...ADMIN, seeds })
  await within(WAIT_MS, 'every broker votes in both shards', async () => {
    const { brokers } = await old.admin().describeCluster()
    return brokers.filter(({ shards }) => shards === 2).length === 3
  })
  await addService(seeds, 'service', NEEDS, OldClient)
  await fillTopics(old)
  const { backupId } = await old.admin().backup()
  await forceSnapshots(kafkaAs('admin'), a.dataDir)
  // These are in neither the backup nor the snapshots.
  await write(old, 'history', HISTORY, HISTORY + 10)
  await put(old, 'c=2')
  const resumed = await openTransaction(kafkaAs('service'), 'teller-resumed')
  await openTransaction(kafkaAs('service'), 'teller-abandoned')
  const logStart = await logStartOf(old, 'limited')
  await old.close()
  await Promise.all(cluster.brokers.map((broker) => broker.end('SIGKILL')))

  const upgrade = async (broker: LocalBroker) => {
    broker.program = undefined
    await cluster.start(broker)
    return broker.process ?? assert.fail()
  }
  await untilWaitingForOne([await upgrade(a), await upgrade(b)], CA)
  const writers = Array.from({ length: CLIENTS }, (_, i) => startWriter(seeds, `client-${i}`))
  const allWrite = (): Promise<unknown> => {
    const targets = writers.map(({ acknowledged }) => acknowledged.length + 3)
    return within(WAIT_MS, 'every client writes', () =>
      writers.every(({ acknowledged }, i) => acknowledged.length >= (targets[i] ?? 0)),
    )
  }
  await within(WAIT_MS, 'every client has retried for some seconds', () =>
    writers.every(({ warnings }) => warnings.some((text) => text.includes('still retrying'))),
  )
  assert.deepEqual(
    writers.flatMap(({ acknowledged }) => acknowledged),
    [],
  )
  await upgrade(c)
  await allWrite()
  await cluster.until('the cluster settles', WAIT_MS)
  await using client = cluster.connect()
  await using service = new EastGuard({ ...SERVICE, seeds })
  const admin = client.admin()
  assert.equal((await admin.describeUpgrade()).featureLevel, CAPABILITIES.featureLevel)

  const verifyLimited = async (topic: string, leastStart: number, end: number): Promise<void> => {
    const offsets = (await valuesOf(client, topic)).map(Number)
    const start = offsets[0] ?? end
    assert.ok(start >= leastStart && (end - start) * VALUE_BYTES >= LIMIT_BYTES, `from ${start}`)
    assert.deepEqual(
      offsets,
      Array.from({ length: end - start }, (_, i) => start + i),
    )
  }

  await t.test('logins and grants are still enforced', async () => {
    await assert.rejects(valuesOf(service, 'history'), { code: 'NOT_AUTHORIZED' })
    const credentials = { user: 'service', password: 'not the password' }
    await using stranger = new EastGuard({ ...SERVICE, seeds, credentials })
    await assert.rejects(valuesOf(stranger, 'orders'), { code: 'AUTHENTICATION_FAILED' })
  })

  await t.test('the topics have their records, segments and ranges', async () => {
    await verify(client, 'history', HISTORY + 10)
    const { ranges } = await admin.describeTopic('history')
    const sealed = ranges
      .flatMap(({ segments }) => segments)
      .filter(({ state }) => state === 'sealed')
    assert.ok(sealed.length >= HISTORY, `${sealed.length} sealed segments`)
    await verify(client, 'split', 20)
    assert.equal((await admin.describeTopic('split')).ranges[0]?.children.length, 2)
    assert.equal(await contentsOf(client, 'compacted'), '2:a=2 3:c=1 4:b=undefined 5:c=2')
    await verifyLimited('limited', logStart, FILL)
  })

  await t.test('open transactions hold readers back, and can commit or be aborted', async () => {
    // Only the service has a grant on these ids.
    const open = async () =>
      (await service.admin().listTransactions()).map(({ transactionalId }) => transactionalId)
    assert.deepEqual(await open(), ['teller-abandoned', 'teller-resumed'])
    await service.producer().send({ topic: 'ledger', value: 'plain' })
    assert.deepEqual(await valuesOf(service, 'ledger'), [])
    await resumed.commit()
    await service.producer({ transactionalId: 'teller-abandoned' }).init()
    await within(WAIT_MS, 'both end', async () => (await open()).length === 0)
    assert.deepEqual(await valuesOf(service, 'ledger'), ['teller-resumed', 'plain'])
  })

  await t.test('the backup of 0.4.0 is restored beside the originals', async () => {
    for (const topic of ['history', 'split', 'compacted', 'limited'])
      await admin.restore({ backupId, topic, newName: `${topic}-copy` })
    await verify(client, 'history', HISTORY, 'history-copy')
    await verify(client, 'split', 20, 'split-copy')
    assert.equal(await contentsOf(client, 'compacted-copy'), '2:a=2 3:c=1 4:b=undefined')
    await verifyLimited('limited-copy', 1, FILL)
  })

  await t.test(
    'writes and retention survive the loss of a leader, and compaction resumes on its return',
    async () => {
      const { brokers } = await cluster.until('the cluster settles', WAIT_MS)
      const { ranges } = await admin.describeTopic('orders')
      const leader = ranges.find(({ state }) => state === 'active')?.segments.at(-1)?.replicas[0]
      const name = brokers.find(({ nodeId }) => nodeId === leader)?.displayName
      const victim = cluster.brokers.find((each) => each.name === name) ?? assert.fail()
      await victim.end('SIGKILL')
      await allWrite()
      await write(client, 'history', HISTORY + 10, HISTORY + 20)
      await verify(client, 'history', HISTORY + 20)
      await write(client, 'split', 20, 30)
      await verify(client, 'split', 30)
      await put(client, 'a=3')
      await overfill(client, FILL)
      await verifyLimited('limited', FILL, 2 * FILL)
      assert.deepEqual(await valuesOf(service, 'ledger'), ['teller-resumed', 'plain'])
      // Compaction needs as many live brokers as the topic has replicas.
      await cluster.start(victim)
      await cluster.until('the cluster settles', WAIT_MS)
      await admin.compactTopic('compacted')
      assert.equal(await contentsOf(client, 'compacted'), '4:b=undefined 5:c=2 6:a=3')
    },
  )

  await t.test('each acknowledged record of the clients is stored once, in order', async () => {
    await Promise.all(writers.map(({ stop }) => stop()))
    const stored = await valuesOf(service, 'orders')
    for (const { key, acknowledged } of writers)
      assert.deepEqual(
        stored.filter((value) => value.startsWith(`${key} `)),
        acknowledged,
      )
    t.diagnostic(`${stored.length} records`)
  })
})
