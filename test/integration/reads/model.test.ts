// Every kind of reader against every kind of log, compared with the writers' history.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../src/client/api.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simulate } from '../../support/simulate.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { createTiered, TieredTopic, withListeners } from '../object-storage/read-support.ts'
import { EARLIEST, viaKafka, viaWalrus, walrusOf } from '../object-storage/readers.ts'
import { History, lastOf, linesOf, liveKeysOf, type Row } from './history.ts'
import { rowOf, viaBatches, viaCli, viaHttp, viaRecords, viaTable } from './readers.ts'

interface Scene {
  readonly cluster: Cluster
  readonly client: Client
  readonly http: HttpClient
  readonly history: History
  /** A time in the middle of the log, before the open transaction. */
  readonly middleMs: number
}

interface Reader {
  /** It does not finish while a transaction holds back records. */
  readonly waits?: true
  readonly needsOnePartition?: true
  read(scene: Scene): Promise<unknown[]>
  expected(scene: Scene): unknown[]
}

const ALL = { topic: 't', stopAtEnd: true } as const
const STOP = { onOpenTransaction: 'stop' } as const
const UNCOMMITTED = { isolation: 'read-uncommitted' } as const

const committed = ({ history }: Scene): string[] => linesOf(history.committed())
const stable = ({ history }: Scene): string[] => linesOf(history.stable())
const all = ({ history }: Scene): string[] => linesOf(history.all())
const older = ({ history, middleMs }: Scene): Row[] =>
  history.committed().filter(({ timestamp }) => timestamp < middleMs)
const places = (rows: readonly Pick<Row, 'partition' | 'offset'>[]): string[] =>
  rows.map(({ partition, offset }) => `${partition}:${offset}`)

async function viaRun({ client }: Scene): Promise<string[]> {
  const rows: Row[] = []
  await client
    .consumer({ ...ALL, group: 'run' })
    .run({ eachBatch: ({ records }) => void rows.push(...records.map(rowOf)) })
  return linesOf(rows)
}

const READERS: Record<string, Reader> = {
  consumer: { waits: true, read: (s) => viaRecords(s.client.consumer(ALL)), expected: committed },
  batches: {
    waits: true,
    read: (s) => viaBatches(s.client.consumer(ALL).batches()),
    expected: committed,
  },
  'consumer, stop': {
    read: (s) => viaRecords(s.client.consumer({ ...ALL, ...STOP })),
    expected: stable,
  },
  'consumer, uncommitted': {
    read: (s) => viaRecords(s.client.consumer({ ...ALL, ...UNCOMMITTED })),
    expected: all,
  },
  'consumer, from a time': {
    waits: true,
    read: (s) => viaRecords(s.client.consumer({ ...ALL, from: { timestampMs: s.middleMs } })),
    expected: (s) =>
      linesOf(s.history.committed().filter(({ timestamp }) => timestamp >= s.middleMs)),
  },
  group: {
    waits: true,
    read: (s) => viaRecords(s.client.consumer({ ...ALL, group: 'wait' })),
    expected: committed,
  },
  'group, run': { waits: true, read: viaRun, expected: committed },
  'group, stop': {
    read: (s) => viaRecords(s.client.consumer({ ...ALL, ...STOP, group: 'stop' })),
    expected: stable,
  },
  'group, uncommitted': {
    read: (s) => viaRecords(s.client.consumer({ ...ALL, ...UNCOMMITTED, group: 'all' })),
    expected: all,
  },
  table: {
    waits: true,
    read: (s) => viaTable(s.client),
    expected: (s) => liveKeysOf(s.history.committed()),
  },
  'table, stop': {
    read: (s) => viaTable(s.client, STOP),
    expected: (s) => liveKeysOf(s.history.stable()),
  },
  'table, uncommitted': {
    read: (s) => viaTable(s.client, UNCOMMITTED),
    expected: (s) => liveKeysOf(s.history.all()),
  },
  consume: { waits: true, read: (s) => viaCli(s.client, ''), expected: committed },
  'consume --group': {
    waits: true,
    read: (s) => viaCli(s.client, '--group cli'),
    expected: committed,
  },
  'consume, stop': {
    read: (s) => viaCli(s.client, '--on-open-transaction stop'),
    expected: stable,
  },
  'consume, uncommitted': {
    read: (s) => viaCli(s.client, '--isolation read-uncommitted'),
    expected: all,
  },
  'consume --last': {
    waits: true,
    read: (s) => viaCli(s.client, '--last 10'),
    expected: (s) => linesOf(lastOf(10, s.history.committed())),
  },
  'consume --last, stop': {
    read: (s) => viaCli(s.client, '--last 10 --on-open-transaction stop'),
    expected: (s) => linesOf(lastOf(10, s.history.stable())),
  },
  'consume --last, uncommitted': {
    read: (s) => viaCli(s.client, '--last 10 --isolation read-uncommitted'),
    expected: (s) => linesOf(lastOf(10, s.history.all())),
  },
  'consume --until the end': {
    waits: true,
    read: (s) => viaCli(s.client, `--until @${s.history.nowMs}`),
    expected: committed,
  },
  'consume --until the end, stop': {
    read: (s) => viaCli(s.client, `--until @${s.history.nowMs} --on-open-transaction stop`),
    expected: stable,
  },
  'consume --until': {
    read: (s) => viaCli(s.client, `--until @${s.middleMs}`),
    expected: (s) => linesOf(older(s)),
  },
  'consume --last --until': {
    read: (s) => viaCli(s.client, `--last 3 --until @${s.middleMs}`),
    expected: (s) => linesOf(lastOf(3, older(s))),
  },
  http: { waits: true, read: (s) => viaHttp(s.http, 'from=earliest'), expected: committed },
  'http, stop': { read: (s) => viaHttp(s.http, 'onOpenTransaction=stop'), expected: stable },
  'http, uncommitted': {
    read: (s) => viaHttp(s.http, 'isolation=read-uncommitted'),
    expected: all,
  },
  'http last, stop': {
    read: (s) => viaHttp(s.http, 'last=10&onOpenTransaction=stop'),
    expected: (s) => linesOf(lastOf(10, s.history.stable())),
  },
  'http last, uncommitted': {
    read: (s) => viaHttp(s.http, 'last=10&isolation=read-uncommitted'),
    expected: (s) => linesOf(lastOf(10, s.history.all())),
  },
  'kafka, read_committed': {
    read: async (s) => places(await viaKafka(s.cluster, EARLIEST, 1)),
    expected: (s) => places(s.history.stable()),
  },
  'kafka, read_uncommitted': {
    read: async (s) => places(await viaKafka(s.cluster, EARLIEST, 0)),
    expected: (s) => places(s.history.all()),
  },
  walrus: {
    needsOnePartition: true,
    read: async (s) => viaWalrus(await walrusOf(s.cluster, 2)),
    expected: (s) => s.history.stable().map(({ value }) => value ?? ''),
  },
}

