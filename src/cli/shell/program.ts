// Registers the eg-cli commands for the command line, the REPL and scripts. The program is rebuilt
// for each command, because Commander keeps the options of the last parse.

import type { Command } from 'commander'
import { addApplyCommand } from '../commands/apply.ts'
import { addBackupCommands } from '../commands/backups.ts'
import { addCancelSchedulesCommand } from '../commands/cancel-schedules.ts'
import { addClusterCommands } from '../commands/cluster.ts'
import { addCompactCommand } from '../commands/compact.ts'
import { addCompletionCommand } from '../commands/completion.ts'
import { addConfigCommands } from '../commands/config.ts'
import { addConsumeCommand } from '../commands/consume.ts'
import { addDeleteRecordsCommand } from '../commands/delete-records.ts'
import { addExportCommand } from '../commands/export.ts'
import { addForceEndCommand } from '../commands/force-end.ts'
import { addGrantCommands } from '../commands/grants.ts'
import { addGroupCommands } from '../commands/groups.ts'
import { addHealthCommand } from '../commands/health.ts'
import { addListSchedulesCommand } from '../commands/list-schedules.ts'
import { addPerfCommand } from '../commands/perf.ts'
import { addProduceCommand } from '../commands/produce.ts'
import { addPublishCommand } from '../commands/publish.ts'
import { addRangeCommands } from '../commands/ranges.ts'
import { addRecoveryCommands } from '../commands/recovery.ts'
import { addRemovalCommands } from '../commands/removals.ts'
import { addScrubCommand } from '../commands/scrub.ts'
import { addTopicCommands } from '../commands/topics.ts'
import { addTransactionCommands } from '../commands/transactions.ts'
import { addUpgradeCommand } from '../commands/upgrade.ts'
import { addUserCommands } from '../commands/users.ts'
import type { CommandContext } from '../context.ts'
import { addCredentialFlags } from '../credentials.ts'
import { rootCommand, throwErrors } from '../grammar.ts'
import { addProfileFlag } from '../profiles.ts'
import { addTlsFlags } from '../tls-flags.ts'
import { formatMainHelp } from './help-page.ts'

export interface GlobalOptions {
  readonly seeds?: string
  readonly json?: true
}

export const DEFAULT_SEEDS = '127.0.0.1:2921'

/** `context` is called with the global options when a command runs. */
export function buildProgram(
  version: string,
  context: (options: GlobalOptions) => CommandContext,
  print: (text: string) => void,
): Command {
  const program = rootCommand('eg-cli')
    .version(version, '-V, --version', 'print the version')
    .option(
      '--seeds <list>',
      `brokers to connect to, host:port, comma-separated (EASTGUARD_SEEDS, ${DEFAULT_SEEDS})`,
    )
    .option('--json', 'results as JSON, for programs')
    .helpCommand('help [command]', 'explain a command')
    .showSuggestionAfterError()
  addProfileFlag(program)
  addTlsFlags(program)
  addCredentialFlags(program)
  const makeContext = (): CommandContext => context(program.opts<GlobalOptions>())
  addTopicCommands(program, makeContext)
  addRemovalCommands(program, makeContext)
  addRangeCommands(program, makeContext)
  addGroupCommands(program, makeContext)
  addTransactionCommands(program, makeContext)
  addBackupCommands(program, makeContext)
  addClusterCommands(program, makeContext)
  addHealthCommand(program, makeContext)
  addDeleteRecordsCommand(program, makeContext)
  addCompactCommand(program, makeContext)
  addForceEndCommand(program, makeContext)
  addRecoveryCommands(program, makeContext)
  addConfigCommands(program, makeContext)
  addUpgradeCommand(program, makeContext)
  addScrubCommand(program, makeContext)
  addPublishCommand(program, makeContext)
  addProduceCommand(program, makeContext)
  addListSchedulesCommand(program, makeContext)
  addCancelSchedulesCommand(program, makeContext)
  addConsumeCommand(program, makeContext)
  addPerfCommand(program, makeContext)
  addUserCommands(program, makeContext)
  addGrantCommands(program, makeContext)
  addApplyCommand(program, makeContext)
  addExportCommand(program, makeContext)
  addCompletionCommand(program, print)
  // Set last, so that the commands do not inherit it.
  program.configureHelp({ formatHelp: formatMainHelp })
  throwErrors(program, print)
  return program
}

/** Completion candidates: all commands, or the subcommands and options of `command`. */
export function completions(program: Command, command: string | undefined): string[] {
  if (command === undefined) return [...program.commands.map((c) => c.name()), 'help', 'exit']
  if (command === 'help') return program.commands.map((c) => c.name())
  const found = program.commands.find((c) => c.name() === command)
  return [
    ...(found?.commands.map((c) => c.name()) ?? []),
    ...(found?.options.flatMap(({ hidden, long }) => (hidden ? [] : (long ?? []))) ?? []),
  ]
}
