// A cluster is backed up under plain and transactional load, and wiped. Its groups go on in a new cluster.

import assert from 'node:assert/strict'
import { EMPTY, fromUtf8 } from '../../../../src/base/bytes.ts'
import { RESTORED_ID_PREFIX } from '../../../../src/model/segment/upload.ts'
import { pause } from '../../../support/time.ts'
import { DRIVERS, TOPIC } from '../drivers.ts'
import { type Harness, type Row, readAll } from '../harness.ts'
import type { SeaweedFs } from './seaweedfs.ts'
import {
  egCli,
  keysOf,
  linesOf,
  objectsOf,
  PARTITIONS,
  type Site,
  startSite,
  storeConfig,
  write,
} from './support.ts'

/** The Kafka group reads TOPIC, which is tiered. The native group reads this one, which is not. */
const PLAIN = 'plain'
const GROUPS = [
  { group: 'kafka-group', topic: TOPIC },
  { group: 'native-group', topic: PLAIN },
] as const
/** Each transaction writes one number to both. The first is tiered. */
const LEDGERS = ['debits', 'credits'] as const
const TELLERS = ['north', 'south', 'east']
const TICK_MS = 20
const RESTORED = new RegExp(`-${RESTORED_ID_PREFIX}[0-9a-f]{16}/`)

interface Client {
  rows(topic: string): readonly Row[]
  stop(): Promise<void>
}

export async function backupAndRestore(harness: Harness, server: SeaweedFs): Promise<void> {
  const source = await startSite(harness, storeConfig(server, 'source'))
  const admin = source.native.admin()
  const policy = { partitions: PARTITIONS.length, replicationFactor: 3 }
  const tiered = { remoteStorage: 'enabled', localRetentionMs: 0, segmentMs: 2000 } as const
  await admin.createTopic(TOPIC, { policy: { ...policy, ...tiered } })
  await admin.createTopic(PLAIN, { policy })
  await admin.createTopic(LEDGERS[0], { policy: { ...policy, ...tiered } })
  await admin.createTopic(LEDGERS[1], { policy })
  const bank = transfer(harness, source)
  const load = produce(harness, source, 'old')
  const before = consume(harness, source, false)
  const committed = new Map<string, number>()
  await harness.until('both groups have committed, and a segment is offloaded', async () => {
    for (const { group } of GROUPS) {
      const described = await admin.describeGroup(group).catch(() => undefined)
      for (const { partition, committed: offset } of described?.partitions ?? [])
        if (offset !== null && offset > 0) committed.set(`${group} ${partition}`, offset)
    }
    const { offloadedSegments } = await admin.describeRemoteStorage(TOPIC)
    return offloadedSegments > 0 && committed.size === GROUPS.length * PARTITIONS.length
  })

  const acknowledged = new Map(GROUPS.map(({ topic }) => [topic, [...load.rows(topic)]]))
  const transferred = [...bank.committed]
  assert.equal(JSON.parse(await egCli(harness, source, 'backup --json')).consistent, true)
  assert.ok(transferred.length > 0 && bank.committed.length > transferred.length)
  // The groups get ahead of the backup.
  const counts = GROUPS.map(({ topic }) => load.rows(topic).length)
  await harness.until('the groups read newer records', () =>
    GROUPS.every(({ topic }, i) => before.rows(topic).length > (counts[i] ?? 0) + 30),
  )
  await bank.stop()
  await load.stop()
  await before.stop()
  await source.cluster.stop()

  const target = await startSite(harness, storeConfig(server, 'target'))
  const objects = await objectsOf(server, 'source')
  assert.ok(objects.some((object) => object.includes('/manifest ')))
  for (const command of ['verify-backup', 'restore'])
    assert.match(await egCli(harness, target, `${command} --from ${source.url}`), /4 topics/)
  const [debits = [], credits] = await Promise.all(
    LEDGERS.map(async (topic) =>
      (await readAll(target.native, topic)).map(({ value }) => value).sort(),
    ),
  )
  assert.deepEqual(credits, debits)
  assert.deepEqual(
    transferred.filter((name) => !debits.includes(name)),
    [],
  )
  assert.deepEqual(
    debits.filter((name) => !bank.committed.includes(name)),
    [],
  )
  for (const { topic } of GROUPS) {
    const restored = await readAll(target.native, topic)
    for (const partition of PARTITIONS) {
      const lines = linesOf(restored, partition)
      const least = linesOf(acknowledged.get(topic) ?? [], partition).length
      assert.ok(lines.length >= least, `${topic} ${partition} has ${lines.length} of ${least}`)
      assert.deepEqual(lines, linesOf(load.rows(topic), partition).slice(0, lines.length))
    }
  }

  const newLoad = produce(harness, target, 'new')
  const after = consume(harness, target, true)
  await harness.until('there are new records', () => newLoad.rows(PLAIN).length >= 60)
  await newLoad.stop()
  for (const { group, topic } of GROUPS) {
    const stored = await readAll(target.native, topic)
    for (const partition of PARTITIONS) {
      const log = linesOf(stored, partition)
      const resumed = (): string[] => linesOf(after.rows(topic), partition)
      await harness.until(`${group} reads to the end`, () => resumed().at(-1) === log.at(-1))
      const from = log.length - resumed().length
      const least = committed.get(`${group} ${partition}`) ?? Infinity
      assert.ok(from >= least, `${group} went back to ${from} from its commit at ${least}`)
      // What it read on the old cluster up to that point, and what it has read since, is the log.
      const earlier = [...new Set(linesOf(before.rows(topic), partition))].slice(0, from)
      assert.deepEqual([...earlier, ...resumed()], log)
    }
  }
  await after.stop()

  const copies = async (): Promise<number> =>
    (await keysOf(server, 'target')).filter((key) => RESTORED.test(key)).length
  assert.ok((await copies()) > 0)
  for (const topic of [TOPIC, PLAIN, ...LEDGERS])
    await egCli(harness, target, `delete-records ${topic} latest --yes`)
  await harness.until('the new cluster deletes its copies', async () => (await copies()) === 0)
  assert.deepEqual(await objectsOf(server, 'source'), objects)
}

