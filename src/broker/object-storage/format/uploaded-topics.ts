// The descriptions of tiered topics, from which a lost cluster's uploads are restored without a backup.
//
//   topics/<topic id>/<version>   the topic, cut off where its uploads end (description-codec.ts)
//   topics/<topic id>/deleted     the topic was deleted
//
// Only the highest version counts, and none beside `deleted`, so a write that arrives late is harmless.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import { runStepsYielding } from '../../../base/steps.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { TopicId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { listAll } from '../../../storage/remote/keys.ts'
import { damagedObject, type ObjectReader } from '../../../storage/remote/remote-segment.ts'
import { isUnreadable, REQUESTS_AT_ONCE, removeAll } from './catalog.ts'
import { DESCRIPTION, type Description, encodeDescription } from './description-codec.ts'
import { findObjectAt } from './manifest.ts'

const TOPICS_DIR = 'topics/'
export const DELETED = 'deleted'
const KEY = /^topics\/([0-9a-f]{32})\/(\d{1,15}|deleted)$/
/** A running cluster can replace a description between the listing and the read. */
const READ_ATTEMPTS = 4

export interface StoredDescriptions {
  readonly versions: number[]
  isDeleted: boolean
}

/** Sorted by name. `damaged` has the keys of the descriptions that cannot be read. */
export async function readUploadedTopics(
  store: ObjectReader,
): Promise<{ topics: readonly Topic[]; damaged: readonly string[] }> {
  const byName = new Map<string, Description>()
  const damaged: string[] = []
  const listed = [...(await listDescriptions(store))]
  await forEachConcurrently(listed, REQUESTS_AT_ONCE, async ([topicId, stored]) => {
    try {
      const found = await readDescription(store, topicId, stored)
      if (found !== undefined && found.index > (byName.get(found.topic.name)?.index ?? -1))
        byName.set(found.topic.name, found)
    } catch (error) {
      if (!isUnreadable(error)) throw error
      damaged.push(descriptionKey(topicId, Math.max(...stored.versions)))
    }
  })
  const topics = Array.from(byName.values(), ({ topic }) => topic)
  return { topics: topics.sort((a, b) => (a.name < b.name ? -1 : 1)), damaged: damaged.sort() }
}

/** Lists the stored descriptions of the topic `only`, or of all topics. */
export async function listDescriptions(
  store: ObjectReader,
  only?: TopicId,
): Promise<Map<TopicId, StoredDescriptions>> {
  const found = new Map<TopicId, StoredDescriptions>()
  const dir = only === undefined ? TOPICS_DIR : `${TOPICS_DIR}${only}/`
  for await (const { key } of listAll(store, dir)) {
    const [, id, name] = KEY.exec(key) ?? []
    if (id === undefined) continue
    const stored = found.get(id as TopicId) ?? { versions: [], isDeleted: false }
    if (name === DELETED) stored.isDeleted = true
    else stored.versions.push(Number(name))
    found.set(id as TopicId, stored)
  }
  return found
}

/** The current description, if there is one. Rejects with DAMAGED or UNSUPPORTED_VERSION. */
export async function readDescription(
  store: ObjectReader,
  topicId: TopicId,
  listed: StoredDescriptions,
): Promise<Description | undefined> {
  let stored: StoredDescriptions | undefined = listed
  for (let attempt = 1; stored?.isDeleted === false && stored.versions.length > 0; attempt++) {
    const key = descriptionKey(topicId, Math.max(...stored.versions))
    const found = await findObjectAt(store, key, DESCRIPTION)
    if (found?.topic.topicId === topicId) return found
    if (found !== undefined) throw damagedObject(store, key, 'it describes another topic')
    if (attempt === READ_ATTEMPTS) throw damagedObject(store, key, 'it is missing')
    stored = (await listDescriptions(store, topicId)).get(topicId)
  }
  return undefined
}

/** Returns the size of the object. */
export async function writeDescription(
  store: Pick<ObjectStore, 'put'>,
  description: Description,
  clock: Pick<Clock, 'nextTurn'>,
): Promise<number> {
  const { topic } = description
  const bytes = await runStepsYielding(encodeDescription(description), clock)
  await store.put(descriptionKey(topic.topicId, topic.version), bytes)
  return bytes.length
}

export function removeDescriptions(
  store: ObjectStore,
  topicId: TopicId,
  names: readonly (number | typeof DELETED)[],
): Promise<void> {
  return removeAll(
    store,
    names.map((name) => descriptionKey(topicId, name)),
  )
}

/** Call it only after a read barrier has shown that the topic is gone. */
export async function describeAsDeleted(
  store: ObjectStore,
  topicId: TopicId,
  stored: StoredDescriptions | undefined,
): Promise<void> {
  if (stored?.isDeleted !== true)
    await store.put(descriptionKey(topicId, DELETED), new Uint8Array(0))
  await removeDescriptions(store, topicId, stored?.versions ?? [])
}

function descriptionKey(topicId: TopicId, name: number | typeof DELETED): string {
  return `${TOPICS_DIR}${topicId}/${name}`
}
