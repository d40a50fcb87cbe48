// Memory for packages: how much of it there may be, on either side of the links. Who makes packages waits for room before it
// makes one, and so holds nothing of it meanwhile but entries that its log keeps anyway:
//
//   enter ── there is room, nobody was here before ──> made, sent, stored everywhere ──> left ──> the next
//
// Small ones have room of their own, and a queue: those that take long never keep them out.

import { Fifo } from '../../base/fifo.ts'
import { MIB } from '../../model/policy.ts'

/** One that is larger is sent in several. */
export const PART_BYTES: number = 256 * 1024
/** Of all packages that a broker takes, or sends, at a time. */
const ROOM_BYTES = 320 * MIB
/** Of these, for packages of one part. */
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
  // At most one for each open segment.
  private readonly small = new Fifo<Waiter>(Number.POSITIVE_INFINITY)
  private readonly large = new Fifo<Waiter>(Number.POSITIVE_INFINITY)

  /** Resolves with what gives the room back, when there is some or the package is not wanted any more. */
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

  /** Something has left, or is not wanted any more. */
  next(): void {
    this.admit(this.small, roomFor(true))
    this.admit(this.large, roomFor(false))
  }

  private admit(queue: Fifo<Waiter>, most: number): void {
    for (let first = queue.peek(); first !== undefined; first = queue.peek()) {
      // Alone one may be larger than that.
      const fits = this.taken === 0 || this.taken + first.bytes <= most
      if (!fits && first.wanted()) return
      queue.shift()
      first.enter()
    }
  }
}
