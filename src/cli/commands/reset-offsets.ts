// The reset-offsets command: moves a group, says what it skips, and prints the way back.

import type { Command } from 'commander'
import type { OffsetReset, ResetTarget } from '../../client/admin/groups-api.ts'
import { droppedLines } from '../../model/group/dropped-records.ts'
import { groupActive } from '../../model/group/errors.ts'
import { formatOffsetLists, parseOffsetList } from '../../model/group/offset-list.ts'
import { NO_OFFSET } from '../../model/group/offsets.ts'
import type { DroppedRecords, GroupOffset } from '../../model/group/summary.ts'
import { hasEffect, totalsOf } from '../../model/plan/reset-effect.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { type Json, type Output, plural } from '../output.ts'
import { commandLine } from '../shell/words.ts'
import { wholeNumber } from './arguments.ts'
import { propose } from './consent.ts'
import { startLookups } from './lookup.ts'
import { parseUnambiguousTime } from './timestamp.ts'

const POSITIONS =
  'earliest, latest, current, an offset, a time such as @2026-01-31T12:00:00Z or @-1h, or a list such as orders:0=17,1=40'
/** A terminal may cut a pasted line at 4,096 bytes. */
const LIST_CHARS_MAX = 3000
const RECORDS_IN_QUESTION = 5

interface ResetOptions {
  readonly topic?: string
  readonly partition?: readonly number[]
  readonly dryRun?: true
  readonly yes?: true
}

export function addResetOffsetsCommand(program: Command, context: () => CommandContext): void {
  program
    .command('reset-offsets')
    .description('set where an inactive group resumes')
    .argument('<group>')
    .argument('<position>', POSITIONS)
    .option('--topic <topic>', 'only this topic (default: all topics of the group)')
    .option('--partition <list>', 'only these partitions of --topic, such as 0,3', partitionList)
    .option('--dry-run', 'show the new offsets without storing them')
    .option('--yes', 'skip the confirmation prompt')
    .action((group: string, position: string, options: ResetOptions) =>
      resetOffsets(context(), group, position, options),
    )
}

async function resetOffsets(
  context: CommandContext,
  group: string,
  position: string,
  options: ResetOptions,
): Promise<void> {
  const { out, client, call } = context
  const { topic, partition: partitions, dryRun = false, yes = false } = options
  if (partitions !== undefined && topic === undefined)
    throw new UsageError('--partition needs --topic')
  const to = parsePosition(out, position)
  const admin = client.admin()
  const selection = { topic, partitions, ...call }
  const preview = async (): Promise<ResetTarget | undefined> => {
    const previewed = await admin.resetOffsets(group, to, { ...selection, dryRun: true })
    await review(context, group, previewed)
    return previewed.length === 0 ? undefined : { previewed }
  }
  const agreed = yes || dryRun || to === 'current' ? undefined : await preview()
  const resets = await (agreed
    ? admin.resetOffsets(group, agreed, call)
    : admin.resetOffsets(group, to, { ...selection, dryRun }))
  if (typeof to === 'object' && 'offsets' in to) warnOfRemoved(out, to.offsets, resets)
  await printResult(context, group, resets, dryRun)
}

/** Without a terminal, only going back needs no --yes. */
async function review(
  context: CommandContext,
  group: string,
  planned: readonly OffsetReset[],
): Promise<void> {
  const changed = planned.filter(hasEffect)
  if (context.confirm === undefined ? totalsOf(planned).skipped === 0 : changed.length === 0) return
  const running = await runningNote(context, group)
  if (running.length > 0 && context.confirm === undefined) throw groupActive(group)
  const where = `${plural(changed.length, 'partition')} of ${topicsIn(changed).join(', ')}`
  await propose(context, {
    consequences: [...consequences(`${group} would`, planned), ...running],
    asks: true,
    question: `move ${group} in ${where}${droppedClause(changed)}?`,
    declined: 'no offsets were changed',
  })
}

async function runningNote(context: CommandContext, group: string): Promise<string[]> {
  const found = await startLookups(context)((admin, call) => admin.describeGroup(group, call))
  if (found?.state !== 'active') return []
  return [
    `${group} has ${plural(found.members.length, 'member')}; the reset fails until they have stopped`,
  ]
}

function consequences(subject: string, resets: readonly OffsetReset[]): string[] {
  const { skipped, repeated, restarted, heldBack } = totalsOf(resets)
  const skips = skipped === 0 ? 'skip no records' : `skip ${plural(skipped, 'unread record')}`
  const dropped = resets.flatMap(droppedLines).map((line) => `  ${line}`)
  return [
    `${subject} ${skips}${repeated === 0 ? '' : ` and go back by ${plural(repeated, 'record')}`}`,
    restarted > 0 && `${subject} try ${plural(restarted, 'waiting record')} again at once`,
    heldBack > 0 &&
      `an open transaction keeps the group ${plural(heldBack, 'record')} before that position`,
    dropped.length > 0 && `${subject} never run these unfinished records:`,
    ...dropped,
  ].filter((line) => line !== false)
}

