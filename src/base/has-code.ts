// Tells a caught error by its code.

import { EastGuardError, type ErrorCode } from './errors.ts'

export function hasCode<Code extends ErrorCode>(
  error: unknown,
  ...codes: readonly Code[]
): error is EastGuardError & { readonly code: Code } {
  return error instanceof EastGuardError && codes.includes(error.code as Code)
}
