// The delete-records command: trims a topic up to an offset or a time.

import type { Command } from 'commander'
import type { OffsetAt } from '../../client/api.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { plural } from '../output.ts'
import { wholeNumber } from './arguments.ts'
import { parseTimestamp } from './timestamp.ts'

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
  { client, call, out, confirm, signal }: CommandContext,
  topic: string,
  text: string,
  { partition, yes }: Options,
): Promise<void> {
  const { before, records } = parseBefore(text)
  if (yes !== true) {
    if (confirm === undefined) {
      throw new UsageError(
        `delete-records ${topic}: cannot ask for confirmation without a terminal; add --yes`,
      )
    }
    const scope = partition === undefined ? 'every partition' : `partition ${partition}`
    if (!(await confirm(`delete ${records} in ${scope} of topic ${topic}?`, signal))) {
      throw new Error('no records were deleted')
    }
  }
  const options = partition === undefined ? call : { ...call, partitions: [partition] }
  const starts = await client.admin().deleteRecords(topic, before, options)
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
    await out.document({ topic, partitions })
    return
  }
  await out.table(
    ['partition', 'starts at offset'],
    starts.map((entry) => [entry.partition, entry.offset]),
  )
}

function parseBefore(text: string): { before: number | OffsetAt; records: string } {
  if (text === 'latest') return { before: text, records: 'all records' }
  if (/^\d+$/.test(text))
    return { before: Number(text), records: `the records before offset ${text}` }
  if (!text.startsWith('@')) {
    throw new UsageError(
      `'${text}' is not an offset, a time such as @2026-01-31 or @-7d, or latest`,
    )
  }
  const { timestampMs, warning } = parseTimestamp(text.slice(1), Date.now())
  // Deletion cannot be undone, so an ambiguous time is an error.
  if (warning !== undefined) throw new UsageError(warning)
  return {
    before: { timestampMs },
    records: `the records before ${new Date(timestampMs).toISOString()}`,
  }
}
