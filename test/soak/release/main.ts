// `make release-check`. Jobs in real time run one after another, because many of them judge the clients'
// pauses. They leave a third of the CPU time idle, which two jobs in virtual time use meanwhile. A run
// exits with 0 only if every selected job has passed with its present inputs.

import { execFileSync } from 'node:child_process'
import { delimiter, resolve } from 'node:path'
import { Command } from 'commander'
import { getOrAdd } from '../../../src/base/collections/maps.ts'
import { forEachConcurrently } from '../../../src/base/concurrently.ts'
import { messageOf } from '../../../src/base/errors.ts'
import { wholeNumber } from '../../../src/cli/commands/arguments.ts'
import { TOOLS } from '../../system/chart/programs.ts'
import { missing } from '../../system/monitoring/prometheus.ts'
import { ReleaseCheck, type ReleaseJob, selectJobs, titleOf } from './check.ts'
import { fingerprinter } from './inputs.ts'
import { releaseJobs } from './plan.ts'

/** Variables that would narrow a suite, or configure its brokers and clients. */
const CHANGES_TESTS = /^(BENCH_BROKER|EASTGUARD|MATRIX|DIFFERENTIAL|PROPERTY|UPDATE)_/
const VIRTUAL_JOBS_AT_ONCE = 2

const command = new Command('release-check')
  .argument('[filter...]', 'run only the jobs whose title contains a filter')
  .option('--minutes <n>', 'start no job after this time; 0 only prints the table', wholeNumber(0))
  .option('--list', 'print each job with its result, without running any', false)
  .option(
    '--cause <text>',
    'record that the selected jobs failed for a cause outside the project, and run none',
  )
  // Some titles contain a flag. One that is in no title is refused as a filter.
  .allowUnknownOption()
  .parse()
const {
  minutes = Infinity,
  list,
  cause,
} = command.opts<{ minutes?: number; list: boolean; cause?: string }>()
const deadline = performance.now() + minutes * 60_000

const git = (...words: string[]): string => execFileSync('git', words, { encoding: 'utf8' }).trim()
const commit = git('rev-parse', 'HEAD')

function requireUnchanged(): void {
  const changes = git('status', '--short')
  if (changes !== '')
    command.error(
      `results belong to committed files, so commit, stash or remove these changes:\n${changes}`,
      {
        exitCode: 2,
      },
    )
  if (git('rev-parse', 'HEAD') !== commit)
    command.error('the commit has changed: run make release-check again', { exitCode: 2 })
}

function orRefuse<T>(step: () => T): T {
  try {
    return step()
  } catch (error) {
    return command.error(messageOf(error), { exitCode: 2 })
  }
}

const all = releaseJobs()
const selected = orRefuse(() => selectJobs(all, command.args))
const fingerprint = fingerprinter()
const fingerprints = new Map<ReleaseJob, string>()
const check = new ReleaseCheck('.release-check', commit, (job) =>
  getOrAdd(fingerprints, job, () => fingerprint(job.entries, job.command(0))),
)
if (cause !== undefined) {
  if (command.args.length === 0) command.error('--cause needs a filter', { exitCode: 2 })
  orRefuse(() => check.explain(selected, cause))
}

if (list || cause !== undefined) {
  for (const job of selected) console.log(`${check.statusOf(job).padEnd(8)} ${titleOf(job)}`)
} else {
  process.env['PATH'] = [process.env['PATH'], resolve(TOOLS, 'bin'), resolve('build/clients')].join(
    delimiter,
  )
  for (const name of Object.keys(process.env))
    if (CHANGES_TESTS.test(name)) delete process.env[name]
  // Also after Ctrl-C.
  process.once('exit', (code) => code !== 2 && console.log(`\n${check.report(all)}`))
  // Even if no job remains, so that changes do not seem to have passed.
  if (minutes > 0) requireUnchanged()
  const remaining = check.remaining(selected)
  // Such a job would run for many minutes, skip one test, and not count.
  const problem =
    minutes > 0 && remaining.some(({ group }) => group === 'all tests') && missing('promtool')
  if (problem) command.error(`${problem}; Debian's package prometheus has it`, { exitCode: 2 })
  let started = 0
  const run = async (job: ReleaseJob): Promise<void> => {
    if (performance.now() >= deadline) return
    requireUnchanged()
    const label = `[${++started}/${remaining.length}] ${titleOf(job)}`
    console.log(`${label} ...`)
    const { status, seconds, log } = await check.run(job, requireUnchanged)
    const remark = status === 'passed' ? '' : `: see ${log}`
    console.log(`${label} ${status} in ${seconds.toFixed(0)} s${remark}`)
  }
  const virtual = remaining.filter(({ isVirtual }) => isVirtual)
  const real = remaining.filter(({ isVirtual }) => !isVirtual)
  await Promise.all([
    forEachConcurrently(virtual, VIRTUAL_JOBS_AT_ONCE, run),
    forEachConcurrently(real, 1, run),
  ])
  if (selected.some((job) => check.statusOf(job) !== 'passed')) process.exitCode = 1
}
