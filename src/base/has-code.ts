// Tells a caught error by its code.

import { EastGuardError, type ErrorCode } from './errors.ts'

export function hasCode(error: unknown, ...codes: readonly ErrorCode[]): boolean {
  return error instanceof EastGuardError && codes.includes(error.code)
}
