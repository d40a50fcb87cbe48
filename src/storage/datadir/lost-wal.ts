// Lets a lone server whose WAL is lost go on with what it had flushed.

import { EastGuardError } from '../../base/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Disk } from '../../ports/disk.ts'
import { readIntactInventory, writeInventory } from '../inventory/file.ts'
import type { NodeRecord } from './node-file.ts'
import { walFiles } from './wal-files.ts'
import type { WalLocation } from './wal-location.ts'

/** An empty log ends at 1. */
const SYNCED_LSN_MIN = 2
const AVAILABLE = 'the write-ahead log is available'

/** Whether `checkWalIsLost` has refused because nothing is lost. */
export function isWalAvailable(error: unknown): boolean {
  return error instanceof EastGuardError && error.message.endsWith(AVAILABLE)
}

/** Rejects unless the log is really unavailable and no other broker can have its records. */
export async function checkWalIsLost(
  disk: Disk,
  wal: WalLocation,
  record: NodeRecord,
  siblings: readonly NodeId[],
): Promise<void> {
  const refusal = (message: string, hint: string): EastGuardError =>
    new EastGuardError('DATA_DIR_UNUSABLE', `--without-wal is refused: ${message}`, { hint })
  if (await wal.isAvailable(record)) throw refusal(AVAILABLE, 'leave the option out')
  const hasMetOthers = [...record.met.keys()].some((node) => !siblings.includes(node))
  if (hasMetOthers || record.peers.length > 0) {
    throw refusal(
      'this broker is part of a cluster',
      'keep the directory, and replace the broker with a new data_dir and wal_dir',
    )
  }
  if ((await walFiles(disk)).length > 0)
    throw refusal('wal/ in the data directory holds another log', 'move its files elsewhere')
}

/**
 * Makes the inventory disagree with an empty log, so that every open segment counts as damaged.
 * Returns the record to write next.
 */
export async function forgetWal(disk: Disk, record: NodeRecord): Promise<NodeRecord> {
  const inventory = await readIntactInventory(disk)
  const { releasedLsn = 1, syncedLsn = 0, segments = {} } = inventory ?? {}
  await writeInventory(disk, {
    releasedLsn,
    syncedLsn: Math.max(syncedLsn, SYNCED_LSN_MIN),
    segments,
  })
  return { ...record, wal: undefined, walBoots: 0 }
}
