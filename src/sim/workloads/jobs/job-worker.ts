// A process that handles jobs with `run`. A job's id decides whether it is slow, fails, asks for a
// delay, blocks the event loop or ends the process. An outage affects all jobs.

import { fromUtf8 } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { hasCode } from '../../../base/has-code.ts'
import { sleep } from '../../../base/timing.ts'
import type { Client, ConsumerRecord } from '../../../client/api.ts'
import type { GroupConsumer } from '../../../client/group/api.ts'
import type { HandlerContext } from '../../../client/run/api.ts'
import { RetryAfter } from '../../../client/run/retry-after.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { type Job, type JobChecker, Tenure } from '../../checkers/jobs.ts'
import type { Context } from '../../context.ts'
import type { SimProcess } from '../../process.ts'
import { connectClient, ignoreTransient } from '../client.ts'

export const JOBS = 'jobs'
const ATTEMPTS = 4
const DELAY_MS = 6000
/** Longer than a session. */
const BLOCK_MS = 5000
/** Most of the slow jobs outlast it. */
const GRACE_MS = 200
/** The warnings with which the SDK says that a hand-over may repeat records. */
const UNCLEAN = /could not commit|was evicted/

export interface JobRules {
  readonly checker: JobChecker
  readonly nonBlockingRetries: boolean
  readonly crashingId: number | undefined
  readonly blockingId: number | undefined
  /** With unlimited attempts, only an invalid job may fail. */
  readonly isUnlimited: boolean
  /** The current fault of every call. */
  readonly outage: 'fails' | 'crashes' | undefined
  /** Called before a new owner's first record. */
  onAssigned(partition: number, owner: JobWorker): void
}

class InvalidJob extends Error {}

export class JobWorker {
  readonly process: SimProcess
  private readonly context: Context
  private readonly rules: JobRules
  private readonly client: Client
  private readonly consumer: GroupConsumer
  private readonly owned = new Map<number, Tenure>()
  /** The partitions that it has begun to hand over, until it warns that this has failed. */
  private readonly revoked = new Map<number, Tenure>()
  private isClosing = false
  private wasAssigned = false

  constructor(context: Context, rules: JobRules, host: string) {
    this.context = context
    this.rules = rules
    this.process = context.world.process(host, undefined, ({ level, message }) => {
      if (level === 'warn') context.trace(`${host}: ${message}`)
      if (UNCLEAN.test(message)) this.revoked.clear()
    })
    this.client = connectClient(context, host, this.process.ports)
    this.consumer = this.client.consumer({
      group: JOBS,
      topic: JOBS,
      onAssigned: (partitions) => {
        this.wasAssigned = true
        for (const { partition, offset, epoch } of partitions) {
          context.trace(`${host} is assigned partition ${partition} at ${offset}`)
          rules.onAssigned(partition, this)
          this.owned.set(partition, new Tenure(epoch))
        }
      },
      onRevoked: (partitions, reason) => {
        for (const { partition } of partitions) {
          if (reason !== 'lost') this.revoked.set(partition, this.owned.get(partition) as Tenure)
          this.owned.delete(partition)
        }
      },
    })
    void this.run(host)
  }

  close(): void {
    this.isClosing = true
    void this.consumer.close()
  }

  /** The partition has a new owner. If this worker has handed it over, its results are durable. */
  onSuccessor(partition: number, owner: JobWorker): void {
    const tenure = this.revoked.get(partition)
    this.revoked.delete(partition)
    const isCommitting =
      owner !== this && this.consumer.assignment().some((each) => each.partition === partition)
    if (tenure === undefined || isCommitting) return
    this.context.count('clean hand-overs')
    this.rules.checker.onDurable(tenure, tenure.results)
  }

  async commit(): Promise<void> {
    if (this.isClosing) return
    const all = Array.from(this.owned.values(), (tenure) => ({
      tenure,
      results: [...tenure.results],
    }))
    await this.consumer.commit().then(
      () => {
        for (const { tenure, results } of all) this.rules.checker.onDurable(tenure, results)
      },
      (error: unknown) => this.isClosing || ignoreTransient(error),
    )
  }

  private async run(host: string): Promise<void> {
    try {
      await this.consumer.run({
        concurrency: 8,
        handlerGraceMs: this.process.ports.random.float() < 0.5 ? 0 : GRACE_MS,
        nonBlockingRetries: this.rules.nonBlockingRetries,
        retry: {
          attempts: this.rules.isUnlimited ? Infinity : ATTEMPTS,
          backoffMs: 300,
          isRetriable: (error) => !(error instanceof InvalidJob),
        },
        eachRecord: (record, context) => this.handle(record, context),
        onFailure: (record, error) => this.onFailure(record, error),
      })
    } catch (error) {
      const isTimeout = error instanceof EastGuardError && error.retriable && !this.wasAssigned
      if (!(isTimeout && exempt('member-exits-on-time-out')))
        this.context.violation(`${host} failed: ${String(error)}`)
    }
    this.isClosing = true
    await this.client.close()
    this.process.kill()
  }

  private async handle(record: ConsumerRecord, { attempt, signal }: HandlerContext): Promise<void> {
    const { checker, crashingId, blockingId, isUnlimited, outage } = this.rules
    const { clock, random } = this.process.ports
    const job = this.jobOf(record)
    const { id } = job
    const tenure = this.owned.get(job.partition) as Tenure
    if (this.process.alive) checker.onCall(tenure, job, attempt)
    if (outage !== undefined) this.context.count(`calls that an outage ${outage}`)
    if (outage === 'crashes' && this.process.alive) checker.onOutageCrash(job)
    if (id === crashingId || outage === 'crashes') this.process.kill()
    if (id === blockingId && this.process.alive) void this.block()
    await sleep(clock, random.float() * (id % 19 === 0 ? 2000 : 40))
    if (id % 5 === 0 && signal.aborted) return
    if (id % 53 === 0 && attempt === 1) {
      checker.onRetry(tenure, job, attempt, DELAY_MS - 1)
      throw new RetryAfter(DELAY_MS, { usesAttempt: true })
    }
    if (isUnlimited && alwaysFails(job)) throw new InvalidJob()
    if (outage === 'fails' || alwaysFails(job) || (id % 11 === 0 && attempt < 3)) {
      if (!signal.aborted && (isUnlimited || attempt < ATTEMPTS))
        checker.onRetry(tenure, job, attempt, 0)
      throw new Error('the provider is down')
    }
    checker.onFinished(tenure, job)
  }

  private async block(): Promise<void> {
    this.context.count('blocked workers')
    this.process.pause()
    await this.context.sleep(BLOCK_MS)
    if (this.process.alive) this.process.resume()
  }

  private onFailure(record: ConsumerRecord, error: unknown): void {
    const job = this.jobOf(record)
    const hasCrashed = hasCode(error, 'HANDLER_CRASHED')
    if (hasCrashed) this.context.count('crashing jobs found')
    const { checker, crashingId, isUnlimited } = this.rules
    const isLone = job.id === crashingId || (!isUnlimited && checker.hasCrashedAlone(job))
    if (hasCrashed ? !isLone : !alwaysFails(job))
      this.context.violation(`job ${job.id} was treated as failed: ${String(error)}`)
    checker.onFinished(this.owned.get(job.partition) as Tenure, job)
  }

  private jobOf({ value }: ConsumerRecord): Job {
    return this.rules.checker.jobs[Number(fromUtf8(value as Uint8Array))] as Job
  }
}

function alwaysFails({ id }: Job): boolean {
  return id % 47 === 0
}
