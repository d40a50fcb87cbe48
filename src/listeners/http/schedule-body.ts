// The records of a request to schedule, and what they become in the topic's schedule log.

import * as z from 'zod'
import { fromUtf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Steps } from '../../base/steps.ts'
import { checkRecurrence } from '../../broker/api.ts'
import { invalidSchedule, isScheduleHeader } from '../../model/schedule/headers.ts'
import { SCHEDULE_ID_BYTES_MAX } from '../../model/schedule/limits.ts'
import { cancelHeaders, scheduleHeaders } from '../../model/schedule/options.ts'
import { readZonedTime } from '../../model/schedule/zoned-time.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { checkPartition } from '../../model/topic/partitions.ts'
import { checkKey } from './produce.ts'
import { type NewRecord, RECORD_FIELDS, RECORDS_MAX } from './record-body.ts'
import { TEXT } from './schemas.ts'
import { boundedArray } from './validation.ts'

interface ScheduledRecord extends NewRecord {
  readonly delayMs?: number | string | null | undefined
  readonly deliverAt?: number | null | undefined
  readonly cron?: string | null | undefined
  readonly timeZone?: string | null | undefined
  readonly scheduleId?: string | null | undefined
}

const DELAY_FORMS = 'milliseconds, or a duration such as "30m"'
const TIME_FORMS = 'milliseconds since 1970, or an ISO 8601 time with a zone'

const TIME = z
  .union([z.number(), z.string()], `expected ${TIME_FORMS}`)
  .transform((given, context) => {
    const time = typeof given === 'string' ? readZonedTime(given) : given
    if (typeof time === 'string') context.addIssue(time)
    return time
  })
  .pipe(z.number())

const RECORD = z
  .strictObject({
    ...RECORD_FIELDS,
    delayMs: z
      .union([z.number(), z.string()], `expected ${DELAY_FORMS}`)
      .nullish()
      .describe(`From when the broker stores the record: ${DELAY_FORMS}.`),
    deliverAt: TIME.nullish().describe(`In ${TIME_FORMS}. A time that has passed is due at once.`),
    cron: TEXT.nullish().describe('Deliver the record at each tick. It needs a scheduleId.'),
    timeZone: TEXT.nullish().describe('Of cron, such as "Asia/Kolkata". Default "UTC".'),
    scheduleId: TEXT.nullish().describe(
      `Replaces the record that waits under this id. At most ${SCHEDULE_ID_BYTES_MAX} bytes.`,
    ),
  })
  .describe('It needs exactly one of delayMs, deliverAt and cron.')

export const SCHEDULE_BODY: z.ZodType<{ records: ScheduledRecord[] }> = z.strictObject({
  records: boundedArray(RECORD, RECORDS_MAX),
})

export const CANCEL_BODY: z.ZodType<{ scheduleIds: string[] }> = z.strictObject({
  scheduleIds: boundedArray(TEXT, RECORDS_MAX),
})

/**
 * The log's leader makes these checks too, but it refuses only the batch, and the request's other
 * batches would be stored.
 */
export function* logRecords(
  target: TopicView,
  records: readonly ScheduledRecord[],
  nowMs: number,
): Steps<NewRecord[]> {
  const converted: NewRecord[] = []
  for (const [index, record] of records.entries()) {
    checkKey(target, record, index)
    converted.push(naming(`record ${index}`, () => logRecord(target, record, nowMs)))
    if (typeof record.cron === 'string') yield
  }
  return converted
}

function logRecord(target: TopicView, record: ScheduledRecord, nowMs: number): NewRecord {
  const { key, value, headers, deduplicationId, partition, cron, timeZone } = record
  if (partition !== undefined) checkPartition(target, partition)
  const taken = headers.find((header) => isScheduleHeader(header.key))
  if (taken !== undefined)
    throw invalidSchedule(
      `this route sets the header ${taken.key} itself, from the record's fields`,
    )
  const added = scheduleHeaders(record, nowMs).map((each) => ({
    key: each.key,
    value: fromUtf8(each.value),
  }))
  if (typeof cron === 'string') checkRecurrence({ cron, timeZone: timeZone ?? 'UTC' }, nowMs)
  return { key, value, headers: [...headers, ...added], deduplicationId, partition: 0 }
}

/** The headers of each id's cancellation. */
export function cancellations(ids: readonly string[]): ReturnType<typeof cancelHeaders>[] {
  return ids.map((id, index) => naming(`id ${index}`, () => cancelHeaders(id)))
}

function naming<T>(item: string, run: () => T): T {
  try {
    return run()
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw error
    throw new EastGuardError(error.code, `${item}: ${error.message}`, { hint: error.hint })
  }
}
