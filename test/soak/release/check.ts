// Runs jobs for one commit, and keeps each run's result and output in a folder.

import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Table from 'cli-table3'
import { shellWords } from '../../mutations/sets.ts'
import { runProgram, skippedIn } from '../../support/run-node.ts'
import { freshSeed } from '../jobs.ts'

const JOB_TIMEOUT_MS = 3 * 3_600_000
const STATUSES = ['passed', 'failed', 'skipped', 'not run'] as const

type Status = (typeof STATUSES)[number]

export interface ReleaseJob {
  /** Its row in the table. */
  readonly group: string
  readonly name: string
  command(seed: number): readonly string[]
}

interface Run {
  readonly job: string
  readonly commit: string
  readonly status: Status
  readonly seed: number
  readonly seconds: number
  readonly log: string
}

export function titleOf({ group, name }: ReleaseJob): string {
  return name === '' ? group : `${group}: ${name}`
}

export class ReleaseCheck {
  private readonly dir: string
  private readonly file: string
  private readonly commit: string
  private readonly runs: Run[]

  constructor(dir: string, commit: string) {
    this.dir = dir
    this.file = join(dir, 'results.json')
    this.commit = commit
    this.runs = existsSync(this.file) ? JSON.parse(readFileSync(this.file, 'utf8')) : []
  }

  statusOf(job: ReleaseJob): Status {
    return this.runsOf(job).at(-1)?.status ?? 'not run'
  }

  /** The jobs that have not passed. Those that have not run come first. */
  remaining(jobs: readonly ReleaseJob[]): ReleaseJob[] {
    return (['not run', 'skipped', 'failed'] as const).flatMap((status) =>
      jobs.filter((job) => this.statusOf(job) === status),
    )
  }

  /**
   * A job keeps a seed with which it has failed, also on later commits, until it passes with it.
   * `verify` throws if the result must not count.
   */
  async run(job: ReleaseJob, verify: () => void = () => {}): Promise<Run> {
    const { dir, file, commit, runs } = this
    const title = titleOf(job)
    const last = runs.findLast((run) => run.job === title)
    const seed = last === undefined || last.status === 'passed' ? freshSeed() : last.seed
    const command = job.command(seed)
    const { failure, output, seconds } = await runProgram(command, JOB_TIMEOUT_MS)
    verify()
    const isSkipped = skippedIn(output).length > 0 || /^ℹ tests 0$/m.test(output)
    const status = failure !== undefined ? 'failed' : isSkipped ? 'skipped' : 'passed'
    const log = join(dir, `${runs.length + 1}.log`)
    const run: Run = { job: title, commit, status, seed, seconds, log }
    runs.push(run)
    mkdirSync(dir, { recursive: true })
    writeFileSync(log, `$ ${shellWords(command)}\n${output}${failure ?? ''}\n`)
    writeFileSync(`${file}.new`, JSON.stringify(runs, undefined, 2))
    renameSync(`${file}.new`, file)
    return run
  }

  /** The table, and each run on this commit that did not pass, even if a later one did. */
  report(jobs: readonly ReleaseJob[]): string {
    const count = (some: readonly ReleaseJob[], status: Status): number =>
      some.filter((job) => this.statusOf(job) === status).length
    const table = new Table({
      head: ['jobs', ...STATUSES, 'minutes'],
      style: { head: [], border: [], compact: true },
    })
    for (const group of new Set(jobs.map((job) => job.group))) {
      const own = jobs.filter((job) => job.group === group)
      const seconds = own.reduce((sum, job) => sum + (this.runsOf(job).at(-1)?.seconds ?? 0), 0)
      table.push([
        group,
        ...STATUSES.map((status) => count(own, status)),
        (seconds / 60).toFixed(1),
      ])
    }
    const problems = jobs.flatMap((job) => {
      const later = this.statusOf(job) === 'passed' ? ', and passed later' : ''
      return this.runsOf(job)
        .filter(({ status }) => status !== 'passed')
        .map((run) => `${run.status}${later}: ${run.job} (${run.log})`)
    })
    const total = `${count(jobs, 'passed')} of ${jobs.length} jobs have passed on commit ${this.commit.slice(0, 8)}`
    return [table.toString(), ...problems, total].join('\n')
  }

  private runsOf(job: ReleaseJob): Run[] {
    return this.runs.filter((run) => run.commit === this.commit && run.job === titleOf(job))
  }
}
