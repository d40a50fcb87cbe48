// Lets only one backup of a token be stored. A client that loses the broker of its backup starts the
// same token on another broker. The first broker may have finished by then, or may still be running.
// Backups with the same token are rivals, and each of them ends in this order:
//
//   write its job record ──> list the rivals ──> mark them as abandoned ──> write its manifest
//
// So of any two, at least one sees the other. The mark and the manifest are exclusive writes of the
// same key: either the rival can never finish, or it has finished, and its backup is the result.

import { assert } from '../../../base/assert.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { backupDirs, isUnreadable } from '../format/catalog.ts'
import {
  ABANDONED,
  backupKey,
  encodeObject,
  findObject,
  jobRecord,
  MANIFEST,
  type Manifest,
  readObject,
} from '../format/manifest.ts'
import type { Job } from '../jobs/job.ts'
import { pinsOfToken } from '../jobs/job-pins.ts'
import { putUnlessPresent } from '../store/store-connection.ts'

export interface StoredBackup {
  readonly manifest: Manifest
  readonly warnings: readonly string[]
}

/**
 * Returns the token's backup, which may be a rival's. Returns undefined if none has finished, and a
 * rival or the collector has marked this one as abandoned.
 */
export async function storeOnce(
  store: ObjectStore,
  job: Job,
  manifest: Manifest,
): Promise<StoredBackup | undefined> {
  assert(manifest.id === job.backupId, 'a job stores its own manifest')
  const { token, warnings } = job.status
  const record = jobRecord(token)
  await job
    .writer(store)
    .put(backupKey(manifest.id, record), encodeObject(record, { token, warnings }))
  const pins = await pinsOfToken(job.reader(store), 'backup', token)
  const rivals = await recordedBackups(store, job)
  // A rival that has not reached its end has only a pin.
  for (const { backupId } of pins.values()) rivals.set(backupId, rivals.get(backupId) ?? [])
  rivals.delete(manifest.id)
  const manifestOf = (id: string) => findObject(job.reader(store), id, MANIFEST)
  // An abandoned backup marks no rival, or two brokers could keep abandoning each other's next attempt.
  const isAbandoned = rivals.size > 0 && (await manifestOf(manifest.id)) === ABANDONED
  let stored: StoredBackup | undefined
  for (const [id, itsWarnings] of rivals) {
    const found = await (isAbandoned ? manifestOf(id) : decide(store, job, id, ABANDONED))
    if (typeof found === 'object') stored = { manifest: found, warnings: itsWarnings }
  }
  const own = await decide(store, job, manifest.id, stored === undefined ? manifest : ABANDONED)
  // Each of these backups is finished or abandoned now. If this fails, the collector removes the pins.
  if (!isAbandoned && rivals.size > 0) await store.remove([...pins.keys()]).catch(() => {})
  return own === ABANDONED ? stored : { manifest, warnings }
}

/** Returns the warnings of the backups that have a job record with this job's token, by id. */
async function recordedBackups(
  store: ObjectStore,
  job: Job,
): Promise<Map<string, readonly string[]>> {
  const { token } = job.ref
  const record = jobRecord(token)
  const backups = new Map<string, readonly string[]>()
  for (const [id, { pages }] of await backupDirs(job.reader(store))) {
    if (!pages.includes(record.name)) continue
    // A damaged record may belong to another token, and a second backup does less harm than none.
    const found = await findObject(job.reader(store), id, record).catch((error: unknown) => {
      if (!isUnreadable(error)) throw error
    })
    if (found?.token === token) backups.set(id, found.warnings)
  }
  return backups
}

/** Writes a backup's manifest or its mark, unless it has one. Returns what it has afterwards. */
async function decide(
  store: ObjectStore,
  job: Job,
  id: string,
  value: Manifest | typeof ABANDONED,
): Promise<Manifest | typeof ABANDONED> {
  const bytes = encodeObject(MANIFEST, value)
  if (await putUnlessPresent(job.writer(store), backupKey(id, MANIFEST), bytes)) return value
  // The object can be this job's own, because a request that seemed to fail may have stored it.
  return await readObject(job.reader(store), id, MANIFEST)
}
