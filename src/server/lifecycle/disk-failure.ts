// Classifies disk errors and chooses the operator hint for each kind of fault.

import { ERRORS } from '../../base/errors.ts'
import { DiskError, type DiskFault, isDiskFullError } from '../../ports/disk.ts'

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
