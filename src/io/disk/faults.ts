// Maps operating system errors to DiskErrors (ports/disk.ts).

import { types } from 'node:util'
import { DiskError, type DiskFault } from '../../ports/disk.ts'

const FAULTS: Readonly<Record<string, DiskFault>> = {
  ENOENT: 'not-found',
  ENOTDIR: 'not-found',
  EEXIST: 'exists',
  ENOSPC: 'full',
  EDQUOT: 'full',
  EROFS: 'read-only',
  EACCES: 'denied',
  EPERM: 'denied',
}

const MEANINGS: Readonly<Record<DiskFault, string>> = {
  'not-found': 'it does not exist',
  exists: 'it already exists',
  full: 'the disk is full',
  'read-only': 'the file system is read-only',
  denied: 'permission is denied',
  locked: 'another process holds it',
  io: 'the disk failed',
}

export function meaningOf(fault: DiskFault): string {
  return MEANINGS[fault]
}

/** `action` completes "cannot ...": "write", "open". */
export function diskError(action: string, path: string, cause: unknown): DiskError {
  const code = errorCode(cause) ?? 'unknown error'
  const fault = FAULTS[code] ?? 'io'
  return new DiskError(fault, path, `cannot ${action} ${path}: ${MEANINGS[fault]} (${code})`, cause)
}

/**
 * Reports ENOSPC from a sync as an IO failure. Earlier writes may be lost, so it must not be
 * retried like an ordinary full disk.
 */
export function syncError(action: string, path: string, cause: unknown): DiskError {
  const error = diskError(action, path, cause)
  return error.fault === 'full' ? new DiskError('io', path, error.message, cause) : error
}

/** The system's code for an error (`ENOENT`), when it has one. */
export function errorCode(error: unknown): string | undefined {
  // Not `instanceof`: under Jest, Node's own errors come from another realm.
  return types.isNativeError(error) ? (error as NodeJS.ErrnoException).code : undefined
}
