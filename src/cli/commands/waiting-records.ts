// The waiting records in describe-group, and the commands that retry one or give it up.

import type { Command } from 'commander'
import type { RecordLocation } from '../../client/admin/groups-api.ts'
import type { RecordRequest } from '../../model/group/progress.ts'
import type { GroupProgress, WaitingRecord } from '../../model/group/summary.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { type Cell, type Json, type Output, plural } from '../output.ts'
import { wholeNumber } from './arguments.ts'

const WHEN_APPLIED = 'a running group does so within seconds, and a stopped one when it starts'
const RECORDS_SHOWN = 20
const FULL_PARTITIONS_SHOWN = 8

export function addWaitingRecordCommands(program: Command, context: () => CommandContext): void {
  const add = (action: RecordRequest['action']): Command =>
    program
      .command(`${action}-record`)
      .argument('<group>')
      .argument('<topic>')
      .argument('<partition>', 'its number', wholeNumber(0))
      .argument(
        '<offset>',
        'of a waiting record, or of any record in a waiting batch',
        wholeNumber(0),
      )
      .action(
        (
          group: string,
          topic: string,
          partition: number,
          offset: number,
          options: { readonly yes?: true },
        ) => request(context(), action, group, { topic, partition, offset }, options.yes === true),
      )
  add('retry').description('make a group try a waiting record now')
  program
    .command('retry-all-records')
    .description('make a group try all its waiting records now')
    .argument('<group>')
    .action((group: string) => retryAll(context(), group))
  add('give-up')
    .description('make a group treat a waiting record as failed')
    .option('--yes', 'skip the confirmation prompt')
}

async function retryAll({ out, client, call }: CommandContext, group: string): Promise<void> {
  const records = await client.admin().retryAllRecords(group, call)
  if (out.json) return out.document({ group, records })
  if (records === 0) return out.line(`${group} has no waiting records`)
  await out.line(`asked ${group} to retry ${plural(records, 'record')}`)
  out.note(WHEN_APPLIED)
}

async function request(
  context: CommandContext,
  action: RecordRequest['action'],
  group: string,
  record: RecordLocation,
  isConfirmed: boolean,
): Promise<void> {
  const { out, client, call, signal, confirm } = context
  const what = `offset ${record.offset} of ${record.topic}, partition ${record.partition}`
  if (action === 'give-up' && !isConfirmed) {
    if (confirm === undefined)
      throw new UsageError(
        'give-up-record: cannot ask for confirmation without a terminal; add --yes',
      )
    await warnOfBatch(context, group, record)
    const question = `${group} skips the record unless it has a deadLetterTopic or onFailure; give up ${what}?`
    if (!(await confirm(question, signal))) throw new Error('the record was not given up')
  }
  if (action === 'retry') await client.admin().retryRecord(group, record, call)
  else await client.admin().giveUpRecord(group, record, call)
  if (out.json) return out.document({ group, ...record, requested: action })
  await out.line(`asked ${group} to ${action.replace('-', ' ')} ${what}`)
  out.note(WHEN_APPLIED)
}

async function warnOfBatch(
  { out, client, call }: CommandContext,
  group: string,
  { topic, partition, offset }: RecordLocation,
): Promise<void> {
  const batch = (await client.admin().describeProgress(group, call)).waitingRecords
    .filter((each) => isBatch(each) && each.topic === topic && each.partition === partition)
    .find((each) => each.offset <= offset && offset <= each.lastOffset)
  if (batch === undefined) return
  out.warn(
    `offsets ${batch.offset}-${batch.lastOffset} wait as one batch, and any of them may be the one that fails; only offset ${offset} is given up`,
  )
}

function isBatch({ offset, lastOffset }: WaitingRecord): boolean {
  return lastOffset > offset
}

export async function printProgress(
  out: Output,
  progress: GroupProgress,
  all: boolean,
): Promise<void> {
  const { oldestUnfinishedAgeMs: ageMs, partitions, waitingRecords } = progress
  const oldest = partitions.find((each) => each.oldestUnfinishedAgeMs === ageMs)
  if (ageMs && oldest)
    await out.line(
      `the oldest unfinished record is ${roughly(ageMs)} old, in ${oldest.topic}, partition ${oldest.partition}`,
    )
  const full = partitions.filter(({ isFull }) => isFull)
  if (full.length > 0) {
    const names = full.map(({ topic, partition }) => `${topic} ${partition}`)
    if (!all && names.length > FULL_PARTITIONS_SHOWN)
      names.splice(FULL_PARTITIONS_SHOWN, Infinity, '...')
    await out.line(
      `too many keys are unfinished, so reading has paused in ${plural(full.length, 'partition')}: ${names.join(', ')}`,
    )
  }
  if (waitingRecords.length === 0) return
  const shown = all ? waitingRecords : waitingRecords.slice(0, RECORDS_SHOWN)
  const hidden = waitingRecords.length - shown.length
  await out.line(
    `${plural(waitingRecords.length, 'waiting record')}; see retry-record, retry-all-records and give-up-record`,
  )
  await out.table(
    ['topic', 'partition', 'offset', 'state', 'attempts', 'next try', 'last error'],
    shown.map(rowOf),
  )
  if (hidden > 0) await out.line(`${plural(hidden, 'more record')} not shown; --all lists them`)
  if (shown.some(isBatch))
    out.note(
      'a range of offsets is a batch; give up only its record that fails, which may not be the first',
    )
  if (shown.some(({ error }) => error === null))
    out.note('errors are shown only to users with consume on the group and the topic')
}

function rowOf(record: WaitingRecord): Cell[] {
  const { offset, lastOffset, crashes, pendingRequest, error } = record
  const state: string[] = [record.state]
  if (crashes > 0) state.push(plural(crashes, 'crash', 'crashes'))
  if (pendingRequest !== null) state.push(`${pendingRequest} requested`)
  const waitMs = (record.nextTryAtMs ?? 0) - Date.now()
  return [
    record.topic,
    record.partition,
    isBatch(record) ? `${offset}-${lastOffset}` : offset,
    state.join(', '),
    record.attempts,
    record.state === 'given-up' ? '-' : waitMs > 0 ? `in ${roughly(waitMs)}` : 'due',
    error === null ? '(hidden)' : error || '-',
  ]
}

function roughly(ms: number): string {
  const seconds = Math.ceil(ms / 1000)
  if (seconds < 120) return `${seconds} s`
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`
}

export function progressJson(
  { oldestUnfinishedAgeMs, partitions, waitingRecords }: GroupProgress,
  unfinished: number | null,
): Json {
  return {
    unfinished,
    oldest_unfinished_age_ms: oldestUnfinishedAgeMs,
    partitions: partitions.map((each) => ({
      topic: each.topic,
      partition: each.partition,
      oldest_unfinished_age_ms: each.oldestUnfinishedAgeMs,
      full: each.isFull,
    })),
    waiting_records: waitingRecords.map(
      ({ lastOffset, timestamp, nextTryAtMs, pendingRequest, ...rest }) => ({
        ...rest,
        last_offset: lastOffset,
        timestamp_ms: timestamp,
        next_try_at_ms: nextTryAtMs,
        pending_request: pendingRequest,
      }),
    ),
  }
}
