// The source of a restore or a verification: a backup, or the uploads of a cluster's tiered topics.

import { getOrAdd } from '../../../base/collections/maps.ts'
import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { hasCode } from '../../../base/has-code.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { User } from '../../../model/access/types.ts'
import { type BackupGap, type RestoreJobRequest, UPLOADS } from '../../../model/cluster/backup.ts'
import type { NamedGroupConfig } from '../../../model/group/config.ts'
import { isLogOf } from '../../../model/schedule/log.ts'
import { isScheduleLog, SCHEDULE_LOG_PREFIX } from '../../../model/topic/name.ts'
import type { NamedTopic } from '../../../model/topic/summary.ts'
import { OWNER_KEY } from '../../../storage/remote/keys.ts'
import { isNotFound, type ObjectReader } from '../../../storage/remote/remote-segment.ts'
import type { Groups } from '../backup/groups.ts'
import { findBackup, listBackups } from '../format/catalog.ts'
import {
  groupsPage,
  type Manifest,
  type PipelinePosition,
  positionsPage,
  progressPage,
  readObject,
  SAVED_GROUP_CONFIGS,
  topicsPage,
  USERS,
} from '../format/manifest.ts'
import { readUploadedTopics } from '../format/uploaded-topics.ts'
import type { Job } from '../jobs/job.ts'
import { SavedProgress } from './progress.ts'

const PAGES_AT_ONCE = 8
/** How many names a message lists. */
export const NAMED_MAX = 5

export interface SavedEntry extends NamedTopic {
  /** Marks a topic that was restored from this entry. */
  readonly creationToken: string
  /** The offsets that the backup could not store. */
  readonly gaps: readonly BackupGap[]
  /** Rejects with DAMAGED. */
  load(): Promise<{ readonly topic: Topic; readonly positions: readonly PipelinePosition[] }>
}

export interface SavedBackup {
  readonly entries: readonly SavedEntry[]
  /** Why topics may be missing from `entries`. */
  readonly damage: readonly string[]
  /** The methods reject with DAMAGED if their objects cannot be read. */
  groups(): Promise<Groups>
  groupConfigs(): Promise<readonly NamedGroupConfig[]>
  progress(): Promise<SavedProgress>
  users(): Promise<readonly User[]>
}

/** Finds and pins the backup. The id `uploads` selects what the tiered topics have uploaded instead. */
export async function openBackup(
  source: ObjectReader,
  { backupId, from, verifyOnly }: RestoreJobRequest,
  job: Job,
  pin: () => Promise<void>,
): Promise<SavedBackup> {
  job.step = 'reading the manifest'
  if (backupId !== UPLOADS) {
    const { id, isConsistent } = await findBackup(source, backupId).catch(
      async (error: unknown) => {
        if (!hasCode(error, 'UNKNOWN_BACKUP') || backupId !== '' || from === '') throw error
        await checkIsStore(source)
        throw new EastGuardError('UNKNOWN_BACKUP', `there is no backup in ${source.url}`, {
          hint: "check the URL. If that cluster had tiered topics, --uploads, or the id 'uploads', selects what they had uploaded",
        })
      },
    )
    if (!isConsistent && backupId === '' && !verifyOnly) throw await choiceNeeded(source, id)
    job.backupId = id
  }
  job.backupId ||= UPLOADS
  await pin()
  // The manifest is read again after the pin is written, because a deletion that has not seen the
  // pin has removed the manifest by now.
  if (job.backupId !== UPLOADS)
    return ofManifest(source, await findBackup(source, job.backupId), job)
  const uploaded = await readUploadedTopics(source)
  if (uploaded.topics.length + uploaded.damaged.length === 0) {
    await checkIsStore(source)
    throw new EastGuardError('UNKNOWN_BACKUP', `there is no tiered topic in ${source.url}`)
  }
  job.warn(
    'this is no backup, but what the tiered topics had uploaded: their newest records, the other topics, the committed offsets and the users are missing, and transactions can be there in part',
  )
  return {
    entries: uploaded.topics.map((topic) => ({
      name: topic.name,
      topicId: topic.topicId,
      creationToken: `restore ${UPLOADS} ${topic.topicId} ${topic.version}`,
      gaps: [],
      load: async () => ({ topic, positions: [] }),
    })),
    damage: uploaded.damaged.map((key) => `the object ${key}, which describes a topic, is damaged`),
    groups: async () => [],
    groupConfigs: async () => [],
    progress: async () => new SavedProgress(),
    users: async () => [],
  }
}

/** The latest backup has more records, and an earlier one whole transactions. Only the operator can choose. */
async function choiceNeeded(source: ObjectReader, latest: string): Promise<EastGuardError> {
  const consistent = (await listBackups(source, () => {})).findLast((each) => each.isConsistent)
  const other =
    consistent === undefined
      ? 'there is no consistent one'
      : `the latest consistent one is ${consistent.id}, which lacks newer records`
  return new EastGuardError(
    'INVALID_ARGUMENT',
    `the latest backup, ${latest}, is inconsistent, and ${other}; nothing was restored`,
    {
      hint: 'give the id of the backup to restore. An inconsistent one can have parts of transactions, and make pipelines repeat outputs',
    },
  )
}

