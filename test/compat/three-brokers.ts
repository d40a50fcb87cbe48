// Three brokers that were killed together, with replicated topics and what release 0.5.0 added:
// pending removals, strict ids and group configs. The fixtures contain these names and values, so do
// not change them.

import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { EastGuard } from '../../src/index.ts'
import { ConfigClient, GROUP_RESOURCE, SET } from '../support/kafka/config-client.ts'
import { within } from '../support/time.ts'
import { Connections } from '../system/clients/differential/connection.ts'
import { storeUrlIn } from './level-3.ts'
import { forceSnapshots, kafkaAt } from './metadata-snapshots.ts'
import { POLICY, write } from './records.ts'
import { newClusterDir, ThreeProcesses } from './three-processes.ts'

export const THREE_BROKERS = 'three-brokers.json.gz'
/** The first is in snapshots and the backup, and the second only in the logs. */
export const PHASES = ['early', 'late'] as const
type Phase = (typeof PHASES)[number]
export const RECORDS_PER_PHASE = 20
export const SESSION_TIMEOUT = ['consumer.session.timeout.ms', '60000'] as const
const DAY_MS = 86_400_000
const REPLICATED = { ...POLICY, replicationFactor: 3 } as const

export interface ThreeBrokers {
  readonly client: EastGuard
  readonly kafkaPort: number
}

/** Runs `body` against the brokers in `dir`, and kills them. */
export async function withThreeBrokers(
  root: string,
  dir: string,
  body: (cluster: ThreeBrokers) => Promise<void>,
): Promise<void> {
  await using brokers = await ThreeProcesses.in(dir)
  await brokers.start(root, [1, 2, 3], ({ kafka }) => [
    `--kafka-port=${kafka}`,
    `--object-store-url=${storeUrlIn(dir)}`,
  ])
  await using client = await brokers.connect(root)
  await body({ client, kafkaPort: brokers.kafkaPort })
}

export async function withGroupConfigs<T>(
  kafkaPort: number,
  group: string,
  body: (configs: ConfigClient) => Promise<T>,
): Promise<T> {
  const sockets = new Connections(`127.0.0.1:${kafkaPort}`)
  const call = async (...[api, request]: Parameters<ConfigClient['client']['call']>) =>
    (await sockets.call(api, 1, request)) ?? assert.fail('no response')
  const configs = new ConfigClient({ call } as ConfigClient['client'], group, GROUP_RESOURCE)
  return await body(configs).finally(() => sockets.close())
}

/** Resolves with the offset at which the invoice is stored. Every customer uses the same id. */
export async function invoice(
  client: EastGuard,
  customer: string,
  value = 'paid',
): Promise<number> {
  await using producer = client.producer()
  const record = { topic: 'invoices', key: customer, value, deduplicationId: 'invoice-1' }
  return (await producer.send(record)).offset
}

async function writePhase({ client, kafkaPort }: ThreeBrokers, phase: Phase): Promise<void> {
  const admin = client.admin()
  const index = PHASES.indexOf(phase)
  await write(client, 'replicated', index * RECORDS_PER_PHASE, (index + 1) * RECORDS_PER_PHASE)
  assert.equal(await invoice(client, phase), index)
  for (const topic of [`deleted-${phase}`, `shortened-${phase}`]) {
    await admin.createTopic(topic, { policy: REPLICATED })
    await write(client, topic, 0, 4)
  }
  await admin.deleteTopic(`deleted-${phase}`)
  await admin.alterTopic(`shortened-${phase}`, { retentionMs: 60_000 })
  const edit = [SET, ...SESSION_TIMEOUT] as const
  assert.equal(await withGroupConfigs(kafkaPort, phase, (configs) => configs.edit([edit])), 0)
}

export async function writeThreeBrokers(root: string): Promise<string> {
  const dir = newClusterDir()
  mkdirSync(join(dir, 'store'))
  await withThreeBrokers(root, dir, async (cluster) => {
    const admin = cluster.client.admin()
    await within(60_000, 'every broker votes in both shards', async () =>
      (await admin.describeCluster()).brokers.every(({ shards }) => shards === 2),
    )
    await admin.alterConfig({ undo_window_ms: '1d' })
    await admin.createTopic('replicated', { policy: { ...REPLICATED, segmentEntries: 16 } })
    const strict = { deduplicationWindowMs: DAY_MS, deduplicationMode: 'strict' } as const
    await admin.createTopic('invoices', { policy: { ...REPLICATED, partitions: 1, ...strict } })
    await writePhase(cluster, 'early')
    await admin.backup()
    await admin.alterConfig({ undo_window_ms: '0' })
    await forceSnapshots(kafkaAt(cluster.kafkaPort), join(dir, 'broker-1'))
    await admin.alterConfig({ undo_window_ms: '1d' })
    await writePhase(cluster, 'late')
  })
  return dir
}
