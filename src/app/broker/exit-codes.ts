// Exit codes of the server process, listed in docs/reference/config.md.

import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { diskErrorIn, diskHint } from '../../server/lifecycle/disk-failure.ts'

export const EXIT_OK = 0
/** A bug: a failed assertion or an uncaught exception. */
export const EXIT_INTERNAL = 1
/** Bad arguments, configuration or installation: a restart will not help. */
export const EXIT_CONFIG = 2
/** The data directory is locked, damaged, too new, stale, foreign or full: a restart will not help. */
export const EXIT_DATA_DIR = 3
/** A listener could not bind its address. */
const EXIT_LISTEN = 4
/** The disk failed. Nothing more was acknowledged. */
export const EXIT_DISK = 5
/** The broker was permanently removed from its cluster: a restart will not help. */
export const EXIT_REMOVED = 6

/** The exit code for an error passed to the `onFatal` hook. */
export function fatalCode(error: Error): number {
  const mismatch = hasCode(error, 'DATA_DIR_MISMATCH', 'CLUSTER_MISMATCH')
  return mismatch ? EXIT_DATA_DIR : EXIT_DISK
}

/** The EastGuard error code, or the system error code if a listener could not bind. */
export function failureCode(error: unknown): string | undefined {
  if (error instanceof EastGuardError) return error.code
  if (!isListenError(error)) return undefined
  const cause = error.cause as NodeJS.ErrnoException | undefined
  return cause?.code
}

function isListenError(error: unknown): error is Error {
  return error instanceof Error && error.message.startsWith('cannot listen on')
}

/** The exit code and hint for a start-up error. The hint is empty for an unexpected error. */
export function startFailure(error: unknown): { readonly code: number; readonly hint: string } {
  const disk = diskErrorIn(error)
  if (disk?.fault === 'io') return { code: EXIT_DISK, hint: diskHint(error) }
  if (error instanceof EastGuardError) {
    if (error.code === 'DISK_FAILED') return { code: EXIT_DISK, hint: diskHint(error) }
    const isSetUp = error.code === 'INVALID_CONFIG' || error.code === 'ADDON_MISSING'
    const code = isSetUp ? EXIT_CONFIG : EXIT_DATA_DIR
    const unusable = error.code === 'DATA_DIR_UNUSABLE' && disk !== undefined
    return { code, hint: unusable ? diskHint(error, error.hint) : error.hint }
  }
  if (disk !== undefined) return { code: EXIT_DATA_DIR, hint: diskHint(error) }
  if (isListenError(error)) {
    const used = error.message.includes('EADDRINUSE')
    const hint = used
      ? 'another program uses the port: stop it, or choose another'
      : 'check host and port: the address must be local, and this process must be allowed to bind it'
    return { code: EXIT_LISTEN, hint }
  }
  return { code: EXIT_INTERNAL, hint: '' }
}
