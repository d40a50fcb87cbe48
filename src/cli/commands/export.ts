// The export command: prints the cluster file of a running cluster.

import type { Command } from 'commander'
import { parsePattern } from '../../model/access/pattern.ts'
import { connect, describeTopics } from '../apply/cluster-state.ts'
import { mayName } from '../apply/ownership.ts'
import type { CommandContext } from '../context.ts'
import { collect } from './arguments.ts'
import { accessOf } from './users.ts'

export function addExportCommand(program: Command, context: () => CommandContext): void {
  program
    .command('export')
    .description('print the topics, users and grants as a file for apply, without secrets')
    .option(
      '--owns <name>',
      "only this name, or a prefix such as 'orders-*'; may be repeated",
      collect,
    )
    .action(({ owns }: { readonly owns?: readonly string[] }) => exportCluster(context(), owns))
}

async function exportCluster(
  given: CommandContext,
  owns: readonly string[] | undefined,
): Promise<void> {
  const { asYaml, exportedFile } = await import('../apply/exported-file.ts')
  const { context, caller } = await connect(given)
  const { client, call, out } = context
  const owned = owns?.map(parsePattern)
  const names = (await client.admin().listTopics(call)).filter((name) => mayName(owned, name))
  const topics = await describeTopics(context, names)
  const users = caller.isAdmin ? await accessOf(context).listUsers() : undefined
  if (users === undefined && caller.auth !== 'off')
    out.warn(
      'without the admin grant, the file has no users, and only the topics that you may describe',
    )
  const file = exportedFile(owned, topics, users)
  await (out.json ? out.document(file) : out.write(asYaml(file)))
}
