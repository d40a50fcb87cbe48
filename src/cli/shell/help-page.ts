// The main help page: the commands by subject, and then the options.

import type { Command, Help } from 'commander'

const SUBJECTS: Readonly<Record<string, string>> = {
  'Records:': 'produce publish consume delete-records list-schedules cancel-schedules',
  'Topics:':
    'list-topics describe-topic create-topic alter-topic delete-topic compact list-removals undo purge',
  'Consumer groups:':
    'list-groups describe-group retry-record retry-all-records give-up-record reset-offsets delete-group',
  'Transactions:': 'list-transactions abort-transaction',
  'Cluster:':
    'describe-cluster health rolling-restart decommission-broker can-stop drain-broker remove-broker',
  'Settings and upgrades:': 'describe-config alter-config finalize-upgrade',
  'Backups:': 'backup restore verify-backup list-backups delete-backup',
  'Ranges and repair:': 'split-range merge-ranges scrub force-end',
  'After a lost majority:': 'recover-metadata export-orphans resume-collection',
  'Users:':
    'whoami list-users create-user set-password set-quota lock-user unlock-user delete-user',
  'Grants and tokens:': 'list-grants grant revoke can-i list-tokens create-token revoke-token',
  'Cluster files:': 'apply export',
}
const GENERAL_OPTIONS = ['--json', '--version', '--help']

export function formatMainHelp(program: Command, helper: Help): string {
  const commands = helper.visibleCommands(program)
  const options = helper.visibleOptions(program)
  const section = (title: string, items: readonly (readonly [string, string])[], width: number) =>
    helper.formatItemList(
      title,
      items.map(([term, text]) => helper.formatItem(term, width, text, helper)),
      helper,
    )
  const commandWidth = Math.max(...commands.map((command) => command.name().length))
  const commandSection = (title: string, listed: readonly Command[]): string[] =>
    section(
      title,
      listed.map((command) => [command.name(), helper.subcommandDescription(command)]),
      commandWidth,
    )
  const optionSection = (title: string, general: boolean): string[] =>
    section(
      title,
      options
        .filter(({ long = '' }) => GENERAL_OPTIONS.includes(long) === general)
        .map((option) => [helper.optionTerm(option), helper.optionDescription(option)]),
      helper.longestOptionTermLength(program, helper),
    )
  const named = (names: string): Command[] =>
    names.split(' ').flatMap((name) => commands.filter((command) => command.name() === name))
  const grouped = Object.values(SUBJECTS).flatMap(named)
  return [
    `Usage: ${helper.commandUsage(program)}`,
    '',
    "Talk to an EastGuard cluster. 'help <command>' explains a command.",
    'Without a command, eg-cli opens a prompt, or runs the script on standard input.',
    '',
    ...Object.entries(SUBJECTS).flatMap(([title, names]) => commandSection(title, named(names))),
    ...commandSection(
      'Other commands:',
      commands.filter((command) => !grouped.includes(command)),
    ),
    ...optionSection('Options:', true),
    ...optionSection('Connection options:', false),
  ].join('\n')
}
