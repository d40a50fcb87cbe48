// The due times that can be scheduled. Clients check them too, so that one fails no other record.

import { invalidSchedule } from './headers.ts'
import { DELIVER_AT_MS_MIN, SCHEDULE_DELAY_MS_MAX } from './limits.ts'

const DAY_MS = 86_400_000

/** A time that has passed is due at once. Throws INVALID_SCHEDULE. */
export function checkDueTime(dueMs: number, nowMs: number): void {
  if (dueMs < DELIVER_AT_MS_MIN)
    throw invalidSchedule(
      `the due time ${dueMs} looks like seconds or a delay; milliseconds since 1970 are needed`,
    )
  if (dueMs - nowMs <= SCHEDULE_DELAY_MS_MAX) return
  const days = Math.ceil((dueMs - nowMs) / DAY_MS)
  throw invalidSchedule(
    `the record would be due in ${days} days, and at most ${SCHEDULE_DELAY_MS_MAX / DAY_MS} are allowed; times and delays are in milliseconds`,
  )
}
