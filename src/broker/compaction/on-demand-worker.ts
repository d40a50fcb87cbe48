// Starts a worker for the first job that needs it, and ends it when idle, which frees its memory.

import type { Scope } from '../../base/scope.ts'
import type { Timer } from '../../ports/clock.ts'
import type { StartWorker, Worker } from '../../ports/worker.ts'
import { throwIfStopped } from '../common/errors.ts'
import { COMPACTION_WORKER_IDLE_MS } from './timings.ts'

export class OnDemandWorker<Request, Response> {
  private readonly scope: Scope
  private readonly start: StartWorker<Request, Response>
  private worker: Worker<Request, Response> | undefined
  private idleTimer: Timer | undefined

  constructor(scope: Scope, start: StartWorker<Request, Response>) {
    this.scope = scope
    this.start = start
    scope.onStop(() => {
      if (this.worker !== undefined) void scope.track(this.worker.stop())
    })
  }

  /**
   * Runs a job on the worker. Calls must not overlap. A worker that crashes loses the job's state,
   * so it is replaced only for the next job.
   */
  async use(job: (worker: Worker<Request, Response>) => Promise<void>): Promise<void> {
    throwIfStopped(this.scope)
    this.idleTimer?.cancel()
    const worker = this.worker?.running === true ? this.worker : this.start()
    this.worker = worker
    try {
      await job(worker)
    } finally {
      if (worker.running)
        this.idleTimer = this.scope.after(COMPACTION_WORKER_IDLE_MS, () => void worker.stop())
    }
  }
}
