// Turns the arguments of `schedule` and `cancel` into records for the topic's schedule log. It checks
// what it can, because the broker refuses whole batches.

import { types } from 'node:util'
import { equalBytes, fromUtf8, utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import {
  checkSpelling,
  invalidSchedule,
  isScheduleHeader,
  SCHEDULE_HEADER,
} from '../../model/schedule/headers.ts'
import { SCHEDULE_BATCH_BYTES } from '../../model/schedule/limits.ts'
import { scheduleLogName } from '../../model/schedule/log.ts'
import { cancelHeaders, scheduleHeaders } from '../../model/schedule/options.ts'
import { checkTopicName } from '../../model/topic/name.ts'
import { isCompacted, type TopicPolicy } from '../../model/topic/policy.ts'
import { copyOf } from '../record-conversion.ts'
import { isDefinition, nameOf } from '../topic-definition.ts'
import type { ProducerRecord } from '../types.ts'
import {
  hasFields,
  invalidType,
  isOmitted,
  topicArgument,
  wholeArgument,
} from '../validation/arguments.ts'
import { checkNames } from '../validation/names.ts'
import type { RecordBytes } from './pending-send.ts'
import { headerList } from './record.ts'
import type { ScheduledRecord } from './schedule-api.ts'
import type { ProducerSettings } from './settings.ts'

const FIELDS: readonly (keyof ScheduledRecord)[] = [
  'topic',
  'key',
  'value',
  'headers',
  'partition',
  'deduplicationId',
  'delayMs',
  'deliverAt',
  'cron',
  'timeZone',
  'scheduleId',
]
const CRON_KEY = utf8(SCHEDULE_HEADER.cron)
const CANCEL_KEY = utf8(SCHEDULE_HEADER.cancel)
const PARTITION_KEY = utf8(SCHEDULE_HEADER.partition)

/** Throws INVALID_ARGUMENT, INVALID_ACKS or INVALID_SCHEDULE. */
export function scheduleRecord(
  input: unknown,
  settings: ProducerSettings,
  nowMs: number,
): ProducerRecord {
  if (!hasFields(input)) throw invalidType('a record', input, '{ topic, value, delayMs } is needed')
  checkNames('a scheduled record', input, FIELDS)
  const { topic, key, value, headers, partition: chosen, deduplicationId } = copyOf(input)
  const partition = isOmitted(chosen) ? undefined : wholeArgument('partition', chosen)
  if (settings.partitioner !== undefined && partition === undefined)
    throw invalidSchedule(
      "brokers place a scheduled record, and cannot call this producer's partitioner; give the record a partition",
    )
  const own = isOmitted(headers) ? [] : headerList(headers, String)
  const taken = own.find((header) => isScheduleHeader(header.key))
  if (taken !== undefined)
    throw invalidSchedule(`schedule sets the header ${taken.key} itself, from the record's fields`)
  checkSpelling(own)
  const { delayMs, deliverAt: at, cron, timeZone, scheduleId } = input
  const deliverAt = types.isDate(at) ? at.getTime() : at
  const options = { delayMs, deliverAt, cron, timeZone, scheduleId, partition }
  const log = logOf(topic, settings)
  return {
    topic: isDefinition(topic) ? { ...topic, name: log } : log,
    partition: 0,
    key,
    value,
    headers: [...own, ...scheduleHeaders(options, nowMs)],
    deduplicationId,
  } as ProducerRecord
}

/** Throws like `scheduleRecord`. */
export function cancelRecord(
  topic: unknown,
  scheduleId: unknown,
  settings: ProducerSettings,
): ProducerRecord {
  const log = logOf(topic, settings)
  return { topic: log, partition: 0, value: null, headers: cancelHeaders(scheduleId) }
}

/**
 * A record that the broker may refuse gets a batch of its own, so that it fails no other: a recurring
 * schedule, or one that breaks a rule of its topic's last known policy.
 */
export function scheduleBatchBytes(
  { key, headers }: RecordBytes,
  target: TopicPolicy | undefined,
  bytesMax: number,
): number {
  const find = (wanted: Uint8Array): RecordBytes['headers'][number] | undefined =>
    headers.find((header) => typeof header.key !== 'string' && equalBytes(header.key, wanted))
  const partition = find(PARTITION_KEY)?.value
  const breaksRule =
    target !== undefined &&
    ((key === null && isCompacted(target) && find(CANCEL_KEY) === undefined) ||
      (partition instanceof Uint8Array && Number(fromUtf8(partition)) >= target.partitions))
  return breaksRule || find(CRON_KEY) !== undefined ? 0 : Math.min(bytesMax, SCHEDULE_BATCH_BYTES)
}

function logOf(topic: unknown, { acks = 'all' }: ProducerSettings): string {
  if (acks !== 'all')
    throw new EastGuardError('INVALID_ACKS', `scheduling needs acks 'all', not '${acks}'`, {
      hint: "create the producer with acks: 'all'",
    })
  const name = topicArgument(nameOf(topic))
  checkTopicName(name)
  return scheduleLogName(name)
}
