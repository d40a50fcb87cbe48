// Reconciles recovered data with the metadata at start-up: finishes interrupted deletions, restores
// high watermarks and writes missing seals.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { isObsolete, rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import type { TopicId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { isLost } from '../../model/segment/lost.ts'
import type { LogStore } from '../../storage/types.ts'
import type { BrokerPorts } from '../common/options.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'

/** Concurrent seals share a WAL sync. After a fail-over, every open segment needs one. */
const CONCURRENT_SEALS = 64

export interface RecoveryDeps {
  readonly store: LogStore
  readonly metadata: MetadataLog
  readonly ports: Pick<BrokerPorts, 'log'>
}

/** Removes the dropped segments and deleted topics that a crash left on disk. */
export async function finishDeletions(
  deps: RecoveryDeps,
  includes: (topicId: TopicId) => boolean = () => true,
): Promise<void> {
  const { store, metadata, ports } = deps
  if (metadata.isCollectionSuspended) return
  const dropped: SegmentKey[] = []
  for (const key of store.keys()) {
    const topic = ifPresent(metadata.topic(key.topicId))
    if (topic !== undefined && includes(key.topicId) && isObsolete(topic, key)) dropped.push(key)
  }
  for (const topicId of await store.topics()) {
    if (metadata.topic(topicId) !== 'absent' || !includes(topicId)) continue
    if (metadata.reservation({ topicId }) !== undefined) continue
    ports.log.info('finishing the deletion of a topic', { topicId })
    await store.dropTopic(topicId)
  }
  if (dropped.length > 0) await store.dropSegments(dropped)
}

/**
 * Restores the high watermark of each recovered segment and seals it if the metadata has. An open
 * segment without other replicas commits all durable entries. A replicated one commits only up to
 * the high watermark recorded in its entries; the rest waits for the seal.
 */
export async function settleRecovered(
  deps: RecoveryDeps,
  onProgress: (done: number, of: number) => void = () => {},
  topics: ReadonlyMap<TopicId, Topic> = deps.metadata.localTopics(),
): Promise<void> {
  const keys = deps.store.keys()
  await forEachConcurrently(keys, CONCURRENT_SEALS, async (key, done) => {
    onProgress(done, keys.length)
    const topic = topics.get(key.topicId)
    const range = topic === undefined ? undefined : rangeByNumber(topic, key.range)
    const segment = range === undefined ? undefined : segmentByNumber(range, key.segment)
    if (segment !== undefined && !isLost(segment)) await settle(deps.store, key, segment)
  })
}

async function settle(store: LogStore, key: SegmentKey, segment: Segment): Promise<void> {
  const log = store.find(key)
  if (log === undefined || log.damage !== undefined) return
  const { endEntry, replicas } = segment
  const committed = replicas.length === 1 ? log.durableEnd : log.knownHighWatermark
  const end = Math.min(endEntry ?? committed, log.durableEnd)
  if (end > log.highWatermark) log.advance(end)
  if (endEntry === undefined || log.sealed) return
  try {
    await log.seal(endEntry)
  } catch (error) {
    if (!(error instanceof EastGuardError) || !NON_FATAL_SEAL_ERRORS.has(error.code)) throw error
  }
}

/** Seal errors that do not stop start-up. Readers see the damage; a full disk is retried later. */
const NON_FATAL_SEAL_ERRORS: ReadonlySet<string> = new Set(['DAMAGED', 'STORAGE_FULL'])
