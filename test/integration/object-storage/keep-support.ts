// Helpers for the tests of what is kept in the object store.

import { Scope } from '../../../src/base/scope.ts'
import type { BrokerPorts, ObjectStoreSettings } from '../../../src/broker/common/options.ts'
import {
  backupKey,
  encodeObject,
  MANIFEST,
  type Manifest,
  newBackupId,
  pinsPage,
} from '../../../src/broker/object-storage/format/manifest.ts'
import { Job } from '../../../src/broker/object-storage/jobs/job.ts'
import { JobPin, type Pin } from '../../../src/broker/object-storage/jobs/job-pins.ts'
import type { NodeId, TopicId } from '../../../src/model/ids.ts'
import type { Cluster, Settings } from '../../../src/sim/cluster.ts'
import { withStore, writeRounds } from './support.ts'

export const ABANDONED_MS = 20_000
const NO_BROKER = 'f'.repeat(32) as NodeId

export function portsOf(c: Cluster): BrokerPorts {
  return c.clientPorts() as unknown as BrokerPorts
}

/** Writes and renews the pin of a job. By default its broker does not answer. */
export async function pinOf(
  c: Cluster,
  kind: Pin['kind'],
  backupId: string,
  { broker = NO_BROKER, token = 'token', topicIds = [] as TopicId[] } = {},
): Promise<JobPin> {
  const ports = portsOf(c)
  const job = new Job({ broker, token }, new Scope(ports.clock))
  job.backupId = backupId
  const pin = new JobPin({ ports, abandonedMs: ABANDONED_MS }, c.store.connect(), job, kind)
  await pin.write(topicIds)
  return pin
}

/** Stores a scheduled backup that has only a manifest and pins. Returns its id. */
export async function plantBackup(
  c: Cluster,
  fields: Partial<Manifest> & Pick<Manifest, 'startedAtMs' | 'clusterId'>,
  pages: readonly string[][] = [[]],
): Promise<string> {
  const store = c.store.connect()
  const id = newBackupId(fields.startedAtMs, portsOf(c).random)
  const manifest = {
    id,
    finishedAtMs: fields.startedAtMs,
    scheduled: true,
    topics: [],
    isConsistent: false,
    gaps: [],
    groups: 0,
    groupPages: 0,
    users: 0,
    ...fields,
  }
  await Promise.all(
    pages.map((dirs, page) =>
      store.put(backupKey(id, pinsPage(page)), encodeObject(pinsPage(page), dirs)),
    ),
  )
  await store.put(backupKey(id, MANIFEST), encodeObject(MANIFEST, manifest))
  return id
}

export async function restartAll(
  c: Cluster,
  changes: Partial<ObjectStoreSettings> = {},
  others: Settings = {},
): Promise<void> {
  await c.startAll(3, withStore(changes, others))
}

export async function backupIds(c: Cluster): Promise<string[]> {
  return (await c.admin.listBackups()).map(({ id }) => id)
}

export function segmentKeys(c: Cluster): string[] {
  return c.store.keys('segments/')
}

export function freed(c: Cluster, withinMs?: number): Promise<unknown> {
  return c.until('the objects are gone', () => segmentKeys(c).length === 0, withinMs)
}

export function logText(c: Cluster): string {
  return JSON.stringify(c.logs)
}

/** Creates the topic `t`, backs it up and deletes it. */
export async function onlyInBackup(c: Cluster): Promise<{ id: string; written: string[] }> {
  await c.admin.createTopic('t', { policy: { partitions: 2, segmentMs: 1000 } })
  const written = await writeRounds(c, 't', 2)
  const { backupId: id } = await c.admin.backup()
  await c.admin.deleteTopic('t')
  return { id, written }
}
