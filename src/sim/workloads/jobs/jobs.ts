// A work queue: a writer sends jobs, and a supervisor deploys, kills and restarts their workers.

import { type Prng, prng } from '../../../base/prng.ts'
import type { Client } from '../../../client/api.ts'
import { EVENT_LOOP_BLOCK_MS_MAX } from '../../../client/group/timings.ts'
import { type Job, JobChecker } from '../../checkers/jobs.ts'
import { ignoreTransient, retry } from '../client.ts'
import type { CombinedContext, Workload } from '../workload.ts'
import { JOBS, type JobRules, JobWorker } from './job-worker.ts'
import { visitGroup } from './plain-member.ts'

const PARTITIONS = 3
const WORKERS = 2
const BUSY_KEYS = 12
const JOBS_PER_ROUND = 5
const ROUND_MS = 500
const OUTAGE_MS = { fails: 10_000, crashes: 35_000 }
/** Half of the busy keys change this often, because a newer job would hide that a key ended on an old one. */
const JOBS_PER_BUSY_KEYS = 40

export class Jobs implements Workload, JobRules {
  readonly checker: JobChecker
  readonly nonBlockingRetries: boolean
  readonly crashingId: number | undefined
  readonly blockingId: number | undefined
  readonly isUnlimited: boolean
  outage: JobRules['outage']
  private readonly context: CombinedContext
  private readonly client: Client
  private readonly rng: Prng
  private readonly isCompacted: boolean
  private readonly workers = new Map<number, JobWorker>()
  private readonly owners = new Map<number, JobWorker>()
  private activities: Promise<unknown> | undefined
  private phase: 'faults' | 'recovery' | 'done' = 'faults'

  constructor(context: CombinedContext, client: Client) {
    const rng = prng(context.plan.seed * 7919 + 771)
    this.context = context
    this.client = client
    this.rng = rng
    this.isCompacted = rng.below(3) === 0
    this.nonBlockingRetries = rng.below(3) > 0
    this.crashingId = rng.below(2) === 0 ? rng.below(250) : undefined
    this.isUnlimited = this.crashingId === undefined && rng.below(4) > 0
    this.blockingId = rng.below(3) === 0 ? rng.below(250) : undefined
    this.checker = new JobChecker(context, this.isCompacted)
  }

  async prepare(): Promise<void> {
    const compacted = { cleanupPolicy: 'compact', segmentMs: 2000, minCleanableRatio: 0.1 } as const
    const policy = { partitions: PARTITIONS, ...(this.isCompacted && compacted) }
    const options = { policy, ifNotExists: true }
    await retry(this.context, () => this.client.admin().createTopic(JOBS, options))
  }

  start(): void {
    this.activities = Promise.all([this.write(), this.causeOutage(), this.bypassProgress()])
    void this.supervise()
  }

  async recover(): Promise<void> {
    this.phase = 'recovery'
    await this.activities
    // A worker that has been blocked waits this long for its peers before it fails a crashing job.
    if (this.blockingId !== undefined && this.crashingId !== undefined)
      await this.context.sleep(EVENT_LOOP_BLOCK_MS_MAX)
  }

  async pending(): Promise<string | undefined> {
    const unfinished = this.phase === 'done' ? undefined : this.checker.unfinished()
    if (unfinished === undefined) this.phase = 'done'
    return unfinished
  }

  onAssigned(partition: number, owner: JobWorker): void {
    this.owners.get(partition)?.onSuccessor(partition, owner)
    this.owners.set(partition, owner)
  }

  private async write(): Promise<void> {
    const producer = this.client.producer({ acks: 'all' })
    while (this.phase === 'faults') {
      for (let left = JOBS_PER_ROUND; left > 0; left--) {
        const job = this.newJob()
        const { id, key, partition } = job
        void producer.send({ topic: JOBS, partition, key, value: String(id) }).then(() => {
          job.isAcknowledged = true
        }, ignoreTransient)
      }
      await this.context.sleep(ROUND_MS)
    }
    await producer.close()
  }

  private async causeOutage(): Promise<void> {
    if (this.crashingId !== undefined) return
    const { context, rng } = this
    await context.sleep(rng.below(5000))
    // Errors rightly use up limited attempts.
    this.outage = this.isUnlimited && rng.below(2) === 0 ? 'fails' : 'crashes'
    await context.sleep(OUTAGE_MS[this.outage])
    this.outage = undefined
  }

  private async bypassProgress(): Promise<void> {
    const { context, rng, checker } = this
    if (rng.below(3) > 0) return
    while (this.phase === 'faults') {
      await context.sleep(rng.below(6000))
      await visitGroup(context, checker)
    }
  }

  private newJob(): Job {
    const { rng, checker } = this
    const id = checker.jobs.length
    const number = rng.below(3) === 0 ? BUSY_KEYS + id : rng.below(BUSY_KEYS)
    const generation = number % 2 === 0 ? 0 : Math.floor(id / JOBS_PER_BUSY_KEYS)
    const key = !this.isCompacted && rng.below(8) === 0 ? null : `key ${number}.${generation}`
    const partition = number % PARTITIONS
    const order = key ?? (this.nonBlockingRetries ? `job ${id}` : `partition ${partition}`)
    const job = { id, key, partition, order, isAcknowledged: false }
    checker.jobs.push(job)
    return job
  }

  private async supervise(): Promise<void> {
    const { context, rng, workers } = this
    while (this.phase !== 'done') {
      const slot = rng.below(WORKERS)
      const worker = workers.get(slot)
      const event = this.phase === 'faults' ? rng.below(30) : Infinity
      if (worker?.process.alive !== true)
        workers.set(slot, new JobWorker(context, this, `job-worker-${slot}`))
      else if (event === 0) {
        context.count('job crashes')
        worker.process.kill()
      } else if (event < 5) {
        context.count('job deploys')
        worker.close()
      } else if (event < 10) void worker.commit()
      await context.sleep(ROUND_MS)
    }
  }
}