/** Throws UNKNOWN_BACKUP for a directory or prefix that no cluster has used. */
async function checkIsStore(source: ObjectReader): Promise<void> {
  await source.get(OWNER_KEY).catch((error: unknown) => {
    if (!isNotFound(error)) throw error
    const hint = "give the other cluster's object_store_url exactly, without a directory below it"
    throw new EastGuardError(
      'UNKNOWN_BACKUP',
      `${source.url} is not the object store of a cluster: it has no ${OWNER_KEY}`,
      { hint },
    )
  })
}

function ofManifest(source: ObjectReader, manifest: Manifest, job: Job): SavedBackup {
  const { id, isConsistent } = manifest
  job.isConsistent = isConsistent
  if (!isConsistent)
    job.warn(
      'the backup is inconsistent, so it can have parts of transactions, and pipelines can repeat outputs',
    )
  const logs = manifest.topics.filter(({ name }) => isScheduleLog(name))
  const pagesWithLogs = new Set(logs.map(({ page }) => page))
  const readPage = (page: number) =>
    Promise.all([
      readObject(source, id, topicsPage(page)),
      isConsistent || pagesWithLogs.has(page) ? readObject(source, id, positionsPage(page)) : [],
    ])
  const pages = new Map<number, ReturnType<typeof readPage>>()
  const entryOf = ({ name, topicId, page }: Manifest['topics'][number]): SavedEntry => ({
    name,
    topicId,
    creationToken: `restore ${id} ${topicId}`,
    gaps: manifest.gaps.filter((gap) => gap.topic === name),
    async load() {
      const loading = getOrAdd(pages, page, () => readPage(page))
      const [{ topics }, pipelines] = await loading
      const topic = topics.get(topicId)
      if (topic === undefined)
        throw new EastGuardError('DAMAGED', `the backup ${id} lacks the topic '${name}'`)
      return {
        topic,
        positions: pipelines.find((each) => each.topicId === topicId)?.positions ?? [],
      }
    },
  })
  return {
    entries: manifest.topics.map(entryOf),
    damage: [],
    async progress() {
      const pages = []
      for (let page = 0; page < (manifest.progressPages ?? 0); page++)
        pages.push(await readObject(source, id, progressPage(page)))
      return new SavedProgress(pages)
    },
    async groups() {
      const all = Array.from({ length: manifest.groupPages }, (): Groups => [])
      await forEachConcurrently(all, PAGES_AT_ONCE, async (_, page) => {
        all[page] = await readObject(source, id, groupsPage(page))
      })
      return all.flat()
    },
    groupConfigs: async () =>
      manifest.hasGroupConfigs ? await readObject(source, id, SAVED_GROUP_CONFIGS) : [],
    users: async () => [...(await readObject(source, id, USERS)).access.users.values()],
  }
}

/**
 * The entries that match `names`, or all entries if the list is empty. A `*` in a name matches any
 * characters. Each is followed by its schedule log, if it has one.
 */
export function selectEntries(
  backup: SavedBackup,
  names: readonly string[],
  backupId: string,
): readonly SavedEntry[] {
  const byName = new Map(backup.entries.map((entry) => [entry.name, entry]))
  const entries = backup.entries.filter(({ name }) => !isScheduleLog(name))
  return selectNamed(entries, backup.damage, names, backupId).flatMap((entry) => {
    const log = byName.get(SCHEDULE_LOG_PREFIX + entry.name)
    return log !== undefined && isLogOf(log, entry) ? [entry, log] : entry
  })
}

function selectNamed(
  entries: readonly SavedEntry[],
  damage: readonly string[],
  names: readonly string[],
  backupId: string,
): readonly SavedEntry[] {
  if (names.length === 0) return entries
  const byName = new Map(entries.map((entry) => [entry.name, entry]))
  const selected = new Set<SavedEntry>()
  for (const name of names) {
    const found = name.includes('*')
      ? entries.filter((entry) => matches(name, entry.name))
      : [byName.get(name) ?? []].flat()
    if (found.length === 0 && damage.length > 0)
      throw new EastGuardError('DAMAGED', `the topic '${name}' was not found, and ${damage[0]}`)
    if (found.length === 0) {
      const message =
        backupId === UPLOADS
          ? `the object store has no uploads of a tiered topic '${name}'`
          : `the backup ${backupId} has no topic '${name}'`
      throw new EastGuardError('UNKNOWN_TOPIC', message, { hint: 'check the name and the backup' })
    }
    for (const entry of found) selected.add(entry)
  }
  return entries.filter((entry) => selected.has(entry))
}

export function matches(pattern: string, name: string): boolean {
  if (!pattern.includes('*')) return pattern === name
  const [first = '', ...others] = pattern.split('*')
  const last = others.pop() ?? ''
  let at = name.startsWith(first) ? first.length : -1
  for (const part of others) {
    const found = at < 0 ? -1 : name.indexOf(part, at)
    at = found < 0 ? -1 : found + part.length
  }
  return at >= 0 && at <= name.length - last.length && name.endsWith(last)
}

export function listOf(names: readonly string[]): string {
  return (
    names.toSorted().slice(0, NAMED_MAX).join(', ') +
    (names.length > NAMED_MAX ? ' and others' : '')
  )
}
