// The public types of scheduled delivery, documented in docs/reference/schedules.md.

import type { CancelOutcome } from '../../model/schedule/cancel-outcome.ts'
import type {
  Data,
  KeyInputOf,
  ProducerRecord,
  SendOptions,
  TopicDefinition,
  ValueInputOf,
} from '../types.ts'

export type { CancelOutcome }

/** It needs exactly one of `delayMs`, `deliverAt` and `cron`. */
export interface ScheduledRecord<K = Data, V = Data>
  extends Omit<ProducerRecord<K, V>, 'timestamp'> {
  /** Counts from when the broker stores the record. In milliseconds, or with a unit, such as '30m'. */
  readonly delayMs?: number | string | undefined
  /** A Date, or ms since 1970-01-01 UTC. A time that has passed is due at once. */
  readonly deliverAt?: Date | number | undefined
  /** Delivers the record at each tick, such as '0 21 * * 1-5'. It needs a `scheduleId`. */
  readonly cron?: string | undefined
  /** Of `cron`, such as 'Asia/Kolkata'. Default 'UTC'. */
  readonly timeZone?: string | undefined
  /** Replaces the record that waits under this id for the topic. At most 512 bytes. */
  readonly scheduleId?: string | undefined
}

export interface TypedScheduledRecord<T extends TopicDefinition>
  extends Omit<ScheduledRecord<KeyInputOf<T>, ValueInputOf<T>>, 'topic'> {
  readonly topic: T
}

export interface ScheduleResult {
  /** For `cancel`. A record without one gets an id such as '@17'. */
  readonly scheduleId: string
  /** Nothing was stored, because an earlier record had the same `deduplicationId`. */
  readonly duplicate?: true
}

/** Calls take effect in the order in which they are made, also if they overlap. */
export interface Scheduler<K, V> {
  /**
   * Resolves when every replica has the record. The brokers append it to its topic once it is due.
   * Rejects like `send`, or with INVALID_SCHEDULE or SCHEDULES_FULL.
   */
  schedule<T extends TopicDefinition = never>(
    record: ScheduledRecord<K, V> | TypedScheduledRecord<T>,
    options?: SendOptions,
  ): Promise<ScheduleResult>
  /**
   * 'cancelled': the record will not be delivered, and a recurring schedule fires no further tick.
   * 'too-late': it has been or is being delivered. 'unknown': nothing waits under the id, and nothing
   * has ended under it in the last ten minutes.
   */
  cancel(
    topic: string | TopicDefinition,
    scheduleId: string,
    options?: SendOptions,
  ): Promise<CancelOutcome>
}
