// The public types with which an administrator sees scheduled records.

import type { Bytes, CallOptions, RecordHeader } from '../types.ts'

/** A record that waits for its delivery. */
export interface WaitingSchedule {
  readonly scheduleId: string
  /** For a recurring schedule, its next tick; null if it has no more. */
  readonly dueMs: number | null
  /** Null unless the schedule recurs. */
  readonly cron: string | null
  readonly timeZone: string | null
  readonly scheduledAtMs: number
  /** Null unless the producer has chosen one. */
  readonly partition: number | null
  readonly key: Bytes | null
  readonly value: Bytes | null
  readonly headers: readonly RecordHeader[]
}

export interface ScheduleSummary {
  /** Without the recurring schedules. */
  readonly waiting: number
  readonly recurring: number
  readonly nextDueMs: number | null
  /** How long the oldest undelivered record has been due. */
  readonly lateMs: number
  /** Those that are due first. There are fewer than requested if they exceed 1 MiB. */
  readonly upcoming: readonly WaitingSchedule[]
}

export interface DescribeSchedulesOptions extends CallOptions {
  /** How many records to return, up to 1,000. It needs the grant to consume. Default 0. */
  readonly upcoming?: number
}

export interface ListSchedulesOptions extends CallOptions {
  readonly idPrefix?: string
}

export interface ScheduleAdmin {
  describeSchedules(topic: string, options?: DescribeSchedulesOptions): Promise<ScheduleSummary>
  /**
   * The waiting records, in the order in which they were scheduled. It reads them in pages, each with
   * its own `timeoutMs`, so a record that is replaced meanwhile can appear twice.
   */
  listSchedules(topic: string, options?: ListSchedulesOptions): AsyncIterable<WaitingSchedule>
}
