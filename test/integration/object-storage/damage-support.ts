// A cluster whose store can fail single requests, and what the tests of damaged objects share.

import assert from 'node:assert/strict'
import { prng } from '../../../src/base/prng.ts'
import type { ObjectStoreSettings } from '../../../src/broker/common/options.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import { type ObjectFault, ObjectStoreError } from '../../../src/ports/object-store.ts'
import { repairDataDir } from '../../../src/server/offline-repair.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerSettings, SIZES } from '../../../src/sim/settings.ts'
import { alertOf, simulate } from '../../support/simulate.ts'
import { segmentFilesOf, TIERED, untilOffloaded, withStore, writeRounds } from './support.ts'

export const SCRUBBED = { scrub: { intervalMs: 2000, bytesPerSecond: 1e9 } }

export interface StoreTap {
  faultOf: (operation: 'get' | 'put', key: string) => ObjectFault | undefined
  /** The keys of all requests, in order. */
  readonly requests: Record<'get' | 'put', string[]>
}

export function simulateDamage(
  changes: Partial<ObjectStoreSettings>,
  run: (c: Cluster, tap: StoreTap) => Promise<void>,
): Promise<void> {
  const tap: StoreTap = { faultOf: () => undefined, requests: { get: [], put: [] } }
  const pass = <T>(operation: 'get' | 'put', key: string, send: () => Promise<T>): Promise<T> => {
    tap.requests[operation].push(key)
    const fault = tap.faultOf(operation, key)
    return fault === undefined ? send() : Promise.reject(new ObjectStoreError(fault, 'refused'))
  }
  const prepare = ({ store }: Cluster): void => {
    const connect = store.connect.bind(store)
    store.connect = (clock) => {
      const connection = connect(clock)
      const [get, put] = [connection.get.bind(connection), connection.put.bind(connection)]
      connection.get = (key, range) => pass('get', key, () => get(key, range))
      connection.put = (key, bytes, options) => pass('put', key, () => put(key, bytes, options))
      return connection
    }
  }
  return simulate(withStore(changes), { prepare }, (c) => run(c, tap))
}

/** Creates the topic `t`, with uploaded segments that keep their replicas. Returns the values. */
export async function createUploaded(
  c: Cluster,
  segments: number,
  policy: Partial<TopicPolicy> = {},
): Promise<string[]> {
  await c.admin.createTopic('t', { policy: { ...TIERED, localRetentionMs: -1, ...policy } })
  const values = await writeRounds(c, 't', segments)
  await c.until(
    async () => (await c.admin.describeRemoteStorage('t')).uploadedSegments === segments,
  )
  return values
}

export async function offloadUploaded(c: Cluster, segments: number): Promise<void> {
  await c.admin.alterTopic('t', { localRetentionMs: 0 })
  await untilOffloaded(c, 't', segments)
  await c.until('the files are gone', () => segmentFilesOf(c, 't').length === 0)
}

/** The first object of a segment with this name. */
export function firstObject(c: Cluster, name: 'index' | '000000'): string {
  return c.store.keys('segments/').find((key) => key.endsWith(name)) ?? assert.fail(name)
}

export async function isAlerting(c: Cluster, name: string = 'ObjectDamaged'): Promise<boolean> {
  return (await alertOf(c, name)) !== undefined
}

/** Stops the replica of `t`, damages a segment and accepts the loss. Returns the broker. */
export async function repairWithHoles(c: Cluster): Promise<number> {
  const path = segmentFilesOf(c, 't').sort()[0] ?? ''
  const index = c.machines.findIndex(({ disk }) => disk.paths().includes(path))
  await c.stop(index)
  const files = c.machine(index).disk
  files.replace(path, files.bytesOf(path).slice().fill(0, 300_000, 300_100))
  const { ports, disk } = c.world.process('repair', files)
  const settings = brokerSettings('repair', SIZES)
  await repairDataDir({ ports: { ...ports, disk }, settings, accept: async () => true })
  return index
}

/** Creates the topic `t` with one replica, and writes records that do not compress. */
export async function createUnreplicated(c: Cluster, records: number): Promise<void> {
  const policy = { partitions: 1, replicationFactor: 1, segmentBytes: 1024 * 1024 }
  await c.admin.createTopic('t', { policy })
  const producer = c.client.producer()
  const random = prng(1)
  for (let i = 0; i < records; i++) {
    const value = Uint8Array.from({ length: 200_000 }, () => random.below(256))
    await producer.send({ topic: 't', value })
    await c.sleep(300)
  }
}

export async function untilCleared(c: Cluster): Promise<void> {
  await c.until('no mark is left', () => c.store.keys('damaged/').length === 0)
  await c.until('the alert clears', async () => !(await isAlerting(c)))
}
