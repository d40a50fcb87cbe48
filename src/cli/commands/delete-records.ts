// The delete-records command: trims a topic up to an offset or a time.

import type { Command } from 'commander'
import type { TrimPreview } from '../../client/admin/preview-api.ts'
import type { Admin, CallOptions, OffsetAt } from '../../client/api.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { type Output, plural } from '../output.ts'
import { wholeNumber } from './arguments.ts'
import { checkCanAsk, propose } from './consent.ts'
import { impactJson, impactLines } from './impact.ts'
import { startLookups } from './lookup.ts'
import { parseUnambiguousTime } from './timestamp.ts'

interface Options {
  readonly partition?: number
  readonly yes?: true
}

export function addDeleteRecordsCommand(program: Command, context: () => CommandContext): void {
  program
    .command('delete-records')
    .description('delete the records before an offset or a time')
    .argument('<topic>')
    .argument('<before>', 'an offset, a time such as @2026-01-31 or @-7d, or latest')
    .option('--partition <P>', 'trim this partition only', wholeNumber(0))
    .option('--yes', 'skip the confirmation prompt')
    .action((topic: string, before: string, options: Options) =>
      deleteRecords(context(), topic, before, options),
    )
}

async function deleteRecords(
  context: CommandContext,
  topic: string,
  text: string,
  flags: Options,
): Promise<void> {
  const { client, call, out } = context
  const { partition, yes } = flags
  const { before, records } = parseBefore(out, text)
  checkCanAsk(context, flags, `delete-records ${topic}`)
  const only = partition === undefined ? {} : { partitions: [partition] }
  const preview = (admin: Admin, options: CallOptions): Promise<TrimPreview> =>
    admin.deleteRecords(topic, before, { ...options, ...only, dryRun: true })
  // The figures may be left out if they are slow, but the offsets may not.
  const previewed = (await startLookups(context)(preview)) ?? (await preview(client.admin(), call))
  const { impact } = previewed
  const scope = partition === undefined ? 'every partition' : `partition ${partition}`
  await propose(context, {
    consequences: [
      ...impactLines(impact, (count) => `this would delete ${count} of ${topic}`),
      ...heldBackLines(previewed.partitions),
      'delete-records cannot be undone, even with an undo window',
    ],
    asks: yes !== true,
    question: `delete ${records} in ${scope} of topic ${topic}?`,
    declined: 'no records were deleted',
  })
  const starts = await client.admin().deleteRecords(topic, { previewed }, call)
  const heldBack = starts.reduce((sum, each) => sum + (each.heldBack ?? 0), 0)
  if (heldBack > 0) {
    out.warn(
      `kept ${plural(heldBack, 'record')} from the start of an open transaction on; repeat the command when it has ended (see list-transactions)`,
    )
  }
  for (const { partition: each, deletedUnstable } of starts) {
    if (deletedUnstable === undefined) continue
    out.warn(
      `deleted ${plural(deletedUnstable, 'record')} from the start of an open transaction on in partition ${each}; its rest can still commit, unless you use abort-transaction`,
    )
  }
  if (out.json) {
    const partitions = starts.map((entry) => ({
      partition: entry.partition,
      log_start_offset: entry.offset,
      ...(entry.heldBack !== undefined && { held_back: entry.heldBack }),
      ...(entry.deletedUnstable !== undefined && { deleted_unstable: entry.deletedUnstable }),
    }))
    await out.document({ topic, partitions, impact: impactJson(impact) })
    return
  }
  await out.table(
    ['partition', 'starts at offset'],
    starts.map((entry) => [entry.partition, entry.offset]),
  )
}

function heldBackLines(cuts: TrimPreview['partitions']): string[] {
  const heldBack = cuts.reduce((sum, each) => sum + (each.heldBack ?? 0), 0)
  const unstable = cuts.reduce((sum, each) => sum + (each.deletedUnstable ?? 0), 0)
  return [
    heldBack > 0 && `an open transaction stops it ${plural(heldBack, 'record')} early`,
    unstable > 0 && `${unstable} of them are in or behind an open transaction`,
  ].filter((line) => line !== false)
}

function parseBefore(out: Output, text: string): { before: number | OffsetAt; records: string } {
  if (text === 'latest') return { before: text, records: 'all records' }
  if (/^\d+$/.test(text))
    return { before: Number(text), records: `the records before offset ${text}` }
  if (!text.startsWith('@')) {
    throw new UsageError(
      `'${text}' is not an offset, a time such as @2026-01-31 or @-7d, or latest`,
    )
  }
  const timestampMs = parseUnambiguousTime(text.slice(1), Date.now(), out)
  return {
    before: { timestampMs },
    records: `the records before ${new Date(timestampMs).toISOString()}`,
  }
}
