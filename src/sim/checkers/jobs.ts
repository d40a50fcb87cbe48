// Checks `run` against the history of its handlers' calls. A result is durable once the owner has
// committed it or has handed the partition over cleanly, and no later owner may then go back on it.
// The exception is an owner without progress, after which its partitions' results may repeat.

import type { Context } from '../context.ts'

export interface Job {
  readonly id: number
  readonly key: string | null
  readonly partition: number
  /** The jobs that have the same name must run in order. */
  readonly order: string
  isAcknowledged: boolean
}

interface Result {
  readonly isFinished: boolean
  readonly failedAttempts: number
  readonly dueMs: number
}

/** A record fails after this many crashes of its own. */
const LONE_CRASHES = 3
const UNTRIED: Result = { isFinished: false, failedAttempts: 0, dueMs: 0 }

/** The calls that one owner has made in one partition. */
export class Tenure {
  readonly results: Map<Job, Result> = new Map()
  /** By `order`: the job that was called last. */
  readonly latest: Map<string, Job> = new Map()
  readonly epoch: number

  constructor(epoch: number) {
    this.epoch = epoch
  }
}

export class JobChecker {
  readonly jobs: Job[] = []
  private readonly context: Context
  private readonly isCompacted: boolean
  private readonly finished = new Set<Job>()
  private readonly durable = new Map<Job, Result>()
  /** By `order`: the highest id that any owner has called. */
  private readonly highest = new Map<string, number>()
  /** By `order`: the job that a database would hold if it refused the writes of former owners. */
  private readonly applied = new Map<string, { readonly id: number; readonly epoch: number }>()
  /** By partition: the epoch of its latest owner without progress. */
  private readonly bypassedEpochs = new Map<number, number>()
  /** The jobs at whose calls an outage has ended a process, in order. */
  private readonly outageCrashes: Job[] = []

  constructor(context: Context, isCompacted: boolean) {
    this.context = context
    this.isCompacted = isCompacted
  }

  onCall(tenure: Tenure, job: Job, attempt: number): void {
    const known = tenure.results.get(job) ?? this.durable.get(job) ?? UNTRIED
    const fail = (what: string): void => this.context.violation(`job ${job.id} ${what}`)
    if (known.isFinished) fail('was repeated, although its end was not lost in a crash')
    if (attempt <= known.failedAttempts)
      fail(`got attempt ${attempt} after ${known.failedAttempts} failed ones`)
    if (this.context.nowMs() < known.dueMs) fail('was called before its due time')
    const previous = tenure.latest.get(job.order) ?? job
    if (previous.id > job.id) fail(`ran after job ${previous.id} of its key`)
    if (previous !== job && tenure.results.get(previous)?.isFinished !== true)
      fail(`started before job ${previous.id} of its key had finished`)
    const highest = this.highest.get(job.order) ?? -1
    if (highest > job.id && !this.finished.has(job) && !this.mayBeCompacted(job))
      fail(`was overtaken by job ${highest} of its key`)
    tenure.latest.set(job.order, job)
    this.highest.set(job.order, Math.max(highest, job.id))
  }

  onFinished(tenure: Tenure, job: Job): void {
    this.context.count('jobs finished')
    this.finished.add(job)
    this.onApplied(job, tenure.epoch)
    tenure.results.set(job, { ...UNTRIED, isFinished: true })
  }

  onApplied({ id, order }: Job, epoch: number): void {
    if (epoch >= (this.applied.get(order)?.epoch ?? 0)) this.applied.set(order, { id, epoch })
  }

  /** A member without progress claims the partition. */
  onBypassed(partition: number, epoch: number): void {
    if (epoch <= (this.bypassedEpochs.get(partition) ?? 0)) return
    this.bypassedEpochs.set(partition, epoch)
    for (const job of this.durable.keys()) if (job.partition === partition) this.durable.delete(job)
  }

  onOutageCrash(job: Job): void {
    this.outageCrashes.push(job)
  }

  /** An outage that meets only one job, as when no other can be read, looks like that job's fault. */
  hasCrashedAlone(job: Job): boolean {
    let inRow = 0
    return this.outageCrashes.some((each) => {
      inRow = each === job ? inRow + 1 : 0
      return inRow === LONE_CRASHES
    })
  }

  onRetry(tenure: Tenure, job: Job, failedAttempts: number, delayMs: number): void {
    this.context.count('jobs retried')
    const dueMs = this.context.nowMs() + delayMs
    tenure.results.set(job, { isFinished: false, failedAttempts, dueMs })
  }

  onDurable(tenure: Tenure, results: Iterable<readonly [Job, Result]>): void {
    for (const [job, result] of results) {
      if (tenure.epoch < (this.bypassedEpochs.get(job.partition) ?? 0)) continue
      const known = this.durable.get(job) ?? UNTRIED
      if (!known.isFinished && (result.isFinished || result.dueMs >= known.dueMs))
        this.durable.set(job, result)
    }
  }

  /** Describes an acknowledged job that must still finish, or be the last of its key. */
  unfinished(): string | undefined {
    const open = this.jobs.filter((job) => job.isAcknowledged && !this.finished.has(job))
    const missing = open.find((job) => !this.mayBeCompacted(job))
    if (missing !== undefined) return `job ${missing.id} has not finished`
    for (const job of this.finished) {
      const last = this.applied.get(job.order)?.id ?? -1
      if (last < job.id)
        return `'${job.order}' ends on job ${last}, although job ${job.id} is newer`
    }
    this.context.count('jobs compacted', open.length)
    return undefined
  }

  private mayBeCompacted({ id, key }: Job): boolean {
    return this.isCompacted && this.jobs.some((job) => job.id > id && job.key === key)
  }
}
