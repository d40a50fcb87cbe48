// Upgrades three broker processes from the previous release under load, with rollbacks. That
// release is built from git, and its SDK shares the load and the native group with the current one.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { Kafka, logLevel } from 'kafkajs'
import { CAPABILITIES } from '../../src/broker/capabilities.ts'
import { EastGuard } from '../../src/index.ts'
import { metricsOf } from '../support/broker-process.ts'
import { ADMIN, CA, Deployment, loginAs, SERVICE } from '../support/deployment.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { pause, within } from '../support/time.ts'
import { retry } from '../system/clients/matrix/recipes/kafkajs.ts'
import { buildCommit, load as loadModule, PREVIOUS_RELEASE, type Sdk } from './checkout.ts'
import { ExactlyOnceWriter } from './exactly-once-writer.ts'
import { MovingWriter } from './moving-writer.ts'
import {
  COMPACTED,
  LIMIT_BYTES,
  LIMITED,
  LOAD_NEEDS,
  Load,
  TRANSACTIONAL_IDS,
} from './upgrade-load.ts'

const FLAGS = [
  SMALL_WAL,
  '--metadata-shards=8',
  '--retention-check-ms=1s',
  '--upgrade-finalization=manual',
]
/** The older release stops at the feature level, or at the first command that it cannot read. */
const REFUSAL = /supports only level \d|metadata shard \d+ cannot be read/

async function featureLevelAt({ httpPort }: LocalBroker): Promise<number> {
  const text = await metricsOf('127.0.0.1', httpPort, CA)
  return Number(/^eastguard_feature_level(?:\{.*\})? (\d+)/m.exec(text)?.[1])
}

function isConnectionError(error: unknown, { kafkaPort }: LocalBroker): boolean {
  const { name, broker } = error as { name?: string; broker?: string }
  return name === 'KafkaJSConnectionError' && broker === `127.0.0.1:${kafkaPort}`
}

const { version, commit, level: oldLevel } = PREVIOUS_RELEASE

test(`a rolling upgrade from ${version} with a rollback loses and skips no record`, async (t) => {
  const release = buildCommit(commit)
  const previous = join(release, 'build/bin/eastguard.js')
  const old = await loadModule<Sdk>(release, 'build/src/index.js')
  const deployment = new Deployment({ ...LOAD_NEEDS, transactionalIds: TRANSACTIONAL_IDS })
  const cluster = await LocalCluster.form({
    deployment,
    brokers: 3,
    flags: FLAGS,
    kafka: true,
    program: previous,
  })
  const [a, b, c] = cluster.brokers as [LocalBroker, LocalBroker, LocalBroker]
  const load = new Load()
  const moving = new MovingWriter()
  const writers = [new ExactlyOnceWriter('idempotent'), new ExactlyOnceWriter('transactional')]
  const oldClient = new old.EastGuard({ ...ADMIN, seeds: cluster.seeds })
  const client = new EastGuard({ ...ADMIN, seeds: cluster.seeds })
  const service = { ...SERVICE, seeds: cluster.seeds }
  const services = { old: new old.EastGuard(service), new: new EastGuard(service) }
  t.after(async () => {
    await Promise.allSettled([load.close(), moving.stop(), ...writers.map((each) => each.stop())])
    await Promise.allSettled(
      [client, oldClient, services.old, services.new].map((each) => each.close()),
    )
    await cluster.close()
  })
  const admin = client.admin()

  const restart = async (broker: LocalBroker, program: string | undefined) => {
    assert.equal(await broker.end('SIGTERM'), 0)
    broker.program = program
    await cluster.start(broker)
    await broker.ready()
    await cluster.until('the cluster settles', 120_000)
    await load.progress(4000)
    for (const { failure } of writers) if (failure !== undefined) throw failure
    for (const one of cluster.brokers) assert.equal(await featureLevelAt(one), oldLevel, one.name)
    t.diagnostic(
      `${broker.name} runs ${program === undefined ? 'this build' : version}; ${load.written.length} records; ${moving.report()}`,
    )
  }

  const transactional = services.new.producer({ transactionalId: 'transfers' })
  const transact = (value: string) =>
    transactional.transaction(async (tx) => {
      await tx.send({ topic: 'transfers', value })
      assert.notEqual(value, 'aborted')
    })
  await oldClient
    .admin()
    .createTopic('transfers', { policy: { partitions: 1, rangeMode: 'fixed' } })
  await transact('early')

  const shape = { partitions: 4, replicationFactor: 3, segmentBytes: 256 * 1024 }
  await oldClient
    .admin()
    .createTopic(LIMITED, { policy: { ...shape, retentionBytes: LIMIT_BYTES } })
  await oldClient.admin().createTopic(COMPACTED, {
    policy: { ...shape, cleanupPolicy: 'compact', segmentMs: 2000, minCleanableRatio: 0.05 },
  })
  const brokers = cluster.brokers.map(({ kafkaPort }) => `127.0.0.1:${kafkaPort}`)
  const kafka = new Kafka({
    ...loginAs('service').kafkajs,
    brokers,
    logLevel: logLevel.NOTHING,
    retry,
  })
  await load.joinKafka(kafka)
  for (const writer of [moving, ...writers]) await writer.start(kafka, oldClient)
  for (const [name, one] of Object.entries(services)) {
    load.joinNative(one)
    load.produce(name, one)
  }
  await within(180_000, 'retention by size begins', async () => {
    await load.progress(1000)
    return (await admin.describeTopic(LIMITED)).logStartOffsets.every((offset) => offset > 0)
  })

  await restart(a, undefined)
  await restart(b, undefined)
  await transact('early')
  for (const topic of [COMPACTED, LIMITED]) await admin.splitRange(topic, 0)
  await admin.compactTopic(COMPACTED)
  await restart(b, previous)
  await restart(c, undefined)
  await restart(b, undefined)
  await restart(a, previous)
  await assert.rejects(admin.finalizeUpgrade(), /runs an earlier release/)
  await restart(a, undefined)
  assert.equal((await admin.finalizeUpgrade()).featureLevel, CAPABILITIES.featureLevel)
  await load.progress(4000)
  for (const writer of writers) writer.mayFailToEnd = () => false
  await admin.alterTopic('transfers', { retentionScope: 'range' })
  await admin.alterTopic(COMPACTED, { maxCompactionLagMs: 4000 })
  await assert.rejects(transact('aborted'), assert.AssertionError)
  await transact('committed')
  const transfers: string[] = []
  for await (const { value } of oldClient.consumer({ topic: 'transfers', stopAtEnd: true }))
    transfers.push(String(value))
  assert.deepEqual(transfers, ['early', 'early', 'committed'])
  await load.progress(4000)

  assert.equal(await c.end('SIGTERM'), 0)
  // The previous release resets connections while it starts, which fails a commit of kafkajs.
  for (const writer of writers) writer.mayFailToEnd = (error) => isConnectionError(error, c)
  c.program = previous
  await cluster.start(c)
  assert.notEqual(await c.ended(), 0)
  assert.match(c.process?.log() ?? '', REFUSAL)
  await load.progress(1000)
  for (const writer of writers) writer.mayFailToEnd = () => false
  c.program = undefined
  await cluster.start(c)
  await c.ready()
  await cluster.until('the cluster settles', 120_000)
  await load.progress(4000)

  await load.stopProducing()
  for (const writer of writers) await writer.stop()
  await pause(4000)
  await load.verify(client)
  for (const writer of [moving, ...writers]) await writer.verify(client)
})
