// The errors that refuse a WAL. No hint tells an operator to delete a log that may be needed.

import { EastGuardError } from '../../base/errors.ts'
import { WAL_DIR } from '../wal/types.ts'
import type { LogFault } from './log-faults.ts'
import { IN_DATA_DIR } from './node-file.ts'

const IF_LOST =
  'If it is lost, keep the data directory, and replace the broker with a new data_dir and wal_dir; a lone broker keeps its flushed records with'

export const MISSING_IN_DATA_DIR: string = `put wal/ back. ${IF_LOST} 'eastguard repair <data_dir> --without-wal'`

const HINTS: Readonly<Record<LogFault['kind'], string>> = {
  missing: `mount its device, or set wal_dir to where the log is now. ${IF_LOST} 'eastguard repair <data_dir> --without-wal'`,
  foreign: 'check the mounts, and give each broker a wal_dir of its own',
  orphan:
    "mount or name this log's data directory. For a new broker, keep this log and choose another wal_dir",
  older: `put the current log back, or set wal_dir to where it is. ${IF_LOST} 'eastguard repair <data_dir> --without-wal'`,
  newer:
    'the data directory is the older copy: put the current one back, or restore both from the same backup. If a copy of it was started with this wal_dir, that copy is now the current one',
}

export function describeWal(dir: string): string {
  return `the write-ahead log in ${dir === IN_DATA_DIR ? 'the data directory' : dir}`
}

function mismatch(dir: string, text: string, hint: string): EastGuardError {
  const detail = { part: WAL_DIR, ...(dir !== IN_DATA_DIR && { dir }) }
  return new EastGuardError('DATA_DIR_MISMATCH', `${describeWal(dir)} ${text}`, { detail, hint })
}

export function walFaultError(dir: string, { kind, text }: LogFault): EastGuardError {
  return mismatch(dir, text, HINTS[kind])
}

/** `wanted` holds log files, although the broker's log is in `current`. */
export function occupiedError(
  wanted: string,
  current: string,
  fault: LogFault | undefined,
): EastGuardError {
  if (fault?.kind === 'foreign' || fault?.kind === 'newer') return walFaultError(wanted, fault)
  const what = fault?.kind === 'older' ? 'is left from an earlier boot' : 'may be a copy'
  return mismatch(
    wanted,
    `${what}: the broker last used ${describeWal(current)}`,
    'restore the previous wal_dir setting, or choose a directory without a log: the broker moves the log itself',
  )
}

/** The data directory is no longer at `before`, where it used the log in `current`. */
export function relocatedError(current: string, before: string): EastGuardError {
  return mismatch(
    current,
    `was last used by the data directory ${before}, and is left as it is`,
    `if this data directory is a copy, copy ${current} too and set wal_dir to that copy. If you moved it, start the broker once with wal_dir=${current}`,
  )
}

/** For an offline tool, which opens only the directories that it is given. */
export function elsewhereError(current: string): EastGuardError {
  return mismatch(current, 'is needed too', 'name it, or its copy, with --wal-dir')
}

export function noDirectoryError(dir: string): EastGuardError {
  return new EastGuardError(
    'DATA_DIR_UNUSABLE',
    `wal_dir ${dir} does not exist, or is no directory`,
    {
      hint: 'mount its device. For a new wal_dir, create the directory there, owned by the user that runs the broker',
    },
  )
}

export function inUseError(dir: string, cause: Error): EastGuardError {
  return new EastGuardError('DATA_DIR_IN_USE', `${describeWal(dir)} is in use: ${cause.message}`, {
    cause,
    hint: 'give each broker a wal_dir of its own, apart from any data_dir',
  })
}

export function unusableError(what: string, cause: Error): EastGuardError {
  return new EastGuardError('DATA_DIR_UNUSABLE', `${what}: ${cause.message}`, {
    cause,
    detail: { part: WAL_DIR },
  })
}
