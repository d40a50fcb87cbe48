// A survivor's segments during a recovery: it lists them, serves the orphaned ones, and collects
// them after the release.

import { hasCode } from '../../base/has-code.ts'
import { isObsolete } from '../../core/metadata/lookup.ts'
import type { HeldSegment, Holding } from '../../core/metadata/recovery/topic-plan.ts'
import type { OrphanPage, OrphanPosition } from '../../model/cluster/recovery.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import { listIfExists } from '../../storage/recovery/on-disk.ts'
import { parseTopicDir, TOPICS_DIR, UNNAMED } from '../../storage/segment/paths.ts'
import type { LogStore } from '../../storage/types.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { Dependencies } from './dependencies.ts'
import { ADD_ORPHANS, EXTENT, HOLDINGS, READ_ORPHANS, RELEASE, serveInParts } from './methods.ts'

const PAGE_BYTES = 512 * 1024

export function serveHeldSegments(deps: Dependencies): void {
  const { calls, store, file } = deps
  serveInParts(calls, HOLDINGS, () => holdingsOf(store))
  calls.register(EXTENT, ({ key, isWhole }) => extentOf(store, key, isWhole))
  calls.register(ADD_ORPHANS, async (keys) => {
    // A restart ignores the WAL entries of segments that the metadata does not assign here.
    await store.flush()
    await file.addOrphans(keys)
    return {}
  })
  calls.register(READ_ORPHANS, async (at) => ({ page: await orphanPage(deps, at) }))
  calls.register(RELEASE, async () => {
    await deps.shards.readBarrier(CLUSTER_SHARD)
    await file.release()
    collect(deps).catch((err: unknown) =>
      deps.ports.log.warn('some unreferenced files stay until the next start', { err }),
    )
    return {}
  })
}

async function holdingsOf(store: LogStore): Promise<readonly Holding[]> {
  const all = new Map<string, Holding & { states: string[]; tails: string[] }>()
  const holdingOf = (key: SegmentKey): { states: string[]; tails: string[] } => {
    const log = store.find(key)
    const holding = all.get(keyText(key)) ?? {
      key,
      hasLog: log !== undefined,
      end: log?.durableEnd ?? 0,
      highWatermark: log?.knownHighWatermark ?? 0,
      isSealed: log?.sealed === true,
      isDamaged: log?.damage !== undefined,
      states: [],
      tails: [],
    }
    all.set(keyText(key), holding)
    return holding
  }
  const { states, tails } = await store.staged()
  for (const key of store.keys()) holdingOf(key)
  for (const { key, token } of states) holdingOf(key).states.push(token)
  for (const { key, token } of tails) holdingOf(key).tails.push(token)
  return [...all.values()]
}

async function read(
  store: LogStore,
  key: SegmentKey,
  from: number,
): Promise<{ entries: readonly Entry[]; isLast: boolean; damage: string }> {
  const log = store.find(key)
  const entries: Entry[] = []
  if (log === undefined)
    return { entries, isLast: true, damage: `segment ${key.segment} has been deleted` }
  let bytes = 0
  try {
    for await (const chunk of from < log.durableEnd ? log.salvage(from) : []) {
      for (const entry of chunk) {
        bytes += entry.batch.length
        if (bytes > PAGE_BYTES && entries.length > 0) return { entries, isLast: false, damage: '' }
        // Copied, because the scan may reuse its buffer.
        entries.push({ ...entry, batch: new Uint8Array(entry.batch) })
      }
    }
  } catch (error) {
    if (!hasCode(error, 'DAMAGED')) throw error
    return { entries, isLast: true, damage: error.message }
  }
  return { entries, isLast: true, damage: log.damage ?? '' }
}

/** Of the whole segment, or only of its first page. */
async function extentOf(
  store: LogStore,
  key: SegmentKey,
  isWhole: boolean,
): Promise<HeldSegment['extent']> {
  const extent = { lowest: Infinity, highest: 0, offset: 0 }
  for (let from = 0; ; ) {
    const { entries, isLast } = await read(store, key, from)
    for (const { partition, baseOffset } of entries) {
      extent.lowest = Math.min(extent.lowest, partition)
      extent.highest = Math.max(extent.highest, partition)
      extent.offset = Math.max(extent.offset, baseOffset)
    }
    from += entries.length
    if (isLast || !isWhole) return from === 0 ? undefined : extent
  }
}

async function orphanPage(deps: Dependencies, at: OrphanPosition): Promise<OrphanPage | undefined> {
  const key = deps.file.orphans[at.segment]
  if (key === undefined) return undefined
  const { entries, isLast, damage } = await read(deps.store, key, at.entry)
  const next = isLast
    ? { ...at, segment: at.segment + 1, entry: 0 }
    : { ...at, entry: at.entry + entries.length }
  return {
    topic: await nameOf(deps, key.topicId),
    topicId: key.topicId,
    batches: entries,
    damage,
    next,
  }
}

async function nameOf({ metadata, disk }: Dependencies, topicId: TopicId): Promise<string> {
  const topic = ifPresent(metadata.topic(topicId))
  if (topic !== undefined) return topic.name
  const dirs = (await listIfExists(disk, TOPICS_DIR)).map(({ name }) => parseTopicDir(name))
  return dirs.find((dir) => dir?.id === topicId && dir.name !== UNNAMED)?.name ?? ''
}

/** Deletes what was kept while collection was suspended. */
async function collect({ store, metadata, collector, calls }: Dependencies): Promise<void> {
  for (const topicId of await store.topics()) {
    const topic = ifPresent(metadata.topic(topicId)) ?? (await metadata.readBarrier({ topicId }))
    calls.throwIfStopped()
    if (metadata.isCollectionSuspended) return
    if (topic === undefined) await store.dropTopic(topicId)
    else await store.dropSegments(store.keys(topicId).filter((key) => isObsolete(topic, key)))
  }
  await collector.collectAtStartup()
}
