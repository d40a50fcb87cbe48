// Lets a new leader wait until the other brokers have passed on the batches that they were sent.
// All are asked, because a client may still write through the leader of several moves ago. The
// partitions of one event loop turn share a call.

import { nextTurn } from '../../../base/timing.ts'
import { DRAIN, type DrainedPartition } from '../record-methods.ts'
import type { OrderedWritesDeps } from './types.ts'

/** Below the 30 s after which clients usually resend. A broker that hangs loses its link earlier. */
const DRAIN_MS_MAX = 20_000
const PARTITIONS_MAX = 1000

interface Round {
  readonly partitions: DrainedPartition[]
  readonly done: Promise<void>
}

export class DrainBarrier {
  private readonly deps: OrderedWritesDeps
  private gathering: Round | undefined

  constructor(deps: OrderedWritesDeps) {
    this.deps = deps
  }

  /** Never rejects: a broker that fails, or is of release 0.1.0, has nothing to forward. */
  wait(partition: DrainedPartition): Promise<void> {
    if (this.gathering === undefined || this.gathering.partitions.length === PARTITIONS_MAX) {
      const partitions: DrainedPartition[] = []
      this.gathering = { partitions, done: this.run(partitions) }
    }
    this.gathering.partitions.push(partition)
    return this.gathering.done
  }

  private async run(partitions: readonly DrainedPartition[]): Promise<void> {
    const { deps } = this
    await nextTurn(deps.clock)
    this.gathering = undefined
    await Promise.allSettled(
      deps.kafkaPeers().map((node) => deps.calls.call(node, DRAIN, partitions, DRAIN_MS_MAX)),
    )
  }
}
