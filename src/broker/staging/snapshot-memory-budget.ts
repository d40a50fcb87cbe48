// Memory limits for range snapshots in transit. A sender reserves memory before it builds a
// snapshot and releases it when all replicas have stored it. Reservations are granted in order.
// Small snapshots have their own queue and reserve, so that large ones cannot starve them.

import { Deque } from '../../base/collections/deque.ts'
import { MIB } from '../../model/topic/policy.ts'

/** A snapshot larger than this is sent in several parts. */
export const PART_BYTES: number = 256 * 1024
/** Limit for all snapshots that a broker is sending, and again for all it is receiving. */
const BUDGET_BYTES = 320 * MIB
/** Share of the limit that is reserved for single-part snapshots. */
const SMALL_RESERVE_BYTES = 64 * MIB

export function memoryLimit(small: boolean): number {
  return small ? BUDGET_BYTES : BUDGET_BYTES - SMALL_RESERVE_BYTES
}

interface Waiter {
  readonly bytes: number
  readonly isNeeded: () => boolean
  readonly enter: () => void
}

export class SnapshotMemoryBudget {
  private reservedBytes = 0
  // Bounded: there is at most one waiter per open segment.
  private readonly small = new Deque<Waiter>(Number.POSITIVE_INFINITY)
  private readonly large = new Deque<Waiter>(Number.POSITIVE_INFINITY)

  /** Resolves with a release function once memory is available or the snapshot is cancelled. */
  reserve(bytes: number, isNeeded: () => boolean): Promise<() => void> {
    return new Promise((resolve) => {
      const leave = (): void => {
        this.reservedBytes -= bytes
        this.admitWaiters()
      }
      const enter = (): void => {
        this.reservedBytes += bytes
        resolve(leave)
      }
      const queue = bytes <= PART_BYTES ? this.small : this.large
      queue.push({ bytes, isNeeded, enter })
      this.admitWaiters()
    })
  }

  /** Admits waiters after a release or a cancellation. */
  admitWaiters(): void {
    this.admit(this.small, memoryLimit(true))
    this.admit(this.large, memoryLimit(false))
  }

  private admit(queue: Deque<Waiter>, max: number): void {
    for (let first = queue.peek(); first !== undefined; first = queue.peek()) {
      // A snapshot may exceed the limit if it is the only one.
      const fits = this.reservedBytes === 0 || this.reservedBytes + first.bytes <= max
      if (!fits && first.isNeeded()) return
      queue.shift()
      first.enter()
    }
  }
}
