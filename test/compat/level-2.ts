// A data directory and an object store with what feature level 2 added: transactions, packs, the
// staging log, a group of the consumer protocol, offloaded segments and a backup. The fixtures
// contain these names and values, so do not change them.

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { EastGuard } from '../../src/index.ts'
import { FIND_COORDINATOR } from '../../src/wire/kafka/messages/find-coordinator.ts'
import { type BrokerProcess, freePort } from '../support/broker-process.ts'
import { ConfigClient } from '../support/kafka/config-client.ts'
import { commitAs, RawConsumer, settle } from '../support/kafka/raw-consumer.ts'
import {
  allVia,
  type ProducerIdentity,
  RawTransaction,
  type Connections as Via,
} from '../support/kafka/raw-transaction.ts'
import { pause, within } from '../support/time.ts'
import { Connections } from '../system/clients/differential/connection.ts'
import { clockShift, load, type Sdk, withBroker } from './checkout.ts'
import { fileWith, tempDir, unpack } from './fixtures.ts'
import { forceSnapshots, kafkaAt } from './metadata-snapshots.ts'
import { POLICY, write } from './records.ts'

export const LEVEL_2 = 'level-2.json.gz'
export const TINY_TOPICS: readonly string[] = Array.from({ length: 12 }, (_, i) => `tiny-${i}`)
export const KAFKA_CONFIGS = { 'compression.type': 'lz4', 'retention.bytes': '1000000' }
const TIMEOUT_MS = 900_000

/** What the clients knew when the broker was killed. */
interface Clients {
  readonly atMs: number
  /** The open transactions: one in a range state snapshot, and one in the log after it. */
  readonly open: readonly [ProducerIdentity, ProducerIdentity]
  readonly members: readonly Pick<RawConsumer, 'memberId' | 'memberEpoch' | 'assigned'>[]
}

interface StoreBroker {
  readonly seeds: [string]
  readonly client: EastGuard
  /** Of the Kafka listener. */
  readonly port: number
  readonly kafka: Via['leader']
  /** For transactions on the topic `ledger`. */
  readonly via: Via
  readonly process: BrokerProcess
}

interface Site {
  /** Holds `data` and `store`. */
  readonly dir: string
  /** Added to the broker's wall clock. */
  readonly shiftMs: number
}

/** Its broker will start `afterMs` after the kill, whatever today's date is. */
export function unpackSite(release: string, afterMs: number): Site & Clients {
  const dir = unpack(release, LEVEL_2)
  const clients = JSON.parse(readFileSync(join(dir, 'clients.json'), 'utf8')) as Clients
  return { dir, shiftMs: clients.atMs + afterMs - Date.now(), ...clients }
}

export function storeUrl({ dir }: Site): string {
  return pathToFileURL(join(dir, 'store')).href
}

/** Like `withBroker`, with an object store and the Kafka listener. */
export async function withStoreBroker<T>(
  root: string,
  site: Site,
  signal: 'SIGTERM' | 'SIGKILL',
  body: (broker: StoreBroker) => Promise<T>,
  moreFlags: readonly string[] = [],
): Promise<T> {
  const sdk = await load<Sdk>(root, 'build/src/index.js')
  const port = await freePort()
  mkdirSync(join(site.dir, 'store'), { recursive: true })
  const flags = [
    `--kafka-port=${port}`,
    `--object-store-url=${storeUrl(site)}`,
    '--retention-check-ms=1s',
    '--kafka-consumer-session-timeout-ms=600s',
    ...moreFlags,
  ]
  const shift = clockShift(site.shiftMs)
  const run = async (seeds: [string], process: BrokerProcess): Promise<T> => {
    await using client = new sdk.EastGuard({ seeds })
    const sockets = new Connections(`127.0.0.1:${port}`)
    const kafka: Via['leader'] = {
      call: async (api, request, version) =>
        (await sockets.call(api, version ?? api.versions[1], request)) ??
        assert.fail(`${api.name} got no response`),
    }
    const via = allVia(kafka, 'ledger', pause)
    return await body({ seeds, client, port, kafka, via, process }).finally(() => sockets.close())
  }
  return await withBroker(root, join(site.dir, 'data'), signal, run, flags, [shift])
}

/**
 * Takes five offsets of `ledger`: a committed record and its marker, an aborted one and its marker,
 * and an open one. They commit the offsets 1, 2 and 3 of the group with the same name.
 */
async function transact(
  via: Via,
  name: string,
  protocol: 1 | 2,
  beforeOpen?: () => Promise<unknown>,
): Promise<ProducerIdentity> {
  const producer = await RawTransaction.start(via, name, TIMEOUT_MS)
  const [produceVersion, version] = protocol === 1 ? [11, 3] : [12, 5]
  for (const [i, outcome] of (['commit', 'abort', undefined] as const).entries()) {
    if (outcome === undefined) await beforeOpen?.()
    if (protocol === 1) {
      assert.equal(await producer.addPartition(3), 'NONE')
      assert.equal(await producer.addGroup(name, 3), 'NONE')
    }
    assert.equal(await producer.produce(produceVersion), 'NONE')
    assert.equal(await producer.commitOffset(name, i + 1, version), 'NONE')
    if (outcome !== undefined) assert.equal(await producer.end(outcome, version), 'NONE')
  }
  return producer.identity
}

/** The state of the first run ends up in snapshots and the backup. That of the second is left in the logs. */
export async function writeLevel2(root: string): Promise<string> {
  const site = { dir: tempDir(), shiftMs: 0 }
  const data = join(site.dir, 'data')
  const first = await withStoreBroker(
    root,
    site,
    'SIGTERM',
    async ({ client, port, kafka, via }) => {
      const admin = client.admin()
      for (const keyType of [0, 1]) await kafka.call(FIND_COORDINATOR, { key: 'g', keyType }, 1)
      await admin.createTopic('ledger', { policy: { ...POLICY, partitions: 1 } })
      await new ConfigClient(kafka).create(KAFKA_CONFIGS, 1)
      const member = new RawConsumer(kafka, 'a')
      await settle(member)
      assert.equal(await commitAs(kafka, member, 0), 'NONE')
      await admin.createTopic('offloaded', {
        policy: { ...POLICY, segmentEntries: 10, remoteStorage: 'enabled', localRetentionMs: 0 },
      })
      await write(client, 'offloaded', 0, 25)
      // A backup waits for open transactions.
      const early = await transact(via, 'early', 1, () => admin.backup())
      await forceSnapshots(kafkaAt(port), data)
      await within(60_000, 'offloading', () => !fileWith(data, 'topics', 'offloaded record'))
      for (const topic of TINY_TOPICS) await admin.createTopic(topic, { policy: POLICY })
      await Promise.all(TINY_TOPICS.map((topic) => write(client, topic, 0, 3)))
      return { early, member }
    },
  )
  await withStoreBroker(root, site, 'SIGKILL', async ({ client, kafka, via }) => {
    await write(client, 'offloaded', 25, 30)
    const late = await transact(via, 'late', 2)
    first.member.client = kafka
    const both = [first.member, new RawConsumer(kafka, 'b', { instanceId: 'static' })]
    await settle(...both)
    const members = both.map(({ memberId, memberEpoch, assigned }) => ({
      memberId,
      memberEpoch,
      assigned,
    }))
    const clients: Clients = { atMs: Date.now(), open: [first.early, late], members }
    writeFileSync(join(site.dir, 'clients.json'), JSON.stringify(clients))
  })
  return site.dir
}
