// Runs jobs, and keeps each run's result and output in a folder. A result counts until the job's
// inputs change.

import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Table from 'cli-table3'
import { shellWords } from '../../mutations/sets.ts'
import { runProgram, skippedIn } from '../../support/run-node.ts'
import { freshSeed } from '../jobs.ts'
import type { Entries } from './inputs.ts'

const JOB_TIMEOUT_MS = 3_600_000
/** Such a job can wait long for a core. */
const VIRTUAL_JOB_TIMEOUT_MS = 3 * JOB_TIMEOUT_MS
/**
 * Runs a command only on idle cores. Linux first divides the cores among sessions, so the job's own
 * session needs the lowest share too. It refuses such a change within 0.1 s of another.
 */
const WHEN_IDLE = [
  'sh',
  '-c',
  'for _ in 1 2 3; do echo 19 2>/dev/null >/proc/self/autogroup && break; sleep 0.2; done; exec chrt --idle 0 "$@"',
  'sh',
]
const STATUSES = ['passed', 'failed', 'flaky', 'skipped', 'not run'] as const

type Status = (typeof STATUSES)[number]

export interface ReleaseJob {
  /** Its row in the table. */
  readonly group: string
  readonly name: string
  readonly entries: Entries
  /** It judges nothing by the real clock, so it runs beside the others, on idle cores. */
  readonly isVirtual?: boolean
  command(seed: number): readonly string[]
}

interface Run {
  readonly job: string
  readonly commit: string
  /** The fingerprint of the job's inputs. */
  readonly inputs: string
  readonly status: Status
  readonly seed: number
  readonly seconds: number
  readonly log: string
  /** A failure's cause outside the project, such as a missing tool. */
  cause?: string
}

export function titleOf({ group, name }: ReleaseJob): string {
  return name === '' ? group : `${group}: ${name}`
}

/**
 * The jobs whose title contains a filter; a whole title selects only its job. Words that are together
 * part of a title are one filter, because make splits a pasted title. Throws if a filter matches no job.
 */
export function selectJobs(jobs: readonly ReleaseJob[], words: readonly string[]): ReleaseJob[] {
  const matching = (filter: string): ReleaseJob[] => {
    const exact = jobs.filter((job) => titleOf(job) === filter)
    return exact.length > 0 ? exact : jobs.filter((job) => titleOf(job).includes(filter))
  }
  const together = words.join(' ')
  const isOneTitle = matching(together).length > 0 || words.some((word) => word.endsWith(':'))
  const filters = isOneTitle ? [together] : words
  const unknown = filters.find((filter) => matching(filter).length === 0)
  if (unknown !== undefined) throw new Error(`no job's title contains '${unknown}'; see --list`)
  const selected = new Set(filters.flatMap(matching))
  return jobs.filter((job) => selected.has(job))
}

export class ReleaseCheck {
  private readonly dir: string
  private readonly file: string
  private readonly commit: string
  private readonly inputsOf: (job: ReleaseJob) => string
  private readonly runs: Run[]

  constructor(dir: string, commit: string, inputsOf: (job: ReleaseJob) => string) {
    mkdirSync(dir, { recursive: true })
    this.dir = dir
    this.file = join(dir, 'results.json')
    this.commit = commit
    this.inputsOf = inputsOf
    this.runs = existsSync(this.file) ? JSON.parse(readFileSync(this.file, 'utf8')) : []
  }

  statusOf(job: ReleaseJob): Status {
    const last = this.runsOf(job).at(-1)?.status ?? 'not run'
    return last === 'passed' && this.unexplainedFailures(job).length > 0 ? 'flaky' : last
  }

  /** The jobs must still pass, and the report shows the cause. Throws if none has a failure for it. */
  explain(jobs: readonly ReleaseJob[], cause: string): void {
    if (cause.trim() === '') throw new Error('the cause is empty')
    const failures = jobs.flatMap((job) => this.unexplainedFailures(job))
    if (failures.length === 0)
      throw new Error('none of these jobs has a failure without a cause since its inputs changed')
    for (const run of failures) run.cause = cause
    this.save()
  }

  /** The jobs whose last run did not pass. Those that have not run come first. */
  remaining(jobs: readonly ReleaseJob[]): ReleaseJob[] {
    return (['not run', 'skipped', 'failed'] as const).flatMap((status) =>
      jobs.filter((job) => this.statusOf(job) === status),
    )
  }

  /**
   * A job keeps a seed with which it has failed, also with other inputs, until it passes with it.
   * `verify` throws if the result must not count.
   */
  async run(job: ReleaseJob, verify: () => void = () => {}): Promise<Run> {
    const { dir, commit, runs } = this
    const title = titleOf(job)
    const last = runs.findLast((run) => run.job === title)
    const seed = last === undefined || last.status === 'passed' ? freshSeed() : last.seed
    const command = job.command(seed)
    const { failure, output, seconds } = job.isVirtual
      ? await runProgram([...WHEN_IDLE, ...command], VIRTUAL_JOB_TIMEOUT_MS)
      : await runProgram(command, JOB_TIMEOUT_MS)
    verify()
    const isSkipped = skippedIn(output).length > 0 || /^ℹ tests 0$/m.test(output)
    const status = failure !== undefined ? 'failed' : isSkipped ? 'skipped' : 'passed'
    const log = join(dir, `${runs.length + 1}.log`)
    const run: Run = { job: title, commit, inputs: this.inputsOf(job), status, seed, seconds, log }
    runs.push(run)
    writeFileSync(log, `$ ${shellWords(command)}\n${output}${failure ?? ''}\n`)
    this.save()
    return run
  }

  /** The table, and each run with the present inputs that did not pass, even if a later one did. */
  report(jobs: readonly ReleaseJob[]): string {
    const count = (some: readonly ReleaseJob[], status: Status): number =>
      some.filter((job) => this.statusOf(job) === status).length
    const table = new Table({
      head: ['jobs', ...STATUSES, 'minutes', 'commits'],
      style: { head: [], border: [], compact: true },
    })
    for (const group of new Set(jobs.map((job) => job.group))) {
      const own = jobs.filter((job) => job.group === group)
      const latest = own.flatMap((job) => this.runsOf(job).slice(-1))
      const seconds = latest.reduce((sum, run) => sum + run.seconds, 0)
      table.push([
        group,
        ...STATUSES.map((status) => count(own, status)),
        (seconds / 60).toFixed(1),
        [...new Set(latest.map((run) => run.commit.slice(0, 8)))].join(' '),
      ])
    }
    const problems = jobs.flatMap((job) => {
      const later = this.runsOf(job).at(-1)?.status === 'passed' ? ', and passed later' : ''
      return this.runsOf(job)
        .filter(({ status }) => status !== 'passed')
        .map((run) => `${run.status}${later}: ${run.job} (${run.log}) ${run.cause ?? ''}`.trimEnd())
    })
    const total = `${count(jobs, 'passed')} of ${jobs.length} jobs have passed for commit ${this.commit.slice(0, 8)}`
    return [table.toString(), ...problems, total].join('\n')
  }

  private save(): void {
    writeFileSync(`${this.file}.new`, JSON.stringify(this.runs, undefined, 2))
    renameSync(`${this.file}.new`, this.file)
  }

  private unexplainedFailures(job: ReleaseJob): Run[] {
    return this.runsOf(job).filter(
      ({ status, cause }) => status === 'failed' && cause === undefined,
    )
  }

  private runsOf(job: ReleaseJob): Run[] {
    return this.runs.filter((run) => run.job === titleOf(job) && run.inputs === this.inputsOf(job))
  }
}
