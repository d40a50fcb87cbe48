// `make soak`: long tests for a time budget. Two queues run side by side:
//
// - every `*.soak.ts` file and every test that `make test` shortens or omits, then torture with fresh seeds;
// - every simulator with fresh seeds, each turn followed by the next planted bug.
//
// No job starts after the deadline or after a failure. Jobs that have started run to their end.

import { createHash, randomInt } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Command } from 'commander'
import { wholeNumber } from '../../src/cli/commands/arguments.ts'
import { MUTANTS, PLANTED_BUGS, selectorOf, shellWords } from '../mutations/sets.ts'
import { printResult, runProgram } from '../support/run-node.ts'
import { compiled, hasTestsIn, isRandomized } from '../support/test-files.ts'
import { sandboxUnavailable } from '../system/torture/netns/sandbox.ts'
import {
  freshSeed,
  type Job,
  PART_SIMULATORS,
  PARTITIONS,
  SOAK_FILES,
  soakCommand,
  TORTURE,
  testFiles,
  WHOLE_SIMULATORS,
} from './jobs.ts'

const JOB_TIMEOUT_MS = 30 * 60_000
const SIMULATOR_TURN_SECONDS = 20
const FIRST_TURN_SEEDS = 2

const command = new Command('npm run soak --')
  .argument('[filter...]', 'run only the jobs whose command contains a filter')
  .option('--minutes <n>', 'the time budget', wholeNumber(1), 30)
  .option('--list', 'print the jobs without running them', false)
  .parse()
const { minutes, list } = command.opts<{ minutes: number; list: boolean }>()
const deadline = performance.now() + minutes * 60_000
const started = new Set<Job>()
const failed: string[] = []

function matchesFilter(job: Job): boolean {
  return command.args.length === 0 || command.args.some((filter) => job.join(' ').includes(filter))
}

/** Filters the jobs and shuffles them, so that repeated short runs cover different ones. */
function select(jobs: readonly Job[]): Job[] {
  const selected: Job[] = []
  for (const job of jobs.filter(matchesFilter))
    selected.splice(randomInt(selected.length + 1), 0, job)
  return selected
}

const noNamespaces = sandboxUnavailable()
const tests = select([
  ...SOAK_FILES,
  ...testFiles((name) => hasTestsIn('long', name) || isRandomized(name)),
])
const torture = select(noNamespaces === undefined ? [...TORTURE, PARTITIONS] : TORTURE)
const simulators = select([...WHOLE_SIMULATORS, ...PART_SIMULATORS])

/** In a fixed order that mixes the sets. */
const plantedBugs = PLANTED_BUGS.map((bug) => ({
  job: [compiled('mutations/main.ts'), ...selectorOf(bug)],
  rank: createHash('sha256').update(bug.name).digest().readUInt32BE(),
}))
  .sort((a, b) => a.rank - b.rank)
  .map(({ job }) => job)
  .filter(matchesFilter)

/** Yields the jobs in turn, until the deadline or the first failure. */
function* schedule(jobs: readonly Job[], rounds = Number.POSITIVE_INFINITY): Generator<Job> {
  for (let round = 0; round < rounds && jobs.length > 0; round++) {
    for (const job of jobs) {
      if (performance.now() >= deadline || failed.length > 0) return
      started.add(job)
      yield job
    }
  }
}

/** Returns the job's duration in seconds. */
async function run(job: Job): Promise<number> {
  const words = soakCommand(job, freshSeed())
  const result = await runProgram(words, JOB_TIMEOUT_MS)
  printResult(shellWords(job), result)
  if (result.failure !== undefined) failed.push(shellWords(words))
  return result.seconds
}

function withFreshSeed(job: Job): Job {
  return [...job, '--seed', String(freshSeed())]
}

async function runTestsThenTorture(): Promise<void> {
  for (const job of schedule(tests, 1)) await run(job)
  for (const job of schedule(torture)) await run(withFreshSeed(job))
}

/** Continues where the last soak in this checkout stopped, so that repeated runs plant every bug. */
function* rotateBugs(): Generator<Job> {
  const file = join(MUTANTS, 'next')
  let next = existsSync(file) ? Number(readFileSync(file, 'utf8')) : randomInt(PLANTED_BUGS.length)
  const at = next % plantedBugs.length
  mkdirSync(MUTANTS, { recursive: true })
  for (const job of schedule([...plantedBugs.slice(at), ...plantedBugs.slice(0, at)], 1)) {
    if (command.args.length === 0) writeFileSync(file, String(++next))
    yield job
  }
}

async function runSimulatorsAndBugs(): Promise<void> {
  const counts = new Map<Job, number>()
  const bugs = rotateBugs()
  for (const job of schedule(simulators)) {
    const count = counts.get(job) ?? FIRST_TURN_SEEDS
    const seconds = await run([...withFreshSeed(job), '--count', String(count)])
    counts.set(job, Math.ceil((count * SIMULATOR_TURN_SECONDS) / seconds))
    const bug = bugs.next()
    if (bug.done !== true) await run(bug.value)
  }
  for (const job of bugs) await run(job)
}

const all = [...tests, ...torture, ...simulators, ...plantedBugs]
if (noNamespaces !== undefined) console.log(`Skipping network partitions: ${noNamespaces}`)
if (all.length === 0) command.error('no job matches; see --list', { exitCode: 2 })
if (list) {
  for (const line of all.map(shellWords).sort()) console.log(line)
} else {
  console.log(`Running ${all.length} jobs for up to ${minutes} min`)
  await Promise.all([runTestsThenTorture(), runSimulatorsAndBugs()])
  for (const job of [...tests, ...torture, ...simulators])
    if (!started.has(job)) console.log(`not run: ${shellWords(job)}`)
  console.log(
    `${plantedBugs.filter((job) => started.has(job)).length} of ${plantedBugs.length} bugs were planted`,
  )
  console.log(`\n${started.size} of ${all.length} jobs ran, ${failed.length} failed`)
  for (const job of failed) console.log(`Run it again: ${job}`)
  if (failed.length > 0) process.exitCode = 1
}
