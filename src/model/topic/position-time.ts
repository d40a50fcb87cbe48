// Checks the time of a reset, a trim or a search. A time in another unit would repeat, skip, delete or
// miss everything.

import { EastGuardError } from '../../base/errors.ts'

/** As seconds, these are the years 2001 to 2286. As milliseconds, they are all early in 1970. */
const SECONDS_MIN = 1e9
const SECONDS_MAX = 1e10
/** As milliseconds, this is after the year 5000. */
const FINER_UNIT_MIN = 1e14
const CLOCK_SKEW_MS = 60_000

export function checkPositionTime(timestampMs: number, forTheEnd: string = "write 'latest'"): void {
  const isSeconds = timestampMs >= SECONDS_MIN && timestampMs < SECONDS_MAX
  if (!isSeconds && timestampMs < FINER_UNIT_MIN) return
  const hint = isSeconds
    ? `if it is in seconds, write ${timestampMs}000`
    : `convert it to milliseconds, or ${forTheEnd} for the end`
  const message = `${timestampMs} is not a likely time in milliseconds since 1970`
  throw new EastGuardError('INVALID_ARGUMENT', message, { hint })
}

export function checkTrimTime(timestampMs: number, nowMs: number): void {
  checkPositionTime(timestampMs)
  if (timestampMs <= nowMs + CLOCK_SKEW_MS) return
  const message = `the time is in the future, by ${Math.round((timestampMs - nowMs) / 60_000)} min`
  throw new EastGuardError('INVALID_ARGUMENT', message, {
    hint: 'to delete all records, write latest',
  })
}
