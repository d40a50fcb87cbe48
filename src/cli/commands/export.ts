// The export command: prints the cluster file of a running cluster.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import { parsePattern } from '../../model/access/pattern.ts'
import { connect, describeTopics } from '../apply/cluster-state.ts'
import { mayName } from '../apply/ownership.ts'
import type { CommandContext } from '../context.ts'
import { collect } from './arguments.ts'
import { accessOf } from './users.ts'

interface ExportOptions {
  readonly owns?: readonly string[]
  readonly topicsOnly?: true
}

export function addExportCommand(program: Command, context: () => CommandContext): void {
  program
    .command('export')
    .description('print the topics, users and grants as a file for apply, without secrets')
    .option(
      '--owns <name>',
      "only this name, or a prefix such as 'orders-*'; may be repeated",
      collect,
    )
    .option('--topics-only', 'only the topics that you may describe; needs no admin grant')
    .action((options: ExportOptions) => exportCluster(context(), options))
}

async function exportCluster(
  given: CommandContext,
  { owns, topicsOnly }: ExportOptions,
): Promise<void> {
  const { asYaml, exportedFile } = await import('../apply/exported-file.ts')
  const { context, caller } = await connect(given)
  const { client, call, out } = context
  if (!caller.isAdmin && caller.auth !== 'off' && !topicsOnly)
    throw new EastGuardError('NOT_AUTHORIZED', 'a whole export needs the admin grant', {
      hint: 'add --topics-only to export the topics that you may describe',
    })
  const owned = owns?.map(parsePattern)
  const names = (await client.admin().listTopics(call)).filter((name) => mayName(owned, name))
  const topics = await describeTopics(context, names)
  const users = caller.isAdmin && !topicsOnly ? await accessOf(context).listUsers() : undefined
  const file = exportedFile(owned, topics, users)
  await (out.json ? out.document(file) : out.write(asYaml(file)))
}
