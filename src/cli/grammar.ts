// Commander setup for both programs. For a missing or unknown command, Commander would print the
// whole help page. This throws a one-line UsageError that lists the commands instead.

import { Command, type ErrorOptions, type HelpContext } from 'commander'
import { UsageError } from './failure.ts'

class Grammar extends Command {
  override createCommand(name?: string): Command {
    return new Grammar(name)
  }

  override help(context?: HelpContext | ((page: string) => string)): never {
    if (typeof context !== 'object' || !context.error) return this.innermost().printHelp()
    const { commands, args } = this
    const unknown = args[0] === 'help' ? args[1] : args[0]
    const what =
      unknown === undefined ? `${this.name()} needs a command` : `there is no command '${unknown}'`
    throw new UsageError(`${what}: use one of ${namesOf(commands)}`)
  }

  /** Commander quotes an unknown `--option=value` whole, and the value may be a secret. */
  override error(message: string, options?: ErrorOptions): never {
    return super.error(
      message.replace(/^(error: unknown option '(?:--[^=]*(?==)|-[^-])).*'/s, "$1'"),
      options,
    )
  }

  private printHelp(): never {
    return super.help()
  }

  /** Resolves nested help such as `help perf produce`; Commander only reads the first name. */
  private innermost(): Grammar {
    const [requested, name, inner] = this.parent?.args ?? []
    const { commands } = this
    if (requested !== 'help' || name !== this.name() || inner === undefined) return this
    if (commands.length === 0) return this
    const found = commands.find((command) => command.name() === inner)
    if (found instanceof Grammar) return found
    throw new UsageError(`there is no command '${inner}': use one of ${namesOf(commands)}`)
  }
}

function namesOf(commands: readonly Command[]): string {
  return commands.map((command) => command.name()).join(', ')
}

/** Creates the root command. Subcommands inherit its error handling. */
export function rootCommand(name: string): Command {
  return new Grammar(name)
}

/** Makes Commander throw errors instead of printing them and exiting. `print` receives help. */
export function throwErrors(command: Command, print?: (text: string) => void): void {
  const writeErr = (): void => {}
  command
    .exitOverride()
    .configureOutput(print === undefined ? { writeErr } : { writeErr, writeOut: print })
  for (const child of command.commands) throwErrors(child, print)
}
