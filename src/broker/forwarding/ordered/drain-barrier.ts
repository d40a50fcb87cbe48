// Lets a new leader wait until the other brokers have passed on the batches that a client sent them.
// All are asked, because the client may still write through the leader of several moves ago. A
// client's partitions of one event loop turn share a call.

import { nextTurn, sleep } from '../../../base/timing.ts'
import type { NodeId } from '../../../model/ids.ts'
import { toEastGuardError } from '../../common/errors.ts'
import { DRAIN, type DrainedPartition } from '../record-methods.ts'
import type { DrainRound, OrderedWritesDeps } from './types.ts'

/** Below the 30 s after which clients usually resend. A broker that hangs loses its link earlier. */
const DRAIN_MS_MAX = 20_000
const PARTITIONS_MAX = 1000
const RETRY_MS = 50

interface Round extends DrainRound {
  readonly partitions: DrainedPartition[]
  movedAtMs: number
}

export class DrainBarrier {
  private readonly deps: OrderedWritesDeps
  /** By client, the round that starts in the next turn. */
  private readonly gathering = new Map<number, Round>()

  constructor(deps: OrderedWritesDeps) {
    this.deps = deps
  }

  /** `movedAtMs` is the wall time that the metadata gives for the start of the term. */
  join(client: number, partition: DrainedPartition, movedAtMs: number): DrainRound {
    const { clock } = this.deps
    const known = this.gathering.get(client)
    if (known !== undefined && known.partitions.length < PARTITIONS_MAX) {
      known.partitions.push(partition)
      known.movedAtMs = Math.max(known.movedAtMs, movedAtMs)
      return known
    }
    const round: Round = {
      partitions: [partition],
      movedAtMs,
      startedMs: clock.monotonic(),
      done: nextTurn(clock).then(() => this.run(client, round)),
    }
    this.gathering.set(client, round)
    return round
  }

  private async run(client: number, round: Round): Promise<void> {
    if (this.gathering.get(client) === round) this.gathering.delete(client)
    await Promise.all(this.deps.kafkaPeers().map((node) => this.ask(node, client, round)))
  }

  /** Never rejects: a broker that fails, or is of release 0.1.0, has nothing to forward. */
  private async ask(node: NodeId, client: number, round: Round): Promise<void> {
    const { calls, clock } = this.deps
    const { partitions, movedAtMs, startedMs } = round
    const leftMs = (): number => startedMs + DRAIN_MS_MAX - clock.monotonic()
    while (leftMs() > 0) {
      try {
        await calls.call(node, DRAIN, { client, movedAtMs, partitions }, Math.ceil(leftMs()))
        return
      } catch (error) {
        if (toEastGuardError(error).code !== 'TOO_MANY_REQUESTS') return
        await sleep(clock, RETRY_MS)
      }
    }
  }
}
