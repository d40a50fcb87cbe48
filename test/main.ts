// The test runner (`npm test`). It runs several processes at a time, each with one test file or
// with the in-process tests of one folder.

import { availableParallelism } from 'node:os'
import { Command, Option } from 'commander'
import { wholeNumber } from '../src/cli/commands/arguments.ts'
import { longestFirst, recordDurations } from './support/durations.ts'
import { NODE_FLAGS, printResult, type RunResult, runNode, skippedIn } from './support/run-node.ts'
import { SOAK } from './support/seed-count.ts'
import {
  batchesOf,
  compiled,
  END_OF_FILE,
  filesMatching,
  flagsFor,
  hasTestsIn,
  isQuick,
} from './support/test-files.ts'
import { secondsSince } from './support/time.ts'

// One more than the cores, because real-process tests spend much of their time waiting.
const JOBS = availableParallelism() + 1
const SLOWEST_SHOWN = 10
/** Files that depend on stock clients' time-outs. Nothing runs beside them. */
const RUN_ALONE = new Set(['system/clients/matrix/node-clients.test.ts'])
const FILE_ENDED = new RegExp(`${END_OF_FILE} (\\S+) .*\\n.* took ([\\d.]+) s`, 'g')

interface Options {
  readonly quick: boolean
  readonly short: boolean
  readonly long?: true
  readonly isolate: boolean
  readonly verbose: boolean
  readonly record: boolean
  readonly jobs: number
  readonly timeout: number
}

const command = new Command('npm test --')
  .argument('[prefix...]', 'run only the files whose path starts with a prefix, such as core/raft')
  .option('--quick', 'leave out system, simulation and compatibility tests', false)
  .option('--short', 'leave out the long tests, as make test does', false)
  .addOption(new Option('--long', 'run only what --short leaves out').conflicts('short'))
  .option('--isolate', 'give each file its own process', false)
  .option('--verbose', 'print the output of passing files too', false)
  .option('--record', 'save the durations of all files, with --short or --long', false)
  .option('--jobs <n>', 'processes to run at a time', wholeNumber(1), JOBS)
  .option('--timeout <seconds>', 'fail a file that runs longer', wholeNumber(1), SOAK ? 1800 : 900)
  .parse()
const options = command.opts<Options>()
const part = options.short ? 'short' : options.long ? 'long' : 'all'
if (options.record && (part === 'all' || options.quick || command.args.length > 0))
  command.error('--record needs a whole run with --short or --long', { exitCode: 2 })

function select(prefix: string): string[] {
  const names = filesMatching(prefix)
    .filter((name) => !options.quick || isQuick(name))
    .filter((name) => hasTestsIn(part, name))
  if (names.length === 0) command.error(`no test file matches "${prefix}"`, { exitCode: 2 })
  return names
}

const files = [...new Set(command.args.length === 0 ? select('') : command.args.flatMap(select))]
const results: RunResult[] = []
const secondsByFile = new Map<string, number>()
const failed: string[] = []
let endMarks = 0

async function run(batch: readonly string[]): Promise<void> {
  const [first = ''] = batch
  const program =
    batch.length === 1 ? [compiled(first)] : [compiled('support/run-files.ts'), ...batch]
  const filter = flagsFor(part, first)
  const args = [...process.execArgv, ...NODE_FLAGS, ...filter, '--test-reporter=spec', ...program]
  // With extra certificates, each of several hundred processes loads the whole trust store. Soak files
  // keep them, because they may install packages.
  const env = first.endsWith('.soak.ts') ? {} : { NODE_EXTRA_CA_CERTS: undefined }
  let result = await runNode(args, options.timeout * 1000, env, `✔ ${END_OF_FILE} `)
  results.push(result)
  if (batch.length === 1) secondsByFile.set(first, result.seconds)
  for (const [, name = '', seconds] of result.output.matchAll(FILE_ENDED)) {
    secondsByFile.set(name, Number(seconds))
    endMarks++
  }
  if (!batch.every((name) => secondsByFile.has(name)))
    result = { ...result, failure: result.failure ?? 'ended before its last file' }
  const name = batch.length === 1 ? first : `${first} and ${batch.length - 1} more`
  if (result.failure === undefined) {
    printResult(name, result)
    if (options.verbose) console.log(result.output)
    return
  }
  // A batch passes hundreds of tests, whose lines would hide the failure.
  printResult(name, { ...result, output: result.output.replace(/^ *(✔|ℹ took) .*\n/gm, '') })
  failed.push(...failedIn(batch, result.output))
}

/** The files that the report of failures names or that did not end; else the whole batch. */
function failedIn(batch: readonly string[], output: string): readonly string[] {
  const report = output.split('failing tests:')[1] ?? ''
  const named = batch.filter(
    (name) => report.includes(name.replace(/ts$/, '')) || !secondsByFile.has(name),
  )
  return named.length > 0 ? named : batch
}

async function drain(queues: readonly string[][][]): Promise<void> {
  for (const queue of queues) {
    for (let batch = queue.shift(); batch !== undefined; batch = queue.shift()) await run(batch)
  }
}

/** Adds up one line of the processes' summaries, such as `pass 24`. */
function total(kind: string): number {
  const line = new RegExp(`ℹ ${kind} (\\d+)`)
  const sum = results.reduce((sum, { output }) => sum + Number(line.exec(output)?.[1] ?? 0), 0)
  return kind === 'pass' ? Math.max(0, sum - endMarks) : sum
}

const apart = (names: readonly string[]): string[][] => names.map((name) => [name])
const inBatches = (names: readonly string[]): string[][] =>
  longestFirst(options.isolate ? apart(names) : batchesOf(names, part), part)
const quick = inBatches(files.filter(isQuick))
const slow = inBatches(files.filter((name) => !isQuick(name) && !RUN_ALONE.has(name)))

const began = performance.now()
await drain([apart(files.filter((name) => RUN_ALONE.has(name)))])
// Half of the jobs start with the slow files, so that waiting overlaps with computing.
await Promise.all(
  Array.from({ length: options.jobs }, (_, i) =>
    drain(i % 2 === 0 ? [slow, quick] : [quick, slow]),
  ),
)

if (options.record && part !== 'all') recordDurations(part, secondsByFile)
if (files.length > SLOWEST_SHOWN) {
  console.log('\nSlowest files:')
  const slowest = [...secondsByFile].sort(([, a], [, b]) => b - a).slice(0, SLOWEST_SHOWN)
  for (const [name, seconds] of slowest)
    console.log(`${seconds.toFixed(1).padStart(11)} s  ${name}`)
}
const tests = ['pass', 'fail', 'cancelled'].map((kind) => `${total(kind)} ${kind}`)
const skipped = results.flatMap(({ output }) => skippedIn(output))
console.log(
  `\nTests on Node ${process.versions.node}: ${tests.join(', ')}, ${skipped.length} skipped`,
)
console.log(`Files: ${files.length} in ${secondsSince(began)} s, ${failed.length} failed`)
if (failed.length > 0) {
  console.log(`Run them again: ${SOAK ? 'EASTGUARD_SOAK=1 ' : ''}npm test -- ${failed.join(' ')}`)
  process.exitCode = 1
}
