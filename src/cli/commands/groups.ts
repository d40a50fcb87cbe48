// The commands that list, describe and delete consumer groups.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { GroupDescription, GroupPartition } from '../../client/admin/groups-api.ts'
import { countUnfinished } from '../../model/group/lag.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { type Cell, type Json, type Output, plural } from '../output.ts'
import { LIST_FIGURES_WITHIN_MS } from '../timings.ts'
import { ifAvailable } from './broker-survey.ts'
import { addResetOffsetsCommand } from './reset-offsets.ts'
import { addWaitingRecordCommands, printProgress, progressJson } from './waiting-records.ts'

const WATCH_INTERVAL_MS = 1000
const GROUPS_IN_FLIGHT = 64
const CLEAR_SCREEN = '\u001b[H\u001b[2J'

export function addGroupCommands(program: Command, context: () => CommandContext): void {
  program
    .command('list-groups')
    .description('list the groups; on a terminal, with state and lag')
    .action(() => listGroups(context()))
  program
    .command('describe-group')
    .description("show a group's members, lag and waiting records")
    .argument('<group>')
    .option('--watch', 'refresh every second until interrupted')
    .option('--all', 'list empty partitions too, and all waiting records')
    .action(async (group: string, options: { readonly watch?: true; readonly all?: true }) => {
      const all = options.all === true
      if (options.watch === true) await watchGroup(context(), group, all)
      else await describeGroup(context(), group, { all, clearsScreen: false })
    })
  addWaitingRecordCommands(program, context)
  addResetOffsetsCommand(program, context)
  program
    .command('delete-group')
    .description('delete an inactive group and its committed offsets')
    .argument('<group>')
    .option('--yes', 'skip the confirmation prompt')
    .action((group: string, options: { readonly yes?: true }) =>
      deleteGroup(context(), group, options.yes === true),
    )
}

async function listGroups({ out, client, call }: CommandContext): Promise<void> {
  const groups = await client.admin().listGroups(call)
  if (out.json) return out.document({ groups: groups.map(({ group, kind }) => ({ group, kind })) })
  if (groups.length === 0) return out.note('there are no consumer groups')
  const rows: Cell[][] = groups.map(({ group, kind }) => [group, kind])
  if (!out.terminal) return out.table(['group', 'kind'], rows)
  const deadline = performance.now() + LIST_FIGURES_WITHIN_MS
  const heldBack: (number | undefined)[] = []
  await forEachConcurrently(groups, GROUPS_IN_FLIGHT, async ({ group }, i) => {
    const isLate = performance.now() >= deadline
    const found = isLate ? undefined : await ifAvailable(client.admin().describeGroup(group, call))
    heldBack[i] = found?.heldBack
    rows[i]?.push(found?.state ?? '-', found?.members.length ?? '-', found ? lagCell(found) : '-')
  })
  const isHeld = heldBack.some((records = 0) => records > 0)
  await out.table(
    ['group', 'kind', 'state', 'members', 'lag', ...(isHeld ? ['held back'] : [])],
    isHeld ? rows.map((row, i) => [...row, heldBack[i] ?? '-']) : rows,
  )
  if (rows.some((row) => String(row.at(-1)).endsWith('+')))
    out.note('+: the lag of some partitions is unknown; describe-group lists them')
}

/** Nothing was ever written to the partition. */
function isEmpty({ end, committed, heldBack }: GroupPartition): boolean {
  return end === 0 && (heldBack ?? 0) === 0 && (committed ?? 0) === 0
}

function lagCell({ partitions, lag, hasHiddenTopics }: GroupDescription): Cell {
  const used = partitions.filter((each) => !isEmpty(each))
  const unknown = used.filter((each) => each.lag === null).length
  if (partitions.length === 0 || (unknown > 0 && unknown === used.length)) return '-'
  return unknown === 0 && !hasHiddenTopics ? lag : `${lag}+`
}

async function watchGroup(context: CommandContext, group: string, all: boolean): Promise<void> {
  const { out, signal } = context
  for (let first = true; !signal.aborted; first = false) {
    try {
      if (!first) await sleep(WATCH_INTERVAL_MS, undefined, { signal })
      await describeGroup(context, group, { all, clearsScreen: out.terminal })
    } catch (error) {
      if (signal.aborted) return
      if (first || !(error instanceof EastGuardError) || !error.retriable) throw error
      out.warn(error.message)
    }
  }
}

