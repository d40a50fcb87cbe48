// The queries about a topic's scheduled records, as clients and brokers send them.

import * as s from '../../base/schema.ts'
import { CANCEL_OUTCOMES } from './cancel-outcome.ts'
import { CANCEL_OUTCOMES_MAX, LISTED_SCHEDULES_MAX } from './limits.ts'

const LIMIT = s.convert(s.u32, {
  decode: (limit) => Math.min(limit, LISTED_SCHEDULES_MAX),
  encode: (limit) => limit,
})

const LISTED = s.struct({
  scheduleId: s.text,
  /** For a recurring schedule, its next tick. Absent if it has no more. */
  dueMs: s.optional(s.u53),
  recurrence: s.optional(s.struct({ cron: s.text, timeZone: s.text })),
  scheduledAtMs: s.u53,
  partition: s.optional(s.u32),
  key: s.optional(s.blob),
  value: s.optional(s.blob),
  headers: s.list(s.struct({ key: s.blob, value: s.optional(s.blob) })),
})
export type ListedSchedule = s.ValueOf<typeof LISTED>

/** The fields that the SDK and the HTTP API both show as they are. */
export function timingOf(record: ListedSchedule): {
  readonly scheduleId: string
  readonly dueMs: number | null
  readonly cron: string | null
  readonly timeZone: string | null
  readonly scheduledAtMs: number
  readonly partition: number | null
} {
  const { scheduleId, dueMs = null, recurrence, scheduledAtMs, partition = null } = record
  const { cron = null, timeZone = null } = recurrence ?? {}
  return { scheduleId, dueMs, cron, timeZone, scheduledAtMs, partition }
}

export const DESCRIBE_SCHEDULES = {
  request: s.struct({ topic: s.text, upcoming: LIMIT }),
  response: s.struct({
    /** Without the recurring schedules. */
    waiting: s.u53,
    recurring: s.u32,
    nextDueMs: s.optional(s.u53),
    /** How long the oldest undelivered record has been due. */
    lateMs: s.u53,
    /** The records that are due first. There are fewer than requested if they are large. */
    upcoming: s.list(LISTED),
  }),
}
export type DescribeSchedulesRequest = s.ValueOf<typeof DESCRIBE_SCHEDULES.request>
export type DescribedSchedules = s.ValueOf<typeof DESCRIBE_SCHEDULES.response>

/** Scans a part of the log, so a page may be empty although more follow. */
export const LIST_SCHEDULES = {
  request: s.struct({ topic: s.text, idPrefix: s.text, from: s.u53, limit: LIMIT }),
  response: s.struct({
    records: s.list(LISTED),
    /** The next request's `from`. Absent on the last page. */
    next: s.optional(s.u53),
  }),
}
export type ListSchedulesRequest = s.ValueOf<typeof LIST_SCHEDULES.request>
export type SchedulesPage = s.ValueOf<typeof LIST_SCHEDULES.response>

/** Asks what the cancellations at these offsets of the log have done. */
export const FIND_CANCEL_OUTCOMES = {
  request: s.struct({
    topic: s.text,
    offsets: s.list(s.u53, { max: [CANCEL_OUTCOMES_MAX, 'offsets'] }),
  }),
  /** An outcome is absent if the log has no such cancellation, or has forgotten it. */
  response: s.struct({ outcomes: s.list(s.optional(s.choice(CANCEL_OUTCOMES))) }),
}
export type CancelOutcomesRequest = s.ValueOf<typeof FIND_CANCEL_OUTCOMES.request>
export type CancelOutcomes = s.ValueOf<typeof FIND_CANCEL_OUTCOMES.response>
