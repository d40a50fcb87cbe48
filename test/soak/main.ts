// `make soak`: long tests for a time budget. Two queues run side by side:
//
// - every `*.soak.ts` file and every test that uses `seedCount`, then torture with fresh seeds;
// - every simulator with fresh seeds.
//
// No job starts after the deadline or after a failure. Jobs that have started run to their end.

import { randomInt } from 'node:crypto'
import { Command } from 'commander'
import { wholeNumber } from '../../src/cli/commands/arguments.ts'
import { SCENARIOS } from '../sim/scenarios.ts'
import { printResult, runNode } from '../support/run-node.ts'
import { compiled, filesEndingIn, usesSeedCount } from '../support/test-files.ts'
import { sandboxUnavailable } from '../system/torture/netns/sandbox.ts'

/** Arguments for `node`. */
type Job = readonly string[]

const JOB_TIMEOUT_MS = 30 * 60_000
const SIMULATOR_TURN_SECONDS = 20

const command = new Command('npm run soak --')
  .argument('[filter...]', 'run only the jobs whose command contains a filter')
  .option('--minutes <n>', 'the time budget', wholeNumber(1), 30)
  .option('--list', 'print the jobs without running them', false)
  .parse()
const { minutes, list } = command.opts<{ minutes: number; list: boolean }>()
const deadline = performance.now() + minutes * 60_000
const started = new Set<Job>()
const failed: string[] = []

/** Filters the jobs and shuffles them, so that repeated short runs cover different ones. */
function select(jobs: readonly Job[]): Job[] {
  const filters = command.args.length === 0 ? [''] : command.args
  const selected: Job[] = []
  for (const job of jobs) {
    if (!filters.some((filter) => job.join(' ').includes(filter))) continue
    selected.splice(randomInt(selected.length + 1), 0, job)
  }
  return selected
}

const noNamespaces = sandboxUnavailable()
const tests = select(
  [...filesEndingIn('.soak.ts'), ...filesEndingIn('.test.ts').filter(usesSeedCount)].map((name) => [
    '--test-reporter=spec',
    compiled(name),
  ]),
)
const torture = select([
  ...Object.entries({ records: 10, metadata: 5, grow: 1, replicated: 1 }).map(([name, rounds]) => [
    compiled('system/torture/main.ts'),
    `--scenario=${name}`,
    `--rounds=${rounds}`,
  ]),
  ...(noNamespaces === undefined ? [[compiled('system/torture/netns/main.ts'), '--brief']] : []),
])
const simulators = select([
  ...Object.keys(SCENARIOS).map((name) => [compiled('sim/main.ts'), `--scenario=${name}`]),
  ...filesEndingIn('/main.ts')
    .filter((name) => name.startsWith('unit/'))
    .map((name) => [compiled(name)]),
])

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
  const result = await runNode([...process.execArgv, ...job], JOB_TIMEOUT_MS)
  printResult(job.join(' '), result)
  if (result.failure !== undefined) failed.push(job.join(' '))
  return result.seconds
}

function withFreshSeed(job: Job): Job {
  return [...job, '--seed', String(randomInt(10_000, 1_000_000_000))]
}

async function runTestsThenTorture(): Promise<void> {
  for (const job of schedule(tests, 1)) await run(job)
  for (const job of schedule(torture)) await run(withFreshSeed(job))
}

async function runSimulators(): Promise<void> {
  const counts = new Map<Job, number>()
  for (const job of schedule(simulators)) {
    const count = counts.get(job) ?? 10
    const seconds = await run([...withFreshSeed(job), '--count', String(count)])
    counts.set(job, Math.ceil((count * SIMULATOR_TURN_SECONDS) / seconds))
  }
}

const all = [...tests, ...torture, ...simulators]
if (noNamespaces !== undefined) console.log(`Skipping network partitions: ${noNamespaces}`)
if (all.length === 0) command.error('no job matches; see --list', { exitCode: 2 })
if (list) {
  for (const line of all.map((job) => job.join(' ')).sort()) console.log(line)
} else {
  console.log(`Running ${all.length} jobs for up to ${minutes} min`)
  process.env['EASTGUARD_SOAK'] = '1'
  await Promise.all([runTestsThenTorture(), runSimulators()])
  for (const job of all) if (!started.has(job)) console.log(`not run: ${job.join(' ')}`)
  console.log(`\n${started.size} of ${all.length} jobs ran, ${failed.length} failed`)
  for (const job of failed) console.log(`Run it again: EASTGUARD_SOAK=1 node ${job}`)
  if (failed.length > 0) process.exitCode = 1
}
