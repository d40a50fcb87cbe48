// Compares the inventory with the WAL and with the segments that recovery found.

import { hasCode } from '../../base/has-code.ts'
import { keyText } from '../../model/segment/key.ts'
import type { Disk } from '../../ports/disk.ts'
import type { LogFault } from '../datadir/log-faults.ts'
import { readNodeFile } from '../datadir/node-file.ts'
import { END_UNKNOWN, markDamaged, type RecoveryEnv } from '../recovery/recover-segments.ts'
import type { StoredSegment } from '../segment/types.ts'
import { recoverLog } from '../wal/recover.ts'
import { type LogRecovery, WAL_DIR } from '../wal/types.ts'
import { type Inventory, readIntactInventory, readInventory } from './file.ts'

export interface LoadedInventory {
  readonly segments: Inventory['segments']
  /** Set if the inventory or the WAL cannot be trusted: any open segment may be too short. */
  readonly fault: string | undefined
}

/** Changes nothing on disk. */
export async function loadInventory(disk: Disk, wal: LogRecovery): Promise<LoadedInventory> {
  let inventory: Inventory | undefined
  let fault: string | undefined
  try {
    inventory = await readInventory(disk)
    if (inventory !== undefined) fault = mismatch(inventory, wal)
    else if ((await readNodeFile(disk))?.hasInventory === true) fault = 'the inventory is missing'
  } catch (error) {
    if (!hasCode(error, 'DAMAGED')) throw error
    fault = error.message
  }
  return {
    segments: inventory?.segments ?? {},
    fault: fault === undefined ? undefined : `${END_UNKNOWN}: ${fault}`,
  }
}

function mismatch({ releasedLsn, syncedLsn }: Inventory, wal: LogRecovery): string | undefined {
  if (releasedLsn < wal.firstLsn) return 'the inventory is older than the write-ahead log'
  if (wal.endLsn >= syncedLsn) return undefined
  return `the write-ahead log ends at record ${wal.endLsn}, but was synced up to ${syncedLsn}`
}

/**
 * Detects a WAL and a data directory from different moments of one boot. Damage to either is left to
 * recovery, which marks the segments that it affects.
 */
export async function staleAgainstInventory(
  data: Disk,
  walDisk: Disk,
): Promise<LogFault | undefined> {
  const inventory = await readIntactInventory(data)
  if (inventory === undefined) return undefined
  const { firstLsn, endLsn, lost } = await recoverLog(walDisk, WAL_DIR)
  const { releasedLsn, syncedLsn } = inventory
  if (releasedLsn < firstLsn) {
    const text = `is newer than the data directory: it begins at record ${firstLsn}, and the directory needs those from ${releasedLsn}`
    return { kind: 'newer', text }
  }
  if (endLsn >= syncedLsn || lost.length > 0) return undefined
  const text = `is an older copy: it ends at record ${endLsn}, but was synced up to ${syncedLsn}`
  return { kind: 'older', text }
}

export function describeShortfall(flushedEnd: number, end: number): string {
  return `the segment file is missing, truncated or stale: ${flushedEnd} entries were flushed, ${end} are left`
}

/**
 * Marks open segments that have lost entries, and restores high watermarks. Returns the segments
 * that the inventory must keep listing.
 */
export function checkAgainstInventory(
  { catalog, engine }: RecoveryEnv,
  segments: Map<string, StoredSegment>,
  inventory: LoadedInventory,
): readonly StoredSegment[] {
  const sealed = new Set<string>()
  const unreplicated = new Set<string>()
  for (const { key, endEntry, hasOtherReplicas } of catalog.segments()) {
    const text = keyText(key)
    const segment = segments.get(text)
    const end = segment?.end ?? 0
    if (hasOtherReplicas !== true) unreplicated.add(text)
    if (endEntry !== undefined && end <= endEntry) sealed.add(text)
    if (endEntry !== undefined || segment?.sealed === true) continue
    const { flushedEnd = 0, damage } = inventory.segments[text] ?? {}
    const short = end < flushedEnd && segment?.damage === undefined
    const shortfall = short ? describeShortfall(flushedEnd, end) : undefined
    for (const reason of [damage ?? shortfall, inventory.fault]) {
      if (reason !== undefined) markDamaged(engine, segments, key, reason)
    }
  }
  for (const [text, { highWatermark }] of Object.entries(inventory.segments)) {
    // With one replica everything that was recovered is committed.
    if (!unreplicated.has(text)) segments.get(text)?.restoreHighWatermark(highWatermark)
  }
  return [...segments].filter(([text]) => !sealed.has(text)).map(([, segment]) => segment)
}
