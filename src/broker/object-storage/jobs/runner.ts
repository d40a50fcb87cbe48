// Runs the work on the object store, which is of two kinds. The broker starts a recurring job by
// itself, and retries it for ever. A client or another broker asks for a requested job, polls it, and
// decides what follows a failure.

import { EastGuardError } from '../../../base/errors.ts'
import { PeriodicTask } from '../../../base/periodic-task.ts'
import type { Scope } from '../../../base/scope.ts'
import { backoffMs } from '../../../base/timing.ts'
import { throwIfStopped } from '../../common/errors.ts'
import { asBrokerError } from '../store/store-connection.ts'

export interface RecurringWork {
  /** The pause after a successful run. With Infinity, the job runs only when it is woken. */
  readonly intervalMs: number
  /** The bounds of the back-off after failed runs. Both default to the interval. */
  readonly retryMsMin?: number
  readonly retryMsMax?: number
  /** `failures` counts the runs that have failed in a row. */
  run(failures: number): Promise<unknown>
  /** An expected error delays the next run, but is not reported and does not start `failingMs`. */
  isExpected?(error: EastGuardError): boolean
  /** `isFirst` is true if the job was not failing before. */
  onFailure(error: EastGuardError, isFirst: boolean): void
}

export class RecurringJob {
  private readonly scope: Scope
  private readonly work: RecurringWork
  private readonly task: PeriodicTask
  private state: 'waiting' | 'running' | 'woken while running' = 'waiting'
  private failures = 0
  private failingSinceMs: number | undefined

  constructor(scope: Scope, work: RecurringWork) {
    this.scope = scope
    this.work = work
    this.task = new PeriodicTask(scope, { intervalMs: () => this.pauseMs() }, () => this.run())
  }

  /** How long the job has been failing, or 0. */
  get failingMs(): number {
    const nowMs = this.scope.clock.monotonic()
    return nowMs - (this.failingSinceMs ?? nowMs)
  }

  start(delayMs: number = this.work.intervalMs): void {
    this.task.runWithin(delayMs)
  }

  /** Runs the job now, or after the run in progress. It never shortens a back-off. */
  wake(): void {
    if (this.state !== 'waiting') this.state = 'woken while running'
    else if (this.failures === 0) this.task.runWithin(0)
  }

  /** A long run calls this when a step succeeds, so that an alert does not last until its end. */
  onProgress(): void {
    this.failingSinceMs = undefined
  }

  private async run(): Promise<void> {
    this.state = 'running'
    try {
      await this.work.run(this.failures)
      this.failures = 0
      this.onProgress()
    } catch (error) {
      this.onFailure(asBrokerError(error))
    }
    const wasWoken = this.state !== 'running'
    this.state = 'waiting'
    if (wasWoken) this.wake()
  }

  private onFailure(error: EastGuardError): void {
    this.failures++
    if (this.scope.stopped || this.work.isExpected?.(error) === true) return
    this.work.onFailure(error, this.failingSinceMs === undefined)
    this.failingSinceMs ??= this.scope.clock.monotonic()
  }

  private pauseMs(): number {
    const { intervalMs, retryMsMin = intervalMs, retryMsMax = intervalMs } = this.work
    return this.failures === 0 ? intervalMs : backoffMs(this.failures, retryMsMin, retryMsMax)
  }
}

export interface RequestedJob<Progress> {
  /** The job updates it as it goes. */
  readonly progress: Progress
  readonly done: Promise<void>
}

interface Limits {
  /** Applies to each kind of job separately. */
  readonly runningMax: number
  /** How many ended jobs are kept, so that their results can be read. */
  readonly endedMax: number
}

/** The requested jobs by name. A repeated request joins the job that the first has started. */
export class RequestedJobs<Progress> {
  private readonly scope: Scope
  private readonly limits: Limits
  private readonly running = new Map<string, { kind: string; job: RequestedJob<Progress> }>()
  /** The job that ended first comes first. */
  private readonly ended = new Map<string, RequestedJob<Progress>>()

  constructor(scope: Scope, limits: Limits) {
    this.scope = scope
    this.limits = limits
  }

  find(name: string): RequestedJob<Progress> | undefined {
    return this.running.get(name)?.job ?? this.ended.get(name)
  }

  /** Throws TOO_MANY_REQUESTS or BROKER_STOPPED. `kind` is a noun, such as "upload". */
  findOrStart(
    kind: string,
    name: string,
    start: () => RequestedJob<Progress>,
  ): RequestedJob<Progress> {
    throwIfStopped(this.scope)
    const known = this.find(name)
    if (known !== undefined) return known
    const { runningMax, endedMax } = this.limits
    if ([...this.running.values()].filter((each) => each.kind === kind).length >= runningMax) {
      const message = `this broker is already running ${runningMax} ${kind}s`
      throw new EastGuardError('TOO_MANY_REQUESTS', message, { hint: 'wait for one to finish' })
    }
    const job = start()
    const onEnd = (): void => {
      this.running.delete(name)
      this.ended.set(name, job)
      const [oldest = name] = this.ended.keys()
      if (this.ended.size > endedMax) this.ended.delete(oldest)
    }
    this.running.set(name, { kind, job })
    job.done.then(onEnd, onEnd)
    return job
  }
}
