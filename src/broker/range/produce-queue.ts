// Produces that wait without a number: the range is loading or rolling, or the store has no room at the moment. They wait
// in the order they came and leave in that order. Bounded twice: by the time their producer allows, and by the bytes that
// one broker holds in all its ranges together, so that a stuck disk cannot take the memory.

import { Fifo } from '../../base/fifo.ts'
import type { ProduceSink } from '../common/sinks.ts'
import type { RangeLeader } from './leader.ts'

export interface QueuedProduce {
  readonly partition: number
  readonly batch: Uint8Array
  readonly leastKeyHash: number
  readonly greatestKeyHash: number
  readonly acks: number
  /** On clock.monotonic. */
  readonly deadline: number
  readonly sink: ProduceSink
  readonly slot: number
}

/** What all ranges of a broker hold together. */
export class ProduceQueueBudget {
  bytes = 0
  readonly bytesMax: number

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }
}

/** The ranges with produces that wait. */
export class BlockedLeaders {
  private readonly leaders = new Set<RangeLeader>()
  /** Called when there were none and now there is one: whoever looks at deadlines has nothing to do before. */
  onFirst: () => void = () => {}

  get size(): number {
    return this.leaders.size
  }

  add(leader: RangeLeader): void {
    this.leaders.add(leader)
    if (this.leaders.size === 1) this.onFirst()
  }

  delete(leader: RangeLeader): void {
    this.leaders.delete(leader)
  }

  /** A copy: they come and go while they are walked. */
  all(): readonly RangeLeader[] {
    return [...this.leaders]
  }
}

export class ProduceQueue {
  /** The budget is its bound. */
  private readonly queue = new Fifo<QueuedProduce>(Number.POSITIVE_INFINITY)
  private readonly budget: ProduceQueueBudget

  constructor(budget: ProduceQueueBudget) {
    this.budget = budget
  }

  get size(): number {
    return this.queue.size
  }

  /** False when the broker holds too much already. */
  push(held: QueuedProduce): boolean {
    const { bytes, bytesMax } = this.budget
    // With nothing held one batch is taken whatever its size: it would be refused for ever otherwise.
    if (bytes > 0 && bytes + held.batch.length > bytesMax) return false
    this.budget.bytes += held.batch.length
    this.queue.push(held)
    return true
  }

  peek(): QueuedProduce | undefined {
    return this.queue.peek()
  }

  shift(): QueuedProduce | undefined {
    const held = this.queue.shift()
    if (held !== undefined) this.budget.bytes -= held.batch.length
    return held
  }

  /** Takes out those whose deadline has passed, keeping the order of the others. */
  expire(now: number, tell: (held: QueuedProduce) => void): void {
    const late: QueuedProduce[] = []
    for (let left = this.queue.size; left > 0; left--) {
      const held = this.queue.shift() as QueuedProduce
      if (held.deadline <= now) late.push(held)
      else this.queue.push(held)
    }
    for (const held of late) {
      this.budget.bytes -= held.batch.length
      tell(held)
    }
  }
}
