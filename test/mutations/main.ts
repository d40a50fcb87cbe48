// npm run mutations -- [--judge TEXT] [--only TEXT] [--seeds N] [--jobs N] [--record]
//
// Plants each bug in a copy of the compiled code and runs its judge, a simulator or a test. A
// simulator tries the bug's seed in seeds.json first. Exits with 1 if a bug is not found.

import { createHash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { Command } from 'commander'
import { wholeNumber } from '../../src/cli/commands/arguments.ts'
import { secondsSince } from '../support/time.ts'
import { type Finding, failureOfControl, findIn } from './judges.ts'
import { editsOf, mutate } from './mutate.ts'
import {
  MUTANTS,
  PLANTED_BUGS,
  type PlantedBug,
  readSeeds,
  SEEDS_FILE,
  SETS,
  selectorOf,
  shellWords,
} from './sets.ts'

const WHAT_CHARS_MAX = 300

const command = new Command('mutations')
  .description('Plants one bug after another and sees whether a simulator or a test finds it.')
  .option('--judge <text>', `the sets with this in their name: ${Object.keys(SETS).join(', ')}`, '')
  .option('--only <text>', 'the bugs with this in their name', '')
  .option('--seeds <number>', "seeds to try for each (default: the simulator's)", wholeNumber(1))
  .option('--jobs <number>', 'bugs to try at a time', wholeNumber(1), availableParallelism())
  .option('--record', `save the seeds that find them in ${SEEDS_FILE}`, false)
  .allowExcessArguments(false)
  .parse()
const options = command.opts<{
  judge: string
  only: string
  seeds?: number
  jobs: number
  record: boolean
}>()

const isExactSet = options.judge in SETS
const bugs = PLANTED_BUGS.filter(
  ({ set, name }) =>
    (isExactSet ? set === options.judge : set.includes(options.judge)) &&
    name.includes(options.only),
)
if (bugs.length === 0) command.error('there is no such bug')

const controls = new Map<string, Promise<string | undefined>>()
const missed: PlantedBug[] = []

/** Copies the compiled code. Returns the copy's folder, and a hash of the code. */
function copyBuild(): { readonly dir: string; readonly hash: string } {
  const dir = mkdtempSync(join(MUTANTS, 'build-'))
  const hash = createHash('sha256')
  for (const file of readdirSync('build', { recursive: true, encoding: 'utf8' }).sort()) {
    if (!/\.([cm]?js|json|html|css)$/.test(file)) continue
    const bytes = readFileSync(join('build', file))
    hash.update(bytes)
    mkdirSync(dirname(join(dir, file)), { recursive: true })
    writeFileSync(join(dir, file), bytes)
  }
  return { dir, hash: hash.digest('hex') }
}

async function plantAndFind(dir: string, bug: PlantedBug): Promise<Finding | undefined> {
  const edits = editsOf(bug).map((edit) => ({ edit, path: join(dir, edit.file) }))
  const originals = edits.map(({ path }) => [path, readFileSync(path)] as const)
  try {
    for (const { edit, path } of edits)
      writeFileSync(path, mutate(readFileSync(path, 'utf8'), edit, bug.name))
    return await findIn(dir, bug.judge, options.seeds, readSeeds()[bug.set]?.[bug.name])
  } finally {
    for (const [path, bytes] of originals) writeFileSync(path, bytes)
  }
}

/** The unchanged code runs once for each seed or test. A file remembers its pass for later runs. */
async function checkControl(found: Finding, buildHash: string): Promise<void> {
  const key = createHash('sha256')
    .update(`${buildHash} ${found.control.join(' ')}`)
    .digest('hex')
  const passed = join(MUTANTS, 'passed', key)
  if (existsSync(passed)) return
  if (!controls.has(key)) controls.set(key, failureOfControl(found))
  const failure = await controls.get(key)
  if (failure !== undefined) throw new Error(`${found.by} fails without the bug: ${failure}`)
  writeFileSync(passed, '')
}

function record({ set, name }: PlantedBug, seed: number): void {
  const seeds = readSeeds()
  seeds[set] = { ...seeds[set], [name]: seed }
  writeFileSync(SEEDS_FILE, `${JSON.stringify(seeds, undefined, 2)}\n`)
}

async function work(queue: PlantedBug[]): Promise<void> {
  const { dir, hash } = copyBuild()
  for (let bug = queue.shift(); bug !== undefined; bug = queue.shift()) {
    const began = performance.now()
    let result: string
    try {
      const found = await plantAndFind(dir, bug)
      if (found === undefined) throw new Error('its judge passes')
      await checkControl(found, hash)
      if (options.record && found.seed !== undefined) record(bug, found.seed)
      result = `found by ${found.by}\n    ${found.what.slice(0, WHAT_CHARS_MAX)}`
    } catch (error) {
      missed.push(bug)
      result = `NOT FOUND: ${error instanceof Error ? error.message : String(error)}`
    }
    console.log(`${bug.set}: ${bug.name} (${secondsSince(began)} s): ${result}`)
  }
  rmSync(dir, { recursive: true })
}

mkdirSync(join(MUTANTS, 'passed'), { recursive: true })
const queue = [...bugs]
await Promise.all(Array.from({ length: Math.min(options.jobs, bugs.length) }, () => work(queue)))
console.log(`${bugs.length - missed.length} of ${bugs.length} bugs were found`)
for (const bug of missed)
  console.log(`Run it again: npm run mutations -- ${shellWords(selectorOf(bug))}`)
if (missed.length > 0) process.exitCode = 1
