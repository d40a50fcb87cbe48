// The lanes that hold batches, so that a flush or a deadline check does not visit idle topics.

import type { Lane } from './sender.ts'

export class BusyLanes {
  private readonly lanes = new Set<Lane>()

  add(lane: Lane): void {
    this.lanes.add(lane)
  }

  /** A lane is dropped here and not with its last batch, which would add to the cost of each. */
  *[Symbol.iterator](): Generator<Lane> {
    for (const lane of this.lanes) {
      if (lane.queue.empty) this.lanes.delete(lane)
      else yield lane
    }
  }

  /** Releases the lanes of a deleted topic. */
  delete(lane: Lane): void {
    this.lanes.delete(lane)
  }
}
