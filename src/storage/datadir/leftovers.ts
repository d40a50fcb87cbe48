// Frees the space of the trash and the temporary files that a crash has left, before a boot needs it.
// On a disk with room they stay until the store opens, because a large trash would delay the broker's votes.

import { type Disk, DiskError } from '../../ports/disk.ts'
import { PACKS_DIR } from '../pack/format.ts'
import { QUARANTINE_DIR } from '../quarantine.ts'
import { listIfExists } from '../recovery/on-disk.ts'
import { TRASH_DIR } from '../trash.ts'
import { WAL_DIR } from '../wal/types.ts'
import { coreDirName } from './cores.ts'
import type { NodeRecord } from './node-file.ts'
import { LOCK_FILE } from './wal-location.ts'

/** Far more than a boot writes before its store empties the trash. */
const ENOUGH_FREE_BYTES: number = 1024 ** 3

/** The caller holds the directory's lock. Includes the further cores, which start after the first. */
export async function makeRoomForBoot(
  disk: Disk,
  journalDir: string,
  record: NodeRecord,
): Promise<void> {
  if (record.journalBoots === 0 || (await disk.space()).freeBytes >= ENOUGH_FREE_BYTES) return
  await removeLeftovers(disk, journalDir, '')
  for (const { core } of record.server?.others ?? []) {
    await removeLeftoversOfCore(disk, journalDir, coreDirName(core)).catch((error: unknown) => {
      // A core that still runs, or whose disk fails, reports that at its own start.
      if (!(error instanceof DiskError)) throw error
    })
  }
}

async function removeLeftoversOfCore(disk: Disk, journalDir: string, dir: string): Promise<void> {
  // Locking would create the directory of a lost or removed core.
  if ((await listIfExists(disk, dir)).length === 0) return
  const lock = await disk.lock(`${dir}/${LOCK_FILE}`)
  try {
    await removeLeftovers(disk, journalDir, `${dir}/`)
  } finally {
    await lock.release()
  }
}

async function removeLeftovers(disk: Disk, journalDir: string, prefix: string): Promise<void> {
  for (const part of [TRASH_DIR, journalDir, WAL_DIR, PACKS_DIR, QUARANTINE_DIR]) {
    const dir = prefix + part
    const entries = await listIfExists(disk, dir)
    const leftovers = entries.filter(({ name }) => part === TRASH_DIR || name.endsWith('.tmp'))
    // Or a power cut could undo the rename of a directory that has lost some of its files.
    if (leftovers.length > 0) await disk.syncDir(dir)
    for (const { name } of leftovers) await disk.remove(`${dir}/${name}`)
  }
}
