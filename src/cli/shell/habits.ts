// Rewrites a command line in the style of kcat, rpk or Kafka's tools to that of eg-cli, or names the
// equivalent. It changes only words that would otherwise be refused as unknown.

import type { Command, Option } from 'commander'
import { UsageError } from '../failure.ts'
import { COMMON_FLAGS, FLAGS, type Habit, MODES, NOUNS, SEED_FLAGS } from './habit-tables.ts'

/** Throws a UsageError for a habit that has no exact equivalent. */
export function translateHabits(program: Command, typed: readonly string[]): string[] {
  const words = withCommandName(program, typed)
  const at = commandIndex(program, words, 0)
  const command = commandNamed(program, words[at])
  // Commander reports an unknown command.
  if (command === undefined && words[at]?.startsWith('-') !== true)
    return [...translateFlags(program, words.slice(0, at)), ...words.slice(at)]
  if (command === undefined) return translateFlags(program, words)
  const inner = commandNamed(command, words[at + 1])
  const end = at + (inner === undefined ? 1 : 2)
  return [
    ...translateFlags(program, words.slice(0, at)),
    ...words.slice(at, end),
    ...translateFlags(inner ?? command, words.slice(end)),
  ]
}

function commandNamed(parent: Command, name: string | undefined): Command | undefined {
  return parent.commands.find((command) => command.name() === name)
}

function lookUp<T>(table: Readonly<Record<string, T>> | undefined, word: string): T | undefined {
  return Object.entries(table ?? {}).find(([words]) => words.split(' ').includes(word))?.[1]
}

function optionOf(command: Command | null, flag: string): Option | undefined {
  if (command === null) return undefined
  const own = command.options.find(({ long, short }) => flag === long || flag === short)
  return own ?? optionOf(command.parent, flag)
}

/** Splits `--flag=value` and `-fvalue`. */
function splitFlag(word: string): readonly [flag: string, value: string | undefined] {
  const [, flag = word, value] = /^(--[^=]+)=(.*)$/s.exec(word) ?? /^(-[^-])(.+)$/s.exec(word) ?? []
  return [flag, value]
}

/** The index of the first word from `from` on that is not part of a global option. */
function commandIndex(program: Command, words: readonly string[], from: number): number {
  for (let at = from; ; at++) {
    const [flag, value] = splitFlag(words[at] ?? '')
    const takesValue = SEED_FLAGS.includes(flag) || optionOf(program, flag)?.required
    if (takesValue === undefined) return at
    if (takesValue && value === undefined) at++
  }
}

/** Replaces a noun and its verb, or kcat's mode flag, with the name of the command. */
function withCommandName(program: Command, words: readonly string[]): readonly string[] {
  const first = commandIndex(program, words, 0)
  const at = words[first] === 'help' ? first + 1 : first
  const word = words[at] ?? ''
  const named = (name: string, without: number): string[] => [
    ...words.slice(0, at),
    name,
    ...words.slice(at).filter((_, i) => at + i !== without),
  ]
  if (word.startsWith('-')) {
    const modeAt = words.findIndex((each, i) => i >= at && Object.hasOwn(MODES, each))
    const mode = MODES[words[modeAt] ?? '']
    return mode === undefined ? words : named(mode, modeAt)
  }
  const verbs = lookUp(NOUNS, word)
  if (verbs === undefined) return words
  const commandOf = (verb = ''): string | undefined => lookUp(verbs, verb.replace(/^--/, ''))
  let verbAt = commandIndex(program, words, at + 1)
  if (words[verbAt]?.startsWith('-') === true)
    verbAt = words.findIndex((each, i) => i > at && each.startsWith('--') && commandOf(each))
  const name = commandOf(words[verbAt])
  if (name !== undefined) return named(name, verbAt).toSpliced(at + 1, 1)
  const names = [...new Set(Object.values(verbs))].join(', ')
  throw new UsageError(`'${word}' is not a command: use one of ${names}`)
}

/** The flags that stand for the command's first argument, as in `--topic orders`. */
function operandFlags(command: Command): readonly string[] {
  const name = command.registeredArguments[0]?.name()
  if (name === 'topic') return ['--topic', '-t']
  return name === 'group' ? ['--group', '-g'] : []
}

function habitOf(command: Command, flag: string): Habit | undefined {
  if (flag === '-y' && optionOf(command, '--yes') !== undefined) return ['--yes']
  const own = command.parent?.parent === null ? lookUp(FLAGS[command.name()], flag) : undefined
  return own ?? lookUp(COMMON_FLAGS, flag)
}

function translateFlags(command: Command, words: readonly string[]): string[] {
  const operands: string[] = []
  const result: string[] = []
  const left = [...words]
  for (let word = left.shift(); word !== undefined; word = left.shift()) {
    if (word === '--') return [...operands, ...result, word, ...left]
    const [flag, value] = splitFlag(word)
    const option = optionOf(command, flag)
    if (option !== undefined) {
      result.push(word, ...left.splice(0, option.required && value === undefined ? 1 : 0))
      continue
    }
    if (operandFlags(command).includes(flag)) {
      operands.push(...(value === undefined ? left.splice(0, 1) : [value]))
      continue
    }
    const habit = habitOf(command, flag)
    if (typeof habit === 'string') throw new UsageError(`unknown option '${flag}': ${habit}`)
    const takesValue = habit?.length === 1 && optionOf(command, habit[0] ?? '')?.required === true
    if (habit === undefined || (value !== undefined && !takesValue)) result.push(word)
    else if (!takesValue) result.push(...habit)
    else result.push(...habit, ...(value === undefined ? left.splice(0, 1) : [value]))
  }
  return [...operands, ...result]
}
