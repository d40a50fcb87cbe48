// Generates shell completion scripts from the command definitions.

import { Argument, type Command } from 'commander'

const SCRIPTS = {
  bash: bashScript,
  zsh: (program: Command) => `autoload -U +X bashcompinit && bashcompinit\n${bashScript(program)}`,
  fish: fishScript,
}

export function addCompletionCommand(program: Command, print: (text: string) => void): void {
  program
    .command('completion')
    .description('print a shell completion script, as in: source <(eg-cli completion bash)')
    .addArgument(new Argument('<shell>').choices(Object.keys(SCRIPTS)))
    .action((shell: keyof typeof SCRIPTS) => print(SCRIPTS[shell](program)))
}

/** A command and all commands below it, each with its path, such as `/perf/produce`. */
function commandsOf(command: Command, path = ''): (readonly [string, Command])[] {
  const below = command.commands.flatMap((child) => commandsOf(child, `${path}/${child.name()}`))
  return [[path, command], ...below]
}

function flagsOf(command: Command | null): string[] {
  if (command === null) return ['--help']
  const own = command.options.flatMap(({ hidden, long }) => (hidden ? [] : (long ?? [])))
  return [...own, ...flagsOf(command.parent)]
}

/** Candidates by a pattern for `<command path>:<previous word>`. The first match applies. */
function rulesOf(program: Command): (readonly [pattern: string, words: string])[] {
  const all = commandsOf(program)
  const values = all.flatMap(([path, { options }]) =>
    options
      .filter(({ required }) => required)
      .flatMap(({ long, short, argChoices = [] }) =>
        [long, short]
          .filter((flag) => flag !== undefined)
          .map((flag) => [`${path || '*'}:${flag}`, argChoices.join(' ')] as const),
      ),
  )
  const words = all.map(([path, command]) => {
    const names = command.commands.map((child) => child.name())
    const choices = command.registeredArguments.flatMap(({ argChoices }) => argChoices ?? [])
    return [`${path}:*`, [...names, ...choices, ...flagsOf(command)].join(' ')] as const
  })
  return [...values, ...words]
}

function pathsOf(program: Command): string[] {
  return commandsOf(program).flatMap(([path]) => path || [])
}

function bashScript(program: Command): string {
  const cases = rulesOf(program).map(([pattern, words]) => `    ${pattern}) offer='${words}' ;;`)
  return `_eg_cli() {
  local at='' offer='' i
  for ((i = 1; i < COMP_CWORD; i++)); do
    case "$at/\${COMP_WORDS[i]}" in ${pathsOf(program).join('|')}) at="$at/\${COMP_WORDS[i]}" ;; esac
  done
  case "$at:\${COMP_WORDS[COMP_CWORD-1]}" in
${cases.join('\n')}
  esac
  COMPREPLY=($(compgen -W "$offer" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _eg_cli eg-cli
`
}

function fishScript(program: Command): string {
  const cases = rulesOf(program).map(([pattern, words]) => {
    const offer =
      words === '' ? '__fish_complete_path (commandline -ct)' : `printf '%s\\n' ${words}`
    return `    case '${pattern}'; ${offer}`
  })
  return `function __eg_cli
  set -l typed (commandline -opc)
  set -l at ''
  for word in $typed
    contains -- "$at/$word" ${pathsOf(program).join(' ')}; and set at "$at/$word"
  end
  switch "$at:$typed[-1]"
${cases.join('\n')}
  end
end
complete -c eg-cli -f -a '(__eg_cli)'
`
}