interface Log {
  readonly policy: Partial<TopicPolicy>
  readonly hasTransactions: boolean
  rewrite?(history: History, cluster: Cluster): Promise<void>
}

const LOCAL = { remoteStorage: 'disabled', localRetentionMs: -1 } as const
const COMPACTED = {
  policy: { ...LOCAL, cleanupPolicy: 'compact' },
  rewrite: (history: History) => history.compact(),
} as const

const LOGS: Record<string, Log> = {
  'a plain log': { policy: LOCAL, hasTransactions: false },
  'a transactional log': { policy: LOCAL, hasTransactions: true },
  'a compacted log': { ...COMPACTED, hasTransactions: false },
  'a compacted transactional log': { ...COMPACTED, hasTransactions: true },
  'an offloaded transactional log': {
    policy: {},
    hasTransactions: true,
    rewrite: (_, cluster) => new TieredTopic(cluster).offload(),
  },
}

async function write(history: History, { hasTransactions }: Log, rounds: number): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    await history.plain(2)
    if (!hasTransactions) continue
    await history.transaction(1, 'committed')
    await history.transaction(2, 'aborted')
  }
}

for (const [name, log] of Object.entries(LOGS)) {
  for (const outcome of [undefined, 'committed', 'aborted'] as const) {
    const open = outcome === undefined ? '' : `, with an open transaction that is then ${outcome}`
    test(`every reader matches the history of ${name}${open}`, () =>
      simulate(withListeners(3), async (cluster) => {
        const partitions = outcome === 'aborted' ? 1 : 2
        // One of the brokers has to forward.
        await createTiered(cluster, {
          partitions,
          replicationFactor: 2,
          ...log.policy,
        })
        const history = new History(cluster, partitions)
        await write(history, log, 5)
        const middleMs = history.nowMs
        await write(history, log, 3)
        await log.rewrite?.(history, cluster)
        await write(history, log, 1)
        const end = outcome === undefined ? undefined : await history.open(2)
        if (end !== undefined) await write(history, log, 1)

        const finished = new Set<string>()
        const readers = Object.entries(READERS).filter(
          ([, reader]) => partitions === 1 || !reader.needsOnePartition,
        )
        const reads = readers.map(([name, reader], i) => {
          const [client, http] = [cluster.connect(), new HttpClient(cluster, {}, i % 3)]
          const scene = { cluster, client, http, history, middleMs }
          const read = reader.read(scene).finally(() => finished.add(name))
          read.catch(() => {})
          const check = async (): Promise<void> =>
            assert.deepEqual({ name, read: await read }, { name, read: reader.expected(scene) })
          return { name, waits: reader.waits === true && end !== undefined, check }
        })
        for (const { waits, check } of reads) if (!waits) await check()
        if (end === undefined || outcome === undefined) return
        // Once for longer than the CLI waits for an unavailable partition.
        await cluster.sleep(name === 'a plain log' && partitions === 1 ? 12_000 : 1500)
        assert.deepEqual(
          reads.filter(({ name, waits }) => waits && finished.has(name)),
          [],
        )
        await end(outcome)
        for (const { waits, check } of reads) if (waits) await check()
      }))
  }
}
