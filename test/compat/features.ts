// A data directory with groups, users, a pipeline, and a split and a compacted topic. The fixtures
// contain these names and values, so do not change them.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import type { EastGuard } from '../../src/index.ts'
import { type BrokerProcess, freePort } from '../support/broker-process.ts'
import { within } from '../support/time.ts'
import { load, type Sdk, withBroker } from './checkout.ts'
import { tempDir } from './fixtures.ts'
import { forceSnapshots } from './metadata-snapshots.ts'
import { POLICY, write } from './records.ts'

export const FEATURES = 'features.json.gz'
export const PASSWORD = 'correct horse'

export interface SecuredBroker {
  readonly seeds: [string]
  /** Logged in as `admin`. */
  readonly client: EastGuard
  readonly kafka: Kafka
  readonly kafkaPort: number
  readonly passwordFile: string
  readonly process: BrokerProcess
}

/** Like `withBroker`, with users, the Kafka listener and the HTTP API. */
export async function withSecuredBroker<T>(
  root: string,
  dir: string,
  signal: 'SIGTERM' | 'SIGKILL',
  body: (broker: SecuredBroker) => Promise<T>,
): Promise<T> {
  const sdk = await load<Sdk>(root, 'build/src/index.js')
  const passwordFile = join(tempDir(), 'password')
  writeFileSync(passwordFile, PASSWORD)
  const kafkaPort = await freePort()
  const flags = [
    '--auth=required',
    `--admin-password-file=${passwordFile}`,
    `--kafka-port=${kafkaPort}`,
    '--kafka-initial-rebalance-delay-ms=0',
    '--http-api=true',
  ]
  const run = async (seeds: [string], process: BrokerProcess): Promise<T> => {
    await using client = new sdk.EastGuard({
      seeds,
      credentials: { user: 'admin', password: PASSWORD },
    })
    const kafka = new Kafka({
      brokers: [`127.0.0.1:${kafkaPort}`],
      sasl: { mechanism: 'scram-sha-256', username: 'admin', password: PASSWORD },
      logLevel: logLevel.NOTHING,
      connectionTimeout: 30_000,
    })
    return await body({ seeds, client, kafka, kafkaPort, passwordFile, process })
  }
  return await withBroker(root, dir, signal, run, flags)
}

/** Writes `key=value` pairs. A bare key is a tombstone. */
export async function put(client: EastGuard, pairs: string): Promise<void> {
  await using producer = client.producer()
  for (const pair of pairs.split(' ')) {
    const [key = '', value = null] = pair.split('=')
    await producer.send({ topic: 'compacted', key, value })
  }
}

export async function contentsOf(client: EastGuard, topic: string): Promise<string> {
  const pairs: string[] = []
  for await (const { offset, key, value } of client.consumer({ topic, stopAtEnd: true }))
    pairs.push(`${offset}:${key?.toString()}=${value?.toString()}`)
  return pairs.join(' ')
}

/** Reads and commits `count` records of the topic `compacted`, and returns their offsets. */
export async function readAsGroup(
  client: EastGuard,
  group: string,
  count: number,
): Promise<number[]> {
  await using consumer = client.consumer({ topic: 'compacted', group, autoCommit: false })
  const offsets: number[] = []
  for await (const { offset } of consumer) {
    if (offsets.push(offset) < count) continue
    await consumer.commit()
    break
  }
  return offsets
}

/** The same for a Kafka group. */
export async function readAsKafkaGroup(
  kafka: Kafka,
  groupId: string,
  count: number,
): Promise<number[]> {
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 })
  const offsets: number[] = []
  await consumer.subscribe({ topic: 'compacted', fromBeginning: true })
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ message }) => void offsets.push(Number(message.offset)),
  })
  await within(30_000, 'the Kafka group reads', () => offsets.length >= count)
  const offset = String((offsets[count - 1] ?? 0) + 1)
  await consumer.commitOffsets([{ topic: 'compacted', partition: 0, offset, metadata: 'note' }])
  await consumer.disconnect()
  return offsets.slice(0, count)
}

/** Copies the topic `compacted` until the pipeline's group has committed `end`. */
export async function runPipeline(client: EastGuard, end: number): Promise<void> {
  const pipeline = client.pipeline({
    input: { group: 'pipeline', topic: 'compacted' },
    output: { topic: 'copied' },
    transform: ({ key, value }) => ({ key, value }),
  })
  const running = pipeline.run()
  await within(30_000, 'the pipeline ends', async () => {
    const group = await client
      .admin()
      .describeGroup('pipeline')
      .catch(() => undefined)
    return group?.partitions[0]?.committed === end
  })
  await pipeline.close()
  await running
}

/** The state of the first run ends up in snapshots. That of the second is left in the logs. */
export async function writeFeatures(root: string): Promise<string> {
  const dir = tempDir()
  await withSecuredBroker(root, dir, 'SIGTERM', async ({ client, kafka }) => {
    const admin = client.admin()
    const access = client.access()
    await access.createUser('app', PASSWORD)
    await access.grant('app', [{ operation: 'consume', resource: 'topic', name: 'split' }])
    await access.createToken('app')

    await admin.createTopic('split', { policy: POLICY })
    await write(client, 'split', 0, 10)
    const [left, right] = await admin.splitRange('split', 0)
    await write(client, 'split', 10, 20)
    await admin.mergeRanges('split', left.range, right.range)

    const keptMs = Number.MAX_SAFE_INTEGER
    await admin.createTopic('compacted', {
      policy: { partitions: 1, cleanupPolicy: 'compact', deleteRetentionMs: keptMs },
    })
    await admin.createTopic('copied', { policy: { partitions: 1, retentionMs: -1 } })
    await put(client, 'a=1 b=1 a=2 c=1 b')
    await admin.compactTopic('compacted')
    await readAsGroup(client, 'native', 1)
    await readAsKafkaGroup(kafka, 'kafka', 1)
    await runPipeline(client, 5)
    await forceSnapshots(kafka, dir)
  })
  await withSecuredBroker(root, dir, 'SIGKILL', async ({ client }) => {
    const admin = client.admin()
    await client.access().createUser('late', PASSWORD)
    await admin.splitRange('split', 3)
    await write(client, 'split', 20, 30)
    await put(client, 'd=1 d=2')
    await admin.compactTopic('compacted')
    await put(client, 'e=1')
    await readAsGroup(client, 'late', 2)
  })
  return dir
}
