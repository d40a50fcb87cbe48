// The test runner (`npm test`): one process per test file, several files at a time.

import { availableParallelism } from 'node:os'
import { Command } from 'commander'
import { wholeNumber } from '../src/cli/commands/arguments.ts'
import { printResult, type RunResult, runNode } from './support/run-node.ts'
import { SOAK } from './support/seed-count.ts'
import { compiled, filesMatching, isQuick } from './support/test-files.ts'
import { secondsSince } from './support/time.ts'

// One more than the cores, because real-process tests spend much of their time waiting.
const JOBS = availableParallelism() + 1
const SLOWEST_SHOWN = 10
/** Files that depend on real latency, or on stock clients' time-outs. Nothing runs beside them. */
const RUN_ALONE = new Set([
  'system/faults/slow-disk.test.ts',
  'system/clients/matrix/node-clients.test.ts',
])

const command = new Command('npm test --')
  .argument('[prefix...]', 'run only the files whose path starts with a prefix, such as core/raft')
  .option('--quick', 'leave out system, simulation and compatibility tests', false)
  .option('--verbose', 'print the output of passing files too', false)
  .option('--jobs <n>', 'files to run at a time', wholeNumber(1), JOBS)
  .option('--timeout <seconds>', 'fail a file that runs longer', wholeNumber(1), SOAK ? 1800 : 600)
  .parse()
const options = command.opts<{ quick: boolean; verbose: boolean; jobs: number; timeout: number }>()

function select(prefix: string): string[] {
  const names = filesMatching(prefix).filter((name) => !options.quick || isQuick(name))
  if (names.length === 0) command.error(`no test file matches "${prefix}"`, { exitCode: 2 })
  return names
}

const files = [...new Set(command.args.length === 0 ? select('') : command.args.flatMap(select))]
const quick = files.filter(isQuick)
const slow = files.filter((name) => !quick.includes(name) && !RUN_ALONE.has(name))
const results: (RunResult & { readonly name: string })[] = []

async function drain(queues: readonly string[][]): Promise<void> {
  for (const queue of queues) {
    for (let name = queue.shift(); name !== undefined; name = queue.shift()) {
      const args = [...process.execArgv, '--test-reporter=spec', compiled(name)]
      const result = await runNode(args, options.timeout * 1000)
      results.push({ name, ...result })
      printResult(name, result)
      if (options.verbose && result.failure === undefined) console.log(result.output)
    }
  }
}

/** Adds up one line of the files' summaries, such as `pass 24`. */
function total(kind: string): number {
  const line = new RegExp(`ℹ ${kind} (\\d+)`)
  return results.reduce((sum, { output }) => sum + Number(line.exec(output)?.[1] ?? 0), 0)
}

const began = performance.now()
await drain([files.filter((name) => RUN_ALONE.has(name))])
// Half of the jobs start with the slow files, so that waiting overlaps with computing.
await Promise.all(
  Array.from({ length: options.jobs }, (_, i) =>
    drain(i % 2 === 0 ? [slow, quick] : [quick, slow]),
  ),
)

if (results.length > SLOWEST_SHOWN) {
  console.log('\nSlowest files:')
  results.sort((a, b) => b.seconds - a.seconds)
  for (const { name, seconds } of results.slice(0, SLOWEST_SHOWN)) {
    console.log(`${seconds.toFixed(1).padStart(11)} s  ${name}`)
  }
}
const failed = results.filter(({ failure }) => failure !== undefined)
const tests = ['pass', 'fail', 'cancelled', 'skipped'].map((kind) => `${total(kind)} ${kind}`)
console.log(`\nTests: ${tests.join(', ')}`)
console.log(`Files: ${results.length} in ${secondsSince(began)} s, ${failed.length} failed`)
if (failed.length > 0) {
  console.log(
    `Run them again: ${SOAK ? 'EASTGUARD_SOAK=1 ' : ''}npm test -- ${failed.map(({ name }) => name).join(' ')}`,
  )
  process.exitCode = 1
}
