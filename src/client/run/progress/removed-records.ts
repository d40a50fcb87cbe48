// Unfinished records that retention or `delete-records` has removed.

import { EastGuardError } from '../../../base/errors.ts'

/** A read of `offset` has failed, because the partition now starts at `earliest`. */
export interface Removal {
  readonly error: EastGuardError
  readonly offset: number
  readonly earliest: number
}

export function removalOf(error: unknown): Removal | undefined {
  if (!(error instanceof EastGuardError) || error.code !== 'OFFSET_OUT_OF_RANGE') return undefined
  const { offset, earliest } = error.detail
  const isRemoval = typeof offset === 'number' && typeof earliest === 'number' && offset < earliest
  return isRemoval ? { error, offset, earliest } : undefined
}

/** The usual hint, a reset, would discard the progress and repeat all finished records. */
export function withGiveUpHint({ error, offset }: Removal, group: string): EastGuardError {
  const { code, message, detail, cause } = error
  const record = `${group} ${String(detail['topic'])} ${String(detail['partition'])} ${offset}`
  const hint = `an unfinished record was removed: skip it with give-up-record ${record}, or skip all removed records with onOffsetOutOfRange: 'earliest'; neither repeats finished records`
  return new EastGuardError(code, message, { hint, detail, cause })
}
