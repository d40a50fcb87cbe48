// Turns a refused command into the error that a client gets.

import { EastGuardError } from '../../base/errors.ts'
import type { Refusal } from '../../core/metadata/commands.ts'

export function refused({ code, message, detail }: Refusal, hint?: string): EastGuardError {
  return new EastGuardError(code, message, { detail, ...(hint === undefined ? {} : { hint }) })
}
