// Offline repair: reports the data that a directory has lost and, if the operator accepts the loss,
// rebuilds the damaged segments without it.
//
//   lock ─> survey ─> report ──accepted──> replay the WAL into segment files ─> close the store
//     ─> survey again ─> rebuild segments ─> clear the damage list
//
// Replicated segments are skipped and stay marked as damaged, so that the broker does not trust the
// local copy and repairs it from another replica. So are the segments of a topic whose metadata
// shard is not on this server.
//
// An interrupted repair can be run again: unfinished segments remain marked.

import { EastGuardError } from '../base/errors.ts'
import { catalogOf } from '../broker/metadata/catalog.ts'
import { freshState, segmentFacts } from '../broker/metadata/segment-facts.ts'
import { journaledState } from '../broker/metadata/shards/journaled-state.ts'
import type { NodeId } from '../model/ids.ts'
import type { Clock } from '../ports/clock.ts'
import type { Disk } from '../ports/disk.ts'
import type { Log } from '../ports/log.ts'
import type { Random } from '../ports/random.ts'
import { type DataDir, lockDataDir } from '../storage/datadir/data-dir.ts'
import { IN_DATA_DIR, readNodeFile } from '../storage/datadir/node-file.ts'
import { JOURNAL_DIR, openJournal, readJournal } from '../storage/journal/journal.ts'
import { openLogStore } from '../storage/log-store.ts'
import { PackedDisk } from '../storage/pack/packed-disk.ts'
import { forgetDamage, renewDamage, unreadableDamage } from '../storage/recovery/damage-file.ts'
import { renameTopicDirs } from '../storage/recovery/provisional-catalog.ts'
import { acceptLosses } from '../storage/repair/accept-losses.ts'
import { rebuildSegment } from '../storage/repair/rebuild.ts'
import { type DataDirScan, scanDataDir } from '../storage/repair/scan-data-dir.ts'
import type { Catalog, LogStoreOptions } from '../storage/types.ts'
import { WAL_DIR } from '../storage/wal/types.ts'

export interface RepairOptions {
  readonly ports: {
    readonly disk: Disk
    readonly openDisk?: (dir: string) => Disk
    readonly clock: Clock
    readonly random: Random
    readonly log: Log
  }
  readonly settings: LogStoreOptions & {
    readonly displayName: string
    readonly journalFileBytes: number
    readonly walDir?: string
    readonly dataDir?: string
  }
  /** The WAL is lost: keep what the segment files hold. */
  readonly withoutWal?: boolean
  /** The other cores of the server, past and present. */
  readonly siblings?: readonly NodeId[]
  /** The directories of the other cores, whose journals hold the remaining metadata shards. */
  readonly siblingDisks?: readonly Disk[]
  /** Receives the findings before anything is changed. Resolves to true to proceed. */
  accept(found: DataDirScan): Promise<boolean>
}

/**
 * Resolves to true if the repair ran. Rejects with start-up errors, such as DAMAGED for corrupt
 * metadata.
 */
export async function repairDataDir(options: RepairOptions): Promise<boolean> {
  const { disk, openDisk, random, log } = options.ports
  const { displayName, walDir: dir = IN_DATA_DIR, dataDir: path = '' } = options.settings
  const walDir = openDisk && { dir, dataDir: path, openDisk, log }
  const locked = await lockDataDir(
    { disk, random, displayName, journalDir: JOURNAL_DIR, walDir },
    options.withoutWal,
    options.siblings,
  )
  let dataDir: DataDir | undefined
  try {
    // The repair of another core reports what is wrong with its journal, under that core's name.
    const journals = await Promise.all([
      ...(options.siblingDisks ?? []).map((sibling) => readJournal(sibling).catch(() => [])),
      readJournal(locked.disk),
    ])
    const state = journaledState(new Map(journals.flatMap((shards) => [...shards])))
    if (!(await options.accept(await scan(locked.disk, state)))) return false
    dataDir = await locked.open()
    await repair(options, dataDir, state)
    return true
  } finally {
    await (dataDir ?? locked).close()
  }
}

type MetadataView = ReturnType<typeof journaledState>

/** The catalog of an uninitialised data directory. */
const EMPTY_CATALOG: Catalog = { topicName: () => undefined, segments: () => [] }

/** A topic that the journals lack may be in another broker's shard, so its data is kept. */
function offlineCatalog({ topics }: MetadataView, node: NodeId): Catalog {
  return {
    ...catalogOf(topics, node),
    unavailable: {
      hasAny: () => true,
      has: (topicId) => !topics.has(topicId),
      loadRecovered: () => Promise.resolve(),
      load: () =>
        Promise.reject(new EastGuardError('METADATA_UNAVAILABLE', 'the broker is offline')),
      waitForAll: () => Promise.resolve(),
    },
  }
}

async function scan(plain: Disk, state: MetadataView): Promise<DataDirScan> {
  const disk = await new PackedDisk(plain).load(true)
  const node = await readNodeFile(disk)
  if (node === undefined) return scanDataDir(disk, WAL_DIR, EMPTY_CATALOG, [])
  const { nodeId } = node
  return scanDataDir(disk, WAL_DIR, catalogOf(state.topics, nodeId), segmentFacts(state, nodeId))
}

async function repair(
  options: RepairOptions,
  dataDir: DataDir,
  state: MetadataView,
): Promise<void> {
  const { settings } = options
  const { disk } = dataDir
  const ports = { ...options.ports, disk }
  let failure: Error | undefined
  const failed = (error: Error): void => {
    failure ??= error
  }
  const { identity } = dataDir
  const fileBytes = settings.journalFileBytes
  const journal = await openJournal({ ...ports, fileBytes, identity, onFailed: failed })
  try {
    const catalog = offlineCatalog(state, dataDir.nodeId)
    await renameTopicDirs(disk, catalog)
    if (await unreadableDamage(disk)) await renewDamage(disk, catalog)
    const facts = segmentFacts(state, dataDir.nodeId)
    const { states } = await scanDataDir(
      await new PackedDisk(disk).load(true),
      WAL_DIR,
      catalog,
      facts,
    )
    const listener = { onCapacityAvailable: () => undefined, failed }
    const store = await openLogStore({
      ...ports,
      identity,
      catalog,
      listener,
      options: settings,
      unreadableIsDamage: true,
    })
    try {
      for (const lost of states) await store.stageState(lost.key, lost.token, freshState(lost))
    } finally {
      await store.close()
    }
    if (failure !== undefined) throw failure
    await dataDir.confirm('journal')
    await dataDir.confirm('wal')
    const packed = await new PackedDisk(disk).load(true)
    const { findings } = await scanDataDir(packed, WAL_DIR, catalog, facts)
    for (const { facts: segment, base, entries, gaps, rebuild } of findings) {
      if (!rebuild) continue
      const { key, firstPartition, firstOffsets } = segment
      const firstOffset = firstOffsets[0] ?? 0
      await rebuildSegment(packed, { key, base, firstPartition, firstOffset, entries, gaps })
    }
    await acceptLosses(disk, findings)
    await forgetDamage(disk, catalog)
  } finally {
    await journal.close()
  }
}
