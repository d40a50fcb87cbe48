import { EastGuardError, messageOf } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import { DiskError } from '../../ports/disk.ts'

/** Converts any thrown value to the error reported to clients. */
export function toEastGuardError(error: unknown): EastGuardError {
  if (error instanceof EastGuardError) return error
  if (error instanceof DiskError) {
    const code = error.fault === 'full' ? 'STORAGE_FULL' : 'DISK_FAILED'
    return new EastGuardError(code, error.message, { cause: error })
  }
  const message = messageOf(error)
  return new EastGuardError('INTERNAL', message, { cause: error })
}

export function brokerStopping(): EastGuardError {
  return new EastGuardError('BROKER_STOPPED', 'the broker is stopping')
}

export function throwIfStopped(scope: Scope): void {
  if (scope.stopped) throw brokerStopping()
}

export function outdatedChange(): EastGuardError {
  return new EastGuardError(
    'METADATA_UNAVAILABLE',
    'this broker has just been stalled, so the request may be outdated; nothing was changed',
    { hint: 'send it again in a few seconds, or to another broker' },
  )
}
