// FIFO queue of produce requests that cannot be appended yet, because the range is loading or
// rolling or the store has no capacity. Request deadlines and a broker-wide byte budget bound it,
// so that a stalled disk cannot exhaust memory. Batches that are ordered by arrival may exceed the
// budget; their connections slow down instead.

import { Deque } from '../../base/collections/deque.ts'
import { RoundRobin } from '../../base/collections/round-robin.ts'
import type { ProduceRequest } from '../common/sinks.ts'

const EXPIRY_CHECKS_MAX = 128

/** Byte budget shared by all produce queues of a broker. */
export class ProduceQueueBudget {
  bytes = 0
  readonly bytesMax: number

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /** Producers that can slow down should, to leave the other half for those that would be refused. */
  get isCongested(): boolean {
    return this.bytes >= this.bytesMax / 2
  }
}

interface BlockedLeader {
  resumeQueued(): void
  expireQueued(now: number): void
}

/** Leaders with queued requests, so that resuming or expiring them needs no full scan. */
export class BlockedLeaders {
  private readonly leaders = new RoundRobin<BlockedLeader>()
  /** Those that do not wait for a roll, which resumes its leader itself. */
  private readonly resumable = new Set<BlockedLeader>()
  /** Called when the set becomes non-empty, to start the deadline timer. */
  onFirst: () => void = () => {}

  get size(): number {
    return this.leaders.size
  }

  add(leader: BlockedLeader, awaitsRoll: boolean): void {
    this.leaders.add(leader)
    if (awaitsRoll) this.resumable.delete(leader)
    else this.resumable.add(leader)
    if (this.leaders.size === 1) this.onFirst()
  }

  delete(leader: BlockedLeader): void {
    this.leaders.delete(leader)
    this.resumable.delete(leader)
  }

  /** Retries the requests that wait for a lease or for capacity. */
  resume(): void {
    for (const leader of Array.from(this.resumable)) leader.resumeQueued()
  }

  /** Times out requests. With many leaders, each call covers the next few. */
  expire(now: number): void {
    for (const leader of this.leaders.next(EXPIRY_CHECKS_MAX)) leader.expireQueued(now)
  }
}

export class ProduceQueue {
  /** Bounded by the byte budget. */
  private readonly queue = new Deque<ProduceRequest>(Number.POSITIVE_INFINITY)
  private readonly budget: ProduceQueueBudget

  constructor(budget: ProduceQueueBudget) {
    this.budget = budget
  }

  get size(): number {
    return this.queue.size
  }

  /** Returns false if the request would exceed the budget. */
  push(request: ProduceRequest): boolean {
    const { bytes, bytesMax } = this.budget
    // An unused budget admits a batch of any size, which could otherwise never be queued.
    const fits = bytes === 0 || bytes + request.batch.length <= bytesMax
    if (!fits && request.sink.isOrderedByArrival !== true) return false
    this.budget.bytes += request.batch.length
    this.queue.push(request)
    return true
  }

  peek(): ProduceRequest | undefined {
    return this.queue.peek()
  }

  shift(): ProduceRequest | undefined {
    const request = this.queue.shift()
    if (request !== undefined) this.budget.bytes -= request.batch.length
    return request
  }

  /** Removes expired requests and keeps the order of the rest. */
  expire(now: number, fail: (request: ProduceRequest) => void): void {
    const late: ProduceRequest[] = []
    for (let left = this.queue.size; left > 0; left--) {
      const request = this.queue.shift() as ProduceRequest
      if (request.deadline <= now) late.push(request)
      else this.queue.push(request)
    }
    for (const request of late) {
      this.budget.bytes -= request.batch.length
      fail(request)
    }
  }
}
