// A broker with a small memory_bytes, all four listeners, and data that makes responses large.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../../src/model/batch/encode.ts'
import { putVarint } from '../../../src/model/batch/varint.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import { resetOffsets } from '../../../src/wire/native/groups.ts'
import { RawClient, slotOf } from '../../support/broker/raw-client.ts'
import { type BrokerProcess, freePort, spawnBroker } from '../../support/broker-process.ts'
import { NO_PROC } from '../../support/platform.ts'

export const MIB = 2 ** 20
/** The least that docs/reference/platforms.md promises to be enough. */
export const MEMORY_BYTES = 512 * MIB
export const WIDE_PARTITIONS = 50_000
export const FULL_PARTITIONS = 20
/** The group has 4 KiB of metadata for each of these partitions of `wide`. */
const COMMITTED_PARTITIONS = 400

export interface Fixture {
  readonly broker: BrokerProcess
  readonly ports: Readonly<Record<'native' | 'kafka' | 'walrus' | 'http', number>>
  /**
   * `wide` has many partitions, `full` has 3 MB in each, and `sink` takes writes. `bomb` has a batch
   * that expands to 60 MiB, and `headers` a record with 30 million headers.
   */
  readonly topics: Readonly<Record<'wide' | 'full' | 'sink' | 'bomb' | 'headers', TopicId>>
}

export function randomBatch(bytes: number): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(null, Buffer.from(randomBytes(bytes / 2).toString('hex')), [], 1000)
  return builder.finish()
}

function gzipped(builder: BatchBuilder, records: Uint8Array): Uint8Array {
  return builder.finish({ ...NOT_IDEMPOTENT, codec: 'gzip', compressedRecords: gzipSync(records) })
}

/** Valid records of 100 KiB each, which take 60 MiB when decompressed. */
export function bombBatch(): Uint8Array {
  const builder = new BatchBuilder()
  const value = Buffer.alloc(100 * 1024, 'a')
  for (let i = 0; i < 600; i++) builder.append(null, value, [], 1000 + i)
  return gzipped(builder, builder.records())
}

/** One record without key or value, and with `count` empty headers. */
export function headersBatch(count: number): Uint8Array {
  const fields = new Uint8Array(16).fill(0, 0, 3).fill(1, 3, 5)
  const head = fields.subarray(0, putVarint(fields, 5, count))
  const length = new Uint8Array(5)
  const prefix = length.subarray(0, putVarint(length, 0, head.length + 2 * count))
  const builder = new BatchBuilder()
  builder.append(null, null, [], 1000)
  return gzipped(builder, Buffer.concat([prefix, head, Buffer.alloc(2 * count)]))
}

/** They fill a page of `full`'s schedules, and JSON needs six bytes for each of theirs. */
async function scheduleLargeRecords(httpPort: number): Promise<void> {
  const value = { base64: Buffer.alloc(1000).toString('base64') }
  const response = await fetch(`http://127.0.0.1:${httpPort}/v1/topics/full/schedules`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', connection: 'close' },
    body: JSON.stringify({ records: Array(1000).fill({ value, delayMs: '1d' }) }),
  })
  assert.equal(response.status, 200, await response.text())
}

export async function startFixture(dataDir: string): Promise<Fixture> {
  const [kafka, walrus] = [await freePort(), await freePort()]
  const settings = {
    'memory-bytes': MEMORY_BYTES,
    'kafka-port': kafka,
    'walrus-port': walrus,
    'http-api': true,
    'metadata-shards': 2,
    'wal-file-bytes': '16MiB',
    'retention-check-ms': 500,
  }
  const flags = Object.entries(settings).flatMap(([key, value]) => [`--${key}`, String(value)])
  const broker = await spawnBroker({ dataDir, flags })
  await broker.ready(60_000)
  const client = await RawClient.ready(broker.port)
  const small = { segmentBytes: 16 * MIB, retentionBytes: 32 * MIB }
  const topics = {
    wide: await client.createTopic('wide', { partitions: WIDE_PARTITIONS }),
    full: await client.createTopic('full', { partitions: FULL_PARTITIONS }),
    sink: await client.createTopic('sink', { partitions: 1, ...small }),
    bomb: await client.createTopic('bomb', { partitions: 1 }),
    headers: await client.createTopic('headers', { partitions: 1 }),
  }
  await client.createTopic('honest', { partitions: 1 })
  const batch = randomBatch(250_000)
  const slots = Array.from({ length: FULL_PARTITIONS }, (_, i) => slotOf(topics.full, i, batch))
  const writes = [
    ...Array.from({ length: 12 }, () => slots),
    [slotOf(topics.bomb, 0, bombBatch()), slotOf(topics.headers, 0, headersBatch(30_000_000))],
  ]
  for (const write of writes) {
    const errors = (await client.produce(write, undefined, 60_000)).filter(({ error }) => error)
    assert.deepEqual(errors, [])
  }
  const offsets = Array.from({ length: COMMITTED_PARTITIONS }, (_, partition) => ({
    topicId: topics.wide,
    partition,
    offset: 0,
    metadata: 'm'.repeat(4096),
  }))
  await client.ask(resetOffsets, { group: 'group', kind: 'native', offsets })
  client.close()
  await scheduleLargeRecords(broker.httpPort)
  return { broker, topics, ports: { native: broker.port, http: broker.httpPort, kafka, walrus } }
}

export async function gauge({ ports }: Fixture, name: string): Promise<number> {
  const text = await (
    await fetch(`http://127.0.0.1:${ports.http}/metrics`, { headers: { connection: 'close' } })
  ).text()
  return Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1] ?? assert.fail(`no ${name}`))
}

/** The highest resident size so far on Linux, and the current one elsewhere. */
export async function peakResidentBytes(fixture: Fixture): Promise<number> {
  if (NO_PROC) return await gauge(fixture, 'process_resident_memory_bytes')
  const status = readFileSync(`/proc/${fixture.broker.child.pid}/status`, 'utf8')
  return 1024 * Number(/^VmHWM:\s+(\d+) kB/m.exec(status)?.[1])
}

/** A clock that, on Linux, stops while other processes keep the broker from getting a processor. */
export function unstarvedMs({ broker }: Fixture): number {
  const path = `/proc/${broker.child.pid}/schedstat`
  const queuedNs = existsSync(path) ? Number(readFileSync(path, 'utf8').split(' ')[1]) : 0
  return performance.now() - queuedNs / 1e6
}
