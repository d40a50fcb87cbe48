// Starts a worker for the first job that needs it, and ends it when idle, which frees its memory.

import type { Clock, Timer } from '../../ports/clock.ts'
import type { StartWorker, Worker } from '../../ports/worker.ts'
import { brokerStopping } from '../common/errors.ts'

const IDLE_MS = 10_000

export class OnDemandWorker<Request, Response> {
  private readonly clock: Clock
  private readonly start: StartWorker<Request, Response>
  private worker: Worker<Request, Response> | undefined
  private idleTimer: Timer | undefined
  private stopped = false

  constructor(clock: Clock, start: StartWorker<Request, Response>) {
    this.clock = clock
    this.start = start
  }

  /** One job at a time. A crashed worker has lost its state, so only the next job gets a new one. */
  async use(job: (worker: Worker<Request, Response>) => Promise<void>): Promise<void> {
    if (this.stopped) throw brokerStopping()
    this.idleTimer?.cancel()
    const worker = this.worker?.running === true ? this.worker : this.start()
    this.worker = worker
    try {
      await job(worker)
    } finally {
      if (worker.running) this.idleTimer = this.clock.after(IDLE_MS, () => void worker.stop())
    }
  }

  async stop(): Promise<void> {
    this.stopped = true
    this.idleTimer?.cancel()
    await this.worker?.stop()
  }
}
