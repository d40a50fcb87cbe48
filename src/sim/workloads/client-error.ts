// Error helpers for simulated clients. Anything but an EastGuardError is a bug and fails the run.

import { EastGuardError } from '../../base/errors.ts'

export function asEastGuardError(error: unknown): EastGuardError {
  if (error instanceof EastGuardError) return error
  throw error
}

export function codeOf(error: unknown): string {
  return asEastGuardError(error).code
}

/** Describes why the producer rejected a record. */
export function rejectionOf(error: unknown): { code: string; maybeStored: boolean } {
  const { code, detail } = asEastGuardError(error)
  const { maybeStored = true } = detail as { maybeStored?: boolean }
  return { code, maybeStored }
}
