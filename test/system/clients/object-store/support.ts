// Clusters on SeaweedFS, and the ways in which the scenarios observe them.

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { EastGuard, Producer } from '../../../../src/index.ts'
import { openObjectStore } from '../../../../src/io/object-store/open.ts'
import type { ListedObject, ObjectStore } from '../../../../src/ports/object-store.ts'
import { listAll } from '../../../../src/storage/remote/keys.ts'
import type { TestCluster } from '../../../../src/testing.ts'
import type { Harness, Row } from '../harness.ts'
import type { SeaweedFs } from './seaweedfs.ts'

export const PARTITIONS: readonly number[] = [0, 1, 2]

export interface Site {
  readonly cluster: TestCluster
  readonly native: EastGuard
  readonly url: string
}

export interface Written extends Row {
  readonly timestamp: number
}

export interface Outcome {
  readonly exit: number | string | undefined
  /** Standard output, then standard error. */
  readonly text: string
}

export function storeConfig(server: SeaweedFs, prefix: string): Record<string, string> {
  return {
    object_store_url: `s3://${server.bucket}/${prefix}`,
    object_store_endpoint: server.endpoint,
    object_store_access_key_id: server.accessKeyId,
    object_store_secret_access_key: server.secretAccessKey,
  }
}

export async function startSite(
  harness: Harness,
  store: Readonly<Record<string, string>>,
  brokers: number = 3,
): Promise<Site> {
  const config = {
    kafka_initial_rebalance_delay_ms: 0,
    retention_check_ms: 500,
    object_store_delete_delay_ms: 1000,
    http_api: true,
    ...store,
  }
  const started = await harness.startCluster({ brokers, config })
  return { ...started, url: store['object_store_url'] ?? '' }
}

/** Runs `eastguard` or `eg-cli` to its end. */
export async function runProgram(
  harness: Harness,
  name: string,
  words: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<Outcome> {
  const variables = Object.entries(env).map(([key, value]) => `${key}=${value}`)
  const script = resolve(`build/bin/${name}.js`)
  const program = harness.start(name, ['env', ...variables, process.execPath, script, ...words])
  program.mayExit = true
  program.child.stdin.end()
  await harness.until(`${name} ${words[0]} ends`, () => program.exit !== undefined)
  return { exit: program.exit, text: [...program.lines, program.stderr].join('\n') }
}

/** Runs `eg-cli` with the words of `line`, and requires the exit code. */
export async function egCli(
  harness: Harness,
  { cluster }: Site,
  line: string,
  code: number = 0,
): Promise<string> {
  const env = { EASTGUARD_SEEDS: cluster.seeds.join(',') }
  const { exit, text } = await runProgram(harness, 'eg-cli', line.split(' '), env)
  assert.equal(exit, code, `eg-cli ${line}: ${text}`)
  return text
}

/** Writes one record per value, to the partitions in turn. */
export function write(
  producer: Producer,
  topic: string,
  values: readonly string[],
): Promise<Written[]> {
  return Promise.all(
    values.map(async (value, n) => {
      const key = `k${n}`
      const partition = n % PARTITIONS.length
      const { offset, timestamp } = await producer.send({ topic, partition, key, value })
      return { partition, offset, key, value, timestamp }
    }),
  )
}

/** One line per record of the partition, in the given order. Long values are hashed. */
export function linesOf(rows: readonly Row[], partition: number): string[] {
  return rows
    .filter((row) => row.partition === partition)
    .map(({ offset, key, value }) => `${offset} ${key} ${value.length > 64 ? hash(value) : value}`)
}

export function assertSameRecords(actual: readonly Row[], expected: readonly Row[]): void {
  for (const partition of PARTITIONS)
    assert.deepEqual(linesOf(actual, partition), linesOf(expected, partition))
}

/** The topic's segment files on all brokers. */
export function segmentFiles({ cluster }: Site, topic: string): string[] {
  const namesIn = (dir: string): string[] => (existsSync(dir) ? readdirSync(dir) : [])
  const below = (dir: string): string[] =>
    namesIn(dir).flatMap((name) => (name.includes('.') ? join(dir, name) : below(join(dir, name))))
  return cluster.brokers.flatMap(({ dataDir }) =>
    namesIn(join(dataDir, 'topics'))
      .filter((name) => name.startsWith(`${topic}-`))
      .flatMap((name) => below(join(dataDir, 'topics', name)))
      .filter((path) => path.endsWith('.log')),
  )
}

export function keysOf(server: SeaweedFs, prefix: string): Promise<string[]> {
  return mapObjects(server, prefix, async ({ key }) => key)
}

/** The key, time and hash of every object below the prefix. */
export function objectsOf(server: SeaweedFs, prefix: string): Promise<string[]> {
  return mapObjects(
    server,
    prefix,
    async ({ key, modifiedMs }, store) => `${key} ${modifiedMs} ${hash(await store.get(key))}`,
  )
}

async function mapObjects(
  server: SeaweedFs,
  prefix: string,
  describe: (object: ListedObject, store: ObjectStore) => Promise<string>,
): Promise<string[]> {
  const store = await openObjectStore(`s3://${server.bucket}`, server)
  const lines: string[] = []
  try {
    for await (const object of listAll(store, `${prefix}/`))
      lines.push(await describe(object, store))
  } finally {
    store.close()
  }
  return lines
}

export function assertNoSecret(where: string, text: string, secret: string): void {
  const bytes = Buffer.from(secret)
  for (const form of [secret, bytes.toString('base64url'), bytes.toString('hex')])
    assert.ok(!text.includes(form), `${where} shows the secret`)
}

function hash(content: string | Uint8Array): string {
  return createHash('sha256').update(content).digest('hex')
}
