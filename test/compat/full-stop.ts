// Three brokers of a release before 0.5.0 that were killed together. The fixtures contain these
// names and values, so do not change them.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { EastGuard } from '../../src/index.ts'
import { type BrokerProcess, httpGet } from '../support/broker-process.ts'
import { within } from '../support/time.ts'
import { forceSnapshots, kafkaAt } from './metadata-snapshots.ts'
import { POLICY, verify, write } from './records.ts'
import { newClusterDir, ThreeProcesses } from './three-processes.ts'

export const FULL_STOP = 'full-stop.json.gz'
/** The last two topics are only in the journals and the WALs. */
const RECORDS = { sealed: 50, late: 10, empty: 0 } as const
const REPLICATED = { ...POLICY, replicationFactor: 3 } as const
const PAYMENT = { topic: 'payments', key: 'k', value: 'paid', deduplicationId: 'payment-1' }

export async function writeFullStop(root: string, release: string): Promise<string> {
  const dir = newClusterDir()
  await using brokers = await ThreeProcesses.in(dir)
  const hasSnapshots = release >= '0.2.0'
  // In 0.0.1, only a broker without seeds founds a cluster.
  await brokers.start(root, [1], ({ kafka }) => [
    '--join-seed-nodes=',
    ...(hasSnapshots ? [`--kafka-port=${kafka}`] : []),
  ])
  await brokers.start(root, [2, 3])
  await using client = await brokers.connect(root)
  const admin = client.admin()
  await within(60_000, 'every broker votes in both shards', async () => {
    const { brokers: all } = await admin.describeCluster()
    return all.filter(({ shards }) => shards === 2).length === 3
  })
  await admin.createTopic('sealed', { policy: { ...REPLICATED, segmentEntries: 16 } })
  await write(client, 'sealed', 0, RECORDS.sealed)
  if (release >= '0.1.0') await admin.resetOffsets('g', { offset: 7 }, { topic: 'sealed' })
  if (release >= '0.4.0') {
    const policy = { ...REPLICATED, partitions: 1, deduplicationWindowMs: 86_400_000 }
    await admin.createTopic(PAYMENT.topic, { policy })
    await client.producer().send(PAYMENT)
  }
  if (hasSnapshots) await forceSnapshots(kafkaAt(brokers.kafkaPort), join(dir, 'broker-1'))
  for (const topic of ['late', 'empty', 'deleted'])
    await admin.createTopic(topic, { policy: REPLICATED })
  await admin.deleteTopic('deleted')
  await write(client, 'late', 0, RECORDS.late)
  return dir
}

/** Asserts that the cluster has all that the release stored, and writes to each topic. */
export async function verifyFullStop(client: EastGuard, release: string): Promise<void> {
  const admin = client.admin()
  for (const [topic, count] of Object.entries(RECORDS)) {
    await write(client, topic, count, count + 2)
    await verify(client, topic, count + 2)
  }
  await assert.rejects(admin.describeTopic('deleted'), { code: 'UNKNOWN_TOPIC' })
  if (release >= '0.1.0') {
    const { partitions } = await admin.describeGroup('g')
    assert.deepEqual(
      partitions.map(({ committed }) => committed),
      [7, 7],
    )
  }
  if (release >= '0.4.0') {
    await admin.alterTopic(PAYMENT.topic, { deduplicationMode: 'strict' })
    const { offset, duplicate } = await client.producer().send(PAYMENT)
    assert.deepEqual([offset, duplicate], [0, true])
  }
}

/** Resolves when the log and the readiness probe of each broker name just one that it waits for. */
export async function untilWaitingForOne(
  brokers: readonly BrokerProcess[],
  ca?: string,
): Promise<void> {
  const reason = /needs level 5; waiting for these brokers to start with this release: \d+("|$)/m
  for (const broker of brokers) {
    await within(
      60_000,
      () => broker.log(),
      () => reason.test(broker.log()),
    )
    const response = await httpGet('127.0.0.1', broker.httpPort, '/readyz', ca)
    assert.equal(response.statusCode, 503)
    assert.match(await text(response), reason)
  }
}