async function describeGroup(
  { out, client, call }: CommandContext,
  group: string,
  { all, clearsScreen }: { readonly all: boolean; readonly clearsScreen: boolean },
): Promise<void> {
  const description = await client.admin().describeGroup(group, call)
  const progress = await client.admin().describeProgress(group, call)
  const unfinished = countUnfinished(description.partitions, progress.partitions)
  if (out.json) {
    const hasProgress = progress.partitions.length > 0
    return out.document({
      ...groupJson(description),
      ...(hasProgress && { progress: progressJson(progress, unfinished) }),
    })
  }
  if (clearsScreen) await out.write(CLEAR_SCREEN)
  await printGroup(out, description, unfinished, all)
  await printProgress(out, progress, all)
}

async function printGroup(
  out: Output,
  description: GroupDescription,
  unfinished: number | null,
  all: boolean,
): Promise<void> {
  const { group, kind, state, members, partitions, lag, heldBack, hasHiddenTopics } = description
  const unknown = partitions.filter((each) => each.lag === null && !isEmpty(each)).length
  const note = unknown === 0 ? '' : ` (unknown for ${plural(unknown, 'partition')})`
  const part = unfinished === null || unfinished === lag ? '' : `, ${unfinished} unfinished`
  const total = hasHiddenTopics ? 'unknown' : `${lag}${note}${part}`
  await out.line(
    `${group}: ${kind} group, ${state}, ${plural(members.length, 'member')}, lag ${total}`,
  )
  if (hasHiddenTopics)
    await out.line('it reads topics that you may not describe, which are left out')
  if (heldBack > 0)
    await out.line(
      `${plural(heldBack, 'more record')} held back by open transactions; see list-transactions`,
    )
  if (members.length > 0) {
    await out.table(
      ['member', 'client', 'partitions'],
      members.map(({ memberId, clientId, assignment }) => [
        memberId,
        clientId,
        assignment.reduce((sum, each) => sum + each.partitions.length, 0),
      ]),
    )
  }
  const shown = partitions.filter((each) => all || !out.terminal || !isEmpty(each))
  if (shown.length > 0) {
    await out.table(
      [
        'topic',
        'partition',
        'committed',
        'end',
        'lag',
        'member',
        ...(heldBack > 0 ? ['held back'] : []),
      ],
      shown.map((p) =>
        [
          p.topic,
          p.partition,
          p.committed,
          p.end,
          p.lag,
          p.memberId,
          ...(heldBack > 0 ? [p.heldBack] : []),
        ].map((cell) => cell ?? '-'),
      ),
    )
  }
  if (shown.length === partitions.length) return
  const topics = [...new Set(partitions.filter(isEmpty).map(({ topic }) => topic))]
  const of = topics.length > 3 ? plural(topics.length, 'topic') : topics.join(', ')
  const folded = plural(partitions.length - shown.length, 'empty partition')
  await out.line(`${folded} of ${of} not shown; --all lists them`)
}

function groupJson({
  members,
  partitions,
  heldBack: total,
  hasHiddenTopics,
  ...summary
}: GroupDescription): Record<string, Json> {
  return {
    ...summary,
    held_back: total,
    ...(hasHiddenTopics && { has_hidden_topics: true }),
    members: members.map((m) => ({
      member_id: m.memberId,
      client_id: m.clientId,
      assignment: m.assignment,
    })),
    partitions: partitions.map(({ memberId, heldBack, ...rest }) => ({
      ...rest,
      held_back: heldBack,
      member_id: memberId,
    })),
  }
}

async function deleteGroup(
  { out, client, call, signal, confirm }: CommandContext,
  group: string,
  confirmed: boolean,
): Promise<void> {
  if (!confirmed) {
    if (confirm === undefined) {
      throw new UsageError(
        `delete-group ${group}: cannot ask for confirmation without a terminal; add --yes`,
      )
    }
    if (!(await confirm(`delete ${group} and its committed offsets?`, signal))) {
      throw new Error(`${group} was not deleted`)
    }
  }
  await client.admin().deleteGroup(group, call)
  if (out.json) await out.document({ deleted: group })
  else await out.line(`deleted ${group}`)
}