/** A question is one line, so it repeats only the first few of the records that precede it. */
function droppedClause(moved: readonly OffsetReset[]): string {
  const records = moved.reduce((sum, { dropped }) => sum + (dropped?.records ?? 0), 0)
  if (records === 0) return ''
  const named = moved
    .flatMap(({ dropped }) => dropped?.waitingRecords ?? [])
    .slice(0, RECORDS_IN_QUESTION)
    .map(({ topic, partition, offset }) => `offset ${offset} of ${topic}, partition ${partition}`)
  const among =
    named.length === 0 ? '' : ` (${records > named.length ? 'among them ' : ''}${named.join('; ')})`
  return `, and drop ${plural(records, 'unfinished record')}${among}`
}

async function printResult(
  context: CommandContext,
  group: string,
  resets: readonly OffsetReset[],
  dryRun: boolean,
): Promise<void> {
  const { out } = context
  const moved = resets.filter(isMoved)
  const previous = dryRun ? [] : moved.map((each) => ({ ...each, offset: each.previous }))
  const wayBack = formatOffsetLists(previous, LIST_CHARS_MAX)
  if (out.json) {
    const offsets = resets.map(({ topicId: _id, heldBack, dropped, ...each }) => ({
      ...each,
      ...(heldBack !== undefined && { held_back: heldBack }),
      ...(dropped && { dropped: droppedJson(dropped) }),
    }))
    const { skipped, repeated } = totalsOf(resets)
    return out.document({
      group,
      dry_run: dryRun,
      offsets,
      skipped,
      repeated,
      undo_positions: wayBack,
    })
  }
  if (resets.length === 0)
    return out.note(`${group} has no committed offsets; name a topic with --topic`)
  const rows = resets.map((r) => [r.topic, r.partition, r.previous ?? '-', newOffset(r) ?? '-'])
  await out.table(['topic', 'partition', 'previous', 'new'], rows)
  out.note(dryRun ? 'dry run: nothing was changed' : `reset ${plural(rows.length, 'offset')}`)
  if (resets.some((each) => hasEffect(each) || each.heldBack !== undefined))
    for (const line of consequences(`${group} ${dryRun ? 'would' : 'will'}`, resets)) out.note(line)
  if (dryRun) for (const line of await runningNote(context, group)) out.note(line)
  if (wayBack.length > 0) out.note('to go back, run this with the same connection options:')
  for (const list of wayBack) out.note(`  ${commandLine('reset-offsets', group, list)}`)
}

function droppedJson({ records, waitingRecords, spans }: DroppedRecords): Json {
  return {
    records,
    waiting_records: waitingRecords.map(({ offset, lastOffset, state, attempts, error }) => ({
      offset,
      last_offset: lastOffset,
      state,
      attempts,
      error,
    })),
    spans: spans.map(({ kind, offset, lastOffset }) => ({ kind, offset, last_offset: lastOffset })),
  }
}

function warnOfRemoved(
  out: Output,
  listed: readonly GroupOffset[],
  resets: readonly OffsetReset[],
): void {
  const wanted = new Map(listed.map((each) => [`${each.topic}:${each.partition}`, each.offset]))
  const removed = resets.reduce(
    (sum, { topic, partition, offset }) =>
      sum + offset - (wanted.get(`${topic}:${partition}`) ?? offset),
    0,
  )
  if (removed > 0)
    out.warn(
      `the log no longer has ${plural(removed, 'record')} from these offsets on; the group resumes at the oldest that are left`,
    )
}

function newOffset({ offset }: OffsetReset): number | null {
  return offset === NO_OFFSET ? null : offset
}

function isMoved(reset: OffsetReset): boolean {
  return reset.previous !== newOffset(reset)
}

function topicsIn(resets: readonly OffsetReset[]): string[] {
  return [...new Set(resets.map(({ topic }) => topic))]
}

function parsePosition(out: Output, text: string): ResetTarget {
  const word = text.toLowerCase()
  if (word === 'earliest' || word === 'latest' || word === 'current') return word
  if (/^\d+$/.test(text)) return { offset: Number(text) }
  const offsets = parseOffsetList(text)
  if (offsets !== undefined) return { offsets }
  if (!text.startsWith('@')) throw new UsageError(`'${text}' is not a position: use ${POSITIONS}`)
  return { timestampMs: parseUnambiguousTime(text.slice(1), Date.now(), out) }
}

function partitionList(text: string, earlier: readonly number[] = []): readonly number[] {
  return [...new Set([...earlier, ...text.split(',').map((each) => wholeNumber(0)(each.trim()))])]
}
