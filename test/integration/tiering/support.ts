// Three brokers with a simulated object store, in virtual time.

import assert from 'node:assert/strict'
import { prng } from '../../../src/base/prng.ts'
import type { ObjectStoreSettings } from '../../../src/broker/common/options.ts'
import type { Client } from '../../../src/client/api.ts'
import type { ServerSettings } from '../../../src/server/types.ts'
import { SimObjectStore } from '../../../src/sim/ports/object-store.ts'
import { REQUIRED } from '../../support/access.ts'
import { driven } from '../../support/virtual-time.ts'
import { SecuredCluster } from '../auth/support.ts'

export const DELETE_DELAY_MS = 2000
export const TIERED = {
  partitions: 2,
  segmentMs: 1000,
  remoteStorage: 'enabled',
  localRetentionMs: 0,
} as const

export class StoreCluster extends SecuredCluster {
  readonly stores: Record<string, SimObjectStore>

  constructor(stores: Record<string, SimObjectStore> = {}) {
    super()
    this.stores = stores
  }

  storeAt(url: string): SimObjectStore {
    return (this.stores[url] ??= new SimObjectStore(this.world.clock, prng(1)))
  }

  get store(): SimObjectStore {
    return this.storeAt('own')
  }

  startWithStore(
    index: number,
    changes: Partial<ObjectStoreSettings> = {},
    others: Partial<ServerSettings> = {},
  ): Promise<void> {
    const objectStore = {
      url: 'own',
      uploadBytesPerSecond: 1e9,
      deleteDelayMs: DELETE_DELAY_MS,
      abandonedMs: 20_000,
      backupIntervalMs: 0,
      backupsKept: 2,
      ...changes,
    }
    const settings = { objectStore, retentionCheckMs: 500, defaultReplicationFactor: 3, ...others }
    return this.start(index, REQUIRED, settings, async (url) => this.storeAt(url).connect())
  }

  /** Writes `rounds` segments, each with one record per partition. Returns the values. */
  async write(topic: string, rounds: number, label: string = 'r'): Promise<string[]> {
    const producer = this.admin.producer()
    const values: string[] = []
    for (let round = 0; round < rounds; round++) {
      for (const partition of [0, 1]) {
        const value = `${label}${round}-${partition}`
        await producer.send({ topic, partition, key: `key-${partition}`, value })
        values.push(value)
      }
      await this.pause(1600)
    }
    await producer.close()
    return values.sort()
  }

  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    for (let waitedMs = 0; !(await holds()); waitedMs += 250) {
      assert.ok(waitedMs < 60_000, `timed out: ${what}`)
      await this.pause(250)
    }
  }

  offloaded(topic: string, segments: number): Promise<void> {
    return this.until('offloaded', async () => {
      const status = await this.admin.admin().describeRemoteStorage(topic)
      return status.offloadedSegments >= segments && status.pendingSegments === 0
    })
  }

  segmentFiles(topic: string): string[] {
    return this.disks.flatMap((disk) =>
      disk.paths().filter((path) => path.startsWith(`topics/${topic}-`) && path.endsWith('.log')),
    )
  }
}

export async function withStore(
  run: (cluster: StoreCluster) => Promise<void>,
  changes: Partial<ObjectStoreSettings> = {},
  cluster: StoreCluster = new StoreCluster(),
): Promise<void> {
  cluster.world.clock.after(400_000, () => assert.fail('the test ran out of virtual time'))
  await driven(cluster.world.clock, async () => {
    await Promise.all([0, 1, 2].map((index) => cluster.startWithStore(index, changes)))
    await cluster.pause(3000)
    await run(cluster)
  })
}

/** Each record as `partition@offset value`, sorted. */
export async function recordsOf(client: Client, topic: string): Promise<string[]> {
  const records: string[] = []
  const consumer = client.consumer({ topic, stopAtEnd: true, unavailableTimeoutMs: 8000 })
  for await (const { partition, offset, value } of consumer)
    records.push(`${partition}@${offset} ${Buffer.from(value ?? []).toString()}`)
  return records.sort()
}

export async function valuesOf(client: Client, topic: string): Promise<string[]> {
  return (await recordsOf(client, topic)).map((record) => record.split(' ')[1] ?? '').sort()
}
