// The list-schedules command, and the counts of scheduled records that other commands show.

import { type Command, Option } from 'commander'
import { hasCode } from '../../base/has-code.ts'
import type { ScheduleSummary, WaitingSchedule } from '../../client/admin/schedules-api.ts'
import { LISTED_SCHEDULES_MAX } from '../../model/schedule/limits.ts'
import type { CommandContext } from '../context.ts'
import { type Cell, type Json, plural, showBytes, withBytes } from '../output.ts'
import { wholeNumber } from './arguments.ts'
import { startLookups } from './lookup.ts'

const RECORDS_SHOWN = 20
const CHARACTERS_SHOWN = 40
const HEAD = ['id', 'due', 'repeats', 'key', 'value']

interface Options {
  readonly count?: number
  readonly all?: true
  readonly prefix?: string
}

export function addListSchedulesCommand(program: Command, context: () => CommandContext): void {
  program
    .command('list-schedules')
    .description("count a topic's scheduled records, and show the next ones")
    .argument('<topic>')
    .addOption(
      new Option('-n, --count <N>', `show this many records (default: ${RECORDS_SHOWN})`)
        .argParser(wholeNumber(0, LISTED_SCHEDULES_MAX))
        .conflicts(['all', 'prefix']),
    )
    .option('--all', 'list all, in the order in which they were scheduled')
    .option('--prefix <text>', 'list all whose id starts with this text')
    .action((topic: string, { all, prefix, count }: Options) =>
      all || prefix !== undefined
        ? listAll(context(), topic, prefix ?? '')
        : showNext(context(), topic, count),
    )
}

async function showNext(
  { out, client, call }: CommandContext,
  topic: string,
  count: number | undefined,
): Promise<void> {
  const describe = (upcoming: number): Promise<ScheduleSummary> =>
    client.admin().describeSchedules(topic, { ...call, upcoming })
  const summary = await describe(count ?? RECORDS_SHOWN).catch(async (error: unknown) => {
    if (count !== undefined || !hasCode(error, 'NOT_AUTHORIZED')) throw error
    const counts = await describe(0)
    out.warn('the records are shown only to users with consume on the topic')
    return counts
  })
  const { waiting, recurring, upcoming } = summary
  if (out.json)
    return await out.document({
      topic,
      ...summaryJson(summary),
      upcoming: upcoming.map(recordJson),
    })
  await out.line(`${topic} has ${summaryText(summary)}`)
  if (upcoming.length === 0) return
  await out.table(HEAD, upcoming.map(rowOf))
  const hidden = waiting + recurring - upcoming.length
  if (hidden > 0) await out.line(`${hidden} more not shown; --all lists them`)
}

/** Prints as it reads, because millions of records may wait. */
async function listAll(
  { out, client, call }: CommandContext,
  topic: string,
  idPrefix: string,
): Promise<void> {
  const rows: Cell[][] = []
  let count = 0
  for await (const record of client.admin().listSchedules(topic, { ...call, idPrefix })) {
    count++
    if (out.json) await out.document(recordJson(record))
    else if (rows.push(rowOf(record)) >= LISTED_SCHEDULES_MAX) await out.table(HEAD, rows.splice(0))
  }
  if (rows.length > 0) await out.table(HEAD, rows)
  out.note(plural(count, 'scheduled record'))
}

function rowOf({ scheduleId, dueMs, cron, timeZone, key, value }: WaitingSchedule): Cell[] {
  const due = dueMs === null ? 'never' : new Date(dueMs).toISOString()
  return [scheduleId, due, cron === null ? '-' : `${cron} (${timeZone})`, start(key), start(value)]
}

function start(bytes: Uint8Array | null): string {
  const text = showBytes(bytes)
  if (text.length <= CHARACTERS_SHOWN) return text
  return `${text.slice(0, CHARACTERS_SHOWN).replace(/\p{Cs}$/u, '')}...`
}

function recordJson(record: WaitingSchedule): Json {
  const fields: Record<string, Json> = {
    schedule_id: record.scheduleId,
    due_ms: record.dueMs,
    cron: record.cron,
    time_zone: record.timeZone,
    scheduled_at_ms: record.scheduledAtMs,
    partition: record.partition,
  }
  withBytes(withBytes(fields, 'key', record.key), 'value', record.value)
  fields['headers'] = record.headers.map(({ key, value }) => withBytes({ key }, 'value', value))
  return fields
}

/** Undefined if nothing waits, or if the brokers do not answer soon. */
export async function findSchedules(
  context: CommandContext,
  topic: string,
): Promise<ScheduleSummary | undefined> {
  const found = await startLookups(context)((admin, call) => admin.describeSchedules(topic, call))
  return found && found.waiting + found.recurring > 0 ? found : undefined
}

export function summaryJson(summary: ScheduleSummary): Record<string, Json> {
  const { waiting, recurring, nextDueMs, lateMs } = summary
  return { waiting, recurring, next_due_ms: nextDueMs, late_ms: lateMs }
}

export function countsText({ waiting, recurring }: ScheduleSummary): string {
  const counts = [
    waiting > 0 && plural(waiting, 'scheduled record'),
    recurring > 0 && plural(recurring, 'recurring schedule'),
  ]
  return counts.filter(Boolean).join(' and ') || 'no scheduled records'
}

export function summaryText(summary: ScheduleSummary): string {
  const { nextDueMs, lateMs } = summary
  return [
    countsText(summary),
    nextDueMs !== null && `the next is due at ${new Date(nextDueMs).toISOString()}`,
    lateMs > 0 && `delivery is ${lateMs / 1000} s late`,
  ]
    .filter(Boolean)
    .join('; ')
}
