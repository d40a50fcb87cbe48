// The options with which `produce` schedules its records, which then go to the topic's schedule log.

import { type Command, InvalidArgumentError, Option } from 'commander'
import { messageOf } from '../../base/errors.ts'
import { scheduleLogName } from '../../model/schedule/log.ts'
import { scheduleHeaders } from '../../model/schedule/options.ts'
import { readZonedTime } from '../../model/schedule/zoned-time.ts'
import type { Acks } from '../../model/topic/policy.ts'
import { UsageError } from '../failure.ts'
import type { InputOptions } from '../input/types.ts'
import { showDuration } from '../output.ts'
import { duration } from './arguments.ts'
import type { OutgoingRecord } from './produce-refusals.ts'

export interface ScheduleFlags extends InputOptions {
  readonly delay?: number
  readonly deliverAt?: number
  readonly cron?: string
  readonly timeZone?: string
  readonly acks?: Acks
}

interface Scheduling {
  /** When the records are due, for the summary. */
  readonly when: string
  toLog(record: OutgoingRecord, scheduleId: string | undefined): OutgoingRecord
}

export function addScheduleOptions(command: Command): void {
  command
    .addOption(
      new Option('--delay <duration>', 'deliver each record this much later, such as 30m')
        .argParser(delay)
        .conflicts(['deliverAt', 'cron']),
    )
    .addOption(
      new Option('--deliver-at <time>', 'deliver at this time, such as 2030-01-31T09:00Z')
        .argParser(dueTime)
        .conflicts('cron'),
    )
    .option('--cron <expression>', "deliver at each tick, such as '0 21 * * 1-5'; needs an id")
    .option('--time-zone <zone>', 'of --cron, such as Asia/Kolkata (default: UTC)')
    .addOption(
      new Option(
        '--schedule-id <id>',
        'the id of the only record, which replaces one that waits under it',
      ).conflicts('scheduleIdField'),
    )
    .option('--schedule-id-field <name>', "with --jsonl or --csv: each record's schedule id")
}

/** Other queues count delays in seconds. */
function delay(text: string): number {
  if (!/^[\d._\s]+$/.test(text) || text === '0') return duration(text)
  throw new InvalidArgumentError(`add a unit, as in ${text}s, ${text}min or ${text}ms.`)
}

function dueTime(typed: string): number {
  const text = typed.replace(/^@/, '')
  if (/^\d{13}$/.test(text)) return Number(text)
  const time = /^\d{10}$/.test(text)
    ? `it looks like seconds; for milliseconds since 1970 write ${text}000`
    : readZonedTime(text)
  if (typeof time === 'number') return time
  throw new InvalidArgumentError(`${time}.`)
}

/** Undefined if the records are written at once. */
export function scheduling(topic: string, flags: ScheduleFlags): Scheduling | undefined {
  const { delay: delayMs, deliverAt, cron, timeZone, scheduleId, scheduleIdField, acks } = flags
  const hasIds = (scheduleId ?? scheduleIdField) !== undefined
  if (timeZone !== undefined && cron === undefined)
    throw new UsageError('--time-zone needs --cron; --deliver-at has its zone in the time')
  if ((delayMs ?? deliverAt ?? cron) === undefined) {
    if (hasIds) throw new UsageError('a schedule id needs --delay, --deliver-at or --cron')
    return undefined
  }
  if (cron !== undefined && !hasIds)
    throw new UsageError('--cron needs --schedule-id or --schedule-id-field')
  if ((acks ?? 'all') !== 'all')
    throw new UsageError(`scheduling needs --acks all, not --acks ${acks}`)
  const nowMs = Date.now()
  const headersOf = (id: string | undefined, partition?: number) =>
    scheduleHeaders({ delayMs, deliverAt, cron, timeZone, scheduleId: id, partition }, nowMs)
  try {
    headersOf(scheduleId ?? 'id')
  } catch (error) {
    throw new UsageError(messageOf(error))
  }
  if ((deliverAt ?? nowMs) < nowMs)
    throw new UsageError('--deliver-at has passed; correct it, or use --delay 0 to deliver now')
  const log = scheduleLogName(topic)
  return {
    when: dueText(flags),
    toLog: (record, id = scheduleId) => ({
      ...record,
      topic: log,
      partition: 0,
      timestamp: undefined,
      headers: [...(record.headers ?? []), ...headersOf(id, record.partition)],
    }),
  }
}

function dueText({ delay: delayMs = 0, deliverAt, cron, timeZone = 'UTC' }: ScheduleFlags): string {
  if (cron !== undefined) return `at each tick of '${cron}' in ${timeZone}`
  if (deliverAt !== undefined) return `at ${new Date(deliverAt).toISOString()}`
  return `after ${showDuration(delayMs)}`
}
