// Memory limits for range snapshots in transit. A sender reserves memory before it builds a
// snapshot and releases it when all replicas have stored it. Reservations are granted in order.
// Small snapshots have their own queue and reserve, so that large ones cannot starve them.

import { Fifo } from '../../base/fifo.ts'
import { MIB } from '../../model/policy.ts'

/** A snapshot larger than this is sent in several parts. */
export const PART_BYTES: number = 256 * 1024
/** Limit for all snapshots that a broker is sending, and again for all it is receiving. */
const ROOM_BYTES = 320 * MIB
/** Share of the limit that is reserved for single-part snapshots. */
const FOR_SMALL_BYTES = 64 * MIB

export function roomFor(small: boolean): number {
  return small ? ROOM_BYTES : ROOM_BYTES - FOR_SMALL_BYTES
}

interface Waiter {
  readonly bytes: number
  readonly wanted: () => boolean
  readonly enter: () => void
}

export class SnapshotMemoryBudget {
  private taken = 0
  // Bounded: there is at most one waiter per open segment.
  private readonly small = new Fifo<Waiter>(Number.POSITIVE_INFINITY)
  private readonly large = new Fifo<Waiter>(Number.POSITIVE_INFINITY)

  /** Resolves with a release function once memory is available or the snapshot is cancelled. */
  enter(bytes: number, wanted: () => boolean): Promise<() => void> {
    return new Promise((resolve) => {
      const leave = (): void => {
        this.taken -= bytes
        this.next()
      }
      const enter = (): void => {
        this.taken += bytes
        resolve(leave)
      }
      const queue = bytes <= PART_BYTES ? this.small : this.large
      queue.push({ bytes, wanted, enter })
      this.next()
    })
  }

  /** Admits waiters after a release or a cancellation. */
  next(): void {
    this.admit(this.small, roomFor(true))
    this.admit(this.large, roomFor(false))
  }

  private admit(queue: Fifo<Waiter>, most: number): void {
    for (let first = queue.peek(); first !== undefined; first = queue.peek()) {
      // A snapshot may exceed the limit if it is the only one.
      const fits = this.taken === 0 || this.taken + first.bytes <= most
      if (!fits && first.wanted()) return
      queue.shift()
      first.enter()
    }
  }
}
