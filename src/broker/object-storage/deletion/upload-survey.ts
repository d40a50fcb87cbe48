// The first half of a collector's pass: compares the store's uploads and descriptions with the
// metadata. Both are listed before a topic's read barrier, so the metadata is at least as new.

import { isObsolete } from '../../../core/metadata/lookup.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { TopicId } from '../../../model/ids.ts'
import { RESTORED_ID_PREFIX } from '../../../model/segment/upload.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import {
  listAll,
  SEGMENTS_DIR,
  type UploadLocation,
  uploadOfKey,
} from '../../../storage/remote/keys.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import { isUnreadable } from '../format/catalog.ts'
import { uploadsOf } from '../format/topic-cut.ts'
import {
  DELETED,
  describeAsDeleted,
  listDescriptions,
  readDescription,
  removeDescriptions,
  type StoredDescriptions,
} from '../format/uploaded-topics.ts'
import { isReferenced } from '../tiering/damaged-uploads.ts'
import { type SpareUpload, spareUploadsOf } from './spare-uploads.ts'

/** An upload that neither its topic nor the topic's description needs. */
export type Candidate = { readonly topicId: TopicId } & (
  | { readonly spare: SpareUpload }
  | {
      readonly spare?: undefined
      readonly keys: readonly string[]
      /** Whether a writer could still add it to the metadata. */
      readonly mayBeRecorded: boolean
      /** Changes while that writer makes progress. */
      readonly progress: number
    }
)

export interface Survey {
  /** By upload directory. */
  readonly candidates: Map<string, Candidate>
  /** The topics that the store describes as deleted. */
  readonly deleted: TopicId[]
}

interface ListedUpload extends UploadLocation {
  readonly keys: string[]
}

/** Also removes the descriptions that the metadata contradicts. */
export async function surveyUploads(store: ObjectStore, metadata: MetadataLog): Promise<Survey> {
  const survey: Survey = { candidates: new Map(), deleted: [] }
  const descriptions = await listDescriptions(store)
  const silent = new Set<number>()
  const visit = async (topicId: TopicId, uploads: readonly ListedUpload[]): Promise<void> => {
    const stored = descriptions.get(topicId)
    descriptions.delete(topicId)
    // A topic whose shard does not answer keeps its objects.
    const shard = metadata.shardOf(topicId)
    if (silent.has(shard)) return
    const topic = await metadata.readBarrier({ topicId }).catch(() => 'unknown' as const)
    if (topic === 'unknown') silent.add(shard)
    if (topic === 'unknown' || metadata.isCollectionSuspended) return
    if (stored !== undefined && (await correct(store, topicId, topic, stored))) return
    if (stored?.isDeleted === true) survey.deleted.push(topicId)
    const found = unreferenced(topic, uploads)
    if (topic !== undefined)
      for (const spare of spareUploadsOf(topic)) found.set(spare.dir, { topicId, spare })
    if (topic !== undefined && stored !== undefined)
      await excludeDescribed(store, topic, stored, found)
    for (const [dir, candidate] of found) survey.candidates.set(dir, candidate)
  }
  for await (const [topicId, uploads] of uploadsByTopic(store)) await visit(topicId, uploads)
  for (const topicId of descriptions.keys()) await visit(topicId, [])
  return survey
}

/** Removes the stored descriptions that the metadata contradicts. Returns whether there were any. */
async function correct(
  store: ObjectStore,
  topicId: TopicId,
  topic: Topic | undefined,
  stored: StoredDescriptions,
): Promise<boolean> {
  if (topic === undefined) {
    await describeAsDeleted(store, topicId, stored)
    return stored.versions.length > 0
  }
  // Versions above the topic's come from a later state of the cluster, which a recovery or a
  // restore has discarded.
  const later = stored.versions.filter((version) => version > topic.version)
  await removeDescriptions(store, topicId, stored.isDeleted ? [...later, DELETED] : later)
  return stored.isDeleted || later.length > 0
}

function unreferenced(
  topic: Topic | undefined,
  uploads: readonly ListedUpload[],
): Map<string, Candidate> {
  const found = new Map<string, Candidate>()
  const total = uploads.reduce((sum, { keys }) => sum + keys.length, 0)
  for (const { key, id, dir, keys } of uploads) {
    if (isReferenced(topic, { key, uploadId: id })) continue
    // A restore records all uploads of its topic at once, so each waits while any of them grows.
    const mayBeRestored = topic === undefined && id.startsWith(RESTORED_ID_PREFIX)
    const mayBeRecorded = topic === undefined ? mayBeRestored : !isObsolete(topic, key)
    const progress = mayBeRestored ? total : keys.length
    found.set(dir, { topicId: key.topicId, keys, mayBeRecorded, progress })
  }
  return found
}

async function excludeDescribed(
  store: ObjectStore,
  topic: Topic,
  stored: StoredDescriptions,
  found: Map<string, Candidate>,
): Promise<void> {
  if (found.size === 0 || stored.versions.includes(topic.version)) return
  try {
    const described = await readDescription(store, topic.topicId, stored)
    if (described !== undefined) for (const { dir } of uploadsOf(described.topic)) found.delete(dir)
  } catch (error) {
    if (!isUnreadable(error)) throw error
    // The unreadable description may need any of these uploads, so all are kept for now. It is also
    // outdated, and will soon be replaced.
    found.clear()
  }
}

async function* uploadsByTopic(
  store: ObjectStore,
): AsyncGenerator<readonly [TopicId, readonly ListedUpload[]]> {
  let uploads: ListedUpload[] = []
  for await (const { key } of listAll(store, SEGMENTS_DIR)) {
    const found = uploadOfKey(key)
    if (found === undefined) continue
    const last = uploads.at(-1)
    if (last?.dir === found.dir) {
      last.keys.push(key)
      continue
    }
    if (last !== undefined && last.key.topicId !== found.key.topicId) {
      yield [last.key.topicId, uploads]
      uploads = []
    }
    uploads.push({ keys: [key], ...found })
  }
  const topicId = uploads[0]?.key.topicId
  if (topicId !== undefined) yield [topicId, uploads]
}
