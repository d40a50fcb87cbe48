// The filter of a search: a key, a start and an end.

import { equalBytes } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { checkPositionTime } from '../topic/position-time.ts'

export interface SearchFilter {
  readonly key?: Uint8Array | undefined
  /** In milliseconds. A record's timestamp must be at least `start`, and below `end`. */
  readonly start?: number | undefined
  readonly end?: number | undefined
}

export type Selector = (record: {
  readonly key: Uint8Array | null
  readonly offset: number
  readonly timestamp: number
}) => boolean

/** Throws INVALID_ARGUMENT for times that cannot be meant. */
export function selectorOf({ key, start = -Infinity, end = Infinity }: SearchFilter): Selector {
  for (const time of [start, end].filter(Number.isFinite)) checkPositionTime(time, 'leave it out')
  if (end <= start) {
    throw new EastGuardError('INVALID_ARGUMENT', 'the end of the search is not after its start', {
      hint: 'a record at the end itself does not match',
    })
  }
  return (record) =>
    record.timestamp >= start &&
    record.timestamp < end &&
    (key === undefined || (record.key !== null && equalBytes(record.key, key)))
}
