// npm run mutations -- [--seeds N] [--judge TEXT] [--only TEXT]
//
// Applies each mutation to a copy of the compiled code and runs its judge, a simulator or a test.
// Prints the seed or test that detected it, and exits with 1 if a mutation goes undetected.

import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import Table from 'cli-table3'
import { Command } from 'commander'
import { wholeNumber } from '../../src/cli/commands/arguments.ts'
import { secondsSince } from '../support/time.ts'
import { type Finding, findIn } from './judges.ts'
import { editsOf, mutate } from './mutate.ts'
import { SETS } from './sets.ts'
import type { JudgedMutation } from './storage.ts'

/** Beside build/, so that the copy finds the same packages. */
const MUTANTS = 'mutants'

/** The copy in `dir` is afterwards as it was. */
async function tryIn(
  dir: string,
  mutation: JudgedMutation,
  seeds: number | undefined,
): Promise<Finding | undefined> {
  const edits = editsOf(mutation)
  for (const edit of edits) {
    const path = join(dir, edit.file)
    await writeFile(path, mutate(await readFile(path, 'utf8'), edit, mutation.name))
  }
  const found = await findIn(dir, mutation.judge, seeds, mutation.seed)
  for (const { file } of edits) await cp(join('build', file), join(dir, file))
  return found
}

const command = new Command('mutations')
  .description('Breaks one rule after another and sees whether a simulator or a test finds it.')
  .option('--seeds <number>', "seeds to try for each (default: the simulator's)", wholeNumber(1))
  .option('--judge <text>', `the sets with this in their name: ${Object.keys(SETS).join(', ')}`, '')
  .option('--only <text>', 'mutations with this in their name', '')
  .allowExcessArguments(false)

interface Options {
  readonly seeds?: number
  readonly judge: string
  readonly only: string
}

command.action(async ({ seeds, judge, only }: Options) => {
  const mutations = Object.entries(SETS)
    .flatMap(([name, set]) => (name.includes(judge) ? set : []))
    .filter(({ name }) => name.includes(only))
  if (mutations.length === 0) command.error('there is no such mutation')
  const table = new Table({
    head: ['rule that is broken', 'found by'],
    style: { head: [], border: [], compact: true },
  })
  await mkdir(MUTANTS, { recursive: true })
  const dir = await mkdtemp(join(MUTANTS, 'build-'))
  try {
    await cp('build', dir, { recursive: true })
    for (const mutation of mutations) {
      const began = performance.now()
      const found = await tryIn(dir, mutation, seeds)
      console.log(`${mutation.name} (${secondsSince(began)} s): ${found?.what ?? 'NOT FOUND'}`)
      table.push([mutation.name, found?.by ?? 'NOT FOUND'])
      if (found === undefined) process.exitCode = 1
    }
  } finally {
    await rm(dir, { recursive: true, force: true })
  }
  console.log(table.toString())
})
await command.parseAsync()
