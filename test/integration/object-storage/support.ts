// Three brokers with a simulated object store, in virtual time.

import type { ObjectStoreSettings } from '../../../src/broker/common/options.ts'
import type { Client } from '../../../src/client/api.ts'
import type { Cluster, Settings } from '../../../src/sim/cluster.ts'
import { readAll } from '../../support/client/read.ts'
import { secured } from '../../support/setups.ts'
import type { TestSetup } from '../../support/simulate.ts'

export const DELETE_DELAY_MS = 2000
export const TIERED = {
  partitions: 2,
  segmentMs: 1000,
  remoteStorage: 'enabled',
  localRetentionMs: 0,
} as const

export const OBJECT_STORE: ObjectStoreSettings = {
  url: 'own',
  uploadBytesPerSecond: 1e9,
  deleteDelayMs: DELETE_DELAY_MS,
  abandonedMs: 20_000,
  backupIntervalMs: 0,
  backupsKept: 2,
}

/** Also serves to restart a broker with other settings. */
export function withStore(
  changes: Partial<ObjectStoreSettings> = {},
  others: Settings = {},
): TestSetup {
  const objectStore = { ...OBJECT_STORE, ...changes }
  const settings = { objectStore, retentionCheckMs: 500, defaultReplicationFactor: 3, ...others }
  return { ...secured(3, settings), warmUpMs: 3000, deadlineMs: 400_000 }
}

/** Writes `rounds` segments, each with one record per partition. Returns the values. */
export async function writeRounds(
  c: Cluster,
  topic: string,
  rounds: number,
  label: string = 'r',
): Promise<string[]> {
  await using producer = c.client.producer()
  const values: string[] = []
  for (let round = 0; round < rounds; round++) {
    for (const partition of [0, 1]) {
      const value = `${label}${round}-${partition}`
      await producer.send({ topic, partition, key: `key-${partition}`, value })
      values.push(value)
    }
    await c.sleep(1600)
  }
  return values.sort()
}

export async function untilOffloaded(c: Cluster, topic: string, segments: number): Promise<void> {
  await c.until('offloaded', async () => {
    const status = await c.admin.describeRemoteStorage(topic)
    return status.offloadedSegments >= segments && status.pendingSegments === 0
  })
}

/** Creates a tiered topic whose first segments are only in the store. Returns their values. */
export async function createOffloaded(
  c: Cluster,
  topic: string,
  segments: number,
  label?: string,
): Promise<string[]> {
  await c.admin.createTopic(topic, { policy: TIERED })
  const values = await writeRounds(c, topic, segments, label)
  await untilOffloaded(c, topic, segments)
  return values
}

export function segmentFilesOf(c: Cluster, topic: string): string[] {
  return c.machines.flatMap(({ disk }) =>
    disk.paths().filter((path) => path.startsWith(`topics/${topic}-`) && path.endsWith('.log')),
  )
}

/** Each record as `partition@offset value`, sorted. */
export async function recordsOf(client: Client, topic: string): Promise<string[]> {
  const records = await readAll(client, topic, { unavailableTimeoutMs: 8000 })
  return records
    .map(({ partition, offset, value }) => `${partition}@${offset} ${value?.toString() ?? ''}`)
    .sort()
}

export async function valuesOf(client: Client, topic: string): Promise<string[]> {
  return (await recordsOf(client, topic)).map((record) => record.split(' ')[1] ?? '').sort()
}