/** Runs transactions until it is stopped, and aborts every fifth. */
function transfer(harness: Harness, { native }: Site) {
  const committed: string[] = []
  const stopping = new AbortController()
  harness.cleanups.push(() => stopping.abort())
  const abort = new Error('abort')
  const running = Promise.all(
    TELLERS.map(async (transactionalId) => {
      const producer = native.producer({ transactionalId })
      for (let round = 1; !stopping.signal.aborted; round++) {
        const value = `${transactionalId}-${round}`
        try {
          await producer.transaction(async (tx) => {
            for (const topic of LEDGERS) await tx.send({ topic, key: value, value })
            if (round % 5 === 0) throw abort
          })
          committed.push(value)
        } catch (error) {
          if (error !== abort) throw error
        }
      }
    }),
  )
  // `stop` reports it.
  running.catch(() => {})
  return {
    committed,
    async stop() {
      stopping.abort()
      await running
    },
  }
}

/** Writes to both topics until it is stopped. Its rows are the acknowledged records. */
function produce(harness: Harness, { native }: Site, label: string): Client {
  const producer = native.producer()
  const rows = new Map<string, Row[]>(GROUPS.map(({ topic }) => [topic, []]))
  const stopping = new AbortController()
  harness.cleanups.push(() => stopping.abort())
  const running = Promise.all(
    [...rows].map(async ([topic, own]) => {
      while (!stopping.signal.aborted) {
        const values = Array.from({ length: 9 }, (_, i) => `${label}-${topic}-${own.length + i}`)
        own.push(...(await write(producer, topic, values)))
        await pause(TICK_MS)
      }
    }),
  )
  // `stop` reports it.
  running.catch(() => {})
  return {
    rows: (topic) => rows.get(topic) ?? [],
    async stop() {
      stopping.abort()
      await running
    },
  }
}

/** Runs a member of each group. One that `resumes` fails or skips records without a commit. */
function consume(harness: Harness, { native }: Site, resumes: boolean): Client {
  const kcat = DRIVERS.find(({ name }) => name === 'kcat')
  assert.ok(kcat !== undefined)
  const kafka = kcat.consume(harness, GROUPS[0].group, resumes ? 'none' : 'earliest')
  const member = native.consumer({ ...GROUPS[1], from: resumes ? 'latest' : 'earliest' })
  const rows: Row[] = []
  const running = (async () => {
    for await (const { partition, offset, key, value } of member)
      rows.push({ partition, offset, key: fromUtf8(key ?? EMPTY), value: fromUtf8(value ?? EMPTY) })
  })()
  running.catch((error: unknown) => console.log('the native member failed', error))
  return {
    rows: (topic) => (topic === TOPIC ? kafka.rows() : rows),
    async stop() {
      await harness.stop(kafka.program, 'SIGKILL')
      await member.close()
      await running
    },
  }
}
