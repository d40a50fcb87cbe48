// Flags that apply to a whole eg-cli session. They are taken out of the command line before it is
// parsed.

import type { Command } from 'commander'
import { UsageError } from './failure.ts'

type FlagTable<Flag> = readonly (readonly [flag: Flag, argument: string, help: string])[]

export interface TakenFlags<Flag extends string> {
  readonly flags: Partial<Record<Flag, string>>
  readonly rest: string[]
}

/** Lists the flags in the help, and rejects them inside the REPL and scripts. */
export function addSessionFlags<Flag extends string>(
  program: Command,
  table: FlagTable<Flag>,
  variableOf: (flag: Flag) => string,
): void {
  for (const [flag, value, help] of table) {
    program.option(`${flag}${value}`, `${help} (${variableOf(flag)})`)
    program.on(`option:${flag.slice(2)}`, () => {
      throw new UsageError(`${flag} applies to the whole session: give it when starting eg-cli`)
    })
  }
}

export function takeSessionFlags<Flag extends string>(
  words: readonly string[],
  table: FlagTable<Flag>,
): TakenFlags<Flag> {
  const flags: Partial<Record<Flag, string>> = {}
  const rest: string[] = []
  const left = [...words]
  for (let word = left.shift(); word !== undefined; word = left.shift()) {
    if (word === '--') return { flags, rest: [...rest, word, ...left] }
    const [name, inline] = word.split(/=(.*)/s)
    const [flag, argument] = table.find(([known]) => known === name) ?? []
    const value = flag && (inline ?? (argument === '' ? 'true' : left.shift()))
    if (flag === undefined || value === undefined) rest.push(word)
    else flags[flag] = value
  }
  return { flags, rest }
}
