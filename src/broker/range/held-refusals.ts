// Holds back the batches that a leader would refuse for good, until it has passed the barrier. A
// replaced leader lacks its successor's entries, and would refuse a correct sequence number.
//
// Other batches do not wait meanwhile, so a faulty producer cannot slow its range down.

import type { ProduceRequest } from '../common/sinks.ts'
import { type BarrierLog, type Leading, passBarrier } from './barrier.ts'
import { ProduceQueue, type ProduceQueueBudget } from './produce-queue.ts'
import type { Fault } from './range-replica.ts'

interface RefusingLeader extends Leading {
  /** Checks the batch again and answers it, without appending it. `fault` is that of the barrier. */
  answerHeld(request: ProduceRequest, fault: Fault | undefined): void
}

export class HeldRefusals {
  private readonly metadata: BarrierLog
  private readonly leader: RefusingLeader
  private readonly queue: ProduceQueue
  /** The first requests of the queue, which arrived before the running barrier began. */
  private covered = 0
  private isRunning = false

  constructor(metadata: BarrierLog, leader: RefusingLeader, budget: ProduceQueueBudget) {
    this.metadata = metadata
    this.leader = leader
    this.queue = new ProduceQueue(budget)
  }

  /** Returns false if the request would exceed the budget. */
  hold(request: ProduceRequest): boolean {
    if (!this.queue.push(request)) return false
    if (!this.isRunning) void this.run()
    return true
  }

  failAll(fault: Fault): void {
    this.covered = this.queue.size
    this.answerCovered(fault)
  }

  private async run(): Promise<void> {
    this.isRunning = true
    // The other batches of the request share the barrier.
    await Promise.resolve()
    while (this.queue.size > 0) {
      this.covered = this.queue.size
      this.answerCovered(await passBarrier(this.metadata, this.leader))
    }
    this.isRunning = false
  }

  private answerCovered(fault: Fault | undefined): void {
    while (this.covered > 0) {
      this.covered--
      this.leader.answerHeld(this.queue.shift() as ProduceRequest, fault)
    }
  }
}
