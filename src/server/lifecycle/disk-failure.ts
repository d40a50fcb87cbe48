// Classifies disk errors and chooses the operator hint for each kind of fault.

import { EastGuardError, ERRORS } from '../../base/errors.ts'
import { DiskError, type DiskFault, isDiskFullError } from '../../ports/disk.ts'
import { WAL_DIR } from '../../storage/wal/types.ts'

const HINTS: Partial<Record<DiskFault, string>> = {
  io: "check the disk and the system's log, then start the broker again: acknowledged records were written to the disk",
  'read-only':
    "make the file system writable again (the system's log says why it is not), then start the broker",
  full: 'free space on the disk, then start the broker again',
  denied: 'give the user that runs the broker the right to read and write the data directory',
}

/** Finds the DiskError in the cause chain of `error`. */
export function diskErrorIn(error: unknown): DiskError | undefined {
  let each: unknown = error
  while (each instanceof Error && !(each instanceof DiskError)) each = each.cause
  return each instanceof DiskError ? each : undefined
}

/**
 * Whether the disk is full, which is the only retriable disk error. A failed fsync is never
 * retried.
 */
export function isFull(error: unknown): boolean {
  return isDiskFullError(diskErrorIn(error))
}

export function diskHint(error: unknown, otherwise: string = ERRORS.DISK_FAILED.hint): string {
  const fault = diskErrorIn(error)?.fault
  return (fault === undefined ? undefined : HINTS[fault]) ?? otherwise
}

/** Reports a start that failed for lack of space as STORAGE_FULL, whichever write met it. */
export function explainFullStart(error: unknown, walDir: string = ''): unknown {
  const cause = diskErrorIn(error)
  if (!(error instanceof Error) || cause?.fault !== 'full') return error
  const part = error instanceof EastGuardError ? error.detail['part'] : undefined
  const isWalDir = walDir !== '' && (part ?? cause.path.split('/')[0]) === WAL_DIR
  const dir = isWalDir ? `wal_dir ${walDir}` : 'the data directory'
  return new EastGuardError(
    'STORAGE_FULL',
    `${dir} has too little free space to start: ${error.message}`,
    {
      cause: error,
      hint: isWalDir
        ? 'free space on its device, or set wal_dir to an empty directory on a larger one, then start the broker again. Never delete files in wal_dir'
        : diskHint(error),
    },
  )
}
