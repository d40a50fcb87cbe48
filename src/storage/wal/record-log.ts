// A group-committed log of opaque records, used by the metadata journal.
//
//   const found = await recoverLog(disk, 'journal')     nothing is written yet
//   for await (const chunk of found.replay()) ...       make what it held durable elsewhere, then
//   const log = await beginRecordLog(found, options)    a new generation; the old files are free
//
// This order matters. A killed process leaves unsynced pages, so recovered records may not be
// durable until they are rewritten and synced.

import { EastGuardError } from '../../base/errors.ts'
import { DiskError } from '../../ports/disk.ts'
import { directoryOf } from '../checked-file.ts'
import { type LogOptions, TEMPORARY_NAME } from './files.ts'
import { GroupLog, type GroupLogHooks } from './group-log.ts'
import type { RecoveredLog } from './recover.ts'
import type { RecordLog } from './types.ts'

/** Starts a new generation after the recovered records, with a durable first file. */
export async function beginGroupLog<Target, Item>(
  found: RecoveredLog,
  options: LogOptions,
  hooks: GroupLogHooks<Target, Item>,
): Promise<GroupLog<Target, Item>> {
  const { disk, dir } = options
  await disk.makeDir(dir)
  // The previous process may have been killed before it synced these directories.
  await disk.syncDir(directoryOf(dir))
  await disk.syncDir(dir)
  await disk.remove(`${dir}/${TEMPORARY_NAME}`)
  const generation = found.generation + 1
  const log = new GroupLog<Target, Item>(
    { ...options, generation },
    hooks,
    found.endLsn,
    found.used,
    found.spares,
  )
  if (!(await log.begin())) {
    await log.close()
    const message = `there is no space for a log file of ${options.fileBytes} bytes in ${dir}/`
    throw new EastGuardError('STORAGE_FULL', message, {
      cause: new DiskError('full', dir, message),
      hint: 'free space on the disk, then try again. Never delete log files',
    })
  }
  if (options.syncs !== undefined) options.syncs.log = log
  return log
}

export async function beginRecordLog(found: RecoveredLog, options: LogOptions): Promise<RecordLog> {
  const log = await beginGroupLog<undefined, Uint8Array>(found, options, {
    headBytes: () => 0,
    putHead: () => {},
    tail: (_kind, payload) => payload,
    gathered: () => {},
    synced: () => {},
  })
  return {
    append: (kind, payload) => log.append(kind, undefined, payload),
    commit: () => log.commit(),
    sync() {
      log.commit()
      return log.whenSynced(log.nextLsn - 1)
    },
    releaseBelow: (lsn) => log.releaseBelow(lsn),
    get nextLsn() {
      return log.nextLsn
    },
    get filesInUse() {
      return log.filesInUse
    },
    hasCapacity: (payloadBytes) => log.hasCapacity(payloadBytes),
    get blocked() {
      return log.blocked
    },
    stopWaitingForSpace: () => log.stopWaitingForSpace(),
    close: () => log.close(),
  }
}
