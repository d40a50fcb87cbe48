// A data directory, a `wal_dir` and an object store with what release 0.3.0 added: stored settings,
// an OIDC user, a recreated topic and a consistent backup. The fixtures contain these names and
// values, so do not change them.

import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { EastGuard } from '../../src/index.ts'
import { METADATA } from '../../src/wire/kafka/messages/metadata.ts'
import { type BrokerProcess, freePort } from '../support/broker-process.ts'
import { Issuer } from '../support/oidc-issuer.ts'
import { Connections } from '../system/clients/differential/connection.ts'
import { load, type Sdk, withBroker } from './checkout.ts'
import { PASSWORD } from './features.ts'
import { tempDir } from './fixtures.ts'
import { forceSnapshots, kafkaAt } from './metadata-snapshots.ts'
import { POLICY, write } from './records.ts'

export const LEVEL_3 = 'level-3.json.gz'
/** The first is in a metadata snapshot, and the second only in the journal. */
export const SUBJECTS = ['early', 'late'] as const
export const SETTINGS = { log_level: 'warn', repair_bytes_per_second: '67108864' } as const
export const ACCOUNTS = ['debits', 'credits'] as const

export interface FullBroker {
  readonly seeds: [string]
  /** Logged in as `admin`. */
  readonly client: EastGuard
  readonly passwordFile: string
  readonly httpPort: number
  readonly kafkaPort: number
  /** A client with a token of the broker's OIDC issuer. */
  loggedInAs(subject: string, scope?: 'long'): Promise<EastGuard>
}

interface MoreOptions {
  readonly flags?: readonly string[]
  readonly nodeFlags?: readonly string[]
  readonly ports?: Readonly<Record<'port' | 'httpPort' | 'kafkaPort', number>>
}

export function storeUrlIn(dir: string): string {
  return pathToFileURL(join(dir, 'store')).href
}

/** Like `withBroker`, with `data`, `wal-dir` and `store` in `dir`, and with logins by OIDC. */
export async function withFullBroker<T>(
  root: string,
  dir: string,
  signal: 'SIGTERM' | 'SIGKILL',
  body: (broker: FullBroker) => Promise<T>,
  more: MoreOptions = {},
): Promise<T> {
  const sdk = await load<Sdk>(root, 'build/src/index.js')
  for (const name of ['wal-dir', 'store']) mkdirSync(join(dir, name), { recursive: true })
  const passwordFile = join(tempDir(), 'password')
  writeFileSync(passwordFile, PASSWORD)
  const kafkaPort = more.ports?.kafkaPort ?? (await freePort())
  const issuer = await Issuer.start(SUBJECTS)
  const flags = [
    `--wal-dir=${join(dir, 'wal-dir')}`,
    `--object-store-url=${storeUrlIn(dir)}`,
    `--kafka-port=${kafkaPort}`,
    '--auth=optional',
    `--admin-password-file=${passwordFile}`,
    ...Object.entries(issuer.config).map(([key, value]) => `--${key.replace('_', '-')}=${value}`),
  ]
  const run = async (seeds: [string], { httpPort }: BrokerProcess): Promise<T> => {
    const credentials = { user: 'admin', password: PASSWORD }
    await using client = new sdk.EastGuard({ seeds, credentials })
    const loggedInAs = async (subject: string, scope?: 'long'): Promise<EastGuard> =>
      new sdk.EastGuard({ seeds, credentials: { token: await issuer.token(subject, scope) } })
    return await body({ seeds, client, passwordFile, httpPort, kafkaPort, loggedInAs })
  }
  return await withBroker(
    root,
    join(dir, 'data'),
    signal,
    run,
    [...flags, ...(more.flags ?? [])],
    more.nodeFlags,
    more.ports,
  ).finally(() => issuer.stop())
}

/** The leader epoch that Kafka clients see for the topic's first partition. */
export async function leaderEpochOf({ kafkaPort }: FullBroker, name: string): Promise<number> {
  const sockets = new Connections(`127.0.0.1:${kafkaPort}`)
  const request = { topics: [{ name }], allowAutoTopicCreation: false }
  const answer = await sockets.call(METADATA, 9, request).finally(() => sockets.close())
  return answer?.topics[0]?.partitions[0]?.leaderEpoch ?? assert.fail(`${name} has no leader`)
}

/** Writes `value` to both accounts in one transaction. */
export async function transfer(client: EastGuard, value: string): Promise<void> {
  const name = 'transfer'
  await client
    .access()
    .grant('admin', [{ operation: 'produce', resource: 'transactional-id', name }])
  await using producer = client.producer({ transactionalId: name })
  await producer.transaction(async (tx) => {
    for (const topic of ACCOUNTS) await tx.send({ topic, partition: 0, value })
  })
}

async function addReader(client: EastGuard, subject: string): Promise<void> {
  const user = `oidc:${subject}`
  await client.access().createUser(user)
  await client.access().grant(user, [{ operation: 'consume', resource: 'topic', name: 'debits' }])
}

/** The state of the first run ends up in snapshots and the backup. That of the second is left in the logs. */
export async function writeLevel3(root: string): Promise<string> {
  const dir = tempDir()
  const epochs: Record<string, number> = {}
  const remove = async (broker: FullBroker, topic: string): Promise<void> => {
    const { client } = broker
    await client.admin().createTopic(topic, { policy: { ...POLICY, segmentEntries: 2 } })
    await write(client, topic, 0, 9)
    epochs[topic] = await leaderEpochOf(broker, topic)
    await client.admin().deleteTopic(topic)
  }
  await withFullBroker(root, dir, 'SIGTERM', async (broker) => {
    const { client } = broker
    const admin = client.admin()
    await admin.alterConfig({ log_level: SETTINGS.log_level })
    await addReader(client, 'early')
    await remove(broker, 'recreated')
    await remove(broker, 'deleted')
    for (const name of ['recreated', ...ACCOUNTS]) await admin.createTopic(name, { policy: POLICY })
    await write(client, 'recreated', 0, 4)
    await transfer(client, 'backed up')
    await admin.backup()
    await forceSnapshots(kafkaAt(broker.kafkaPort), join(dir, 'data'))
  })
  await withFullBroker(root, dir, 'SIGKILL', async (broker) => {
    const { client } = broker
    await client.admin().alterConfig({ repair_bytes_per_second: SETTINGS.repair_bytes_per_second })
    await addReader(client, 'late')
    await remove(broker, 'deleted-late')
    await transfer(client, 'later')
    await write(client, 'recreated', 4, 8)
  })
  writeFileSync(join(dir, 'deleted-epochs.json'), JSON.stringify(epochs))
  return dir
}
