// The limits of scheduled delivery.

import { MIB } from '../topic/policy.ts'

export const SCHEDULE_ID_BYTES_MAX = 512
export const SCHEDULE_DELAY_MS_MAX: number = 3660 * 86_400_000
/** The year 1973 in milliseconds, and the year 5138 in seconds. */
export const DELIVER_AT_MS_MIN = 100_000_000_000
export const SCHEDULED_RECORD_BYTES_MAX: number = 8 * MIB
/** Per topic. Each replica of the log reads them all after a restart. */
export const WAITING_RECORDS_MAX = 12_000_000
/** Per topic. */
export const RECURRING_SCHEDULES_MAX = 10_000
/** A delivery reads its record's whole batch, so the clients keep the batches of a log this small. */
export const SCHEDULE_BATCH_BYTES: number = 32 * 1024

/** How long a delivered or cancelled id is remembered. */
export const ENDED_MEMORY_MS: number = 10 * 60_000
/** Per topic. Beyond it, the oldest are forgotten sooner. */
export const ENDED_RECORDS_MAX = 1_000_000

/** Of one request. */
export const LISTED_SCHEDULES_MAX = 1000
export const CANCEL_OUTCOMES_MAX = 10_000
